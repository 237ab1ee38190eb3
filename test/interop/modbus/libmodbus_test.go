//go:build extended

package modbus

import (
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime"
	runtimeconfig "github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

// libmodbus compiles and starts a server that uses libmodbus.
func libmodbus(t *testing.T) *peer {
	t.Helper()
	program := filepath.Join(t.TempDir(), "server")
	output, err := exec.Command("gcc", "-o", program, filepath.Join("libmodbus", "server.c"), "-lmodbus").CombinedOutput()
	require.NoError(t, err, "%s", output)
	return start(t, modbus.FramingTCP, program)
}

// The server accepts only one client at a time, so the subtests run in sequence.
//
// Req: P-13, F-02
func TestLibmodbusReadsTheSameValues(t *testing.T) {
	t.Parallel()
	p := libmodbus(t)
	d := open(t, newDriver(), modbus.Config{Endpoint: "tcp://" + p.address})
	expect := func(t *testing.T, want any, channel driver.Channel) {
		t.Helper()
		got, err := drivertest.ReadOne(t.Context(), d, channel)
		require.NoError(t, err, channel)
		assert.Equal(t, want, got, channel)
	}
	write := func(t *testing.T, value any, channel driver.Channel) {
		t.Helper()
		assert.NoError(t, d.Write(t.Context(), channel, value), channel)
		expect(t, value, channel)
	}
	orders := []string{"ABCD", "CDAB", "BADC", "DCBA"}
	text := driver.Channel{Address: "holding:20", DataType: driver.String, Count: 8}

	t.Run("read", func(t *testing.T) {
		for _, table := range []string{"holding", "input"} {
			for i, order := range orders {
				expect(t, float32(25.5), driver.Channel{
					Address: fmt.Sprintf("%s:%d", table, 2*i), DataType: driver.Float32, WordOrder: order,
				})
			}
			expect(t, int32(-123456), driver.Channel{Address: table + ":8", DataType: driver.Int32})
			expect(t, int32(-123456), driver.Channel{Address: table + ":0[4]", DataType: driver.Int32, Count: 5})
			expect(t, int64(-123456789012), driver.Channel{Address: table + ":10", DataType: driver.Int64})
			expect(t, "Mixer 7", driver.Channel{Address: table + ":20", DataType: driver.String, Count: 8})
			// The first register of 25.5 is 0x41CC.
			for bit := range 16 {
				expect(t, 0x41CC>>bit&1 == 1, driver.Channel{Address: fmt.Sprintf("%s:0.%d", table, bit)})
			}
		}
		for _, table := range []string{"coil", "discrete"} {
			for i := range 8 {
				expect(t, 0xA5>>i&1 == 1, driver.Channel{Address: fmt.Sprintf("%s:0[%d]", table, i), Count: 8})
			}
		}
	})

	t.Run("write", func(t *testing.T) {
		for i, order := range orders {
			write(t, float32(-12.5), driver.Channel{Address: fmt.Sprintf("holding:%d", 40+2*i), DataType: driver.Float32, WordOrder: order})
			expect(t, int16(-125), driver.Channel{Address: fmt.Sprintf("input:%d", 40+i), DataType: driver.Int16})
		}
		write(t, int32(-7654321), driver.Channel{Address: "holding:48", DataType: driver.Int32})
		expect(t, "-7654321", driver.Channel{Address: "input:50", DataType: driver.String, Count: 10})
		write(t, int64(-98765432109), driver.Channel{Address: "holding:50", DataType: driver.Int64})
		expect(t, "-98765432109", driver.Channel{Address: "input:60", DataType: driver.String, Count: 10})
		for _, order := range orders {
			for _, value := range []any{uint16(65535), int16(-2), uint32(1 << 31), uint64(1<<63 + 1), 25.5} {
				write(t, value, driver.Channel{
					Address: "holding:60", DataType: driver.DataType(fmt.Sprintf("%T", value)), WordOrder: order,
				})
			}
			named := text
			named.WordOrder = order
			write(t, "Mixer 8 of Halle", named)
		}
		write(t, true, driver.Channel{Address: "coil:0[1]"})
		expect(t, true, driver.Channel{Address: "coil:2"})
	})

	t.Run("bits", func(t *testing.T) {
		word := driver.Channel{Address: "holding:70"}
		write(t, uint16(0xF00F), word)
		write(t, true, driver.Channel{Address: "holding:70.4"})
		write(t, false, driver.Channel{Address: "holding:70.15"})
		write(t, true, driver.Channel{Address: "holding:69[1].0", WordOrder: "BADC"})
		expect(t, uint16(0x711F), word)
	})
	_ = d.Close()

	t.Run("hold", func(t *testing.T) {
		hold(t, p.address)
		d = open(t, newDriver(), modbus.Config{Endpoint: "tcp://" + p.address})
		expect(t, uint16(0x701F), driver.Channel{Address: "holding:70"})
		expect(t, "Stopped", text)
		expect(t, float32(1.5), driver.Channel{Address: "holding:0[1]", DataType: driver.Float32, WordOrder: "CDAB"})
		expect(t, false, driver.Channel{Address: "coil:7"})
	})
}

// hold starts a runtime that holds a Unit with several types of outputs. It waits until the device has confirmed all
// safe values.
func hold(t *testing.T, address string) {
	t.Helper()
	tag := func(name, members string) string {
		return fmt.Sprintf(`{"controlModule":"line","name":%q,"ioModule":"io","access":"ReadWrite",%s}`, name, members)
	}
	config, err := runtimeconfig.Parse(
		[]byte(fmt.Sprintf(`{"unit":{"name":"mixer","uid":"unit-1","generation":1},"modules":[{"name":"io","uid":"io-1","generation":1,
		"spec":{"protocol":"modbus","modbus":{"endpoint":"tcp://%s"},"channels":[
			{"name":"state","address":"holding:20","dataType":"string","count":8},{"name":"speed","address":"holding:2",`+
			`"dataType":"float32","wordOrder":"CDAB"}]}}],
		"tags":[%s]}`, address, strings.Join([]string{
			tag("run", `"address":"holding:70.8","dataType":"bool","safeValue":"false"`),
			tag("state", `"address":"holding:20","dataType":"string","safeValue":"Stopped"`),
			tag("speed", `"address":"holding:2","dataType":"float32","safeValue":"1.5"`),
			tag("valve", `"address":"coil:7","dataType":"bool","safeValue":"false"`),
		}, ","))))
	require.NoError(t, err)
	drivers := device.NewDrivers(device.DialAll((&net.Dialer{}).DialContext), driver.NewConnectLimit(20), "", 1)
	r := unitruntime.New(unitruntime.Options{
		Open:  func(m runtimeconfig.Module) (driver.Device, error) { return drivers.Open(m.Spec) },
		Clock: clock.RealClock{}, BootID: "boot", NewID: func() string { return "id" },
		StateFile: filepath.Join(t.TempDir(), "state.json"), Log: logr.Discard(), Registry: prometheus.NewRegistry(),
	})
	defer r.Stop()
	r.Apply(config)
	_, failure := r.PutDesiredState(t.Context(), runtimeapi.DesiredState{UID: "unit-1", Revision: 1, State: isa88.Holding, Episode: "e1"})
	require.Nil(t, failure)
	testkit.Within(30*time.Second).Every(10*time.Millisecond).Until(t, func() string {
		reported := r.ReportedState()
		return testkit.Unless(reported.Applied && len(reported.Outstanding) == 0, "not held: %+v", reported)
	})
}
