//go:build extended

// Package ethernetip tests our EtherNet/IP driver against independent software. It compares the driver with the client
// st-ethernet-ip, connects it to the server of gologix, and checks that it recovers from network faults.
package ethernetip

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
	"github.com/fieldplane/fieldplane/test/interop/npm"
)

func TestMain(m *testing.M) {
	if socket := os.Getenv(gologixSocket); socket != "" {
		serveGologix(socket)
	}
	if err := npm.Install("client"); err != nil {
		log.Fatal(err)
	}
	os.Exit(m.Run())
}

// controller starts a controller in slot 2 with more than 1,000 tags. It uses port 44818, because st-ethernet-ip
// supports no other port.
func controller(t *testing.T) *ethernetiptest.Device {
	t.Helper()
	var d *ethernetiptest.Device
	for host := 1; ; host++ {
		d = ethernetiptest.New(fmt.Sprintf("127.81.0.%d:44818", host)).Route(1, 2)
		err := d.Start()
		if err == nil {
			break
		}
		// Another run of this test may use the address.
		require.ErrorIs(t, err, syscall.EADDRINUSE)
		require.NotEqual(t, 254, host)
	}
	t.Cleanup(func() { _ = d.Close() })
	motor := d.Define("Motor",
		ethernetiptest.Member{Name: "Speed", Type: ethernetiptest.REAL},
		ethernetiptest.Member{Name: "Running", Type: ethernetiptest.BOOL},
		ethernetiptest.Member{Name: "Faulted", Type: ethernetiptest.BOOL},
		ethernetiptest.Member{Name: "Hours", Type: ethernetiptest.DINT, Count: 3})
	line := d.Define("Line", ethernetiptest.Member{Name: "Drive", Type: motor}, ethernetiptest.Member{Name: "Id", Type: ethernetiptest.INT})
	d.Add("Level", ethernetiptest.REAL).Set("Level", float32(12.5))
	d.Add("Counts", ethernetiptest.DINT, 10).Set("Counts[3]", int32(-7))
	d.Add("Mixer", motor).Set("Mixer.Speed", float32(1.5)).Set("Mixer.Faulted", true).Set("Mixer.Hours[1]", int32(42))
	d.Add("Line1", line).Set("Line1.Drive.Speed", float32(-2)).Set("Line1.Id", int16(9))
	d.Add("Small", ethernetiptest.SINT).Set("Small", int8(-3))
	d.AddSystem("__Internal", ethernetiptest.DINT)
	for i := range 1100 {
		d.Add(fmt.Sprintf("Tag%04d", i), ethernetiptest.DINT)
	}
	d.Add("Program:Main.Step", ethernetiptest.INT).Set("Program:Main.Step", int16(4))
	d.Add("Program:Main.Ready", ethernetiptest.BOOL).Set("Program:Main.Ready", true)
	d.Add("Program:Other.Step", ethernetiptest.INT).Set("Program:Other.Step", int16(5))
	return d
}

// clientInput is the input of client.js.
type clientInput struct {
	Host       string         `json:"host"`
	Slot       int            `json:"slot"`
	Connected  bool           `json:"connected"`
	Read       []string       `json:"read,omitempty"`
	Group      []string       `json:"group,omitempty"`
	Write      map[string]any `json:"write,omitempty"`
	Structures []string       `json:"structures,omitempty"`
}

// clientOutput is the output of client.js.
type clientOutput struct {
	Error    string `json:"error"`
	Identity struct {
		Name    string `json:"name"`
		Serial  uint32 `json:"serial"`
		Version string `json:"version"`
		Faulted bool   `json:"faulted"`
	} `json:"identity"`
	Tags []struct {
		Name       string `json:"name"`
		Program    string `json:"program"`
		Type       string `json:"type"`
		Dimensions int    `json:"dimensions"`
		System     bool   `json:"system"`
	} `json:"tags"`
	Values     map[string]any            `json:"values"`
	Structures map[string]map[string]any `json:"structures"`
}

func run(t *testing.T, o clientInput) clientOutput {
	t.Helper()
	argument, err := json.Marshal(o)
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	output, err := exec.CommandContext(ctx, "node", filepath.Join("client", "client.js"), string(argument)).Output()
	require.NoError(t, err, "client.js")
	var got clientOutput
	lines := strings.Split(strings.TrimSpace(string(output)), "\n")
	require.NoError(t, json.Unmarshal([]byte(lines[len(lines)-1]), &got), "client.js printed %q", output)
	return got
}

// open opens the controller in slot 2 with our driver.
func open(t *testing.T, endpoint string) driver.Device {
	t.Helper()
	d := ethernetip.New((&net.Dialer{}).DialContext, driver.NewConnectLimit(20), 1)
	device, err := d.Open(ethernetip.Config{Endpoint: endpoint, Path: "1,2"})
	require.NoError(t, err)
	t.Cleanup(func() { _ = device.Close() })
	return device
}

// discoverer has the methods that drivers provide in addition to driver.Device.
type discoverer interface {
	Channels(ctx context.Context, limit int) (driver.ChannelList, error)
	Write(ctx context.Context, channel driver.Channel, value any) error
}

// Req: P-06, P-13
func TestStEthernetIPAndDriverSeeSameController(t *testing.T) {
	for _, connected := range []bool{true, false} {
		t.Run(fmt.Sprintf("connected messages %v", connected), func(t *testing.T) {
			d := controller(t)
			host, _, _ := net.SplitHostPort(d.Addr())
			ours := open(t, d.Endpoint())
			_, err := ours.Check(t.Context())
			require.NoError(t, err)
			// Each client must read what the other writes.
			require.NoError(t, ours.(discoverer).Write(t.Context(), driver.Channel{Address: "Counts[4]"}, int32(1234)))
			theirs := run(t, clientInput{
				Host: host, Slot: 2, Connected: connected,
				Write: map[string]any{"Tag0007": 77, "Mixer.Speed": 4.25, "Program:Other.Step": -5},
				Read: []string{
					"Level", "Counts[3]", "Counts[4]", "Mixer.Speed", "Mixer.Faulted", "Mixer.Running", "Small", "Program:Main.Step",
					"Program:Main.Ready", "Line1.Drive.Speed",
				},
				Structures: []string{"Mixer", "Line1"},
			})
			require.Empty(t, theirs.Error)

			id, err := ours.Identify(t.Context())
			require.NoError(t, err)
			assert.Equal(t, theirs.Identity.Name, id.Product)
			assert.Equal(t, fmt.Sprintf("%08X", theirs.Identity.Serial), id.Serial)
			assert.False(t, theirs.Identity.Faulted)
			for name, want := range map[string]any{
				"Level": 12.5, "Counts[3]": -7.0, "Counts[4]": 1234.0, "Mixer.Speed": 4.25, "Mixer.Faulted": true, "Mixer.Running": false,
				"Small": -3.0, "Program:Main.Step": 4.0, "Program:Main.Ready": true, "Line1.Drive.Speed": -2.0,
			} {
				// st-ethernet-ip returns a BOOL in a structure as a number.
				if got := theirs.Values[name]; got != want {
					assert.Equal(t, map[any]string{true: "1", false: "0"}[want], fmt.Sprint(got), name)
				}
			}
			for address, want := range map[string]any{"Tag0007": int32(77), "Mixer.Speed": float32(4.25), "Program:Other.Step": int16(-5)} {
				got, err := drivertest.ReadOne(t.Context(), ours, driver.Channel{Address: address})
				require.NoError(t, err, address)
				assert.Equal(t, want, got, address)
			}
			mixer := theirs.Structures["Mixer"]
			assert.Equal(t, 4.25, mixer["Speed"])
			assert.Equal(t, true, mixer["Faulted"])
			assert.Equal(t, false, mixer["Running"])
			assert.Equal(t, "[0 42 0]", fmt.Sprint(mixer["Hours"]))
			line := theirs.Structures["Line1"]
			assert.Equal(t, 9.0, line["Id"])
			assert.Equal(t, "-2", fmt.Sprint(line["Drive"].(map[string]any)["Speed"]))
			compareTags(t, ours, theirs)
			assert.Equal(t, 1, d.Connections())
		})
	}
}

// compareTags checks that both clients list the same tags with the same types. st-ethernet-ip lists structures as tags,
// our driver lists their members.
func compareTags(t *testing.T, ours driver.Device, theirs clientOutput) {
	t.Helper()
	list, err := ours.(discoverer).Channels(t.Context(), 0)
	require.NoError(t, err, "channels")
	require.False(t, list.Truncated, "channels")
	our := map[string]string{}
	their := map[string]string{}
	for _, c := range list.Items {
		if !strings.Contains(strings.TrimPrefix(c.Name, "Program:"), ".") || strings.HasPrefix(c.Name, "Program:") {
			our[c.Name] = c.DeviceType
		}
	}
	structures := map[string]bool{"Motor": true, "Line": true}
	for _, tag := range theirs.Tags {
		name := tag.Name
		if tag.Program != "" {
			name = "Program:" + tag.Program + "." + name
		}
		if !tag.System && !structures[tag.Type] {
			their[name] = tag.Type
		}
	}
	if len(our) < 1105 || !maps.Equal(our, their) {
		t.Errorf("our driver lists %d tags, st-ethernet-ip %d", len(our), len(their))
		for _, name := range slices.Sorted(maps.Keys(their)) {
			assert.Equal(t, their[name], our[name], "%s is %q to us and %q to st-ethernet-ip", name, our[name], their[name])
		}
	}
}

// Req: P-13
func TestStEthernetIPIsRefusedLikeOurDriver(t *testing.T) {
	d := controller(t)
	host, _, _ := net.SplitHostPort(d.Addr())
	for _, c := range []struct {
		name    string
		prepare func()
		slot    int
		want    driver.Reason
	}{
		{"a wrong slot", func() {}, 5, driver.ReasonPathRejected},
		{"no more connections", func() { d.RefuseForwardOpen(0x01, 0x0113) }, 2, driver.ReasonTooManySessions},
		{"no connections at all", func() { d.RefuseForwardOpen(0x08) }, 2, driver.ReasonPathRejected},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.prepare()
			assert.NotEmpty(t, run(t, clientInput{Host: host, Slot: c.slot, Connected: true}).Error, "st-ethernet-ip connected")
			drv := ethernetip.New((&net.Dialer{}).DialContext, driver.NewConnectLimit(20), 1)
			ours, err := drv.Open(ethernetip.Config{Endpoint: d.Endpoint(), Path: fmt.Sprintf("1,%d", c.slot)})
			require.NoError(t, err)
			defer func() { _ = ours.Close() }()
			_, err = ours.Check(t.Context())
			assert.Equal(t, c.want, driver.ReasonOf(err), "our driver")
		})
	}
}
