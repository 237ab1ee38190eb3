package ethernetip

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
)

var (
	otherFamilies = map[string]ethernetiptest.Family{"Micro800": ethernetiptest.Micro800, "Omron": ethernetiptest.Omron}
	allFamilies   = map[string]ethernetiptest.Family{
		"Logix": ethernetiptest.Logix, "Micro800": ethernetiptest.Micro800, "Omron": ethernetiptest.Omron,
	}
)

// withFamilies runs a test for each family, with a controller that has no tags.
func withFamilies(t *testing.T, families map[string]ethernetiptest.Family, test func(*testing.T, *ethernetiptest.Device, *device)) {
	for name, family := range families {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dev := ethernetiptest.New("127.0.0.1:0").SetFamily(family)
				require.NoError(t, dev.StartIn(&network))
				t.Cleanup(func() { _ = dev.Close() })
				test(t, dev, open(t, newDriver(), Config{Endpoint: dev.Endpoint(), Path: "none"}))
			})
		})
	}
}

// arrayModel has the expected values of the elements of arrays.
type arrayModel struct {
	channels []driver.Channel
	values   []any
	generate []func() any
}

func (m *arrayModel) add(dev *ethernetiptest.Device, name string, length int, generate func() any) {
	for i := range length {
		address := fmt.Sprintf("%s[%d]", name, i)
		value := generate()
		dev.Set(address, value)
		m.channels = append(m.channels, driver.Channel{Address: address})
		m.values = append(m.values, value)
		m.generate = append(m.generate, generate)
	}
}

// Req: F-12, S-06
func TestElementsAreThoseOfTheirAddress(t *testing.T) {
	withFamilies(t, allFamilies, func(t *testing.T, dev *ethernetiptest.Device, d *device) {
		const length = 70
		random := rand.New(rand.NewPCG(3, 4))
		var model arrayModel
		add := func(name string, kind ethernetiptest.Type, generate func() any) {
			dev.Add(name, kind, length)
			model.add(dev, name, length, generate)
			dev.Add("Outer"+name, dev.Define(name, ethernetiptest.Member{Name: "Inner", Type: kind, Count: length}))
			model.add(dev, "Outer"+name+".Inner", length, generate)
		}
		add("Bools", ethernetiptest.BOOL, func() any { return random.IntN(2) == 1 })
		add("Ints", ethernetiptest.INT, func() any { return int16(random.Uint32()) })
		add("Reals", ethernetiptest.REAL, func() any { return random.Float32() })
		add("Texts", ethernetiptest.STRING, func() any { return strings.Repeat("x", random.IntN(20)) })
		if !strings.HasSuffix(t.Name(), "Logix") {
			add("Words", ethernetiptest.DWORD, func() any { return random.Uint32() })
		}
		for round := range 6 {
			for range 100 {
				i := random.IntN(len(model.channels))
				model.values[i] = model.generate[i]()
				channel := model.channels[i]
				if random.IntN(2) == 0 {
					channel.DataType = driver.TypeOf(model.values[i])
				}
				ctx := []context.Context{t.Context(), driver.With(t.Context(), driver.Options{Hold: true})}[random.IntN(2)]
				require.NoError(t, d.Write(ctx, channel, model.values[i]), "%+v", channel)
			}
			dev.Reset()
			channels := slices.Clone(model.channels)
			for i := range channels {
				if round%2 == 0 {
					channels[i].DataType = driver.TypeOf(model.values[i])
				}
			}
			for i, sample := range mustRead(t, d, channels) {
				require.Equal(t, model.values[i], sample.Value, "%+v: %v", channels[i], sample.Err)
				if on, ok := sample.Value.(bool); ok {
					require.Equal(t, on, dev.Bit(channels[i].Address), channels[i].Address)
				}
			}
		}
	})
}

// Req: F-12
func TestOnlyLogixHasBoolsInWords(t *testing.T) {
	withFamilies(t, otherFamilies, func(t *testing.T, dev *ethernetiptest.Device, d *device) {
		dev.Add("Words", ethernetiptest.DWORD, 3).Set("Words[1]", uint32(1<<8)).Set("Words[2]", uint32(1002))
		samples := mustRead(t, d, []driver.Channel{
			{Address: "Words[2]"}, {Address: "Words[2]", DataType: driver.Bool}, {Address: "Words[40]"}, {Address: "Words[1].8"},
		})
		assert.Equal(t, uint32(1002), samples[0].Value)
		assert.Equal(t, true, samples[1].Value)
		assert.NotNil(t, samples[2].Err, "want no element after the end")
		assert.Equal(t, true, samples[3].Value)
		require.Error(t, d.Write(t.Context(), driver.Channel{Address: "Words[40]", DataType: driver.Bool}, false))
	})
}

// Req: F-12
func TestArraysAreListedWithTheirTypes(t *testing.T) {
	families := map[string]ethernetiptest.Family{"Micro800": ethernetiptest.Micro800}
	withFamilies(t, families, func(t *testing.T, dev *ethernetiptest.Device, d *device) {
		dev.Add("Words", ethernetiptest.DWORD, 3).Add("Label", ethernetiptest.STRING)
		list, err := d.Channels(t.Context(), 0)
		require.NoError(t, err)
		assert.Equal(t, []driver.ChannelInfo{
			{Name: "Words", Address: "Words[0]", DataType: driver.Uint32, DeviceType: "DWORD", Count: 3, Access: driver.AccessReadWrite},
			{Name: "Label", Address: "Label", DataType: driver.String, DeviceType: "STRING", Count: 1, Access: driver.AccessReadWrite},
		}, list.Items)
	})
}

// Req: F-12
func TestUnidentifiedDeviceNeedsDataType(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t).Set("Flags[0]", uint32(2)).FailService(getAttributesAll, 0x08)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
		channels := []driver.Channel{
			{Address: "Flags[1]"}, {Address: "Flags[35]"},
			{Address: "Flags[1]", DataType: driver.Bool}, {Address: "Flags[1]", DataType: driver.Uint32}, {Address: "Counts[3]"},
		}
		for range 2 {
			samples := mustRead(t, d, channels)
			for _, untyped := range samples[:2] {
				require.NotNil(t, untyped.Err)
				assert.ErrorContains(t, untyped.Err, "set dataType")
			}
			assert.Equal(t, []any{true, uint32(8), int32(-7)}, []any{samples[2].Value, samples[3].Value, samples[4].Value})
		}
		assert.ErrorContains(t, d.Write(t.Context(), channels[0], true), "set dataType")
		list, err := d.Channels(t.Context(), 0)
		require.NoError(t, err)
		assert.Empty(t, list.Items[slices.Index(names(list), "Flags")].DataType)

		dev.FailService(getAttributesAll, 0x02)
		samples := mustRead(t, d, channels)
		require.NotNil(t, samples[2].Err, "a busy device may have an identity")
		assert.Equal(t, driver.ReasonDeviceBusy, samples[2].Err.Reason)
		assert.Equal(t, int32(-7), samples[4].Value)
	})
}

// Req: F-12
func TestRulesEndWithTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
		channels := []driver.Channel{{Address: "Flags[1]"}}
		assert.Equal(t, false, mustRead(t, d, channels)[0].Value)
		dev.SetFamily(ethernetiptest.Omron).Reset()
		assert.Equal(t, uint32(8), mustRead(t, d, channels)[0].Value)
	})
}

// Req: F-12
func TestRefusedWordIsNotReplacedByAnother(t *testing.T) {
	const readReply, busy = 0xCC, 0x02
	for refused := range 4 {
		synctest.Test(t, func(t *testing.T) {
			dev := plc(t)
			reads := 0
			dev.Intercept(func(_ byte, _ string, _ []byte, execute func() []byte) []byte {
				if reads++; reads-1 == refused {
					return []byte{readReply, 0, busy, 0}
				}
				return execute()
			})
			d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
			for range 4 {
				// BOOL 1 is false, and DWORD 1 is not zero.
				sample := mustRead(t, d, []driver.Channel{{Address: "Flags[1]", DataType: driver.Bool}})[0]
				assert.NotEqual(t, true, sample.Value, "read %d was refused", refused)
			}
		})
	}
}

// Req: F-12, S-06
func TestStructureIsNoText(t *testing.T) {
	withFamilies(t, allFamilies, func(t *testing.T, dev *ethernetiptest.Device, d *device) {
		packet := dev.Define("Packet", ethernetiptest.Member{Name: "Count", Type: ethernetiptest.DINT},
			ethernetiptest.Member{Name: "Data", Type: ethernetiptest.SINT, Count: 4})
		dev.Add("Packet", packet).Set("Packet.Count", int32(1)).Set("Packet.Data[0]", int8('A'))
		channel := driver.Channel{Address: "Packet", DataType: driver.String}
		_, err := drivertest.ReadOne(t.Context(), d, channel)
		require.ErrorContains(t, err, "not a string")
		require.Error(t, d.Write(t.Context(), channel, "abc"))
		assert.Equal(t, []byte{1, 0, 0, 0, 'A', 0, 0, 0}, dev.Bytes("Packet"))
	})
}

// Req: F-12, S-06
func TestArrayWithoutIndexAffectsNoNeighbour(t *testing.T) {
	withFamilies(t, otherFamilies, func(t *testing.T, dev *ethernetiptest.Device, d *device) {
		dev.Add("Level", ethernetiptest.INT).Set("Level", int16(5))
		for _, length := range []int{2, 9, 16, 17, 100} {
			last := fmt.Sprintf("[%d]", length-1)
			dev.Add("Counts", ethernetiptest.DINT, length).Set("Counts[0]", int32(7)).Set("Counts"+last, int32(9))
			dev.Add("Bools", ethernetiptest.BOOL, length).Set("Bools"+last, true)
			samples := mustRead(t, d, []driver.Channel{{Address: "Counts"}, {Address: "Bools"}, {Address: "Level"}})
			assert.Equal(t, []any{int32(7), false, int16(5)}, []any{samples[0].Value, samples[1].Value, samples[2].Value}, length)
			for _, ctx := range []context.Context{t.Context(), driver.With(t.Context(), driver.Options{Hold: true})} {
				_ = d.Write(ctx, driver.Channel{Address: "Counts", DataType: driver.Int32}, int32(1))
				_ = d.Write(ctx, driver.Channel{Address: "Bools", DataType: driver.Bool}, true)
			}
			assert.Equal(t, []byte{9, 0, 0, 0}, dev.Bytes("Counts"+last), length)
			assert.True(t, dev.Bit("Bools"+last), length)
		}
	})
}

// Req: S-05
func TestBoolIsWrittenIntoNumber(t *testing.T) {
	withFamilies(t, allFamilies, func(t *testing.T, dev *ethernetiptest.Device, d *device) {
		dev.Add("Run", ethernetiptest.INT).Set("Run", int16(1))
		channel := driver.Channel{Address: "Run", DataType: driver.Bool}
		require.NoError(t, d.Write(driver.With(t.Context(), driver.Options{Hold: true}), channel, false))
		assert.Equal(t, []byte{0, 0}, dev.Bytes("Run"))
		dev.Set("Run", int16(5))
		require.Error(t, d.Write(t.Context(), channel, false))
		assert.Equal(t, []byte{5, 0}, dev.Bytes("Run"))
	})
}

// Req: S-05, S-06
func TestHoldWritesElementWithoutReading(t *testing.T) {
	families := map[string]ethernetiptest.Family{"Micro800": ethernetiptest.Micro800, "Logix": ethernetiptest.Logix}
	withFamilies(t, families, func(t *testing.T, dev *ethernetiptest.Device, d *device) {
		dev.Add("Valves", ethernetiptest.BOOL, 128).Set("Valves[2]", true).Set("Valves[64]", true).FailService(single, 0x02)
		hold := driver.With(t.Context(), driver.Options{Hold: true})
		err := d.Write(hold, driver.Channel{Address: "Valves[2]", DataType: driver.Bool}, false)
		assert.Equal(t, strings.HasSuffix(t.Name(), "Logix"), err != nil, err)
		assert.Equal(t, err != nil, dev.Bit("Valves[2]"))
		assert.True(t, dev.Bit("Valves[64]"))
	})
}

// Req: F-12
func TestTypeOfVendorNeedsDataType(t *testing.T) {
	families := map[string]ethernetiptest.Family{"Omron": ethernetiptest.Omron}
	withFamilies(t, families, func(t *testing.T, dev *ethernetiptest.Device, d *device) {
		dev.Add("Delay", ethernetiptest.OmronTime).Set("Delay", int64(-5e9))
		for _, dataType := range []driver.DataType{"", driver.Bool, driver.Int32, driver.String} {
			_, err := drivertest.ReadOne(t.Context(), d, driver.Channel{Address: "Delay", DataType: dataType})
			assert.ErrorContains(t, err, "with 8 bytes: if it is a number, set a dataType", dataType)
		}
		value, err := drivertest.ReadOne(t.Context(), d, driver.Channel{Address: "Delay", DataType: driver.Int64})
		require.NoError(t, err)
		assert.Equal(t, int64(-5e9), value)
	})
}

// Req: F-12
func TestAttributesHaveBothFormsOfText(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
		for length := range 300 {
			want := strings.Repeat("ab ", 100)[:length]
			forms := [][]byte{append(binary.LittleEndian.AppendUint16(nil, uint16(length)), want...)}
			if length < 256 {
				forms = append(forms, append([]byte{byte(length)}, want...))
			}
			for _, form := range forms {
				dev.SetAttribute(0xF5, 1, 6, append(form, make([]byte, len(form)%2)...))
				value, err := drivertest.ReadOne(t.Context(), d, driver.Channel{Address: "0xF5/1/6", DataType: driver.String})
				require.NoError(t, err)
				require.Equal(t, want, value)
			}
		}
	})
}
