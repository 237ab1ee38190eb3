package robustness

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

// Outcome is what matters at the end of one gap of a story.
type Outcome struct {
	State v1alpha1.UnitState
	// Done is the sequence that the status shows as done.
	Done v1alpha1.SequenceName
	// Pump and Mixer are true for equipment that is driven. Started is true if the pump has begun to run in the gap.
	Pump, Mixer, Started bool
	// Written has the devices that have got a write in the gap, apart from their watchdog.
	Written []string
	// Pending and Released have the devices that the status lists with a pending stop, and without one.
	Pending, Released []string
	// Alarms has the reasons of the active alarms.
	Alarms                                    []string
	Confirmed, Latched, Refused, AdvisesClear bool
}

// Outcomes returns the outcome of each gap of a story. The first is from before the first act.
func Outcomes(story scenario.Story, takeover scenario.Takeover, h *history.History) (all []Outcome) {
	for acts := range len(story.Acts) + 1 {
		gap := history.Span{From: h.From.Add(takeover.GapEnd(acts - 1)), To: h.From.Add(takeover.GapEnd(acts) - equipment.Scan)}
		var o Outcome
		o.addStatus(h, gap)
		o.addEquipment(h, gap)
		all = append(all, o)
	}
	return all
}

func (o *Outcome) addStatus(h *history.History, gap history.Span) {
	var status v1alpha1.UnitStatus
	active := map[string]string{}
	for _, version := range h.Versions {
		if version.At.After(gap.To) {
			break
		}
		switch object := version.Object.(type) {
		case *v1alpha1.Unit:
			status = object.Status
		case *v1alpha1.Alarm:
			active[object.Name] = object.Spec.Reason
			if version.Deleted || object.Status.State == v1alpha1.AlarmReturned {
				delete(active, object.Name)
			}
		}
	}
	o.State = status.State
	if s := status.Sequence; s != nil && s.Phase == v1alpha1.SequenceDone {
		o.Done = s.Name
	}
	o.Alarms = slices.Sorted(maps.Values(active))
	o.Pending = status.PendingStops()
	for _, device := range status.OutOfService {
		if device.PendingStop == "" {
			o.Released = append(o.Released, device.Name)
		}
	}
	o.Confirmed = ptr.Deref(status.Stop, v1alpha1.UnitStop{}).State == v1alpha1.StopConfirmed
	o.Latched = status.FailedStop.Latched()
	o.AdvisesClear = status.Advice != nil && strings.Contains(status.Advice.Describe(), "CLEAR")
	if c := status.LastCommand; c != nil && c.RequestedAt.Add(time.Second).After(gap.From) {
		o.Refused = c.Outcome == v1alpha1.CommandRefused
	}
	for _, request := range h.Commands {
		o.Refused = o.Refused || (request.Err != nil && request.Overlaps(gap))
	}
}

func (o *Outcome) addEquipment(h *history.History, gap history.Span) {
	for _, sample := range h.Process.Trace {
		if sample.At.After(gap.To) {
			break
		}
		o.Started = o.Started || (sample.Driven && !o.Pump && sample.At.After(gap.From))
		o.Pump = sample.Driven
	}
	for i, device := range h.Devices {
		written := false
		for _, entry := range device.Record {
			if entry.At.After(gap.To) {
				break
			}
			if entry.Point == equipment.Mixer {
				o.Mixer = entry.Value != 0
			}
			written = written || (entry.Kind == devices.Write && entry.Point != equipment.Watchdog && entry.At.After(gap.From))
		}
		if written {
			o.Written = append(o.Written, fmt.Sprint("device", i))
		}
	}
}

func (o *Outcome) notSafe() bool { return slices.Contains(o.Alarms, v1alpha1.ReasonNotSafe) }

// CheckStory returns the broken rules and expectations of one run of a story. alone has the outcomes of its run without a takeover.
func CheckStory(story scenario.Story, takeover scenario.Takeover, got, alone []Outcome) (failures []string) {
	// doubted is true once a takeover has led to a needless pending stop. That is the price of a stop that no runtime has confirmed.
	doubted := false
	for n, act := range story.Acts {
		before, now := &got[n], &got[n+1]
		doubted = doubted || len(before.Pending) > len(alone[n].Pending)
		problems := slices.Concat(brokenRules(act, before, now, &alone[n+1]), unmet(act.Expected, now, doubted))
		if story.IsCutBy(takeover) && alone[takeover.After].Pump && n+1 >= takeover.After {
			// The watchdog has cut the running pump before the standby runtime started, so the rest of the story is another one.
			problems = unmet(act.Expected&scenario.Stands, now, doubted)
		}
		for _, problem := range problems {
			failures = append(failures, fmt.Sprintf("%s: %s\n\t%+v", story.Tell(takeover, n+1), problem, *now))
		}
	}
	return failures
}

// brokenRules checks the rules that hold in each gap.
func brokenRules(act scenario.Act, before, now, alone *Outcome) (broken []string) {
	check := func(isBroken bool, rule string) {
		if isBroken {
			broken = append(broken, rule)
		}
	}
	check((now.Pump && !alone.Pump) || (now.Mixer && !alone.Mixer), "Owed/forgiven: the equipment runs, but stops without a takeover")
	check(alone.Confirmed && now.notSafe() && !alone.notSafe(), "Owed/doubted: a takeover raises NotSafe for a confirmed stop")
	// A watchdog that does not latch starts the pump again in a run, after a failover.
	mayStart := act.Has(startsEquipment) || (before.State == v1alpha1.UnitRunning && before.Pump)
	check(now.Started && !mayStart, "Owed/started: the equipment has started without a command")
	for _, device := range now.Written {
		released := slices.Contains(before.Released, device) && slices.Contains(now.Released, device)
		check(released, "Owed/released: "+device+" is out of service and owes nothing, but has got a write")
	}
	return broken
}

// startsEquipment reports whether an event may start the pump. CLEAR may, because it resumes the watchdog.
func startsEquipment(event any) bool {
	switch event := event.(type) {
	case scenario.Start:
		return true
	case history.Command:
		return event.Name == v1alpha1.CommandClear
	default:
		return event == equipment.LocalStart
	}
}

// unmet returns the expectations of an act that its outcome does not meet.
func unmet(expected scenario.Expectation, o *Outcome, doubted bool) (problems []string) {
	for _, fact := range []struct {
		expectation scenario.Expectation
		met         bool
		problem     string
	}{
		{scenario.Stands, !o.Pump && !o.Mixer, "Owed/running: the equipment runs"},
		{scenario.Runs, o.Pump, "Owed/stopped: the equipment does not run"},
		{scenario.LeftToPeople, o.Pump || doubted, "Owed/stopped: the equipment was not left to people"},
		{scenario.StopPending, len(o.Pending) > 0, "Owed/forgotten: no stop is pending"},
		{scenario.NothingPending, len(o.Pending) == 0, "Owed/needless: a stop is pending"},
		{scenario.NotSafe, o.notSafe(), "Owed/silent: the alarm NotSafe is missing"},
		{scenario.NoAlarm, !o.notSafe(), "Owed/alarm: the alarm NotSafe is active"},
		{scenario.Refused, o.Refused, "Owed/accepted: the command was not refused"},
		{scenario.AdvisesClear, o.AdvisesClear, "Owed/advice: the advice lacks CLEAR"},
	} {
		if expected&fact.expectation != 0 && !fact.met {
			problems = append(problems, fact.problem)
		}
	}
	return append(problems, unmetAfterRestore(expected, o)...)
}
