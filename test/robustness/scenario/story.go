package scenario

import (
	"slices"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// Story is a short list of acts at a running Unit. Each act is followed by a gap, in which the plant settles.
type Story struct {
	Plant StoryPlant
	Acts  []Act
	// Sample is true for the stories that CI runs, and that also run with real processes.
	Sample bool
}

// Act is one named step of a story.
type Act struct {
	Name string
	// Expected is what must hold at the end of the gap after the act.
	Expected Expectation
	// events follow each other closely. Each is the event of a Step, an end, or a time.Duration to wait.
	events []any
}

// end ends the fault or override that an earlier act has begun.
type end struct{ event any }

// Expectation is a set of facts about the equipment and the status.
type Expectation uint

// The facts that a story can expect.
const (
	// Stands: no equipment is driven.
	Stands Expectation = 1 << iota
	// Runs: the pump or machine is driven.
	Runs
	// LeftToPeople is Runs, unless a takeover has led to a pending stop that the status has shown.
	LeftToPeople
	// StopPending and NothingPending: the status lists a pending stop, or none.
	StopPending
	NothingPending
	// NotSafe and NoAlarm: the alarm NotSafe is active, or is not.
	NotSafe
	NoAlarm
	// Refused: the server has refused the command of the act.
	Refused
	// AdvisesClear: the advice has CLEAR in a step or in its fallback.
	AdvisesClear
)

// Takeover replaces the runtime in the gap after a number of acts. The zero value is no takeover.
type Takeover struct {
	Kind  history.DisturbanceKind
	After int
}

const (
	// gapTime leaves time for a takeover, and for the probation of a watchdog.
	gapTime = 40 * time.Second
	// standbyDelay is the longest time from a node failure until a standby runtime starts.
	standbyDelay = 30 * time.Second
	// takeoverDelay is the time from an act to the takeover. It is longer than a fault time and safeWithin.
	takeoverDelay = 15 * time.Second
	eventSpacing  = 500 * time.Millisecond
)

// GapEnd returns the end of the gap after a number of acts, which is the time of the next act.
func (t Takeover) GapEnd(acts int) time.Duration {
	end := time.Duration(acts+1) * gapTime
	if t.Kind == history.NodeLost && acts >= t.After {
		end += standbyDelay
	}
	return end
}

func act(name string, events ...any) Act { return Act{Name: name, events: events} }

// undo returns the act that ends a fault or override.
func (a Act) undo(name string) Act { return act(name, end{a.events[0]}) }

// and joins two acts, without a gap between them.
func (a Act) and(next Act) Act {
	return act(a.Name+" and "+next.Name, slices.Concat(a.events, next.events)...)
}

func (a Act) then(expected Expectation) Act {
	a.Expected = expected
	return a
}

// Has reports whether the act has an event that matches.
func (a Act) Has(matches func(event any) bool) bool { return slices.ContainsFunc(a.events, matches) }

// IsCutBy reports whether the plant has a watchdog that expires during a takeover.
func (s Story) IsCutBy(t Takeover) bool { return s.Plant.watchdog && t.Kind == history.NodeLost }

func (s Story) String() string { return s.Plant.Name + "/" + s.Tell(Takeover{}, len(s.Acts)) }

// Tell returns the names of the first acts, with the takeover in its place.
func (s Story) Tell(takeover Takeover, acts int) string {
	var names []string
	for _, a := range s.Acts[:acts] {
		names = append(names, a.Name)
	}
	if takeover.Kind != "" && takeover.After <= acts {
		names = slices.Insert(names, takeover.After, "[the runtime "+string(takeover.Kind)+"]")
	}
	return strings.Join(names, ", ")
}

// Scenario returns the steps of the story. The Unit starts first.
func (s Story) Scenario(takeover Takeover) Scenario {
	steps := []Step{{Event: LocalChange{Point: equipment.Valve, Value: 100}}, {Event: Start{Unit: storyUnit}}}
	for n, a := range s.Acts {
		at := takeover.GapEnd(n)
		for _, event := range a.events {
			switch event := event.(type) {
			case time.Duration:
				at += event
			case end:
				endLast(steps, s.Plant.resolve(event.event), at)
			default:
				steps = append(steps, Step{At: at, For: durationOf(event), Event: s.Plant.resolve(event)})
			}
			at += eventSpacing
		}
	}
	if takeover.Kind != "" {
		event := runtimeEvent(takeover.Kind)
		steps = append(steps, Step{At: takeover.GapEnd(takeover.After-1) + takeoverDelay, For: durationOf(event), Event: event})
	}
	return Scenario{Plant: s.Plant.build(), Steps: sorted(steps), Duration: takeover.GapEnd(len(s.Acts))}
}

// endLast lets the last step with an event last until a time.
func endLast(steps []Step, event any, at time.Duration) {
	for i, step := range slices.Backward(steps) {
		if step.For > 0 && step.Event == event {
			steps[i].For = at - step.At
			return
		}
	}
}

// durationOf returns how long an event lasts unless an act ends it.
func durationOf(event any) time.Duration {
	switch event := event.(type) {
	case history.Fault, misconfigure:
		return time.Hour
	case history.Disturbance:
		return map[history.DisturbanceKind]time.Duration{
			history.Killed: 300 * time.Millisecond, history.Hangs: 10 * time.Second, history.NodeLost: time.Hour,
			history.Restored: 5 * time.Second,
		}[event.Kind]
	case history.Override:
		return event.For
	default:
		return 0
	}
}

func runtimeEvent(kind history.DisturbanceKind) history.Disturbance {
	return history.Disturbance{Kind: kind, Program: history.Runtime, Unit: storyUnit}
}
