package delivery

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

var start = time.Unix(1e9, 0)

// attempts returns the seconds from 0 to 40 at which an attempt is due, if each has the given result. The time to stop is 5 s.
func attempts(d *Tracker, in Inputs, result Result) (seconds []int) {
	in.TimeToStop = 5 * time.Second
	for second := range 41 {
		in.Now = start.Add(time.Duration(second) * time.Second)
		for d.Due(in) && len(seconds) < 100 {
			seconds = append(seconds, second)
			d.Record(in.Now, result)
		}
	}
	return seconds
}

func TestRetriesFollowTheLastResult(t *testing.T) {
	pending := Tracker{Pending: true, Needed: true}
	for name, tc := range map[string]struct {
		tracker Tracker
		in      Inputs
		result  Result
		want    []int
	}{
		"the equipment stops":   {pending, Inputs{Safe: true}, acceptance, []int{0}},
		"the equipment runs on": {pending, Inputs{Unsafe: true}, acceptance, []int{0, 5, 10, 15}},
		"refused":               {pending, Inputs{Safe: true}, refusal, []int{0, 1, 5, 15, 25, 35}},
		"no response":           {pending, Inputs{Safe: true}, timeout, []int{0, 0, 1, 3, 6, 9, 12, 15, 18, 21, 24, 27, 30, 33, 36, 39}},
		"disconnected":          {pending, Inputs{Lost: true}, timeout, []int{0, 10, 20, 30, 40}},
		"fallback, no reading":  {Tracker{}, Inputs{}, acceptance, nil},
		"fallback, not safe":    {Tracker{}, Inputs{Unsafe: true}, acceptance, []int{0, 5, 10, 15}},
	} {
		assert.Equal(t, tc.want, attempts(&tc.tracker, tc.in, tc.result), name)
		assert.Equal(t, tc.result != acceptance, tc.tracker.Undeliverable(tc.in.Lost), name)
	}
}

func TestEarlyRefusalsLeaveAllPrecautions(t *testing.T) {
	d := &Tracker{Pending: true, Needed: true}
	attempts(d, Inputs{Unsafe: true}, refusal)
	for range 1 + MaxRewrites {
		assert.False(t, d.PrecautionsDone())
		d.Record(start, acceptance)
	}
	assert.True(t, d.PrecautionsDone())
}

func TestUndoneCommandsOutlastTheirAttempt(t *testing.T) {
	d := &Tracker{Pending: true, Needed: true}
	d.Begin()
	d.RecordUndone()
	d.Record(start, acceptance)
	assert.True(t, d.Due(Inputs{Now: start, Safe: true}))
	d.Begin()
	d.Record(start, acceptance)
	assert.False(t, d.Due(Inputs{Now: start, Safe: true}))
}

func TestOnlyNewIncidentsRenewRepetitions(t *testing.T) {
	for name, tc := range map[string]struct {
		event func(*Tracker)
		due   bool
	}{
		"a short standstill": {func(d *Tracker) { d.RecordSafe(29 * time.Second) }, false},
		"a long standstill":  {func(d *Tracker) { d.RecordSafe(30 * time.Second) }, true},
		"a known recovery":   {func(d *Tracker) { d.RecordRecovery(start) }, false},
		"a new recovery":     {func(d *Tracker) { d.RecordRecovery(start.Add(time.Minute)) }, true},
	} {
		d := &Tracker{Recovered: start}
		attempts(d, Inputs{Unsafe: true}, acceptance)
		tc.event(d)
		assert.Equal(t, tc.due, d.Due(Inputs{Now: start.Add(time.Hour), Unsafe: true}), name)
	}
}

func TestStandstillEndsFailureOfNeedlessCommands(t *testing.T) {
	for _, needed := range []bool{false, true} {
		d := &Tracker{Needed: needed, MissedResponses: 1, Failure: timeout.Problem()}
		d.RecordSafe(0)
		assert.Equal(t, needed, d.Failure != Problem{}, "needed: %v", needed)
		assert.Equal(t, needed, d.MissedResponses > 0, "needed: %v", needed)
	}
}

func TestEachRecoveryCountsOnce(t *testing.T) {
	d := &Tracker{}
	unsafe := Inputs{Unsafe: true}
	d.RecordRecovery(start)
	assert.NotEmpty(t, attempts(d, unsafe, acceptance))
	d.RecordRecovery(start)
	assert.Empty(t, attempts(d, unsafe, acceptance))
}

func TestRefusalsAfterResumeEndThePrecautions(t *testing.T) {
	d := &Tracker{}
	d.Record(start, acceptance)
	d.RecordResume(start)
	for range MaxRewrites {
		d.Record(start, refusal)
	}
	assert.True(t, d.PrecautionsDone())
}
