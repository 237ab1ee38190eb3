package modbus

import (
	"context"
	"encoding/hex"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/line"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

func write(t *testing.T, d driver.Device, channel driver.Channel, value any) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 4*timeout)
	defer cancel()
	return d.Write(ctx, channel, value)
}

// Req: P-13 (telegraf#7518: word order). A value that was read is written back as the same bytes.
func TestWriteUsesWordOrder(t *testing.T) {
	for _, c := range []struct {
		wire  string
		order WordOrder
		as    driver.DataType
		value any
	}{
		{"41cc0000", ABCD, driver.Float32, float32(25.5)},
		{"000041cc", CDAB, driver.Float32, float32(25.5)},
		{"cc410000", BADC, driver.Float32, float32(25.5)},
		{"0000cc41", DCBA, driver.Float32, float32(25.5)},
		{"fffffeff", BADC, driver.Int32, int32(-2)},
		{"0102030405060708", ABCD, driver.Int64, int64(0x0102030405060708)},
		{"0708050603040102", CDAB, driver.Int64, int64(0x0102030405060708)},
		{"0201040306050807", BADC, driver.Int64, int64(0x0102030405060708)},
		{"0807060504030201", DCBA, driver.Uint64, uint64(0x0102030405060708)},
		{"0000000000803940", DCBA, driver.Float64, 25.5},
		{"3412", BADC, driver.Uint16, uint16(0x1234)},
		{"ff9c", CDAB, driver.Int16, int16(-100)},
	} {
		t.Run(string(c.as)+" in "+string(c.order), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t, 1)
				dev.Unit(1).SetHolding(10, 0, 0, 0, 0)
				d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, WordOrder: c.order})
				channel := driver.Channel{Name: "a", Address: "holding:10", DataType: c.as}
				require.NoError(t, write(t, d, channel, c.value))
				var wire []byte
				for i := range len(c.wire) / 4 {
					wire = append(wire, bigEndian(dev.Unit(1).Holding(10+uint16(i)))...)
				}
				assert.Equal(t, c.wire, hex.EncodeToString(wire), c.value)
				got, err := drivertest.ReadOne(t.Context(), d, channel)
				require.NoError(t, err)
				assert.Equal(t, c.value, got)
			})
		})
	}
}

// Req: P-13
func TestWriteBool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		dev.Unit(1).SetCoil(3, false)
		dev.Unit(1).SetHolding(0, 0)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, Addressing: Reference})
		for _, on := range []bool{true, false} {
			require.NoError(t, write(t, d, driver.Channel{Address: "00004"}, on), "coil: %v", on)
			assert.Equal(t, on, dev.Unit(1).Coil(3), "coil")
			want := map[bool]uint16{true: 1}[on]
			require.NoError(t, write(t, d, driver.Channel{Address: "40001", DataType: driver.Bool}, on), "register: %v", on)
			assert.Equal(t, want, dev.Unit(1).Holding(0), "register: %v", on)
		}
		dev.Unit(1).SetHolding(0, 0x0203)
		err := write(t, d, driver.Channel{Address: "40001", DataType: driver.Bool, Access: driver.AccessWrite}, true)
		require.NoError(t, err, "write-only register with another value")
		assert.EqualValues(t, 1, dev.Unit(1).Holding(0), "write-only register with another value")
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
	}{
		{"a bool into a register with other bits", "holding:20", driver.Bool, false, "other bits"},
		{"the low word of a float", "holding:31", driver.Int16, int16(1), "only a part of channel"},
		{"the high word of a float in an array", "holding:32", driver.Uint16, uint16(1), "only a part of channel"},
		{"two halves of two floats", "holding:31", driver.Uint32, uint32(1), "only a part of channel"},
		{"a float of the array", "holding:32", driver.Float32, float32(1), ""},
		{"a register that is declared twice", "holding:40", driver.Uint16, uint16(0), ""},
		{"a register of a block", "holding:52", driver.Uint16, uint16(0), ""},
		{"two registers of a block", "holding:52", driver.Uint32, uint32(0), ""},
		{"a coil", "coil:9", driver.Bool, true, ""},
		{"a bit of a float", "holding:31.3", "", true, "only a part of channel"},
		{"a bit of a text", "holding:57.3", "", true, "only a part of channel"},
		{"a part of a text", "holding:57", driver.Uint16, uint16(0), "only a part of channel"},
		{"a bit of an integer", "holding:40.3", "", true, ""},
		{"an element", "holding:30[1]", driver.Float32, float32(1), ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t, 1)
				dev.Unit(1).SetCoil(8, true, false)
				for i := range uint16(40) {
					dev.Unit(1).SetHolding(20+i, 0x0102)
				}
				d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, Channels: []driver.Channel{
					{Name: "flows", Address: "holding:30", DataType: driver.Float32, Count: 2},
					{Name: "both", Address: "holding:40", DataType: driver.Uint32},
					{Name: "half", Address: "holding:40"},
					{Name: "block", Address: "holding:50", Count: 6},
					{Name: "name", Address: "holding:56", DataType: driver.String, Count: 4},
				}})
				err := write(t, d, driver.Channel{Name: "c", Address: c.address, DataType: c.dataType}, c.value)
				assert.Equal(t, c.says == "", err == nil)
				if err != nil {
					assert.ErrorContains(t, err, c.says)
				}
				for i := range uint16(40) {
					if got := dev.Unit(1).Holding(20 + i); err != nil {
						assert.EqualValues(t, 0x0102, got, "register %d", 20+i)
					}
				}
				assert.True(t, dev.Unit(1).Coil(8), "have another value of coil 8, want it unchanged")
			})
		})
	}
}

// Req: P-13
func TestImpossibleWritesSendNothing(t *testing.T) {
	for _, c := range []struct {
		name    string
		channel driver.Channel
		value   any
		want    driver.Reason
		says    string
	}{
		{"a discrete input", driver.Channel{Address: "discrete:0"}, true, driver.ReasonConfigurationError, "cannot be written"},
		{"an input register", driver.Channel{Address: "input:0"}, 1, driver.ReasonConfigurationError, "cannot be written"},
		{"read-only channel", driver.Channel{Address: "holding:0", Access: driver.AccessRead}, 1, driver.ReasonConfigurationError,
			"declared as Read"},
		{"a value out of range", driver.Channel{Address: "holding:0"}, 65536, driver.ReasonConfigurationError, "cannot hold 65536"},
		{"a number into a coil", driver.Channel{Address: "coil:0"}, 1, driver.ReasonConfigurationError, "cannot hold int"},
		{"a text without its length", driver.Channel{Address: "holding:0", DataType: driver.String}, "a", driver.ReasonConfigurationError,
			"number of registers"},
		{"a text that is too long", driver.Channel{Address: "holding:0", DataType: driver.String, Count: 2}, "Mixer",
			driver.ReasonConfigurationError, "at most 4 bytes"},
		{"a text with a NUL", driver.Channel{Address: "holding:0", DataType: driver.String, Count: 2}, "a\x00b",
			driver.ReasonConfigurationError, "NUL"},
		{"text too long for one request", driver.Channel{Address: "holding:0", DataType: driver.String, Count: 124}, "a",
			driver.ReasonConfigurationError, "at most 123"},
		{"a number into a text", driver.Channel{Address: "holding:0", DataType: driver.String, Count: 2}, 1,
			driver.ReasonConfigurationError, "cannot hold int"},
		{"a number into a bit", driver.Channel{Address: "holding:0.3"}, 1, driver.ReasonConfigurationError, "cannot hold int"},
		{"a bit of an input register", driver.Channel{Address: "input:0.3"}, true, driver.ReasonConfigurationError, "cannot be written"},
		{"an array", driver.Channel{Address: "holding:0", Count: 2}, 1, driver.ReasonNotSupported, "such as holding:0[0]"},
		{"no address", driver.Channel{Address: "40001"}, 1, driver.ReasonConfigurationError, "addressing"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t, 1)
				err := write(t, open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1}), c.channel, c.value)
				require.Error(t, err)
				assert.Equal(t, c.want, driver.ReasonOf(err))
				assert.ErrorContains(t, err, c.says)
				assert.Zero(t, dev.Requests())
			})
		})
	}
}

func TestRefusedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
		err := write(t, d, driver.Channel{Address: "holding:999"}, 1)
		e, ok := err.(*driver.Error)
		require.True(t, ok, err)
		assert.True(t, e.Responded)
		assert.Equal(t, driver.ReasonConfigurationError, e.Reason)
		mustCheck(t, d)
		assert.Equal(t, 1, dev.Accepted())
	})
}

func TestWriteFallsBackToFC16(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		dev.Unit(1).FailFunction(6, 1)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
		require.NoError(t, write(t, d, driver.Channel{Address: "holding:2"}, 99))
		assert.EqualValues(t, 99, dev.Unit(1).Holding(2))
	})
}

// Req: P-13
func TestUncertainWriteIsNotRepeated(t *testing.T) {
	for _, c := range []struct {
		name  string
		fault func(*modbustest.Device)
		want  driver.Reason
	}{
		{"silence", func(d *modbustest.Device) { d.DelayNext(2 * timeout) }, driver.ReasonTimeout},
		{"reply to another request", func(d *modbustest.Device) { d.Malform(modbustest.WrongFunction) }, driver.ReasonProtocolError},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t, 1)
				d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
				mustCheck(t, d)
				before := dev.Requests()
				c.fault(dev)
				err := write(t, d, driver.Channel{Address: "holding:0"}, 5)
				require.Error(t, err)
				assert.Equal(t, c.want, driver.ReasonOf(err))
				assert.ErrorContains(t, err, "may or may not")
				time.Sleep(timeout)
				assert.Equal(t, 1, dev.Requests()-before)
			})
		})
	}
}

func TestUnsentWriteIsCertain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		dev.Stop()
		err := write(t, open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1}), driver.Channel{Address: "holding:0"}, 5)
		assert.Equal(t, driver.ReasonRefused, driver.ReasonOf(err))
		assert.NotContains(t, err.Error(), "may or may not")
	})
}

// The device has closed an idle connection before the write, so the driver uses a new one.
// The driver asks the kernel for that, so this test needs a real socket.
func TestWriteAfterDeviceClosedConnection(t *testing.T) {
	dev := modbustest.New("127.0.0.1:0")
	dev.Unit(1).SetHolding(0, 0)
	require.NoError(t, dev.Start())
	defer dev.Close()
	var conn net.Conn
	dial := func(ctx context.Context, network, address string) (_ net.Conn, err error) {
		conn, err = driver.Dial(ctx, network, address)
		return conn, err
	}
	d := open(t, New(dial, driver.NewConnectLimit(1)), Config{Endpoint: dev.Endpoint(), UnitID: 1, Timeout: time.Minute})
	mustCheck(t, d)
	dev.Reset()
	testkit.Eventually(t, "the reset arrives", func() bool { return line.EndedByPeer(conn) })
	require.NoError(t, d.Write(t.Context(), driver.Channel{Address: "holding:0"}, 5))
	assert.EqualValues(t, 5, dev.Unit(1).Holding(0))
}

func TestEndedByPeer(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = l.Close() }()
	conn, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	defer func() { _ = conn.Close() }()
	peer, err := l.Accept()
	require.NoError(t, err)
	assert.False(t, line.EndedByPeer(conn), "have an open connection reported as ended")
	_, err = peer.Write([]byte("x"))
	require.NoError(t, err)
	time.Sleep(20 * time.Millisecond)
	assert.False(t, line.EndedByPeer(conn), "have a connection with unread data reported as ended")
	_, err = conn.Read(make([]byte, 1))
	assert.NoError(t, err, "want the unread data")
	_ = peer.Close()
	testkit.Eventually(t, "the closed connection is reported as ended", func() bool { return line.EndedByPeer(conn) })
}

// Req: F-02
func TestWriteBitKeepsOtherBits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
		for _, c := range []struct {
			address, order string
			value          bool
			before, after  uint16
		}{
			{"holding:9.3", "", true, 0xF0F0, 0xF0F8},
			{"holding:9.4", "", false, 0xF0F0, 0xF0E0},
			{"holding:9.15", "CDAB", false, 0xFFFF, 0x7FFF},
			{"holding:8[1].0", "BADC", true, 0x0000, 0x0100},
			{"holding:9.15", "DCBA", false, 0xFFFF, 0xFF7F},
		} {
			dev.Unit(1).SetHolding(9, c.before)
			channel := driver.Channel{Address: c.address, WordOrder: c.order}
			require.NoError(t, write(t, d, channel, c.value), c)
			assert.Equal(t, c.after, dev.Unit(1).Holding(9), c)
			got, err := drivertest.ReadOne(t.Context(), d, channel)
			require.NoError(t, err, c)
			assert.Equal(t, c.value, got, c)
		}

		before := dev.Requests()
		dev.Unit(1).SetHolding(9, 5).FailFunction(22, 1)
		err := write(t, d, driver.Channel{Name: "start", Address: "holding:9.3"}, true)
		e, ok := err.(*driver.Error)
		require.True(t, ok)
		assert.True(t, e.Responded)
		assert.Equal(t, driver.ReasonNotSupported, e.Reason)
		assert.ErrorContains(t, err, "modbus.bitWrite: ReadModifyWrite")
		if dev.Unit(1).Holding(9) != 5 || dev.Requests() != before+1 {
			t.Errorf("have register value %d after %d requests, want 5 after 1", dev.Unit(1).Holding(9), dev.Requests()-before)
		}
	})
}

// Req: F-02
func TestWriteByteKeepsOtherByte(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
		for _, c := range []struct {
			address, order string
			dataType       driver.DataType
			value          any
			after          uint16
		}{
			{"holding:9.low", "", "", uint8(0xFE), 0x12FE},
			{"holding:9.high", "CDAB", driver.Uint8, uint8(0xFE), 0xFE34},
			{"holding:9.high", "", driver.Int8, int8(-2), 0xFE34},
			{"holding:8[1].low", "BADC", driver.Int8, int8(-2), 0xFE34},
			{"holding:9.high", "DCBA", "", uint8(0), 0x1200},
		} {
			dev.Unit(1).SetHolding(9, 0x1234)
			channel := driver.Channel{Address: c.address, WordOrder: c.order, DataType: c.dataType}
			require.NoError(t, write(t, d, channel, c.value), c)
			assert.Equal(t, c.after, dev.Unit(1).Holding(9), c)
			got, err := drivertest.ReadOne(t.Context(), d, channel)
			require.NoError(t, err, c)
			assert.Equal(t, c.value, got, c)
		}
		err := write(t, d, driver.Channel{Address: "holding:9.low"}, 256)
		assert.Equal(t, driver.ReasonConfigurationError, driver.ReasonOf(err), "256 as a byte")
	})
}

// Req: F-02
func TestWriteTextWithPadding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
		for _, c := range []struct {
			text, order string
			want        [3]uint16
		}{
			{"Mixer", "", [3]uint16{0x4d69, 0x7865, 0x7200}},
			{"Mixer", "CDAB", [3]uint16{0x4d69, 0x7865, 0x7200}},
			{"Mixer", "DCBA", [3]uint16{0x694d, 0x6578, 0x0072}},
			{"Mixers", "BADC", [3]uint16{0x694d, 0x6578, 0x7372}},
			{"ä", "", [3]uint16{0xc3a4, 0, 0}},
			{"", "", [3]uint16{}},
		} {
			dev.Unit(1).SetHolding(9, 1, 2, 3, 4)
			channel := driver.Channel{Address: "holding:9", DataType: driver.String, Count: 3, WordOrder: c.order}
			err := write(t, d, channel, c.text)
			got := [3]uint16{dev.Unit(1).Holding(9), dev.Unit(1).Holding(10), dev.Unit(1).Holding(11)}
			require.NoError(t, err, c)
			assert.Equal(t, c.want, got, c)
			assert.EqualValues(t, 4, dev.Unit(1).Holding(12), c)
			if got, err := drivertest.ReadOne(t.Context(), d, channel); err != nil || got != c.text {
				t.Errorf("%+v: read back as %v, %v", c, got, err)
			}
		}
	})
}
