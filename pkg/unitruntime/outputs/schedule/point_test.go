package schedule

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
)

var (
	start      = time.Unix(1e9, 0)
	acceptance = delivery.Result{Response: delivery.Accepted}
	refusal    = delivery.Invalid(delivery.ReasonOutOfRange, "too large")
	timeout    = delivery.Result{Response: delivery.NoResponse, Err: &driver.Error{Reason: driver.ReasonTimeout, Err: errors.New("late")}}
)

// inputsAfter returns the inputs for a healthy device and a runtime with a lease.
func inputsAfter(elapsed time.Duration, phase Phase) Inputs {
	now := start.Add(elapsed)
	return Inputs{Inputs: safevalue.Inputs{Now: now, AliveAt: now, MaxAge: time.Minute}, Authority: permit.Leased, Phase: phase}
}

// One event happens in each second, and the device has 3 s to show a value. A number is a reading. Before a number, a is an accepted
// write, r a refused write, n a write without a response, and i an inherited value. e is the end of the run.
func TestCommandedValueFollowsWritesAndReadings(t *testing.T) {
	results := map[byte]delivery.Result{'a': acceptance, 'r': refusal, 'n': timeout}
	for name, tc := range map[string]struct {
		events, value string
		lost          bool
	}{
		"one wrong reading":    {"a5 5 0", "5", false},
		"two wrong readings":   {"a5 5 0 0", "5", true},
		"the value returns":    {"a5 5 0 0 5", "5", false},
		"late readback":        {"a5 5 a6 5 5", "6", false},
		"ignored write":        {"a5 5 a6 5 5 5 5", "6", true},
		"frequent writes":      {"a5 5 0 a5 0", "5", true},
		"refused write":        {"a5 5 r6", "5", false},
		"lost request":         {"a5 5 n6 5 5 5 5", "5", false},
		"two lost requests":    {"a5 5 n6 n7 5 5 5 5", "5", false},
		"loss, then no reply":  {"a5 5 0 0 n6", "6", true},
		"lost response":        {"a5 5 n6 6 5 5", "6", true},
		"inherited value":      {"i5 0 0", "5", true},
		"on without any write": {"a5 e 5 5", "0", true},
	} {
		now := start
		p := pointOf(t, `"safeValue":"0"`, "", now)
		for event := range strings.FieldsSeq(tc.events) {
			now = now.Add(time.Second)
			switch event[0] {
			case 'a', 'r', 'n':
				p.RecordWrite(Write{Value: event[1:]}, results[event[0]], now, now, 3*time.Second)
			case 'i':
				p.Inherit(runtimeapi.WrittenValue{TagWrite: runtimeapi.TagWrite{Value: event[1:]}}, now)
			case 'e':
				p.EndRun(now)
			default:
				p.Observe(now, uint16(event[0]-'0'), true /* supervised */)
			}
		}
		assert.Equal(t, tc.value, p.Commanded.Value, name)
		assert.Equal(t, tc.lost, p.IsLost(), name)
	}
}

func TestOpenLoopRefreshEndsAfterAnyInterruption(t *testing.T) {
	for name, tc := range map[string]struct {
		edit    DeviceEdit
		link    Link
		elapsed time.Duration
		want    Action
	}{
		"no interruption":  {SameWrites, LinkUp, 3 * time.Second, RefreshCommanded},
		"missed refreshes": {SameWrites, LinkUp, 4 * time.Second, NoAction},
		"disconnect":       {SameWrites, LinkDown, time.Second, NoAction},
		"other settings":   {OtherWrites, LinkUp, time.Second, NoAction},
		"other device":     {OtherDevice, LinkUp, time.Second, NoAction},
	} {
		p := pointOf(t, `"safeValue":"0","refreshPeriod":"1s","onDifference":"Accept"`, "5", start)
		p.Edit(p.Tag, tc.edit, start)
		in := inputsAfter(tc.elapsed, PhaseRun)
		in.Link = tc.link
		p.LoseIfInterrupted(&in)
		assert.Equal(t, tc.want, Due([]*Point{p}, Task{}, inputsAfter(tc.elapsed, PhaseRun)).Action, name)
	}
}

func TestNewEpochShortensOnlyStartPulses(t *testing.T) {
	for name, tc := range map[string]struct {
		write Write
		want  time.Duration
	}{
		"current start":     {Write{Value: "1", Epoch: "current", NeedsLease: true}, time.Second},
		"interrupted start": {Write{Value: "1", Epoch: "ended", NeedsLease: true}, 0},
		"interrupted stop":  {Write{Value: "1", Epoch: "ended"}, time.Second},
	} {
		p := pointOf(t, `"role":"Command","pulse":"1s"`, "", start)
		p.RecordWrite(tc.write, acceptance, start, start, time.Second)
		in := inputsAfter(0, PhaseRun)
		in.Epoch = "current"
		assert.Equal(t, Task{Action: EndPulse, Point: p, At: start.Add(tc.want)}, Due([]*Point{p}, Task{}, in), name)
	}
}
