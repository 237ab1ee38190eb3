package checker

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// These rules check manual runs.

// lastStart returns the last START or RESTART that the server may have executed.
func (s site) lastStart() (last history.Request[history.Command]) {
	for _, c := range s.Commands {
		starts := c.Event.Name == v1alpha1.CommandStart || c.Event.Name == v1alpha1.CommandRestart
		if starts && !history.IsRefusal(c.Err) && c.From.After(last.From) && !c.From.After(s.unit.phaseBegan) {
			last = c
		}
	}
	return last
}

// manual reports whether the Unit has last been started manually.
func (s site) manual() bool { return s.lastStart().Event.ManualFor > 0 }

func (s site) manualEnd() time.Time { return s.lastStart().To.Add(s.lastStart().Event.ManualFor) }

// writesPoint returns a test for users' writes to a point.
func (s site) writesPoint(point int) func(history.Write) bool {
	return func(w history.Write) bool {
		t := s.unit.declared.tagNamed(w.Tag.Tag)
		return t != nil && t.point == point
	}
}

// userRequests returns the user requests that may have caused a write.
func (s site) userRequests(entry devices.Entry) (requests []history.Request[history.Write]) {
	for _, w := range s.Writes {
		if !history.IsRefusal(w.Err) && w.Overlaps(s.before(entry.At, s.plc.requestTime())) && s.writesPoint(entry.Point)(w.Event) {
			requests = append(requests, w)
		}
	}
	return requests
}

// byUser reports whether a user has just asked for a write.
func (s site) byUser(entry devices.Entry) bool { return len(s.userRequests(entry)) > 0 }

// matchesStep reports whether the start, restart or reset sequence writes this value to this point.
func (s site) matchesStep(entry devices.Entry) bool {
	sequences := s.unit.declared.sequences
	steps := slices.Concat(sequences[v1alpha1.SequenceStart], sequences[v1alpha1.SequenceRestart], sequences[v1alpha1.SequenceReset])
	return slices.ContainsFunc(steps, func(a action) bool { return a.writes(devicePoint{point: entry.Point}, entry.Requested) })
}

func manualRunsEnd(s site, report suspect) {
	if s.unit.phase != active || !s.manual() || s.now.Before(s.manualEnd()) {
		return
	}
	if s.Driven {
		s.mustStop(s.design.StopPoint(), 0, "the manual run is over, and the equipment runs", report)
	}
	if !s.anyDisturbed(s.present()) {
		report(promptTime+s.lossesDelay(), "the manual run is over, but the Unit runs")
	}
}

// usersSwitchOnWhatIsAllowed lets users switch on only the drain, unless the run is manual and the tank has had capacity.
func usersSwitchOnWhatIsAllowed(s site, report suspect) {
	s.recentStarts(func(entry devices.Entry, commands []history.Request[history.Command]) {
		// A user's request can end with an unknown result just before a step writes the same point.
		succeeded := slices.ContainsFunc(s.userRequests(entry), func(w history.Request[history.Write]) bool { return w.Err == nil })
		byStep := !succeeded && len(commands) > 0 && s.matchesStep(entry)
		if byStep || !s.byUser(entry) || entry.Point == equipment.Drain {
			return
		}
		if !s.manual() {
			report(0, "a user's value disturbs an automatic run: %s", entry)
		} else if s.always(history.Span{From: s.lastStart().From.Add(-s.slack), To: entry.At}, isHigh) {
			report(0, "the level is high, but a user's value is written: %s", entry)
		}
	})
}

func drainCanBeOpened(s site, report suspect) {
	for _, w := range s.Writes {
		if w.Err == nil || !s.recent(w.To) || !s.writesPoint(equipment.Drain)(w.Event) {
			continue
		}
		calm := !s.troubled(s.last(aftermath)) && !s.drained(s.last(aftermath))
		inService := !s.plc.outOfService.possible(history.Span{From: w.From, To: w.To})
		if calm && inService && s.unit.stayedIn(w.From.Add(-s.slack/2), v1alpha1.UnitRunning) {
			report(0, "the plant is healthy, but the drain cannot be opened: %v", w.Err)
		}
	}
}
