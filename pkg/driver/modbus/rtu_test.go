package modbus

import (
	"bytes"
	"encoding/hex"
	"io"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"github.com/goburrow/modbus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/memorytest"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
)

func rtu(t *testing.T) (*modbustest.Device, driver.Device) {
	t.Helper()
	gateway := plc(t, 1).SpeakRTU()
	return gateway, open(t, newDriver(), Config{Endpoint: gateway.Endpoint(), UnitID: 1, Framing: FramingRTU})
}

// Req: F-04
func TestRTUFramesMatchSpecification(t *testing.T) {
	// The first frame is the example in the specification of the serial line: unit 2, function 7.
	for _, c := range []struct{ body, crc string }{{"0207", "4112"}, {"010300000001", "840a"}, {"110600010003", "9a9b"}} {
		body, _ := hex.DecodeString(c.body)
		assert.Equal(t, c.crc, hex.EncodeToString(sealRTU(body)[len(body):]), "checksum of %s", c.body)
	}
}

// Req: F-04
func TestRTUFunctions(t *testing.T) {
	gateway, d := rtu(t)
	unit := gateway.Unit(1).SetHolding(0, 0x41cc, 0, 7).SetInput(3, 4).SetCoil(5, false).SetDiscrete(6, true).
		SetIdentity(map[byte]string{0: "Acme", 1: "IO-8", 2: "1.4", 4: "Islands"})
	samples, err := d.Read(t.Context(), []driver.Channel{
		{Address: "holding:0", DataType: driver.Float32},
		{Address: "input:3"},
		{Address: "coil:5"},
		{Address: "discrete:6"},
		{Address: "holding:900"},
	})
	require.NoError(t, err)
	for i, want := range []any{float32(25.5), uint16(4), false, true, nil} {
		assert.Equal(t, want, samples[i].Value, i)
	}
	e := samples[4].Err
	require.NotNil(t, e, "an absent register: want the device's exception")
	assert.True(t, e.Answered, "an absent register")
	for _, w := range []struct {
		channel driver.Channel
		value   any
	}{
		{driver.Channel{Address: "coil:5", Access: driver.AccessReadWrite}, true},
		{driver.Channel{Address: "holding:2", Access: driver.AccessReadWrite}, 9},
		{driver.Channel{Address: "holding:0", DataType: driver.Float32, Access: driver.AccessReadWrite}, 1.5},
	} {
		assert.NoError(t, d.Write(t.Context(), w.channel, w.value), "write of %s", w.channel.Address)
	}
	assert.True(t, unit.Coil(5), "after the writes")
	assert.EqualValues(t, 9, unit.Holding(2), "after the writes")
	assert.EqualValues(t, 0x3fc0, unit.Holding(0), "after the writes")
	id, err := d.Identify(t.Context())
	require.NoError(t, err, "want the product Islands")
	assert.Equal(t, "Islands", id.Product)
}

// Req: F-04 (a late reply does not answer a newer request)
func TestLateRTUReplyIsDiscarded(t *testing.T) {
	gateway, d := rtu(t)
	gateway.Unit(1).SetHolding(0, 1, 2)
	mustCheck(t, d)
	gateway.DelayNext(timeout * 5 / 4)
	_, err := driver.ReadOne(t.Context(), d, driver.Channel{Address: "holding:0"})
	require.Equal(t, driver.ReasonTimeout, driver.ReasonOf(err), "the late reply")
	for range 3 {
		got, err := driver.ReadOne(t.Context(), d, driver.Channel{Address: "holding:1"})
		require.NoError(t, err, "the next read")
		assert.Equal(t, uint16(2), got, "the next read")
	}
}

func TestRTUReplyMatchesRequest(t *testing.T) {
	frame := func(text string) []byte {
		body, err := hex.DecodeString(text)
		require.NoError(t, err)
		return sealRTU(body)
	}
	for _, c := range []struct {
		name, request, reply string
		answers              bool
	}{
		{"a read", "010300000001", "01030200ff", true},
		{"another unit", "010300000001", "02030200ff", false},
		{"another function", "010300000001", "01040200ff", false},
		{"another length", "010300000001", "01030400ff0000", false},
		{"bits", "010100000009", "01010200ff", true},
		{"an exception", "010300000001", "018302", true},
		{"an exception of another function", "010300000001", "018402", false},
		{"a write", "010600010003", "010600010003", true},
		{"a write elsewhere", "010600010003", "010600020003", false},
		{"a masked write", "011600040000fff0", "011600040000fff0", true},
	} {
		f := rtuFramer{}
		reply, _, err := f.read(bytes.NewReader(frame(c.reply)))
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		assert.Equal(t, c.answers, f.matches(frame(c.request), reply), c.name)
	}
}

func TestInvalidRTUFrames(t *testing.T) {
	for name, c := range map[string]struct {
		bytes []byte
		want  error
	}{
		"wrong checksum": {[]byte{1, 3, 2, 0, 1, 0, 0}, errChecksum},
		"HTTP":           {[]byte("HTTP/1.1 400 Bad Request"), errNotRTU},
		"cut short":      {[]byte{1, 3, 2, 0}, io.ErrUnexpectedEOF},
		"empty reply":    {nil, io.EOF},
		"too many objects": {
			append([]byte{1, 0x2B, 0x0E, 1, 1, 0, 0, 255}, bytes.Repeat([]byte{0, 9, 1, 1, 1, 1, 1, 1, 1, 1, 1}, 60)...), errNotRTU,
		},
	} {
		_, _, err := (rtuFramer{}).read(iotest.OneByteReader(bytes.NewReader(c.bytes)))
		assert.ErrorIs(t, err, c.want, name)
	}
}

// sealRTU adds the checksum.
func sealRTU(body []byte) []byte {
	frame, _ := rtuFramer{}.packager(body[0]).Encode(&modbus.ProtocolDataUnit{FunctionCode: body[1], Data: body[2:]})
	return frame
}

func FuzzRTUReply(f *testing.F) {
	f.Add(byte(3), sealRTU([]byte{1, 3, 2, 0, 1}))
	f.Add(byte(43), sealRTU([]byte{1, 43, 14, 1, 1, 0, 0, 1, 0, 1, 'x'}))
	f.Fuzz(func(t *testing.T, function byte, reply []byte) {
		memorytest.Limit(t, len(reply))
		framer := rtuFramer{}
		request, _ := framer.packager(1).Encode(&modbus.ProtocolDataUnit{FunctionCode: function, Data: []byte{0, 0, 0, 1}})
		frame, _, err := framer.read(bytes.NewReader(reply))
		if err == nil && framer.matches(request, frame) {
			_, _ = parseReply(framer.packager(1), function, request, frame)
		}
	})
}

// Req: F-04 (all modules of one endpoint have the same framing)
func TestEndpointHasOneFraming(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gateway := plc(t, 1)
		drv := newDriver()
		first := open(t, drv, Config{Endpoint: gateway.Endpoint(), UnitID: 1})
		second := open(t, drv, Config{Endpoint: gateway.Endpoint(), UnitID: 1, Framing: FramingRTU})
		_, err := check(t, second)
		assert.Equal(t, driver.ReasonConfigurationError, driver.ReasonOf(err),
			"second device: want a ConfigurationError that names the field")
		assert.ErrorContains(t, err, "spec.modbus.framing", "second device")
		mustCheck(t, first)
		// After the previous modules are closed, the other framing is allowed.
		require.NoError(t, first.Close())
		gateway.Reset()
		gateway.SpeakRTU()
		mustCheck(t, second)
	})
}
