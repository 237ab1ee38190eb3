package s7

import (
	"bytes"
	"context"
	"math"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/line"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/s7test"
)

func ignore(s7test.Request, func() []byte) []byte { return nil }

// Req: F-14
func TestWritesChangeOnlyTheirValue(t *testing.T) {
	withEachCPU(t, func(r *rig, _ s7test.Family) {
		for _, c := range []struct {
			channel driver.Channel
			value   any
			want    string
		}{
			{channelAt("DB1.DBX2.0", ""), true, "\x05"},
			{channelAt("DB1.DBW1.2", ""), false, "\x00"},
			{channelAt("VB2", driver.Int8), int8(-2), "\xfe"},
			{channelAt("VW2", driver.Int16), int16(-2), "\xff\xfe"},
			{channelAt("VW2", driver.BCD16), uint16(1234), "\x12\x34"},
			{channelAt("VD2", ""), uint32(0x01020304), "\x01\x02\x03\x04"},
			{channelAt("VD2", driver.Float32), float32(25.5), "\x41\xcc\x00\x00"},
			{channelAt("VB2", driver.Float64), 1.0, "\x3f\xf0\x00\x00\x00\x00\x00\x00"},
			{channelAt("VB2", driver.Int64), int64(math.MinInt64), "\x80\x00\x00\x00\x00\x00\x00\x00"},
			{textAt(2, 4), "öl", "\x04\x02\xf6l"},
			{textAt(2, 4), "", "\x04\x00"},
		} {
			want := bytes.Repeat([]byte{4}, 12)
			r.plc.Set(db1, 0, want...)
			copy(want[2:], c.want)
			require.NoError(r, r.Write(r.Context(), c.channel, c.value), c.channel)
			assert.Equal(r, want, r.plc.Get(db1, 0, 12), c.channel)
			writes := r.requests(s7test.Write)
			require.Len(r, writes, 1)
			assert.Equal(r, driver.TypeOf(c.value) == driver.Bool, writes[0].Items[0].Bit >= 0, "only a bit is written as a bit")
			assert.Equal(r, c.value, r.read(c.channel)[0].Value, c.channel)
		}
	})
}

func TestUnsafeWritesAreNotSent(t *testing.T) {
	withCPU(t, s7test.S71200, func(r *rig) {
		r.plc.Set(db1, 0, 4).Set(db1, 100, 254)
		for _, c := range []struct {
			channel driver.Channel
			value   any
		}{
			{textAt(0, 4), "longer"},
			{textAt(0, 8), "longer"},
			{textAt(0, 4), 5},
			{textAt(100, 254), strings.Repeat("x", 212)},
			{channelAt("MW0", ""), true},
			{channelAt("MW0", ""), -1},
			{channelAt("MW0", driver.BCD16), 10000},
			{channelAt("M0.0", ""), 2},
			{driver.Channel{Address: "MW0", Count: 2}, 1},
		} {
			err := r.Write(r.Context(), c.channel, c.value)
			assert.Error(r, err, c.channel)
			assert.False(r, driver.MaybeDone(err), c.channel)
		}
		unwanted := driver.WithWriteGuard(r.Context(), func() bool { return false })
		assert.Error(r, r.Write(unwanted, channelAt("MW0", ""), 1))
		assert.Empty(r, r.requests(s7test.Write))
		assert.NoError(r, r.Write(r.Context(), textAt(100, 254), strings.Repeat("x", 211)))
	})
}

// Req: F-14
func TestWriteWithoutResponseIsSentOnce(t *testing.T) {
	for name, fault := range map[string]func(r *rig, response []byte) []byte{
		"lost":         func(*rig, []byte) []byte { return nil },
		"disconnected": func(r *rig, _ []byte) []byte { r.plc.Reset(); return nil },
		"garbled":      func(_ *rig, response []byte) []byte { return response[:len(response)-1] },
	} {
		withCPU(t, s7test.S71500, func(r *rig) {
			r.check()
			r.intercept(s7test.Write, func(_ s7test.Request, execute func() []byte) []byte { return fault(r, execute()) })
			assert.True(r, driver.MaybeDone(r.Write(r.Context(), channelAt("MW0", ""), 7)), name)
			assert.Equal(r, uint16(7), r.read(channelAt("MW0", ""))[0].Value, name)
			assert.Len(r, r.requests(s7test.Write), 1, name)
		})
	}
}

// A LOGO! closes a connection after some seconds without a request. Only a real socket shows that before the write.
func TestWriteReplacesClosedConnection(t *testing.T) {
	plc := s7test.New("127.0.0.1:0", s7test.S71500)
	require.NoError(t, plc.Start())
	defer func() { _ = plc.Close() }()
	opened, err := New(driver.Dial, driver.NewConnectLimit(1)).Open(Config{Endpoint: plc.Endpoint(), Slot: 1, Timeout: time.Minute})
	require.NoError(t, err)
	defer func() { _ = opened.Close() }()
	require.NoError(t, opened.Write(t.Context(), channelAt("MB0", ""), 1))
	plc.Disconnect()
	require.Eventually(t, func() bool { return line.EndedByPeer(opened.(*device).endpoint.conn) }, time.Minute, time.Millisecond)
	assert.NoError(t, opened.Write(t.Context(), channelAt("MB0", ""), 2))
}

func TestHoldGoesBeforeWaitingReads(t *testing.T) {
	withCPU(t, s7test.S71500, func(r *rig) {
		r.check()
		r.plc.Delay(100 * time.Millisecond)
		var readers sync.WaitGroup
		for range 5 {
			readers.Go(func() { r.read(words(100, 4)...) })
		}
		time.Sleep(50 * time.Millisecond)
		started := time.Now()
		require.NoError(r, r.Write(driver.With(r.Context(), driver.Options{Hold: true}), channelAt("Q0.0", ""), false))
		assert.LessOrEqual(r, time.Since(started), 150*time.Millisecond)
		readers.Wait()
	})
}

func TestHoldWritesAlthoughReadsAreIgnored(t *testing.T) {
	withCPU(t, s7test.S71500, func(r *rig) {
		r.plc.Set(db1, 0, 4)
		r.intercept(s7test.Read, ignore)
		assert.Error(r, r.Write(r.Context(), textAt(0, 4), "on"))
		assert.NoError(r, r.Write(driver.With(r.Context(), driver.Options{Hold: true}), textAt(0, 4), "off"))
		assert.Len(r, r.requests(s7test.Write), 1)
	})
}

// Req: F-14
func TestOnlyKnownModesHalt(t *testing.T) {
	withCPU(t, s7test.S7400, func(r *rig) {
		for mode := range s7test.Mode(16) {
			r.plc.SetMode(mode | s7test.Stop<<4)
			result := r.check()
			stopped := mode >= s7test.StopUpdate && mode < s7test.Run
			assert.Equal(r, stopped || mode == s7test.Hold || mode == s7test.Defect, result.Halted(), mode)
			assert.Equal(r, result.Halted(), result.Message != "", mode)
			assert.NotEmpty(r, result.Mode, "only a mode ends a halt")
		}
		r.plc.SetMode(s7test.Stop).ForbidPutGet(true)
		assert.Equal(r, driver.ReasonProgramStopped, r.check().Reason)
	})
}

// Req: F-14
func TestIdentityHasOrderAndSerialNumbers(t *testing.T) {
	withEachCPU(t, func(r *rig, family s7test.Family) {
		r.checkFor(2 * time.Second)
		identity, err := r.Identify(r.Context())
		if family == s7test.LOGO {
			assert.Equal(r, driver.ReasonNotSupported, driver.ReasonOf(err))
			assert.Equal(r, driver.CheckResult{Health: driver.HealthNormal}, r.check())
			return
		}
		require.NoError(r, err)
		want := r.plc.Identity()
		revision := []string{"V3.2.6", "V7.0.3", "V4.5.1", "V2.9.4"}[family]
		assert.Equal(r, driver.Identity{Vendor: "Siemens", Product: want.OrderNumber, Serial: want.Serial, Revision: revision}, identity)
		assert.Equal(r, driver.ModeRun, r.check().Mode)
	})
}

// checkFor checks the device once a second, and returns the last response.
func (r *rig) checkFor(d time.Duration) (result driver.CheckResult) {
	for range d / time.Second {
		result = r.check()
		time.Sleep(time.Second)
	}
	return result
}

// Req: F-15
func TestCPUWithoutListsKeepsItsConnection(t *testing.T) {
	for family, learningTime := range map[s7test.Family]time.Duration{s7test.LOGO: 2 * time.Second, s7test.S7300: time.Minute} {
		withCPU(t, family, func(r *rig) {
			r.intercept(s7test.ReadList, ignore)
			r.checkFor(learningTime)
			r.check()
			r.plc.Recorded()
			assert.Empty(r, r.checkFor(10*time.Minute).Mode)
			_, err := r.Identify(r.Context())
			assert.Equal(r, driver.ReasonNotSupported, driver.ReasonOf(err))
			assert.Zero(r, len(r.requests(s7test.Setup)), family)
		})
	}
}

// Req: F-15
func TestHangUpOfLOGOFailsNoWrite(t *testing.T) {
	for _, recovery := range []time.Duration{0, 300 * time.Millisecond} {
		withCPU(t, s7test.LOGO, func(r *rig) {
			r.intercept(s7test.ReadList, func(s7test.Request, func() []byte) []byte {
				if recovery > 0 {
					// With other TSAPs, it rejects the client.
					r.plc.TSAPs(1, 1)
					time.AfterFunc(recovery, func() { r.plc.TSAPs(0x0100, 0x0200) })
				}
				return nil
			})
			neighbour := r.Device
			r.open()
			output := driver.Channel{Address: "DB1.DBX0.0", DataType: driver.Bool}
			for range 10 {
				r.check()
				assert.NoError(r, r.Write(r.Context(), output, true), recovery)
				_, err := r.Identify(r.Context())
				require.Error(r, err)
				assert.NoError(r, neighbour.Write(r.Context(), output, true), recovery)
				time.Sleep(listPause / 2)
			}
		})
	}
}

// Req: F-15
func TestFirstCheckAfterGapReachesLOGO(t *testing.T) {
	withCPU(t, s7test.LOGO, func(r *rig) {
		for failures := range 10 {
			r.plc.Blackhole(true)
			for range failures {
				_, err := r.Check(r.Context())
				require.Error(r, err)
			}
			r.plc.Blackhole(false)
			r.checkFor(time.Minute)
		}
	})
}

// Req: F-15, S-19
func TestStopIsNoticedAfterListsHaveFailed(t *testing.T) {
	nothing := func(*rig) {}
	powerCut := func(r *rig) {
		r.plc.Stop()
		_, err := r.Check(r.Context())
		require.Error(r, err)
		require.NoError(r, r.plc.StartIn(&r.network))
	}
	for name, c := range map[string]struct{ before, after func(*rig) }{
		"it has reported a mode": {func(r *rig) { r.check() }, nothing},
		"it was away":            {nothing, powerCut},
		"an hour has passed":     {nothing, func(*rig) { time.Sleep(time.Hour) }},
	} {
		withCPU(t, s7test.S71500, func(r *rig) {
			// The usual TSAPs of a LOGO! also lead to this CPU.
			r.config.LocalTSAP = "01.00"
			r.config.RemoteTSAP = "02.00"
			r.open()
			c.before(r)
			r.intercept(s7test.ReadList, ignore)
			r.checkFor(2 * time.Minute)
			r.plc.Intercept(nil).SetMode(s7test.Stop)
			c.after(r)
			assert.True(r, r.checkFor(7*time.Second).Halted(), name)
		})
	}
}

func TestLostResponseGivesNoPartialIdentity(t *testing.T) {
	withCPU(t, s7test.S71500, func(r *rig) {
		r.intercept(s7test.ReadList, func(request s7test.Request, execute func() []byte) []byte {
			if request.List == s7test.ListComponents {
				return nil
			}
			return execute()
		})
		_, err := r.Identify(r.Context())
		assert.Equal(r, driver.ReasonTimeout, driver.ReasonOf(err))
		identity, err := r.Identify(r.Context())
		require.NoError(r, err, "a CPU that keeps ignoring the list has no serial number")
		assert.Equal(r, r.plc.Identity().OrderNumber, identity.Product)
	})
}

// Req: F-14
func TestMessagesNameTheUsualCauses(t *testing.T) {
	for _, c := range []struct {
		family s7test.Family
		change func(r *rig)
		reason driver.Reason
		want   string
	}{
		{s7test.S71500, func(r *rig) { r.plc.ForbidPutGet(true) }, driver.ReasonAccessDenied, "PUT/GET"},
		{s7test.S71200, func(r *rig) { r.plc.ForbidPutGet(true); r.config.Channels = nil }, driver.ReasonAccessDenied, "PUT/GET"},
		{s7test.S71500, func(r *rig) { r.plc.Optimize(db1) }, driver.ReasonConfigurationError, "Optimized block access"},
		{s7test.S71500, func(r *rig) { r.plc.Delete(db1) }, driver.ReasonConfigurationError, "DB1 is not in the CPU"},
		{s7test.S71200, func(r *rig) { r.plc.Delete(db1) }, driver.ReasonConfigurationError, "missing"},
		{s7test.S7300, func(r *rig) { r.config.Slot = 1 }, driver.ReasonPathRejected, "rack 0, slot 1"},
		{s7test.S71500, func(r *rig) { r.config.Slot = 2 }, driver.ReasonPathRejected, "rack 0, slot 2"},
		{s7test.LOGO, func(r *rig) { r.config.RemoteTSAP = "03.00" }, driver.ReasonPathRejected, "TSAP 03.00"},
		{s7test.S71500, func(r *rig) { r.useOnlyConnection() }, driver.ReasonPathRejected, "no free connection"},
		{s7test.S7300, func(r *rig) { r.plc.Mutate(refuseSetup) }, driver.ReasonTooManySessions, "no free connection"},
	} {
		withCPU(t, c.family, func(r *rig) {
			r.config.Channels = words(1, 2)
			c.change(r)
			r.open()
			result, err := r.Check(r.Context())
			if err != nil {
				result = driver.CheckResult{Reason: driver.ReasonOf(err), Message: driver.CauseOf(err)}
			}
			assert.Equal(r, c.reason, result.Reason, c.want)
			assert.Contains(r, result.Message, c.want)
		})
	}
}

// refuseSetup replaces each PDU with the response of a CPU without resources.
func refuseSetup(frame []byte) []byte {
	if frame[tpktHeader+1] != unitData {
		return frame
	}
	return dataFrame([]byte{protocolID, kindAck, 0, 0, 0, 1, 0, 0, 0, 0, classNoResources, 4})
}

// A LOGO! 7 accepts only this order of the parameters.
func TestConnectRequestBeginsWithTheTSAPs(t *testing.T) {
	assert.Equal(t, "\x03\x00\x00\x16\x11\xe0\x00\x00\x00\x01\x00\xc1\x02\x01\x00\xc2\x02\x02\x00\xc0\x01\x0a",
		string(connectFrame(0x0100, 0x0200)))
}

// useOnlyConnection lets another client have the only connection of the CPU.
func (r *rig) useOnlyConnection() {
	r.plc.MaxConnections(1)
	r.check()
	r.client = New(r.network.Dial, driver.NewConnectLimit(1))
}

func TestDeadCPUFailsAllModulesAtOnce(t *testing.T) {
	withCPU(t, s7test.S71500, func(r *rig) {
		r.plc.Blackhole(true)
		ctx, cancel := context.WithTimeout(r.Context(), 2*defaultTimeout)
		defer cancel()
		var modules sync.WaitGroup
		for range 10 {
			r.open()
			device := r.Device
			modules.Go(func() {
				_, err := device.Check(ctx)
				assert.Equal(r, driver.ReasonTimeout, driver.ReasonOf(err))
			})
		}
		modules.Wait()
		assert.NoError(r, ctx.Err())
	})
}
