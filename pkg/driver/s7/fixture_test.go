package s7

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/s7test"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
)

var db1 = s7test.DB(1)

// rig is a simulated CPU in virtual time, with a device for it.
type rig struct {
	*testing.T
	driver.Device
	plc     *s7test.Device
	network testnet.Network
	client  *Driver
	config  Config
}

func newRig(t *testing.T, family s7test.Family) *rig {
	r := &rig{T: t, plc: s7test.New("127.0.0.1:0", family).Resize(db1, 1000).Record()}
	require.NoError(t, r.plc.StartIn(&r.network))
	t.Cleanup(r.plc.Stop)
	r.client = New(r.network.Dial, driver.NewConnectLimit(4))
	r.config = Config{Endpoint: r.plc.Endpoint(), Slot: family.Slot()}
	if family == s7test.LOGO {
		r.config.LocalTSAP = "01.00"
		r.config.RemoteTSAP = "02.00"
	}
	r.open()
	return r
}

// withCPU runs a test. It fails if the driver sends a request that a CPU does not accept.
func withCPU(t *testing.T, family s7test.Family, test func(r *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, family)
		test(r)
		assert.Zero(t, r.plc.Violations())
	})
}

func withEachCPU(t *testing.T, test func(r *rig, family s7test.Family)) {
	for _, family := range s7test.Families() {
		t.Run(family.String(), func(t *testing.T) { withCPU(t, family, func(r *rig) { test(r, family) }) })
	}
}

// open replaces the device with one for the present configuration.
func (r *rig) open() {
	device, err := r.client.Open(r.config)
	require.NoError(r, err)
	r.Cleanup(func() { _ = device.Close() })
	r.Device = device
}

func (r *rig) read(channels ...driver.Channel) []driver.Sample {
	samples, err := r.Read(r.Context(), channels)
	require.NoError(r, err)
	return samples
}

func (r *rig) check() driver.CheckResult {
	result, err := r.Check(r.Context())
	require.NoError(r, err)
	return result
}

// requests returns the requests with a function since the last call.
func (r *rig) requests(function s7test.Function) (found []s7test.Request) {
	for _, request := range r.plc.Recorded() {
		if request.Function == function {
			found = append(found, request)
		}
	}
	return found
}

// intercept passes the requests with a function to an interceptor.
func (r *rig) intercept(function s7test.Function, interceptor s7test.Interceptor) {
	r.plc.Intercept(func(request s7test.Request, execute func() []byte) []byte {
		if request.Function != function {
			return execute()
		}
		return interceptor(request, execute)
	})
}

func channelAt(address string, dataType driver.DataType) driver.Channel {
	return driver.Channel{Name: address, Address: address, DataType: dataType}
}

func textAt(offset, length int) driver.Channel {
	return driver.Channel{Name: "text", Address: fmt.Sprint("DB1.DBB", offset), DataType: driver.String, Count: length}
}

// words returns n words of DB1 at a distance of step bytes.
func words(n, step int) (channels []driver.Channel) {
	for i := range n {
		channels = append(channels, channelAt(fmt.Sprint("DB1.DBW", i*step), ""))
	}
	return channels
}
