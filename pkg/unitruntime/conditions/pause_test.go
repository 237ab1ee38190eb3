package conditions_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// origin is where a Total counter begins, in tenths of a litre.
const origin = 410_000

// inHold is an event during a hold.
type inHold func(*batch)

// reads shows each value for long enough to confirm it.
func reads(series ...int) inHold {
	return func(b *batch) {
		for _, tenths := range series {
			b.shows(tenths)
			After(2 * time.Second)
		}
	}
}

func spikes(tenths int) inHold {
	return func(b *batch) {
		b.respondsOnce(tenths)
		After(3 * time.Second)
	}
}

// edits replaces a text in the config.
func edits(from, to string) inHold {
	return func(b *batch) {
		file := string(b.Config().File)
		require.Contains(b.T, file, from)
		b.Configure(strings.Replace(file, from, to, 1))
		After(3 * time.Second)
	}
}

func (b *batch) hold() {
	b.Next(isa88.Held, b.stored)
	After(4 * time.Second)
}

// failsOver passes the count to the server, and then to a new runtime.
func (b *batch) failsOver() {
	b.Next(isa88.Held, b.stored)
	b.TakeOver(isa88.Held, runtimeapi.PhaseFailover, b.stored)
	After(4 * time.Second)
}

// withFailovers runs a subtest without a failover, and one with a failover at each point of a hold. A short run has only the last point.
func withFailovers(t *testing.T, name string, events []inHold, test func(t *testing.T, s *Site, events []inHold)) {
	variants := map[string][]inHold{name: events}
	for early := range testkit.Cases(1, len(events)+1) {
		n := len(events) - early
		variants[fmt.Sprintf("%s, failover after %d events", name, n)] = slices.Insert(slices.Clone(events), n, (*batch).failsOver)
	}
	for name, events := range variants {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) { test(t, s, events) })
		})
	}
}

// Req: E-12
func TestRiseAfterDropMakesAmountUncertain(t *testing.T) {
	const total = origin + 310
	drop := reads(0)
	raise := edits(`"above":60`, `"above":70`)
	lower := edits(`"above":70`, `"above":60`)
	writable := edits(`"address":"meter"`, `"address":"meter","access":"ReadWrite","role":"Setpoint"`)
	for name, tc := range map[string]struct {
		// base is the reading at START, and heldAt the reading at HOLD.
		base, heldAt int
		events       []inHold
		uncertain    bool
		endsAt       int
	}{
		"no flow":                {0, 310, []inHold{drop}, false, 290},
		"a drip":                 {origin, total, []inHold{drop, reads(12)}, false, 12 + 290},
		"a wrong reading":        {0, 310, []inHold{drop, spikes(200)}, false, 290},
		"a reload":               {origin, total, []inHold{drop, reads(total), spikes(0)}, false, total + 290},
		"an older total":         {origin, total, []inHold{drop, reads(origin)}, false, origin + 290},
		"two drops":              {origin, total, []inHold{drop, reads(total), drop}, false, 290},
		"flow":                   {0, 310, []inHold{drop, reads(200)}, true, 200 + 290},
		"a slow leak":            {origin, total, []inHold{drop, reads(10), reads(20)}, true, 20 + 290},
		"flow between two drops": {0, 310, []inHold{drop, reads(200), drop}, true, 290},
		"flow after two drops":   {origin, total, []inHold{drop, reads(total), drop, reads(200)}, true, 200 + 290},
		"flow after a reload":    {origin, total, []inHold{drop, reads(origin), reads(origin + 100)}, true, origin + 390},
		"flow at amount 0":       {origin, origin, []inHold{drop, reads(origin), reads(origin + 200)}, true, origin + 600},
		"another range":          {0, 310, []inHold{edits(`"high":100000`, `"high":5000`)}, false, 600},
		"another access":         {0, 310, []inHold{writable}, false, 600},
		"a higher limit":         {0, 310, []inHold{drop, raise, lower}, false, 290},
	} {
		withFailovers(t, name, tc.events, func(t *testing.T, s *Site, events []inHold) {
			kind := map[int]string{0: "Batch", origin: "Total"}[tc.base]
			b := newBatch(s, kind, tc.base, "")
			b.start()
			b.shows(tc.heldAt)
			b.hold()
			for _, event := range events {
				event(b)
			}
			assert.Equal(t, tc.uncertain, b.ReportedState().Count.Uncertain, "before RESTART")
			b.restart()
			b.endsAt(tc.endsAt)
			assert.Equal(t, tc.uncertain, b.ReportedState().Count.Uncertain, "at the end")
		})
	}
}

// Req: E-12
func TestNewRuntimeSeesFlowSinceDrop(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		b := newBatch(s, "Batch", 0, "")
		b.start()
		b.shows(310)
		b.hold()
		reads(0)(b)
		b.plc.Set("meter", uint32(200))
		b.failsOver()
		assert.True(t, b.ReportedState().Count.Uncertain)
	})
}

// Req: E-12
func TestDropJustAfterRestartIsNotAtRest(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		b := newBatch(s, "Batch", 0, "")
		b.start()
		b.shows(310)
		b.hold()
		b.restart()
		reads(0)(b)
		assert.True(t, b.ReportedState().Count.Uncertain)
	})
}

// Req: E-12, R-07
func TestOldValueOfMeterGivesApproximateResult(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		b := newBatch(s, "Batch", 0, "")
		b.start()
		reads(200, 0)(b)
		b.hold()
		reads(604)(b)
		b.restart()
		b.Next(isa88.Complete, b.stored)
		After(12 * time.Second)
		assert.Equal(t, []string{"run/result Complete about 60.4 l"}, b.results())
	})
}

// The sequences rinse the pipe through the meter, and then clear it. The Unit is held in between.
//
// Req: E-12
func TestHoldBeforeClearingStepIsNoDrop(t *testing.T) {
	const steps = `[{"wait":"1m"},{"until":{"tag":"m/meter","below":0.5,"timeout":"9s"}}]`
	withFailovers(t, "start", []inHold{reads(720)}, func(t *testing.T, s *Site, events []inHold) {
		b := newBatch(s, "Batch", 672, `"start":`+steps)
		b.start()
		b.shows(720)
		b.hold()
		for _, event := range events {
			event(b)
		}
		b.restart()
		b.endsAt(720 + 600)
		assert.False(t, b.ReportedState().Count.Uncertain)
	})
	withFailovers(t, "start, with flow by hand", []inHold{reads(0), reads(200)}, func(t *testing.T, s *Site, events []inHold) {
		b := newBatch(s, "Batch", 672, `"start":`+steps)
		b.start()
		b.hold()
		for _, event := range events {
			event(b)
		}
		assert.True(t, b.ReportedState().Count.Uncertain)
	})
	withFailovers(t, "restart", []inHold{reads(0)}, func(t *testing.T, s *Site, events []inHold) {
		b := newBatch(s, "Batch", 0, `"restart":`+steps)
		b.start()
		b.shows(200)
		b.hold()
		b.restart()
		b.hold()
		for _, event := range events {
			event(b)
		}
		b.restart()
		reads(50, 0)(b)
		After(time.Minute)
		b.endsAt(400)
		assert.False(t, b.ReportedState().Count.Uncertain)
	})
}

// The batch is held at 20 l, and the spare meter shows 120.
//
// Req: E-12
func TestMetersHaveNoCommonBase(t *testing.T) {
	toSpare := edits(`"tag":"m/meter"`, `"tag":"m/spare"`)
	back := edits(`"tag":"m/spare"`, `"tag":"m/meter"`)
	otherDevice := func(b *batch) {
		b.plc.Set("meter", uint32(1200))
		edits("127.0.0.1:502", "127.0.0.2:502")(b)
	}
	for name, tc := range map[string]struct {
		events []inHold
		// RESTART counts with this tag, at this address.
		tag, address string
		endsAt       int
	}{
		"another tag":           {[]inHold{toSpare}, "m/spare", "spare", 1200 + 400},
		"an edit after a drop":  {[]inHold{reads(0), toSpare}, "m/spare", "spare", 1200 + 400},
		"an undone edit":        {[]inHold{toSpare, back}, "m/meter", "meter", 600},
		"flow before an undo":   {[]inHold{toSpare, reads(300), back}, "m/meter", "meter", 600},
		"another address":       {[]inHold{edits(`"address":"meter"`, `"address":"spare"`)}, "m/meter", "spare", 1200 + 400},
		"another device":        {[]inHold{otherDevice}, "m/meter", "meter", 1200 + 400},
		"a drop and an address": {[]inHold{reads(0), edits(`"address":"meter"`, `"address":"spare"`)}, "m/meter", "spare", 1200 + 400},
	} {
		withFailovers(t, name, tc.events, func(t *testing.T, s *Site, events []inHold) {
			b := newBatch(s, "Batch", 0, "")
			b.plc.Set("spare", uint32(1200))
			edits(`"tags":[`, `"tags":[`+TagEntry("m/spare", "plc", meterInTenths)+",")(b)
			b.start()
			b.shows(200)
			b.hold()
			for _, event := range events {
				event(b)
			}
			assert.True(t, b.ReportedState().Count.Uncertain, "before RESTART")
			b.restart()
			for _, tenths := range []int{tc.endsAt - 1, tc.endsAt} {
				require.Nil(t, b.ReportedState().LocalDecision)
				b.plc.Set(tc.address, uint32(tenths))
				After(2 * time.Second)
			}
			count := b.ReportedState().Count
			assert.Equal(t, tc.tag, count.Tag)
			assert.Equal(t, v1alpha1.CountCounting, count.Phase)
			assert.InDelta(t, 60, count.Amount, 0)
			assert.True(t, count.Uncertain)
		})
	}
}

// Req: E-12
func TestEditOfConnectionKeepsAmount(t *testing.T) {
	const modbus = `"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502"`
	const opcua = `"protocol":"opcua","opcua":{"endpoint":"opc.tcp://127.0.0.1"`
	for name, tc := range map[string]struct{ before, added string }{
		"a delay":       {modbus, `,"connectDelay":"1s"`},
		"a framing":     {modbus, `,"framing":"RTU"`},
		"a certificate": {opcua, `,"trustedCertificateKey":"renewed.pem"`},
	} {
		edit := edits(tc.before, tc.before+tc.added)
		begin := func(s *Site) *batch {
			b := newBatch(s, "Total", origin, "")
			edits(modbus, tc.before)(b)
			b.start()
			b.shows(origin + 200)
			return b
		}
		// 20 l flow while the device has failed, and the edit brings it back.
		fails := func(b *batch) {
			b.plc.Cut()
			b.plc.Set("meter", uint32(origin+400))
			After(10 * time.Second)
		}
		returns := func(b *batch) {
			b.plc.Restore()
			After(5 * time.Second)
		}
		withFailovers(t, name+" in Held", []inHold{fails, edit, returns}, func(t *testing.T, s *Site, events []inHold) {
			b := begin(s)
			b.hold()
			for _, event := range events {
				event(b)
			}
			b.restart()
			b.endsAt(origin + 600)
			assert.False(t, b.ReportedState().Count.Uncertain)
		})
		t.Run(name+" in Running", func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				b := begin(s)
				b.Next(isa88.Running, b.stored)
				b.plc.Set("meter", uint32(origin+400))
				edit(b)
				assert.Empty(t, b.Causes())
				b.endsAt(origin + 600)
				assert.False(t, b.ReportedState().Count.Uncertain)
			})
		})
	}
}
