package modbus

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"slices"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/goburrow/modbus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/memorytest"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/driver/quirk"
)

func rtu(t *testing.T) (*modbustest.Device, driver.Device) {
	t.Helper()
	gateway := plc(t, 1).SpeakRTU()
	return gateway, open(t, newDriver(), Config{Endpoint: gateway.Endpoint(), UnitID: 1, Framing: FramingRTU, Timeout: time.Second})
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
	assert.True(t, e.Responded, "an absent register")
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

// Req: F-04, F-12
func TestLateRTUReplyIsNeverUsed(t *testing.T) {
	for _, delay := range []time.Duration{1100 * time.Millisecond, 1900 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			gateway, d := rtu(t)
			gateway.Unit(1).SetHolding(0, 0, 1, 2)
			mustCheck(t, d)
			gateway.DelayNext(delay)
			var failures int
			for end := time.Now().Add(20 * time.Second); time.Now().Before(end); {
				for register := range uint16(3) {
					got, err := drivertest.ReadOne(t.Context(), d, driver.Channel{Address: fmt.Sprint("holding:", register)})
					if err != nil {
						failures++
						continue
					}
					require.Equal(t, register, got, delay)
				}
				time.Sleep(time.Second)
			}
			assert.Equal(t, 1, failures, delay)
			assert.Contains(t, fmt.Sprint(d.(quirk.Observer).Quirks()), "Set spec.probe.timeout", delay)
		})
	}
}

// Req: F-12
func TestStrayRTUReplyIsNotUsed(t *testing.T) {
	for name, overdue := range map[string]bool{"copy of the last reply": false, "reply after the tolerated delay": true} {
		synctest.Test(t, func(t *testing.T) {
			gateway := plc(t, 1).SpeakRTU()
			gateway.Delay(10 * time.Millisecond)
			conn := &strayConn{}
			dial := func(ctx context.Context, protocol, address string) (_ net.Conn, err error) {
				conn.Conn, err = network.Dial(ctx, protocol, address)
				return conn, err
			}
			d := open(t, New(dial, driver.NewConnectLimit(1)), Config{Endpoint: gateway.Endpoint(), UnitID: 1, Framing: FramingRTU})
			mustCheck(t, d)
			gateway.Blackhole(overdue)
			_, err := drivertest.ReadOne(t.Context(), d, driver.Channel{Address: "holding:2"})
			require.Equal(t, overdue, err != nil, name)
			gateway.Blackhole(false)
			time.Sleep(2 * minLate)
			conn.stray = sealRTU([]byte{1, 3, 2, 0, 7})
			assert.Equal(t, uint16(8), readOne(t, d, driver.Channel{Address: "holding:3"}), name)
		})
	}
}

// Req: F-12
func TestRTUReplyOfOtherRequestIsNotUsed(t *testing.T) {
	short := sealRTU([]byte{1, 3, 0, 0, 0, 1})
	otherShort := sealRTU([]byte{1, 3, 0, 9, 0, 1})
	long := sealRTU([]byte{1, 3, 0, 5, 0, 2})
	shortReply := sealRTU([]byte{1, 3, 2, 0, 7})
	longReply := sealRTU([]byte{1, 3, 4, 0, 7, 0, 8})
	now := time.Now()
	// start returns a line whose unit has responded to the long read.
	start := func() *serialLine {
		line := &serialLine{units: map[byte]*serialUnit{}}
		require.Equal(t, ownReply, line.attribute(longReply, line.add(long, query{}, timeout, now), now, now))
		return line
	}

	line := start()
	line.add(short, query{}, timeout, now)
	assert.Equal(t, ambiguousReply, line.attribute(longReply, line.add(long, query{}, timeout, now), now, now),
		"the late reply to a new read can have any size")

	line = start()
	current := line.add(long, query{}, timeout, now)
	assert.Equal(t, otherReply, line.attribute(shortReply, current, now, now), "a stray frame of another size")
	assert.True(t, line.mustWait(long, query{}, now), "the real reply is still on its way")

	line = start()
	line.add(short, query{}, timeout, now)
	assert.Equal(t, ambiguousReply, line.attribute(shortReply, line.add(short, query{}, timeout, now), now, now))
	line.attribute(shortReply, nil, now, now)
	assert.True(t, line.mustWait(otherShort, query{}, now), "a copy of the first reply is not the second reply")
}

// Req: F-12
func TestTrialsOverRTULetOtherReadsGoFirst(t *testing.T) {
	ignored := sealRTU([]byte{1, 3, 0, 0, 0, 1})
	healthy := sealRTU([]byte{1, 3, 0, 9, 0, 1})
	trial := query{purpose: purpose{optional: true}}
	line := &serialLine{units: map[byte]*serialUnit{}}
	now := time.Now()
	for range 3 {
		line.add(ignored, trial, timeout, now)
		now = now.Add(toleratedDelay(timeout) + listenPeriod)
		assert.False(t, line.mustWait(healthy, query{}, now))
		assert.True(t, line.mustWait(ignored, trial, now))
		now = now.Add(ignoredRetryDelay)
		assert.False(t, line.mustWait(ignored, trial, now))
	}
}

// strayConn returns a frame right after the next request.
type strayConn struct {
	net.Conn
	stray, unread []byte
}

func (c *strayConn) Write(request []byte) (int, error) {
	c.unread = c.stray
	c.stray = nil
	return c.Conn.Write(request)
}

func (c *strayConn) Read(data []byte) (int, error) {
	if c.unread == nil {
		return c.Conn.Read(data)
	}
	n := copy(data, c.unread)
	c.unread = nil
	return n, nil
}

// Req: F-12
func TestLostRTUReplyDelaysOnlyItsLookalikes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gateway, d := rtu(t)
		mustCheck(t, d)
		readOne(t, d, driver.Channel{Address: "holding:0", DataType: driver.Float32})
		lost := time.Now()
		gateway.Blackhole(true)
		_, err := drivertest.ReadOne(t.Context(), d, driver.Channel{Address: "holding:0", DataType: driver.Float32})
		require.Equal(t, driver.ReasonTimeout, driver.ReasonOf(err))
		gateway.Blackhole(false)
		mustCheck(t, d)
		require.NoError(t, write(t, d, driver.Channel{Address: "holding:2"}, 9))
		assert.Less(t, time.Since(lost), 1100*time.Millisecond)
		readOne(t, d, driver.Channel{Address: "holding:2", DataType: driver.Uint32})
		assert.InDelta(t, minLate, time.Since(lost), float64(2*listenPeriod))
	})
}

// Req: F-12, S-14
func TestHoldOverRTUDoesNotWaitForLostReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gateway, d := rtu(t)
		mustCheck(t, d)
		output := driver.Channel{Address: "holding:0", DataType: driver.Float32}
		gateway.Blackhole(true)
		require.Error(t, d.Write(t.Context(), output, 1.5))
		gateway.Blackhole(false)
		started := time.Now()
		hold := driver.With(t.Context(), driver.Options{Hold: true})
		assert.True(t, driver.MaybeDone(d.Write(hold, output, 0)), "the reply could confirm 1.5")
		assert.Zero(t, gateway.Unit(1).Holding(0))
		assert.NoError(t, d.Write(driver.With(t.Context(), driver.Options{Hold: true}), output, 0), "one of two replies confirms 0")
		assert.Less(t, time.Since(started), time.Second/4)
	})
}

// Req: F-12, S-14
func TestHoldOfFlagOverRTUWaitsOneTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gateway, d := rtu(t)
		gateway.Unit(1).SetHolding(2, 1)
		mustCheck(t, d)
		// After a late reply, the unit gets more time for a lost one.
		gateway.DelayNext(8 * time.Second)
		_, _ = d.Check(t.Context())
		time.Sleep(7*time.Second - time.Millisecond)
		_, _ = d.Check(t.Context())
		time.Sleep(time.Minute)
		mustCheck(t, d)
		gateway.Blackhole(true)
		_, _ = d.Check(t.Context())
		gateway.Blackhole(false)
		require.NoError(t, write(t, d, driver.Channel{Address: "holding:3"}, 9))

		started := time.Now()
		hold := driver.With(t.Context(), driver.Options{Hold: true})
		require.NoError(t, d.Write(hold, driver.Channel{Address: "holding:2", DataType: driver.Bool}, false))
		assert.Zero(t, gateway.Unit(1).Holding(2))
		assert.InDelta(t, driver.MinHoldTimeout-listenPeriod, time.Since(started), float64(listenPeriod))
	})
}

// Req: F-12
func TestRTUFrameIsFoundAmongNoise(t *testing.T) {
	request := sealRTU([]byte{1, 3, 0, 0, 0, 1})
	for _, body := range []string{"01030200ff", "01010200ff", "018302", "010600010003", "011600040000fff0", "012b0e0101000001000178"} {
		raw, err := hex.DecodeString(body)
		require.NoError(t, err)
		frame := sealRTU(raw)
		for _, noise := range []string{"", "\x01", "\x01\x03\xf0", "\x01\x03\x02\x00\x01\x00\x00", "HTTP/1.1 400", string(frame[:4])} {
			wire := iotest.OneByteReader(bytes.NewReader(slices.Concat([]byte(noise), frame, []byte(noise))))
			found, err := firstFrame(anyUnit(), request, wire)
			require.NoError(t, err, "%s after %q", body, noise)
			assert.Equal(t, frame, found, "after %q", noise)
		}
		_, err = firstFrame(anyUnit(), request, bytes.NewReader(frame[:len(frame)-1]))
		assert.ErrorIs(t, err, io.EOF, "a part of %s", body)
	}
	_, err := firstFrame(anyUnit(), request, bytes.NewReader(make([]byte, 2*maxNoise)))
	assert.ErrorIs(t, err, errEndlessNoise)
}

func anyUnit() rtuFramer { return rtuFramer{asked: func(byte) bool { return true }} }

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
		framer := anyUnit()
		request := sealRTU([]byte{1, function, 0, 0, 0, 1})
		if frame, err := firstFrame(framer, request, bytes.NewReader(reply)); err == nil {
			line := serialLine{units: map[byte]*serialUnit{}}
			current := line.add(sealRTU([]byte{1, 3, 0, 0, 0, 1}), query{}, timeout, time.Now())
			line.attribute(frame, current, time.Now(), time.Now())
			_, _ = parseReply(framer.packager(1), function, request, frame)
		}
	})
}

// Req: F-04 (all IOModules of one endpoint have the same framing)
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
		// After the previous devices are closed, the other framing is allowed.
		require.NoError(t, first.Close())
		gateway.Reset()
		gateway.SpeakRTU()
		mustCheck(t, second)
	})
}
