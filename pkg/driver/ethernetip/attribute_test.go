package ethernetip

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
)

// assembly starts an I/O device with an assembly and some parameters, but no symbols.
func assembly(t *testing.T) *ethernetiptest.Device {
	t.Helper()
	d := ethernetiptest.New("127.0.0.1:0").NoSymbols(true)
	d.SetAttribute(4, 100, 3, []byte{1, 0, 0xFE, 0xFF, 0, 0, 0xCC, 0x41, 8}).
		SetAttribute(0x300, 1, 1, []byte{0x2A, 0}).SetAttribute(0x300, 1, 2, []byte{0xFD}).SetAttribute(0x300, 1, 3,
		append([]byte{5}, "hello"...))
	require.NoError(t, d.StartIn(&network))
	t.Cleanup(func() { _ = d.Close() })
	return d
}

// Req: P-06, P-13 (devices other than Logix controllers: declared attributes)
func TestAttributes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := assembly(t)
		cases := []struct {
			address string
			as      driver.DataType
			value   any
			says    string
		}{
			{"4/100/3[2]", driver.Int16, int16(-2), ""},
			{"4/100/3[2]", driver.Int8, int8(-2), ""},
			{"4/100/3[3]", driver.Uint8, uint8(0xFF), ""},
			{"4/100/3[8]", driver.Uint8, uint8(8), ""},
			{"0x300/1/2", driver.Int8, int8(-3), ""},
			{"0x300/1/1", driver.Uint8, nil, "has 2 bytes, but uint8 has 1"},
			{"4/100/3[4]", driver.Float32, float32(25.5), ""},
			{"4/100/3[0].0", "", true, ""},
			{"4/100/3[8].3", driver.Bool, true, ""},
			{"4/100/3.67", driver.Bool, nil, "write class/instance/attribute"},
			{"4/100/3.8", driver.Bool, false, ""},
			{"4/100/3[8].8", driver.Bool, nil, "no bit 8"},
			{"0x300/1/1", driver.Uint16, uint16(42), ""},
			{"0x300/1/2", driver.Int16, int16(-3), ""},
			{"0x300/1/2", driver.Uint16, uint16(0xFD), ""},
			{"0x300/1/3", driver.String, "hello", ""},
			{"1/1/7", driver.String, "1756-L83E/B", ""},
			{"0x300/1/1", driver.Int32, nil, "has 2 bytes, but int32 has 4"},
			{"4/100/3", driver.Int16, nil, "add [n]"},
			{"4/100/3[8]", driver.Int16, nil, "too few"},
			{"4/100/3[99]", driver.Int16, nil, "none at 99"},
			{"4/100/3[6]", driver.String, nil, "no string"},
			{"4/100/3", "", nil, "must be declared"},
			{"4/101/3", driver.Int16, nil, "CIP status"},
		}
		var channels []driver.Channel
		for _, c := range cases {
			channels = append(channels, driver.Channel{Name: c.address, Address: c.address, DataType: c.as})
		}
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), Path: "none", Channels: []driver.Channel{
			{Name: "speed", Address: "4/100/3[2]", DataType: driver.Int16}, {Name: "gone", Address: "4/101/3", DataType: driver.Int16},
		}})
		mustCheck(t, d)
		dev.Services()
		for i, s := range mustRead(t, d, channels) {
			c := cases[i]
			assert.Equal(t, c.value, s.Value, "%s as %q", c.address, c.as)
			assert.Equal(t, c.says == "", s.Err == nil, "%s as %q", c.address, c.as)
			if s.Err != nil {
				assert.Contains(t, s.Err.Error(), c.says, "%s as %q: %v", c.address, c.as, s.Err)
			}
		}
		assert.Equal(t, []byte{multiple}, dev.Services())

		list, err := d.Channels(t.Context(), 0)
		require.NoError(t, err)
		require.Len(t, list.Items, 2)
		assert.Empty(t, list.Items[0].Problem)
		assert.Equal(t, "9 bytes", list.Items[0].DeviceType)
		assert.NotEmpty(t, list.Items[1].Problem)

		for _, c := range []struct {
			address string
			as      driver.DataType
			value   any
			reason  driver.Reason
		}{
			{"0x300/1/1", driver.Uint16, 43, ""},
			{"0x300/1/2", driver.Int8, -5, ""},
			{"0x300/1/2", driver.Int8, 200, driver.ReasonConfigurationError},
			{"0x300/1/2", driver.Int16, -4, ""},
			{"0x300/1/2", driver.Int16, 200, driver.ReasonConfigurationError},
			{"0x300/1/1", driver.Int32, 1, driver.ReasonConfigurationError},
			{"4/100/3[2]", driver.Int16, 1, driver.ReasonNotSupported},
			{"4/100/3.1", driver.Bool, true, driver.ReasonNotSupported},
		} {
			err := d.Write(t.Context(), driver.Channel{Name: c.address, Address: c.address, DataType: c.as}, c.value)
			if c.reason == "" {
				assert.NoError(t, err, c.address)
			}
			if c.reason != "" {
				assert.Equal(t, c.reason, driver.ReasonOf(err), c.address)
			}
		}
		one := dev.Attribute(0x300, 1, 1)
		two := dev.Attribute(0x300, 1, 2)
		assert.Equal(t, []byte{43, 0}, one, "want 2b00 and fc")
		assert.Equal(t, []byte{0xFC}, two)
	})
}
