package stop

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
)

const safeWithin = 10 * time.Second

// Req: E-13
func TestPendingStopNeedsDeliveryAndEffect(t *testing.T) {
	var o Observation
	facts := []*bool{
		&o.HasCommands, &o.HasWatchdog, &o.Responds, &o.Stopped, &o.Moves, &o.Resists, &o.HasSafeValues, &o.OpenPulse, &o.Rests,
		&o.OutOfService,
	}
	for name, row := range map[string]struct {
		results []delivery.Result
		taken   func() bool
		failed  bool
	}{
		"not sent":        {nil, func() bool { return false }, false},
		"unanswered":      {[]delivery.Result{missed, missed}, func() bool { return false }, true},
		"refused":         {[]delivery.Result{refused}, func() bool { return o.Stopped && !o.HasWatchdog }, true},
		"accepted":        {[]delivery.Result{accepted}, func() bool { return o.Stopped }, false},
		"all repetitions": {[]delivery.Result{accepted, refused, accepted, accepted}, func() bool { return o.Stopped || !o.Moves }, false},
	} {
		eachCell(facts, func() {
			if o.Stopped && o.Moves {
				return
			}
			o.Now, o.SafeWithin = now, safeWithin
			d := Device{state: schedule.AwaitingStop}
			d.Begin()
			for _, result := range row.results {
				d.commands.Record(now, result)
			}
			shown := (row.taken() || !o.HasCommands) && o.Responds && o.HasSafeValues && !o.OpenPulse
			require.Equal(t, shown, d.Observe(o), "%s: %+v", name, o)
			require.Equal(t, shown && o.HasWatchdog, d.OnProbation(), "%s: %+v", name, o)
			entry, _ := d.Report()
			require.Equal(t, v1alpha1.PendingStopPending, entry.PendingStop, "%s: %+v", name, o)

			o.Now = now.Add(safeWithin)
			d.Observe(o)
			disobeys := o.Resists || (o.HasCommands && (o.Moves || row.failed))
			rests := o.HasWatchdog && o.Rests && o.HasSafeValues && !o.OutOfService
			entry, _ = d.Report()
			require.Equal(t, o.Responds && disobeys && !rests, entry.PendingStop == v1alpha1.PendingStopOverdue, "%s: %+v", name, o)
		})
	}
}

// Req: E-13
func TestProbationNeedsSafeWithinWithoutBreak(t *testing.T) {
	var d Device
	at := func(seconds time.Duration) time.Time { return now.Add(seconds * time.Second) }
	assert.False(t, d.RecordMovement(at(0), safeWithin), "the watchdog was never fed")
	assert.False(t, d.RecordFeeding(true, at(0), safeWithin))
	assert.False(t, d.RecordFeeding(false, at(5), safeWithin))
	assert.False(t, d.RecordMovement(at(10), safeWithin))
	assert.False(t, d.RecordFeeding(true, at(10), safeWithin), "the break restarts the probation")
	assert.True(t, d.RecordFeeding(true, at(20), safeWithin))
	assert.True(t, d.RecordMovement(at(29), safeWithin))
	assert.False(t, d.RecordFeeding(true, at(29), safeWithin), "the movement restarts the probation")
}
