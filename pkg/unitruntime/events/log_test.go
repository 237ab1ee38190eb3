package events

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// start returns the running log of an active runtime.
func start(path, bootID string) (l *Log, stop func()) {
	l = New(clock.RealClock{}, bootID, path)
	l.Observe(true, false, "run")
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { defer close(ended); l.Run(ctx, func() []runtimeapi.Alarm { return nil }) }()
	return l, func() { cancel(); <-ended }
}

// drain returns and confirms all events.
func drain(l *Log) (all []runtimeapi.Event) {
	for list := l.After(runtimeapi.EventCursor{}); len(list.Events) > 0; list = l.After(list.Next) {
		all = append(all, list.Events...)
	}
	return all
}

// Req: R-07
func TestEachEventIsKeptOrInAGap(t *testing.T) {
	for seed := range uint64(8) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 54))
			path := filepath.Join(t.TempDir(), "events")
			l, stop := start(path, "boot")
			stored := map[string]runtimeapi.Event{}
			store := func() {
				for _, e := range drain(l) {
					stored[e.ID] = e
				}
			}
			happened := map[string]time.Time{}
			for n := range 60 {
				time.Sleep(time.Duration(random.IntN(900)) * time.Millisecond)
				switch random.IntN(12) {
				case 0:
					store()
				case 1:
					stop()
					l, stop = start(path, fmt.Sprint("boot", n))
				default:
					id := fmt.Sprint(n)
					happened[id] = time.Now()
					l.Add(runtimeapi.Event{ID: id, Type: v1alpha1.RecordStep})
				}
			}
			store()
			stop()
			for id, at := range happened {
				explained := stored[id].At.Equal(at)
				for _, e := range stored {
					explained = explained || (e.Type == v1alpha1.RecordGap && !at.Before(e.At) && !at.After(e.Until) && e.ID != "boot/1")
				}
				assert.True(t, explained, "seed %d, event %s", seed, id)
			}
		})
	}
}

// Req: R-07
func TestEventsSurviveACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "events")
		l, stop := start(path, "first")
		l.Add(runtimeapi.Event{Type: v1alpha1.RecordStep})
		time.Sleep(time.Hour)
		stop()
		l, stop = start(path, "second")
		defer stop()
		assert.Len(t, l.After(runtimeapi.EventCursor{BootID: "first", Number: 2}).Events, 3, "the cursor of another program")
		all := drain(l)
		assert.Equal(t, "first/2", all[1].ID)
		assert.WithinDuration(t, time.Now(), all[2].At, idleSavePeriod)

		third := New(clocktesting.NewFakeClock(time.Now().Add(-time.Minute)), "third", path)
		third.Observe(true, false, "")
		assert.Zero(t, drain(third)[0].At, "after the clock went back")
		assert.Equal(t, int64(1), third.last())
	})
}

// Req: R-07
func TestIdleLogRenewsOnlyTimeOfFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "events")
		l, stop := start(path, "first")
		drain(l)
		time.Sleep(time.Minute)
		before, err := os.ReadFile(path)
		require.NoError(t, err)
		time.Sleep(10 * time.Minute)
		stop()
		after, err := os.ReadFile(path)
		require.NoError(t, err)
		assert.Equal(t, string(before), string(after))

		gapBegins := func(restart time.Time) time.Time {
			next := New(clocktesting.NewFakeClock(restart), "second", path)
			next.Observe(true, false, "")
			return drain(next)[0].At
		}
		assert.WithinRange(t, gapBegins(time.Now().Add(time.Hour)), time.Now().Add(-idleSavePeriod), time.Now())
		assert.Zero(t, gapBegins(time.Now().Add(-time.Minute)), "after the clock went back")
	})
}

// Req: R-07
func TestChatterIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, stop := start(filepath.Join(t.TempDir(), "events"), "boot")
		defer stop()
		drain(l)
		// The chatter ends in the middle of a minute.
		for range 2700 {
			l.Add(runtimeapi.Event{Type: v1alpha1.RecordInterlock, Action: v1alpha1.ActionTripped, Subject: "door"})
			time.Sleep(100 * time.Millisecond)
		}
		all := drain(l)
		assert.Empty(t, l.State(), "it still counts")
		l.Observe(false, false, "")
		all = append(all, drain(l)...)
		total := 0
		for _, e := range all[:len(all)-1] {
			total += int(max(e.Count, 1))
		}
		assert.Equal(t, 2700, total)
		assert.LessOrEqual(t, len(all), maxRepeats+7)
		assert.False(t, l.Add(runtimeapi.Event{}), "after it has stepped down")
	})
}

// Req: R-07
func TestCountedAlarmsKeepOnlyACommonValue(t *testing.T) {
	for codes := 1; codes <= 2; codes++ {
		l := New(clock.RealClock{}, "boot", "")
		l.Observe(true, false, "")
		for n := range 2 * maxRepeats {
			changes := []v1alpha1.RecordChange{{Field: "m/code", To: fmt.Sprint(n % codes)}}
			l.Add(runtimeapi.Event{Type: v1alpha1.RecordAlarm, Action: v1alpha1.ActionBegan, Subject: "m/code", Changes: changes})
		}
		l.Observe(false, false, "")
		var hasValue []bool
		for _, e := range drain(l) {
			if e.Count > 1 {
				hasValue = append(hasValue, len(e.Changes) > 0)
			}
		}
		assert.Equal(t, []bool{codes == 1}, hasValue)
	}
}

// Req: R-07
func TestStopCommandsAreCountedByValue(t *testing.T) {
	l := New(clock.RealClock{}, "boot", "")
	l.Observe(true, false, "")
	for n := range 100 {
		changes := []v1alpha1.RecordChange{{Field: "m/command", To: fmt.Sprint(n % 2)}}
		l.Add(runtimeapi.Event{Type: v1alpha1.RecordStop, Action: v1alpha1.ActionCommand, Subject: "m/command", Changes: changes})
	}
	l.Observe(false, false, "")
	counts := map[string]int32{}
	for _, e := range drain(l) {
		for _, change := range e.Changes {
			counts[change.To] += max(e.Count, 1)
		}
	}
	assert.Equal(t, map[string]int32{"0": 50, "1": 50}, counts)
}

// Req: R-07
func TestFloodOfAlarmsLeavesCapacityAndAGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, stop := start(filepath.Join(t.TempDir(), "events"), "boot")
		defer stop()
		for n := range 10_000 {
			l.Add(runtimeapi.Event{Type: v1alpha1.RecordAlarm, Subject: fmt.Sprint(n)})
		}
		l.Add(runtimeapi.Event{Type: v1alpha1.RecordInterlock})
		all := drain(l)
		assert.Less(t, len(all), 10_000)
		assert.True(t, slices.ContainsFunc(all, func(e runtimeapi.Event) bool { return e.Type == v1alpha1.RecordInterlock }))
		assert.Equal(t, v1alpha1.ActionUnobserved, all[len(all)-1].Action)
		assert.Equal(t, runtimeapi.EventsStored, l.State())
	})
}

// Req: R-07
func TestPauseOfTheProgramIsAGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(clock.RealClock{}, "boot", "")
		l.Observe(true, false, "")
		drain(l)
		time.Sleep(5 * time.Second)
		assert.Equal(t, runtimeapi.EventsWaiting, l.State())
		all := drain(l)
		require.Len(t, all, 1)
		assert.Equal(t, 5*time.Second, all[0].Until.Sub(all[0].At))
	})
}

// Req: R-07
func TestWriteDuringStepDownIsRecorded(t *testing.T) {
	changes := []v1alpha1.RecordChange{{Field: "m/command", To: "8"}}
	for _, write := range []runtimeapi.Event{
		{Type: v1alpha1.RecordStep, Action: "abort", Changes: changes},
		{Type: v1alpha1.RecordStop, Action: v1alpha1.ActionCommand, Changes: changes},
	} {
		l := New(clock.RealClock{}, "boot", "")
		assert.False(t, l.Add(write), "in a standby")
		l.Observe(true, false, "run")
		l.Observe(false, false, "run")
		drain(l)
		l.Add(write)
		late := drain(l)
		require.Len(t, late, 2)
		assert.Equal(t, changes, late[0].Changes)
		assert.Equal(t, v1alpha1.ActionEnded, late[1].Action)
	}
}
