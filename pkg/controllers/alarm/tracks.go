package alarm

import (
	"cmp"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// track follows the present occurrence of a source from one survey to the next.
type track struct {
	finding
	source v1alpha1.AlarmSpec
	// stored is the Alarm of the source, or nil.
	stored *v1alpha1.Alarm
	// foundAt is the time of the first survey with the occurrence. ripe is true once it has lasted for its wait.
	foundAt time.Time
	ripe    bool
	// suppressedBy is the source whose Alarm has suppressed it since the last survey. suppressedAt is when that was last so.
	suppressedBy v1alpha1.AlarmSpec
	suppressedAt time.Time
	// due is true if it needs an Alarm unless it is suppressed.
	due bool
	// handled is true once an Alarm has shown the occurrence, itself or as a consequence. announced is true after its Event.
	handled, announced bool
}

// tracks are the tracks of a namespace.
type tracks map[v1alpha1.AlarmSpec]*track

func (t *track) beganAt() time.Time { return cmp.Or(t.since, t.foundAt) }

// listed reports whether the source has an active Alarm.
func (t *track) listed() bool { return t.stored != nil && t.stored.Active() }

func (t *track) shelved() bool { return t.stored != nil && t.stored.Status.Shelf != nil }

// add continues the track of a finding, or begins one.
func (all tracks) add(source v1alpha1.AlarmSpec, f finding, now time.Time) {
	if t := all[source]; t == nil || f.follows(t.id, t.since) {
		all[source] = &track{source: source, foundAt: now, ripe: f.wait == 0}
	}
	all[source].finding = f
}

// update applies a survey. startedAt is when the controller started.
func (all tracks) update(s *survey, stored map[v1alpha1.AlarmSpec]*v1alpha1.Alarm, startedAt time.Time) {
	unknown := func(source v1alpha1.AlarmSpec) bool { return s.keeps(source) || s.awaitsReports(source, startedAt) }
	for source, f := range s.findings {
		all.add(source, f, s.now)
	}
	resume := func(source v1alpha1.AlarmSpec, f finding) {
		if all[source] == nil && unknown(source) {
			all.add(source, f, s.now)
		}
	}
	for source, alarm := range stored {
		if !alarm.Active() {
			continue
		}
		resume(source, storedFinding(&alarm.Status))
		for _, c := range alarm.Status.Consequences {
			// The Units that this device holds must not get their own Alarms while a new leader waits for its state.
			hasAlarm := stored[c.Source] != nil && stored[c.Source].Active()
			if c.Source.Kind == isa18.KindIOModule && !hasAlarm {
				causes := []v1alpha1.AlarmSpec{source}
				resume(c.Source, finding{priority: c.Priority, summary: c.Summary, causes: causes, onlyConsequence: true})
			}
		}
	}
	for source, t := range all {
		t.stored = stored[source]
		switch _, found := s.findings[source]; {
		case found, t.ripe && unknown(source):
		case t.ripe && !t.handled && !t.onlyConsequence:
			// It has ended before its turn.
			t.until = cmp.Or(t.until, s.now)
		default:
			delete(all, source)
		}
	}
	for _, t := range all {
		if t.suppressedBy.Kind != "" {
			t.suppressedAt = s.now
			if cause := all[t.suppressedBy]; cause != nil && cause.shelved() {
				t.suppressedAt = time.Time{}
			}
			t.suppressedBy = v1alpha1.AlarmSpec{}
		}
		t.setDue(s, startedAt)
	}
}

// setDue applies the waits of a track. A consequence gets time to end with its cause, so that a repair raises no alarm.
func (t *track) setDue(s *survey, startedAt time.Time) {
	ripeAt := t.foundAt.Add(t.wait)
	dueAt := t.suppressedAt.Add(settle)
	if t.mayBeStarting {
		ripeAt = times.Later(ripeAt, startedAt.Add(startTime))
		dueAt = t.suppressedAt.Add(startTime)
	}
	t.ripe = t.ended() || t.listed() || !s.now.Before(ripeAt)
	t.due = t.ended() || t.listed() || (t.ripe && !s.now.Before(dueAt))
	switch {
	case !t.ripe:
		s.recheckIn(ripeAt.Sub(s.now))
	case !t.due:
		s.recheckIn(dueAt.Sub(s.now))
	}
}

// awaitsReports reports whether a new leader may not have found the problem of a source again, because no object stores it.
func (s *survey) awaitsReports(source v1alpha1.AlarmSpec, startedAt time.Time) bool {
	left := startedAt.Sub(s.now)
	switch source.Kind {
	case isa18.KindIOModule:
		left += settle
	case isa18.KindServer, isa18.KindNamespace:
		left += startTime / 2
	}
	if left > 0 {
		s.recheckIn(left)
	}
	return left > 0
}

// storedFinding returns the finding that leaves an Alarm as it is.
func storedFinding(status *v1alpha1.AlarmStatus) finding {
	return finding{
		priority: status.Priority, summary: status.Summary, instruction: status.Instruction, details: status.Details,
		since: timeOf(status.RaisedAt), fromStore: true,
	}
}
