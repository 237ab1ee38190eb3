package modbus

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
)

// sunSpecModel returns the registers of a model with a length: register n has the value n, except for the ID and the length.
func sunSpecModel(id, length uint16) []uint16 {
	registers := []uint16{id, length}
	for n := range length {
		registers = append(registers, n+2)
	}
	return registers
}

// setModels writes the marker, the models and the end at a holding register.
func setModels(u *modbustest.Unit, start uint16, models ...[]uint16) {
	u.SetHolding(start, slices.Concat([]uint16{0x5375, 0x6E53}, slices.Concat(models...), []uint16{address.EndOfModels, 0})...)
}

// Req: F-05
func TestSunSpecModelsAreFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, start := range []uint16{40000, 50000, 0} {
			dev := modbustest.New("127.0.0.1:0")
			setModels(dev.Unit(1), start, sunSpecModel(1, 66), sunSpecModel(120, 26), sunSpecModel(103, 50))
			require.NoError(t, dev.StartIn(&network))
			t.Cleanup(func() { _ = dev.Close() })
			d := open(t, newDriver(), Config{
				Endpoint: dev.Endpoint(), UnitID: 1, Channels: []driver.Channel{{Name: "power", Address: "sunspec:101-103:14"}},
			})
			channels := []driver.Channel{
				{Address: "sunspec:103:14"}, {Address: "sunspec:101-103:18"}, {Address: "sunspec:103:2[3]"}, {Address: "sunspec:103:5.2"},
				{Address: "sunspec:103:4", DataType: driver.Uint32}, {Address: "sunspec:103:0"},
			}
			want := []any{uint16(14), uint16(18), uint16(5), true, uint32(0x00040005), uint16(103)}
			for range 2 {
				before := dev.Requests()
				samples, err := d.Read(t.Context(), channels)
				require.NoError(t, err)
				for i, sample := range samples {
					assert.Equal(t, want[i], sample.Value, "%s with the models at %d: %+v", channels[i].Address, start, sample)
				}
				if n := dev.Requests() - before; before > 0 {
					assert.Equal(t, 1, n)
				}
			}
			result, err := check(t, d)
			require.NoError(t, err)
			assert.Empty(t, result.Reason)
		}
	})
}

// Req: F-05 (only the channel is Bad)
func TestMissingSunSpecModel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		setModels(dev.Unit(1), 40000, sunSpecModel(1, 66), sunSpecModel(113, 60))
		d := open(t, newDriver(), Config{
			Endpoint: dev.Endpoint(),
			UnitID:   1,
			Verify:   true,
			Channels: []driver.Channel{{Name: "power", Address: "sunspec:103:14"}, {Name: "ok", Address: "sunspec:113:22"}},
		})
		const missing = "no SunSpec model 103. It has the models 1, 113"
		for range 2 {
			samples, err := d.Read(t.Context(), []driver.Channel{
				{Address: "sunspec:103:14"}, {Address: "sunspec:113:62"}, {Address: "sunspec:113:22"}, {Address: "holding:2"},
			})
			require.NoError(t, err)
			for i, text := range []string{missing, "model 113 of the device has only the registers 0 to 61"} {
				e := samples[i].Err
				require.NotNil(t, e, "%q", text)
				assert.False(t, e.Responded, "%q", text)
				assert.Equal(t, driver.StatusBadConfigurationError, samples[i].Status, "%q", text)
				assert.Contains(t, e.Error(), text)
			}
			assert.Equal(t, uint16(22), samples[2].Value)
			assert.Equal(t, uint16(7), samples[3].Value)
			result, err := check(t, d)
			require.NoError(t, err)
			assert.Equal(t, driver.ReasonConfigurationError, result.Reason)
			assert.Contains(t, result.Message, missing)
		}
		list, err := d.Channels(t.Context(), 0)
		require.NoError(t, err)
		assert.Contains(t, list.Items[0].Message, missing)
		assert.Empty(t, list.Items[1].Problem)
		assert.Equal(t, driver.AccessRead, list.Items[1].Access)
		dev.Blackhole(true)
		result, err := check(t, d)
		assert.Equal(t, driver.ReasonTimeout, driver.ReasonOf(err), result)
	})
}

// Req: F-05 (SolarEdge inverters have one model 203 for each of their meters)
func TestRepeatedSunSpecModels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		common := sunSpecModel(1, 66)
		second := sunSpecModel(203, 105)
		third := sunSpecModel(201, 105)
		second[18] = 1000
		third[18] = 2000
		setModels(dev.Unit(1), 40000, common, sunSpecModel(103, 50), common, sunSpecModel(203, 105), common, second, common, third)
		d := open(t, newDriver(), Config{
			Endpoint: dev.Endpoint(), UnitID: 1, Channels: []driver.Channel{{Name: "power", Address: "sunspec:203[1]:18"}},
		})
		for range 2 {
			samples, err := d.Read(t.Context(), []driver.Channel{
				{Address: "sunspec:203[1]:18"},
				{Address: "sunspec:203:18"},
				{Address: "sunspec:203[0]:18"},
				{Address: "sunspec:201-204[2]:18"},
				{Address: "sunspec:201-204[1]:16[2]"},
				{Address: "sunspec:203[2]:18"},
			})
			require.NoError(t, err)
			for i, want := range []any{uint16(1000), uint16(18), uint16(18), uint16(2000), uint16(1000)} {
				assert.Equal(t, want, samples[i].Value, "channel %d", i)
			}
			e := samples[5].Err
			require.NotNil(t, e)
			assert.Contains(t, e.Error(), "no SunSpec model 203[2]. It has the models 1, 103, 1, 203, 1, 203, 1, 201")
			result, err := check(t, d)
			require.NoError(t, err)
			assert.Empty(t, result.Reason)
		}
	})
}

// Req: F-05 (a value from another model would look plausible)
func TestMovedSunSpecModels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		u := dev.Unit(1)
		setModels(u, 40000, sunSpecModel(1, 66), sunSpecModel(103, 50))
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
		power := driver.Channel{Address: "sunspec:103:14"}
		value, err := drivertest.ReadOne(t.Context(), d, power)
		require.NoError(t, err)
		require.Equal(t, uint16(14), value)
		setModels(u, 40000, sunSpecModel(1, 66), sunSpecModel(120, 26), sunSpecModel(103, 50))
		value, err = drivertest.ReadOne(t.Context(), d, power)
		assert.Equal(t, driver.ReasonNotMeasured, driver.ReasonOf(err), value)
		value, err = drivertest.ReadOne(t.Context(), d, power)
		require.NoError(t, err)
		assert.Equal(t, uint16(14), value)
	})
}

func TestSunSpecSearchEnds(t *testing.T) {
	now := time.Now()
	head := func(id, length uint16) []byte {
		return []byte{byte(id >> 8), byte(id), byte(length >> 8), byte(length)}
	}
	marker := head(0x5375, 0x6E53)
	for _, c := range []struct {
		name string
		// replies are the registers of each request, nil if the device refuses it. The last one is repeated.
		replies  [][]byte
		requests int
		models   string
	}{
		{"device without models", [][]byte{nil}, 3, "none at all"},
		{"other values at the starts", [][]byte{head(1, 66)}, 3, "none at all"},
		{"end", [][]byte{marker, head(1, 66), head(address.EndOfModels, 0)}, 3, "the models 1"},
		{"refusal instead of the end", [][]byte{nil, marker, head(1, 66), nil}, 4, "the models 1"},
		{"models after the last register", [][]byte{marker, head(1, 20000), head(2, 20000)}, 3, "the models 1"},
		{"endless models", [][]byte{marker, head(0, 0)}, 1 + maxModels, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			var m models
			requests := 0
			for {
				result, _, next := m.nextStep(address.Model{First: 103, Last: 103}, now)
				if result == modelAbsent {
					break
				}
				m.record(next, c.replies[min(requests, len(c.replies)-1)], now)
				requests++
			}
			assert.Equal(t, c.requests, requests, &m)
			if c.models != "" {
				assert.Equal(t, c.models, m.String())
			}
			_, _, next := m.nextStep(address.Model{First: 103, Last: 103}, now.Add(searchPeriod))
			assert.Equal(t, 40000, next)
		})
	}
}

// Req: F-05
func TestIdentityOfSunSpecDevice(t *testing.T) {
	common := sunSpecModel(1, 66)
	clear(common[2:])
	copy(common[2:], []uint16{'A'<<8 | 'c', 'm'<<8 | 'e'})
	copy(common[18:], []uint16{'S'<<8 | '1'})
	copy(common[42:], []uint16{'1'<<8 | '.', '2' << 8})
	copy(common[50:], []uint16{'4'<<8 | 0x1B, '7' << 8})
	want := driver.Identity{Vendor: "Acme", Product: "S1", Serial: "47", Revision: "1.2"}
	for name, c := range map[string]struct {
		channels []driver.Channel
		want     driver.Identity
	}{
		"scan":             {nil, want},
		"no channels":      {nil, driver.Identity{}},
		"SunSpec channels": {[]driver.Channel{{Address: "sunspec:103:14"}, {Address: "sunspec:1:2"}}, want},
		"SunSpec second":   {[]driver.Channel{{Address: "holding:2"}, {Address: "sunspec:1:2"}}, want},
		"other channels":   {[]driver.Channel{{Address: "holding:2"}}, driver.Identity{}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t, 1)
				setModels(dev.Unit(1), 40000, common)
				config := Config{Endpoint: dev.Endpoint(), UnitID: 1, Channels: c.channels, WordOrder: DCBA, Scan: name == "scan"}
				d := open(t, newDriver(), config)
				got, err := d.Identify(t.Context())
				assert.Equal(t, c.want, got)
				assert.Equal(t, c.want != driver.Identity{}, err == nil)
			})
		})
	}
}

// Req: F-05
func TestWriteToSunSpecModelIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		setModels(dev.Unit(1), 40000, sunSpecModel(123, 24))
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
		err := d.Write(t.Context(), driver.Channel{Address: "sunspec:123:5"}, uint16(1))
		e, ok := errors.AsType[*driver.Error](err)
		require.True(t, ok)
		assert.Equal(t, driver.ReasonConfigurationError, e.Reason)
		assert.ErrorContains(t, err, "read-only")
		assert.Empty(t, dev.Unit(1).Writes())
	})
}

// Req: F-05
func TestMeterBehindInverterHasItsOwnIdentity(t *testing.T) {
	common := func(serial uint16) []uint16 {
		registers := sunSpecModel(1, 65)
		clear(registers[2:])
		registers[50] = serial << 8
		return registers
	}
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		setModels(dev.Unit(1), 40000, sunSpecModel(120, 26), common('I'), sunSpecModel(103, 50), common('A'), sunSpecModel(203, 105),
			common('B'), sunSpecModel(201, 105))
		for first, want := range map[string]string{
			"1": "I", "103": "I", "1@103": "I", "203": "A", "1[1]": "A", "1@201-204": "A", "1@201-204[1]": "B", "1@204": "", "1@120": "",
			"103 203": "I", "203 103": "I", "201 203": "A", "204 201": "B", "204": "",
		} {
			var channels []driver.Channel
			for model := range strings.FieldsSeq(first) {
				channels = append(channels, driver.Channel{Address: "sunspec:" + model + ":2"})
			}
			d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, Channels: channels})
			identity, err := d.Identify(t.Context())
			assert.Equal(t, want, identity.Serial, first)
			assert.Equal(t, want == "", isMissingModel(err), first)
		}
	})
}
