package ethernetip

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/danomagnum/gologix"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
)

// Req: S-06 (a Logix BOOL array is DWORDs on the wire)
func TestBoolOfArrayIsOneBit(t *testing.T) {
	for _, dataType := range []driver.DataType{driver.Bool, ""} {
		for _, n := range []int{2, 31, 32, 127} {
			t.Run(fmt.Sprintf("%q %d", dataType, n), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					dev := plc(t)
					dev.Add("Alarms", ethernetiptest.BOOL, 128).Set("Alarms[64]", true).Set("Alarms[95]", true)
					want := make([]byte, 16)
					want[8] = 1
					want[11] = 0x80
					d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
					channel := driver.Channel{Name: "alarm", Address: fmt.Sprintf("Alarms[%d]", n), DataType: dataType}
					for _, on := range []bool{true, false} {
						require.NoError(t, d.Write(t.Context(), channel, on))
						want[n/8] &^= 1 << (n % 8)
						if on {
							want[n/8] |= 1 << (n % 8)
						}
						var got []byte
						for word := range 4 {
							got = append(got, dev.Bytes(fmt.Sprintf("Alarms[%d]", word))...)
						}
						assert.Equal(t, want, got, "after writing %v", on)
						value, err := drivertest.ReadOne(t.Context(), d, channel)
						require.NoError(t, err, on)
						assert.Equal(t, on, value)
					}
					services := dev.Services()
					assert.GreaterOrEqual(t, bytes.IndexByte(services, serviceReadModifyWrite), 0, "want masked writes only")
					assert.Less(t, bytes.IndexByte(services, byte(gologix.CIPService_Write)), 0)
				})
			})
		}
	}
}

// Req: S-06
func TestBoolArrayUsesOnePacket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		dev.Add("Alarms", ethernetiptest.BOOL, 128).Set("Alarms[3]", true).Set("Alarms[127]", true)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
		channels := []driver.Channel{{Address: "Level"}, {Address: "Counts[3]"}, {Address: "Counts[99]"}}
		for n := range 128 {
			channels = append(channels, driver.Channel{Address: fmt.Sprintf("Alarms[%d]", n), DataType: driver.Bool})
		}
		for round := range 3 {
			samples := mustRead(t, d, channels)
			assert.Equal(t, float32(12.5), samples[0].Value, "other tags")
			assert.Equal(t, int32(-7), samples[1].Value, "other tags")
			assert.NotNil(t, samples[2].Err, "other tags")
			for n, s := range samples[3:] {
				assert.Equal(t, n == 3 || n == 127, s.Value, "round %d: Alarms[%d] is %+v", round, n, s)
			}
			dev.Services()
		}
		mustRead(t, d, channels[3:])
		assert.Equal(t, []byte{multiple}, dev.Services(), "want one packet after the array is known")
		// The controller gets another program, in which the array has a different type.
		dev.Add("Alarms", ethernetiptest.DINT, 128).Set("Alarms[5]", int32(7))
		value, err := drivertest.ReadOne(t.Context(), d, driver.Channel{Address: "Alarms[5]"})
		require.NoError(t, err)
		assert.Equal(t, int32(7), value)
	})
}

// Req: S-06
func TestWriteKeepsNeighbours(t *testing.T) {
	for _, c := range []struct {
		name, address string
		dataType      driver.DataType
		value         any
		// says is part of the error. If it is empty, the write must succeed.
		says string
		// after is the value in the device after the write.
		after []byte
	}{
		{"bit of a DINT", "Word.5", driver.Bool, true, "", []byte{0x20, 1, 0, 0}},
		{"bool into a number with other bits", "Word", driver.Bool, true, "name one bit", []byte{0, 1, 0, 0}},
		{"bool into a number without other bits", "Counts[0]", driver.Bool, true, "", []byte{1, 0, 0, 0}},
		{"narrower type", "Word", driver.Int16, int16(1), "cannot be read as int16", []byte{0, 1, 0, 0}},
		{"number into a BOOL array", "Flags[1]", driver.Uint32, uint32(1), "one BOOL of an array", []byte{8, 0, 0, 0}},
		{"text into a structure", "Recipe", driver.String, "abc", "not a string", []byte{2, 0, 0, 0, 1, 0, 0, 0, 9, 0, 0, 0}},
		{"text into a user's string type", "Name", driver.String, "abc", "", []byte{3, 0, 0, 0, 'a', 'b', 'c', 0, 0, 0, 0, 0}},
		{"SINT in a structure", "Pair.B", driver.Int16, int16(-1), "", []byte{0xFF}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t)
				dev.Add("Word", ethernetiptest.DINT).Set("Word", int32(256))
				recipe := dev.Define("Recipe", ethernetiptest.Member{Name: "Step", Type: ethernetiptest.DINT},
					ethernetiptest.Member{Name: "Mode", Type: ethernetiptest.DINT}, ethernetiptest.Member{
						Name: "Speed", Type: ethernetiptest.DINT,
					})
				dev.Add("Recipe", recipe).Set("Recipe.Step", int32(2)).Set("Recipe.Mode", int32(1)).Set("Recipe.Speed", int32(9))
				dev.Add("Name", dev.Define("Name7", ethernetiptest.Member{Name: "LEN", Type: ethernetiptest.DINT},
					ethernetiptest.Member{Name: "DATA", Type: ethernetiptest.SINT, Count: 7}))
				dev.Add("Pair", dev.Define("Pair", ethernetiptest.Member{Name: "A", Type: ethernetiptest.SINT}, ethernetiptest.Member{
					Name: "B", Type: ethernetiptest.SINT,
				}))
				d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
				err := d.Write(t.Context(), driver.Channel{Name: "c", Address: c.address, DataType: c.dataType}, c.value)
				assert.Equal(t, c.says == "", err == nil)
				if err != nil {
					assert.ErrorContains(t, err, c.says)
				}
				whole, _, _ := strings.Cut(c.address, ".5")
				assert.Equal(t, c.after, dev.Bytes(whole))
				assert.Zero(t, dev.Bytes("Pair.A")[0], "Pair.A")
			})
		})
	}
}

// Req: S-06 (Micro800 and others have no Read-Modify-Write Tag)
func TestWriteBitNeedsMaskedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		dev.FailService(serviceReadModifyWrite, 0x08)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
		err := d.Write(t.Context(), driver.Channel{Address: "Flags[2]", DataType: driver.Bool}, true)
		assert.Equal(t, driver.ReasonNotSupported, driver.ReasonOf(err), "want NotSupported and the service's name")
		assert.ErrorContains(t, err, "Read-Modify-Write")
		assert.Equal(t, make([]byte, 4), dev.Bytes("Flags[0]"))
	})
}
