package runtimelink

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/journal/records"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// fakeJournal stores each UID once, unless its database is unavailable.
type fakeJournal struct {
	mu             sync.Mutex
	away           bool
	stored, queued []*v1alpha1.JournalRecord
}

func (j *fakeJournal) Record(records ...*v1alpha1.JournalRecord) {
	j.with(func() { j.queued = append(j.queued, records...) })
}

func (j *fakeJournal) Store(_ context.Context, records ...*v1alpha1.JournalRecord) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, record := range records {
		if j.away {
			return errors.New("the database is away")
		}
		if !slices.ContainsFunc(j.stored, func(r *v1alpha1.JournalRecord) bool { return r.UID == record.UID }) {
			j.stored = append(j.stored, record)
		}
	}
	return nil
}

func (j *fakeJournal) List(context.Context, journal.Query) (page journal.Page, _ error) {
	for _, record := range slices.Backward(j.all()) {
		page.Entries = append(page.Entries, journal.Entry{JournalRecord: record})
	}
	return page, nil
}

func (j *fakeJournal) with(change func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	change()
}

func (j *fakeJournal) all() (records []*v1alpha1.JournalRecord) {
	j.with(func() { records = slices.Clone(j.stored) })
	return records
}

// lines returns the records, with their times since a start.
func (j *fakeJournal) lines(start time.Time) (lines []string) {
	for _, r := range j.all() {
		line := fmt.Sprintf("%s/%s %s", r.Type, r.Action, r.OccurredAt.Sub(start).Round(time.Second))
		if r.Until != nil {
			line += " to " + r.Until.Sub(start).Round(time.Second).String()
		}
		lines = append(lines, line)
	}
	return lines
}

func (f *fakeRuntime) Events(_ context.Context, cursor runtimeapi.EventCursor) (*runtimeapi.EventList, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.confirmed = max(f.confirmed, cursor.Number)
	end := min(f.confirmed+runtimeapi.MaxEvents, int64(len(f.events)))
	if end == f.confirmed {
		f.reported.Events = ""
	}
	now := time.Now().Add(f.skew)
	return &runtimeapi.EventList{
		Time: now, CompleteUntil: now, Events: f.events[f.confirmed:end], Next: runtimeapi.EventCursor{Number: end},
	}, nil
}

// report adds events that happen now, and lets the server fetch them.
func (f *fakeRuntime) report(events ...runtimeapi.Event) {
	f.say(func(r *runtimeapi.ReportedState) {
		r.Events = runtimeapi.EventsWaiting
		for _, e := range events {
			e.ID = fmt.Sprintf("%p/%d", f, len(f.events))
			if e.Action == v1alpha1.ActionBegan {
				e.Until = time.Now().Add(f.skew)
			} else if e.At.IsZero() {
				e.At = time.Now().Add(f.skew)
			}
			f.events = append(f.events, e)
		}
	})
	synctest.Wait()
}

// beat sends heartbeats for a time.
func (f *fakeRuntime) beat(seconds int) {
	for range seconds {
		time.Sleep(time.Second)
		f.say(nil)
		synctest.Wait()
	}
}

func trip() runtimeapi.Event {
	return runtimeapi.Event{Type: v1alpha1.RecordInterlock, Action: v1alpha1.ActionTripped}
}

func observation(action, outcome string) runtimeapi.Event {
	return runtimeapi.Event{Type: v1alpha1.RecordGap, Action: action, Outcome: outcome}
}

// pair is a Unit with the pods a and b. The first is its active runtime.
type pair struct {
	*site
	a, b  *fakeRuntime
	start time.Time
}

func withPair(t *testing.T, test func(t *testing.T, p pair)) {
	synctest.Test(t, func(t *testing.T) {
		p := pair{a: newFakeRuntime("uid-of-mixer"), b: newFakeRuntime("uid-of-mixer")}
		created := metav1.NewTime(time.Now().Add(-time.Minute))
		unit := &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "mixer", UID: "uid-of-mixer", CreationTimestamp: created}}
		p.site = newSite(t, clock.RealClock{}, map[string]*fakeRuntime{at("a"): p.a, at("b"): p.b}, unit)
		defer p.stop()
		for _, name := range []string{"a", "b"} {
			pod := podOf("mixer", name, types.UID(name))
			pod.Name = podspec.StandbyName("mixer", pod.UID)
			pod.CreationTimestamp = created
			p.create(pod)
		}
		p.activate(1, "a")
		time.Sleep(time.Second)
		p.start = time.Now()
		test(t, p)
	})
}

func (p pair) activate(revision int64, pod string) {
	desired := desiredState(revision, isa88.Running)
	desired.ActiveRuntime = pod
	p.c.SendDesired(mixer(), desired)
	synctest.Wait()
}

// Req: R-07
func TestEventsAreConfirmedOnlyAfterTheyAreStored(t *testing.T) {
	for _, skew := range []time.Duration{0, -20 * time.Hour, 24 * time.Hour} {
		withPair(t, func(t *testing.T, p pair) {
			p.a.set(func() { p.a.skew = skew })
			p.journal.with(func() { p.journal.away = true })
			p.a.report(observation(v1alpha1.ActionBegan, ""), trip())
			p.a.beat(60)
			assert.Zero(t, p.a.now(func() int { return int(p.a.confirmed) }))
			p.journal.with(func() { p.journal.away = false })
			p.a.beat(2)
			assert.Equal(t, 2, p.a.now(func() int { return int(p.a.confirmed) }))
			assert.Equal(t, []string{"Interlock/Tripped 0s"}, p.journal.lines(p.start), "skew %s", skew)
		})
	}
}

// Req: R-04
func TestEachEndOfATripIsStored(t *testing.T) {
	for _, action := range []string{v1alpha1.ActionCleared, v1alpha1.ActionDisarmed} {
		withPair(t, func(t *testing.T, p pair) {
			p.a.report(observation(v1alpha1.ActionBegan, ""), runtimeapi.Event{Type: v1alpha1.RecordInterlock, Action: action})
			p.a.beat(2)
			assert.Equal(t, []string{"Interlock/" + action + " 0s"}, p.journal.lines(p.start))
		})
	}
}

// Req: R-07
func TestDeletedUnitGetsItsLastGap(t *testing.T) {
	for _, ends := range []bool{true, false} {
		withPair(t, func(t *testing.T, p pair) {
			p.a.report(observation(v1alpha1.ActionBegan, ""))
			require.NoError(t, p.fieldplane.PhysicalV1alpha1().Units(ns).Delete(t.Context(), "mixer", metav1.DeleteOptions{}))
			if p.a.beat(5); ends {
				p.a.report(observation(v1alpha1.ActionEnded, ""))
			}
			for _, uid := range []types.UID{"a", "b"} {
				require.NoError(t, p.host.CoreV1().Pods(ns).Delete(t.Context(), podspec.StandbyName("mixer", uid), metav1.DeleteOptions{}))
			}
			p.a.beat(30)
			p.journal.with(func() {
				if ends {
					assert.Empty(t, p.journal.queued)
				} else if assert.Len(t, p.journal.queued, 1) {
					assert.WithinDuration(t, p.start, p.journal.queued[0].OccurredAt.Time, 0)
					assert.WithinDuration(t, p.start.Add(5*time.Second), p.journal.queued[0].Until.Time, 2*time.Second)
				}
			})
		})
	}
}

// Req: R-07
func TestOnlyASwitchoverLeavesNoGap(t *testing.T) {
	for name, test := range map[string]struct {
		outcome string
		ends    bool
		want    []string
	}{
		"switchover":               {runtimeapi.OutcomeSwitchover, true, nil},
		"lost during a switchover": {runtimeapi.OutcomeSwitchover, false, []string{"Gap/Unobserved 0s to 5s"}},
		"failover":                 {"", false, []string{"Gap/Unobserved 0s to 5s"}},
	} {
		withPair(t, func(t *testing.T, p pair) {
			p.a.report(observation(v1alpha1.ActionBegan, ""))
			p.a.beat(5)
			p.activate(2, "b")
			p.b.report(observation(v1alpha1.ActionBegan, test.outcome))
			if p.b.beat(1); test.ends {
				// Its successor records this trip.
				p.a.report(trip(), observation(v1alpha1.ActionEnded, ""))
			}
			p.b.beat(15)
			assert.Equal(t, test.want, p.journal.lines(p.start), name)
		})
	}
}

// Req: R-07
func TestNamesakesRecordAnAlarmOnce(t *testing.T) {
	uidOf := func(name string, uid types.UID) types.UID {
		ended := runtimeapi.Event{ID: "boot-1.1Ended", Type: v1alpha1.RecordAlarm, Action: v1alpha1.ActionEnded}
		return recordOf(types.NamespacedName{Namespace: ns, Name: name}, uid, ended).UID
	}
	assert.Equal(t, uidOf("mixer", "deleted"), uidOf("mixer", "new"))
	assert.NotEqual(t, uidOf("mixer", "deleted"), uidOf("press", "new"))
}

// Req: R-07
func TestGapAfterLostServerBeginsAtLastEvent(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		require.NoError(t, p.journal.Store(t.Context(), &v1alpha1.JournalRecord{
			ObjectMeta: metav1.ObjectMeta{UID: "event/uid-of-mixer/1"}, Type: v1alpha1.RecordStep, Action: "start",
			OccurredAt: metav1.NewMicroTime(p.start.Add(-time.Minute)), Object: &v1alpha1.RecordObject{UID: "uid-of-mixer"},
		}))
		p.a.report(observation(v1alpha1.ActionBegan, ""))
		assert.Equal(t, []string{"Step/start -1m0s", "Gap/Unobserved -1m0s to 0s"}, p.journal.lines(p.start))
	})
}

// Req: R-07, I-15
func TestRuntimeCannotForgeRecords(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		own, foreign := trip(), trip()
		own.RunID = "run-" + records.RunSuffix("uid-of-mixer")
		own.At = p.start.AddDate(1, 0, 0)
		foreign.RunID = "run-" + records.RunSuffix("uid-of-another")
		foreign.At = p.start.AddDate(-1, 0, 0)
		foreign.Message = strings.Repeat("x\x1b", 2000)
		p.a.report(own, foreign, runtimeapi.Event{Type: v1alpha1.RecordCommand, Action: "START"},
			runtimeapi.Event{Type: v1alpha1.RecordAlarm, Action: v1alpha1.ActionAcknowledged})
		require.Equal(t, []string{"Interlock/Tripped 0s", "Interlock/Tripped -1m1s"}, p.journal.lines(p.start))
		stored := p.journal.all()
		assert.Equal(t, []string{own.RunID, ""}, []string{stored[0].RunID, stored[1].RunID})
		assert.Equal(t, strings.Repeat("x", maxEventText), stored[1].Message)
	})
}
