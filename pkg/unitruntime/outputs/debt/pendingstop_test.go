package debt

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
)

const safeWithin = 10 * time.Second

// after returns a pending stop whose attempts have got the responses.
func after(at time.Time, responses []delivery.Response) *PendingStop {
	s := &PendingStop{Commands: delivery.Tracker{Pending: true, Needed: true}}
	for _, response := range responses {
		result := delivery.Result{Response: response}
		if response != delivery.Accepted {
			result.Err = errors.New("failed")
		}
		s.Commands.Record(at, result)
	}
	return s
}

// Req: E-13
func TestPendingStopNeedsDeliveryAndEffect(t *testing.T) {
	var o Observation
	facts := []*bool{&o.HasCommands, &o.HasWatchdog, &o.Responds, &o.Stopped, &o.Moves, &o.Resists, &o.Written, &o.Rests}
	for name, row := range map[string]struct {
		responses []delivery.Response
		taken     func() bool
		failed    bool
	}{
		"not sent":   {nil, func() bool { return false }, false},
		"unanswered": {[]delivery.Response{delivery.NoResponse, delivery.NoResponse}, func() bool { return false }, true},
		"refused":    {[]delivery.Response{delivery.Refused}, func() bool { return o.Stopped && !o.HasWatchdog }, true},
		"accepted":   {[]delivery.Response{delivery.Accepted}, func() bool { return o.Stopped }, false},
		"all repetitions": {
			[]delivery.Response{delivery.Accepted, delivery.Refused, delivery.Accepted, delivery.Accepted},
			func() bool { return o.Stopped || !o.Moves }, false,
		},
	} {
		eachCell(facts, func() {
			if o.Stopped && o.Moves {
				return
			}
			o.Now, o.SafeWithin = time.Unix(1e9, 0), safeWithin
			s := after(o.Now, row.responses)
			shown := (row.taken() || !o.HasCommands) && o.Responds && o.Written
			require.Equal(t, shown, s.Observe(o), "%s: %+v", name, o)
			require.Equal(t, shown && o.HasWatchdog, s.Probation.MayFeed, "%s: %+v", name, o)
			require.Equal(t, v1alpha1.PendingStopPending, s.State(), "%s: %+v", name, o)

			o.Now = o.Now.Add(safeWithin)
			s.Observe(o)
			disobeys := o.Resists || (o.HasCommands && (o.Moves || row.failed))
			require.Equal(
				t,
				o.Responds && disobeys && (!o.HasWatchdog || !o.Rests),
				s.State() == v1alpha1.PendingStopOverdue,
				"%s: %+v",
				name,
				o,
			)
		})
	}
}

// Req: E-13
func TestProbationNeedsSafeWithinWithoutBreak(t *testing.T) {
	var p Probation
	at := func(seconds int64) time.Time { return time.Unix(1e9+seconds, 0) }
	assert.False(t, p.Blames(at(0), safeWithin), "the watchdog was never fed")
	assert.False(t, p.Record(true, at(0), safeWithin))
	assert.False(t, p.Record(false, at(5), safeWithin))
	assert.True(t, p.Blames(at(9), safeWithin))
	assert.False(t, p.Blames(at(10), safeWithin))
	assert.False(t, p.Record(true, at(10), safeWithin), "the break restarts the probation")
	assert.True(t, p.Record(true, at(20), safeWithin))
}
