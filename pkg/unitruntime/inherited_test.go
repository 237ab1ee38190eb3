package unitruntime_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// TestWrittenRawValues pins what HOLD and users write for each combination of the scaling of a tag and its channel. A tag without a scaling
// has the scaling of its channel. An empty scaling and a factor of 1 do not scale.
//
// Req: F-01, P-16b
func TestWrittenRawValues(t *testing.T) {
	const (
		none    = ""
		empty   = `,"scaling":{}`
		one     = `,"scaling":{"factor":1}`
		tenth   = `,"scaling":{"factor":0.1}`
		celsius = `,"scaling":{"factor":0.5,"offset":-40}`
	)
	scalings := []string{none, empty, one, tenth, celsius}
	// The safe value is 10, and a user writes 20. Rows are the scalings of the tag, columns those of the channel.
	type raw struct{ hold, user string }
	plain := raw{"10", "20"}
	tens := raw{"100", "200"}
	degrees := raw{"100", "120"}
	table := [][]raw{
		{plain, plain, plain, tens, degrees},
		{plain, plain, plain, plain, plain},
		{plain, plain, plain, plain, plain},
		{tens, tens, tens, tens, tens},
		{degrees, degrees, degrees, degrees, degrees},
	}
	ranges := []string{"", `,"range":{"low":-1000,"high":1000}`}
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		var channels, tags, keys, held, written []string
		for row, tagScaling := range scalings {
			for column, channelScaling := range scalings {
				for _, dataType := range []string{"int16", "uint16", "int32", "uint32", "int64", "uint64", "float32", "float64"} {
					for n, limits := range ranges {
						for source, where := range []string{`"channel":"%[1]s"`, `"address":"%[1]s","dataType":"` + dataType + `"`} {
							name := fmt.Sprintf("%d%d-%s-%d%d", row, column, dataType, n, source)
							channels = append(channels, fmt.Sprintf(`{"name":%[1]q,"address":%[1]q,"dataType":%[2]q%[3]s%[4]s}`,
								name, dataType, channelScaling, limits))
							entry := TagEntry("m/"+name, "io", `"access":"ReadWrite","safeValue":"10"`+tagScaling+limits)
							tags = append(tags, strings.Replace(entry, fmt.Sprintf(`"address":%q`, name), fmt.Sprintf(where, name), 1))
							keys = append(keys, "m/"+name)
							held = append(held, name+"="+table[row][column].hold)
							written = append(written, name+"="+table[row][column].user)
						}
					}
				}
			}
		}
		io := s.Device("uid-io")
		s.Configure(ConfigFile([]string{
			ModuleEntry("io", 1,
				`{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502"},"channels":[`+strings.Join(channels, ",")+`]}`),
		}, tags...))
		check := func(what string, want []string) {
			t.Helper()
			have := strings.Fields(io.Writes())
			slices.Sort(have)
			slices.Sort(want)
			for i := range min(len(have), len(want)) {
				require.Equal(t, want[i], have[i], what)
			}
			assert.Len(t, have, len(want), what)
		}
		s.PutState(1, isa88.Running, "")
		for _, key := range keys {
			result, failure := s.WriteTag(key, "20")
			require.Nil(t, failure, key)
			require.True(t, result.Done, key)
		}
		check("a user's value", written)
		s.PutState(2, isa88.Holding, "e")
		After(5 * time.Second)
		check("a safe value", held)
	})
}

// Req: F-03
func TestValuesOfSunSpecDevice(t *testing.T) {
	const spec = `{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502"},"channels":[
		{"name":"power","address":"W","dataType":"int16","engineeringUnit":"W","scaleFrom":"power_SF","noValue":["0x8000"]},
		{"name":"power_SF","address":"W_SF","dataType":"int16","noValue":["0x8000"]},
		{"name":"heat","address":"Tmp","dataType":"float32","noValue":["NaN"]},
		{"name":"state","address":"St","dataType":"uint16","noValue":["65535"],"texts":{"1":"Off","4":"MPPT"}},
		{"name":"door","address":"Door","dataType":"bool","texts":{"0":"closed","1":"open"}}]}`
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		io := s.Device("uid-io")
		var tags []string
		for name, more := range map[string]string{
			"power":     "",
			"heat":      "",
			"state":     "",
			"door":      "",
			"kilowatts": `,"scaling":{"factor":0.001},"scaleFrom":"power_SF","unit":"kW"`,
			"raw":       `,"scaling":{}`,
			"written":   `,"access":"ReadWrite","role":"Setpoint"`,
		} {
			channel := name
			if more != "" {
				channel = "power"
			}
			tags = append(tags, strings.Replace(TagEntry("m/"+name, "io", `"period":"1s"`+more), fmt.Sprintf(`"address":%q`, name),
				fmt.Sprintf(`"channel":%q`, channel), 1))
		}
		io.With(func(d *FakeDevice) {
			d.Values = map[string]any{"W": int16(2345), "W_SF": int16(-1), "Tmp": float32(21.5), "St": uint16(4), "Door": true}
		})
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1, spec)}, tags...))
		After(2 * time.Second)
		for _, step := range []struct {
			address string
			value   any
			want    map[string]string
		}{
			{"W_SF", int16(-1), map[string]string{
				"power":     "234.5 Good",
				"kilowatts": "0.2345 Good",
				"raw":       "2345 Good",
				"heat":      "21.5 Good",
				"state":     "4 Good MPPT",
				"door":      "true Good open",
				"written":   "- Bad_ConfigurationError",
			}},
			{"W_SF", int16(2), map[string]string{"power": "234500 Good", "kilowatts": "234.5 Good", "raw": "2345 Good"}},
			{"W_SF", int16(-32768), map[string]string{"power": "234500 Bad_NoData", "raw": "2345 Good"}},
			{"W_SF", int16(400), map[string]string{"power": "234500 Bad_ConfigurationError"}},
			{"W_SF", int16(0), map[string]string{"power": "2345 Good"}},
			{"W", int16(-32768), map[string]string{"power": "2345 Bad_NoData", "kilowatts": "2.345 Bad_NoData", "raw": "2345 Bad_NoData"}},
			{"Tmp", float32(math.NaN()), map[string]string{"heat": "21.5 Bad_NoData"}},
			{"St", uint16(65535), map[string]string{"state": "4 Bad_NoData MPPT"}},
			{"St", uint16(7), map[string]string{"state": "7 Good"}},
		} {
			io.With(func(d *FakeDevice) { d.Values[step.address] = step.value })
			After(2 * time.Second)
			for name, want := range step.want {
				have := strings.TrimSpace(s.Show("m/"+name) + " " + s.Tag("m/"+name).Text)
				assert.Equal(t, want, have, "%s = %v: %s", step.address, step.value, name)
			}
		}
		assert.Equal(t, "the device has no value", s.Tag("m/power").Message, "want the device has no value")
		// The power of ten is read together with the tags, once for all of them.
		io.With(func(d *FakeDevice) {
			assert.Equal(t, 7, d.LastRead)
		})
	})
}
