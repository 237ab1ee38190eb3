package ethernetip_test

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/danomagnum/gologix"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
)

// client returns an independent client. It shows that the simulated device is correct, so that it can test the driver.
func client(t *testing.T, d *ethernetiptest.Device, path string) *gologix.Client {
	t.Helper()
	require.NoError(t, d.Start())
	t.Cleanup(func() { _ = d.Close() })
	host, port, err := net.SplitHostPort(d.Addr())
	require.NoError(t, err)
	c := gologix.NewClient(host)
	n, _ := strconv.ParseUint(port, 10, 16)
	c.Controller.Port = uint(n)
	c.Controller.Path, err = gologix.ParsePath(path)
	require.NoError(t, err)
	c.SocketTimeout = time.Second
	c.AutoConnect = false
	c.Logger = slog.New(slog.DiscardHandler)
	return c
}

// plant returns a controller with tags of all types.
func plant() *ethernetiptest.Device {
	d := ethernetiptest.New("127.0.0.1:0").Route(1, 0)
	motor := d.Define("Motor", ethernetiptest.Member{Name: "Speed", Type: ethernetiptest.REAL},
		ethernetiptest.Member{Name: "Running", Type: ethernetiptest.BOOL},
		ethernetiptest.Member{Name: "Faulted", Type: ethernetiptest.BOOL},
		ethernetiptest.Member{Name: "Hours", Type: ethernetiptest.DINT})
	d.Add("Level", ethernetiptest.REAL).Set("Level", float32(12.5))
	d.Add("Counts", ethernetiptest.DINT, 10).Set("Counts[3]", int32(-7))
	d.Add("Mixer", motor).Set("Mixer.Speed", float32(1.5)).Set("Mixer.Running", true).Set("Mixer.Hours", int32(99))
	d.Add("Label", ethernetiptest.STRING).Set("Label", "hello")
	d.Add("Program:Main.Step", ethernetiptest.INT).Set("Program:Main.Step", int16(4))
	d.AddSystem("__hidden", ethernetiptest.DINT).Add("Local:1:I", ethernetiptest.DINT)
	return d
}

// Req: P-13
func TestGologixReadsAndWrites(t *testing.T) {
	for _, c := range []struct {
		name   string
		device func(*ethernetiptest.Device)
	}{
		{"large forward open", func(*ethernetiptest.Device) {}},
		{"small forward open", func(d *ethernetiptest.Device) { d.RefuseLarge(true) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := plant()
			c.device(d)
			cl := client(t, d, "1,0")
			require.NoError(t, cl.Connect())
			assert.Equal(t, 1, d.Sessions(), "want one of each")
			assert.Equal(t, 1, d.Connections())
			id, err := cl.ListIdentity()
			require.NoError(t, err)
			assert.Equal(t, "1756-L83E/B", id.ProductName)
			assert.EqualValues(t, 0x00C0FFEE, id.SerialNumber)
			var level float32
			require.NoError(t, cl.Read("Level", &level), "Level")
			assert.Equal(t, float32(12.5), level, "Level")
			var count int32
			require.NoError(t, cl.Read("Counts[3]", &count), "Counts[3]")
			assert.EqualValues(t, -7, count, "Counts[3]")
			var step int16
			require.NoError(t, cl.Read("Program:Main.Step", &step), "Program:Main.Step")
			assert.EqualValues(t, 4, step, "Program:Main.Step")
			var label string
			require.NoError(t, cl.Read("Label", &label), "Label")
			assert.Equal(t, "hello", label, "Label")
			assert.NoError(t, cl.Write("Mixer.Hours", int32(100)))
			assert.Equal(t, binary.LittleEndian.AppendUint32(nil, 100), d.Bytes("Mixer.Hours"), "Mixer.Hours")
			assert.NoError(t, cl.Disconnect())
			assert.Zero(t, d.Connections())
		})
	}
}

// Req: P-06
func TestGologixListsTags(t *testing.T) {
	d := plant()
	for i := range 1000 {
		d.Add(fmt.Sprintf("Tag%04d", i), ethernetiptest.DINT)
	}
	cl := client(t, d, "1,0")
	require.NoError(t, cl.Connect())
	defer func() { _ = cl.Disconnect() }()
	require.NoError(t, cl.ListAllTags(0))
	assert.GreaterOrEqual(t, len(cl.KnownTags), 1000, "want more than 1000")
	tag := cl.KnownTags["counts"]
	require.Len(t, tag.Array_Order, 1, "want an array of 10")
	assert.Equal(t, 10, tag.Array_Order[0])
	mixer := cl.KnownTags["mixer"]
	// gologix truncates the name of a structure, so the name is not compared.
	require.NotNil(t, mixer.UDT, "want five members including the hidden one")
	require.Len(t, mixer.UDT.Members, 5)
	m := mixer.UDT.Members[3]
	assert.Equal(t, "Faulted", m.Name, "want Faulted at bit 1")
	assert.EqualValues(t, 1, m.Info.Info)
	_, ok := cl.KnownTags["program:main.step"]
	assert.True(t, ok, "have no tag of the program, want one")
}

func TestRefusedConnections(t *testing.T) {
	d := plant().MaxConnections(1)
	assert.Error(t, client(t, d, "1,5").Connect(), "have a connection to slot 5, want an error")
	assert.NoError(t, client(t, d, "1,0").Connect())
	assert.Error(t, client(t, d, "1,0").Connect(), "have a second connection, want an error with a limit of 1")
	assert.Equal(t, 1, d.Opened())
}
