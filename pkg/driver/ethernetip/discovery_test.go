package ethernetip

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/address"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/memorytest"
)

func names(list driver.ChannelList) []string {
	var names []string
	for _, c := range list.Items {
		names = append(names, c.Name)
	}
	return names
}

// Req: P-06 (Logix tags with program scope and structures)
func TestChannelsListsTags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
		list, err := d.Channels(t.Context(), 0)
		require.NoError(t, err)
		motor := func(at string) []string {
			return []string{at + ".Speed", at + ".Running", at + ".Faulted", at + ".Hours", at + ".Label"}
		}
		want := []string{"Level", "Counts", "Grid"}
		want = append(want, motor("Mixer")...)
		for _, line := range []string{"Lines[0]", "Lines[1]"} {
			want = append(want, motor(line+".Motors[0]")...)
			want = append(want, motor(line+".Motors[1]")...)
			want = append(want, line+".Id")
		}
		want = append(want, "Label", "Flags", "Fixed", "Program:Main.Step", "Local:1:I")
		assert.Equal(t, want, names(list))
		assert.False(t, list.Truncated, "have a truncated list, want all channels")
		for _, c := range []driver.ChannelInfo{
			{Name: "Level", Address: "Level", DataType: driver.Float32, DeviceType: "REAL", Count: 1, Access: driver.AccessReadWrite},
			{Name: "Counts", Address: "Counts[0]", DataType: driver.Int32, DeviceType: "DINT", Count: 10, Access: driver.AccessReadWrite},
			{Name: "Grid", Address: "Grid[0,0]", DataType: driver.Int16, DeviceType: "INT[2,3]", Count: 6, Access: driver.AccessReadWrite},
			{
				Name:       "Mixer.Running",
				Address:    "Mixer.Running",
				DataType:   driver.Bool,
				DeviceType: "BOOL",
				Count:      1,
				Access:     driver.AccessReadWrite,
			},
			{Name: "Label", Address: "Label", DataType: driver.String, DeviceType: "STRING", Count: 1, Access: driver.AccessReadWrite},
			{Name: "Fixed", Address: "Fixed", DataType: driver.Int32, DeviceType: "DINT", Count: 1, Access: driver.AccessRead},
		} {
			assert.Contains(t, list.Items, c)
		}
		// Every listed channel must be readable.
		for _, c := range list.Items {
			_, err := drivertest.ReadOne(t.Context(), d, driver.Channel{Name: c.Name, Address: c.Address, DataType: c.DataType})
			assert.NoError(t, err, c.Name)
		}
	})
}

// Req: P-06
func TestLastMemberHasItsWholeName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		var want []string
		// Each length needs another number of pad bytes.
		for _, member := range []string{"D", "DN", "ACC", "Done"} {
			tag := fmt.Sprint("Timer", len(member))
			dev.Add(tag, dev.Define(tag, ethernetiptest.Member{Name: member, Type: ethernetiptest.DINT}))
			want = append(want, tag+"."+member)
		}
		list, err := open(t, newDriver(), Config{Endpoint: dev.Endpoint()}).Channels(t.Context(), 0)
		require.NoError(t, err)
		assert.Subset(t, names(list), want)
	})
}

// Req: P-06
func TestDataOfModulesIsListed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		data := dev.Define("AB:1756_DI:I:0", ethernetiptest.Member{Name: "Data", Type: ethernetiptest.DINT})
		listed := map[string]bool{
			"Local:2:I": true, "Local:12:O": true, "R1:3:C": true, "Drive:I": true, "Scale:I1": true, "Guard:SO": true,
			"Map:Local": false, "Task:Main": false, "Cxn:Standard:5f1c": false, "__Rack:I": false, "Bad\x1b:I": false,
		}
		for name := range listed {
			dev.Add(name, data)
		}
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
		list, err := d.Channels(t.Context(), 0)
		require.NoError(t, err)
		for name, want := range listed {
			assert.Equal(t, want, slices.Contains(names(list), name+".Data"), name)
		}
		for _, c := range list.Items {
			assert.NoError(t, address.Check(driver.Channel{Address: c.Address}), c.Name)
		}
	})
}

// Req: P-06
func TestDeclaredChannelsComeFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), Channels: []driver.Channel{
			{Name: "step", Address: "Program:Main.Step"},
			{Name: "count 0", Address: "counts[0]", DataType: driver.Int64},
			{Name: "count 3", Address: "Counts[3]"},
			{Name: "bit", Address: "Flags[1].3"},
			{Name: "gone", Address: "Gone"},
			{Name: "whole", Address: "Mixer"},
			{Name: "other", Address: "Level", DataType: driver.String},
		}})
		list, err := d.Channels(t.Context(), 0)
		require.NoError(t, err)
		for i, want := range []driver.ChannelInfo{
			{
				Name:       "step",
				Address:    "Program:Main.Step",
				DataType:   driver.Int16,
				DeviceType: "INT",
				Count:      1,
				Access:     driver.AccessReadWrite,
				Declared:   true,
			},
			{Name: "count 0", Address: "counts[0]", DataType: driver.Int64, DeviceType: "DINT", Count: 1, Declared: true},
			{Name: "count 3", Address: "Counts[3]", DeviceType: "DINT", Count: 1, Declared: true},
			{Name: "bit", Address: "Flags[1].3", DeviceType: "DWORD", Count: 1, Declared: true},
			{
				Name:     "gone",
				Address:  "Gone",
				Declared: true,
				Problem:  driver.ReasonConfigurationError,
				Message:  noSuchTag + " (CIP status 0x04)",
			},
			{
				Name:       "whole",
				Address:    "Mixer",
				DeviceType: "structure",
				Count:      1,
				Declared:   true,
				Problem:    driver.ReasonConfigurationError,
				Message:    "the tag is a structure; name one of its members",
			},
			{
				Name:       "other",
				Address:    "Level",
				DataType:   driver.String,
				DeviceType: "REAL",
				Count:      1,
				Access:     driver.AccessReadWrite,
				Declared:   true,
				Problem:    driver.ReasonConfigurationError,
				Message:    "the tag is a REAL and cannot be read as string",
			},
		} {
			assert.Equal(t, want, list.Items[i], i)
		}
		got := names(list)
		assert.NotContains(t, got[7:], "Level")
		assert.Contains(t, got[7:], "Counts", "a declared element hides its array")
		assert.NotContains(t, got[7:], "Program:Main.Step")
	})
}

// Req: P-06 (limited, reports truncation; 10,000 channels in at most 1 s)
func TestChannelsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		for i := range 11_000 {
			dev.Add(fmt.Sprintf("Tag%05d", i), ethernetiptest.DINT)
		}
		for _, small := range []bool{false, true} {
			dev.RefuseLarge(small)
			d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), Timeout: time.Second})
			for _, limit := range []int{1, 7, 0, 20_000} {
				began := time.Now()
				list, err := d.Channels(t.Context(), limit)
				require.NoError(t, err)
				want := limit
				if limit == 0 || limit > driver.MaxChannels {
					want = driver.MaxChannels
				}
				assert.Len(t, list.Items, want, limit)
				assert.True(t, list.Truncated, limit)
				t.Logf("%d channels in %s", len(list.Items), time.Since(began))
			}
			_ = d.Close()
		}
	})
}

// Req: P-06
func TestChannelsOfDifferentDevices(t *testing.T) {
	for _, c := range []struct {
		name    string
		prepare func(*ethernetiptest.Device)
		want    int
		fails   driver.Reason
	}{
		{"old firmware without external access", func(d *ethernetiptest.Device) { d.OldFirmware(true) }, 37, ""},
		{"no symbols", func(d *ethernetiptest.Device) { d.NoSymbols(true) }, 1, ""},
		{"no listing", func(d *ethernetiptest.Device) { d.FailService(0x55, 0x08) }, 1, ""},
		{"no templates", func(d *ethernetiptest.Device) { d.FailService(0x03, 0x08) }, 11, ""},
		{"endless list", func(d *ethernetiptest.Device) { d.EndlessList(true) }, 0, driver.ReasonProtocolError},
		{"structure that contains itself", func(d *ethernetiptest.Device) { d.Add("Odd", d.DefineRecursive("Odd")) }, 37, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t)
				c.prepare(dev)
				d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), Channels: []driver.Channel{{Name: "gone", Address: "Gone"}}})
				list, err := d.Channels(t.Context(), 0)
				if c.fails != "" {
					assert.Equal(t, c.fails, driver.ReasonOf(err), "channels")
					mustCheck(t, d)
					return
				}
				require.NoError(t, err)
				assert.Len(t, list.Items, c.want)
			})
		})
	}
}

// Req: P-06
func TestRecursiveStructure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := ethernetiptest.New("127.0.0.1:0")
		// There are 16 levels with 100 members each, and no channels at the bottom.
		typ := dev.Define("Bottom", ethernetiptest.Member{Name: "__none", Type: ethernetiptest.DINT})
		for i := range 3 {
			var members []ethernetiptest.Member
			for j := range 100 {
				members = append(members, ethernetiptest.Member{Name: fmt.Sprintf("M%d", j), Type: typ, Count: 0})
			}
			typ = dev.Define(fmt.Sprintf("Level%d", i), members...)
		}
		dev.Add("Hostile", typ)
		require.NoError(t, dev.StartIn(&network))
		t.Cleanup(func() { _ = dev.Close() })
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), Path: "none", Timeout: time.Second})
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		list, err := d.Channels(ctx, 0)
		require.NoError(t, err)
		assert.Empty(t, list.Items)
		assert.True(t, list.Truncated)
	})
}

// Req: P-13 (a hostile device)
//
//test:extended
func TestDefinitionsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := ethernetiptest.New("127.0.0.1:0").Route(1, 0)
		var members []ethernetiptest.Member
		for i := range 5000 {
			// These members are hidden, so they do not become channels.
			members = append(members, ethernetiptest.Member{Name: fmt.Sprintf("__m%040d", i), Type: ethernetiptest.DINT})
		}
		const structures = 60
		for i := range structures {
			d.Add(fmt.Sprintf("tag%d", i), d.Define(fmt.Sprintf("Large%d", i), members...))
		}
		d.Add("Level", ethernetiptest.REAL)
		require.NoError(t, d.StartIn(&network))
		t.Cleanup(func() { _ = d.Close() })
		dev := open(t, newDriver(), Config{Endpoint: d.Endpoint(), Timeout: time.Second})
		before := d.Requests()
		list, err := dev.Channels(t.Context(), 0)
		require.NoError(t, err)
		assert.True(t, list.Truncated)
		assert.Contains(t, names(list), "Level", "truncated %v", list.Truncated)
		// A reply has 4000 bytes.
		assert.LessOrEqual(t, d.Requests()-before, 2*maxDefinitions/4000)
	})
}

// Req: P-13 (a dimension of 0 caused a division by zero)
func TestEmptyArrayIsNotListed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		dev.Add("Empty", ethernetiptest.DINT, 0).Add("Flat", ethernetiptest.DINT, 3, 0)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
		list, err := d.Channels(t.Context(), 0)
		got := names(list)
		require.NoError(t, err)
		assert.NotContains(t, got, "Empty")
		assert.NotContains(t, got, "Flat")
		assert.Contains(t, got, "Program:Main.Step")
	})
}

// FuzzDiscovery changes bytes in the replies with a controller's tags. The data has pairs of a distance and a byte.
func FuzzDiscovery(f *testing.F) {
	dev := plc(f)
	drv := newDriver()
	f.Add([]byte{10, 0})
	f.Add([]byte{200, 0, 40, 0xFF, 7, 0x80})
	f.Fuzz(func(t *testing.T, data []byte) {
		memorytest.Limit(t, memorytest.Session)
		at := 0
		dev.Mutate(func(frame []byte) []byte {
			// Start after the header, the items, the sequence count and the CIP status.
			for i := 50; len(data) > 1 && frame[0] == commandSendUnitData; at = (at + 2) % (len(data) &^ 1) {
				if i += 1 + int(data[at]); i >= len(frame) {
					break
				}
				frame[i] = data[at+1]
			}
			return frame
		})
		defer dev.Mutate(nil)
		d := open(t, drv, Config{Endpoint: dev.Endpoint(), Timeout: time.Second})
		defer func() { _ = d.Close() }()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		list, err := d.Channels(ctx, 500)
		assert.NoError(t, ctx.Err(), "have no end of the discovery in time: %v", err)
		for _, c := range list.Items {
			_, err := address.Parse(c.Address)
			assert.NoError(t, err, "unreadable channel")
		}
	})
}

// Req: P-13
func TestChecksRunDuringDiscovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		for i := range 2000 {
			dev.Add(fmt.Sprintf("Tag%05d", i), ethernetiptest.DINT)
		}
		dev.RefuseLarge(true).Delay(5 * time.Millisecond)
		drv := newDriver()
		d := open(t, drv, Config{Endpoint: dev.Endpoint()})
		neighbour := open(t, drv, Config{Endpoint: dev.Endpoint()})
		done := make(chan error)
		go func() {
			_, err := d.Channels(context.Background(), 0)
			done <- err
		}()
		checks := 0
		for {
			select {
			case err := <-done:
				require.NoError(t, err, "want at least 3")
				assert.GreaterOrEqual(t, checks, 3)
				return
			default:
				mustCheck(t, neighbour)
				checks++
			}
		}
	})
}
