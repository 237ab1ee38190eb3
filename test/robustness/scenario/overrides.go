package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// outOfService returns an override that outlasts the scenario.
func outOfService(unit Unit, device int) history.Override {
	return history.Override{Type: v1alpha1.OverrideOutOfService, Unit: unit.Name, Module: moduleName(device), For: time.Hour}
}

func bypass(unit Unit) history.Override {
	return history.Override{Type: v1alpha1.OverrideBypass, Unit: unit.Name, Subject: unit.Interlocks[0].Name, For: time.Hour}
}

// ending is the way in which an override ends.
type ending string

const (
	expires     ending = "expires"
	isEnded     ending = "is ended"
	isShortened ending = "is shortened"
	isExtended  ending = "is extended"
	isEdited    ending = "has its interlock edited"
)

func endings(o history.Override) []ending {
	all := []ending{expires, isEnded, isShortened, isExtended}
	if o.Type == v1alpha1.OverrideBypass {
		all = append(all, isEdited)
	}
	return all
}

// addOverride lets an override last from begin to end, which are at least 4 s apart. A replacement comes after a quarter of the time.
func (g *generator) addOverride(o history.Override, how ending, begin, end time.Duration) {
	replaced := begin + (end-begin)/4
	switch how {
	case expires:
		g.addAt(begin, o.Lasting(end-begin), 0)
	case isEnded:
		g.addAt(begin, o, end-begin)
	case isShortened:
		g.addAt(begin, o, 0)
		g.addAt(replaced, o.Lasting(end-replaced), 0)
	case isExtended:
		g.addAt(begin, o.Lasting((end-begin)/2), 0)
		g.addAt(replaced, o.Lasting(end-replaced), 0)
	case isEdited:
		g.addAt(begin, o, 0)
		g.addAt(end, DelayInterlock{User: history.Administrator, Unit: o.Unit, Added: time.Second}, 2*long)
	}
}

// addOverrides puts overrides around some trips and faults. Many end during a disturbance. A process has its own service.
func (g *generator) addOverrides(r *rand.Rand) {
	for _, step := range g.Steps {
		unit := pick(r, g.Plant.Units...)
		o, ok := overrideFor(unit, step.Event)
		if !ok || g.Plant.Equipment != nil || oneIn(r, 2) {
			continue
		}
		begin := max(step.At-upTo(r, pick(r, time.Second, 10*time.Second, long)), 0)
		end := step.At + upTo(r, step.For+5*time.Second)
		for _, other := range g.Steps {
			if _, disturbs := other.Event.(history.Disturbance); disturbs && (other.At-step.At).Abs() < long && oneIn(r, 2) {
				end = other.At + upTo(r, other.For)
			}
		}
		g.addOverride(o, pick(r, endings(o)...), begin, max(end, begin+4*time.Second))
	}
}

// overrideFor returns the override with which a Unit ignores an event, and reports whether there is one.
func overrideFor(unit Unit, event any) (history.Override, bool) {
	switch event := event.(type) {
	case history.Fault:
		return outOfService(unit, event.Device), true
	case Signal:
		isLevel := func(t Tag) bool { return t.Name == levelTag && t.Device == event.Device && t.Point == event.Point }
		if slices.ContainsFunc(unit.LogicTags, isLevel) {
			return bypass(unit), true
		}
	}
	return history.Override{}, false
}

// loss adds disturbances around the end of an override.
type loss struct {
	name string
	add  func(g *generator, end time.Duration)
}

func lossesAtTheEnd() []loss {
	server := func(kind history.DisturbanceKind) func(*generator, time.Duration) {
		return func(g *generator, end time.Duration) {
			g.addAt(end, history.Disturbance{Kind: kind, Program: history.Server}, long)
		}
	}
	runtime := func(g *generator, at time.Duration) {
		g.addAt(at, history.Disturbance{Kind: history.Killed, Program: history.Runtime, Unit: g.Plant.Units[0].Name}, time.Second)
	}
	return []loss{
		{"no loss", func(*generator, time.Duration) {}},
		{"killed server", server(history.Killed)},
		{"frozen server", server(history.Frozen)},
		{"killed runtime", runtime},
		{"new runtime without a server", func(g *generator, end time.Duration) {
			runtime(g, end-long*3/4)
			server(history.Killed)(g, end)
		}},
		{"power cut", func(g *generator, end time.Duration) {
			g.now = end - long*3/4
			g.cutPower(Outage{Server: time.Second + upTo(g.r, 5*time.Second), Nodes: 3 * time.Second, Devices: 3 * time.Second})
			g.addAt(end-clearTime, Start{Unit: g.Plant.Units[0].Name}, 0)
		}},
	}
}

// Overrides returns a scenario for each type of override, each way to end it, and each loss. The seed chooses the plants.
func Overrides(seed uint64) (all []Named) {
	for _, kind := range []v1alpha1.OverrideType{v1alpha1.OverrideBypass, v1alpha1.OverrideOutOfService} {
		for _, how := range endings(history.Override{Type: kind}) {
			for _, lost := range lossesAtTheEnd() {
				g := generator{Scenario: Scenario{Seed: seed}, r: rand.New(rand.NewPCG(seed, uint64(len(all))))}
				g.runNamed(kind, how, lost)
				all = append(all, Named{Name: fmt.Sprintf("%s %s, %s", kind, how, lost.name), Scenario: g.finish()})
			}
		}
	}
	return all
}

func (g *generator) runNamed(kind v1alpha1.OverrideType, how ending, lost loss) {
	const (
		begin = time.Second
		// The checker excuses a hold for some time after the beginning.
		trouble = 30 * time.Second
		end     = trouble + long/2
	)
	for !g.Plant.suits(kind) {
		g.Plant = generatePlant(g.r)
	}
	unit := g.Plant.Units[0]
	g.add(Reapply{}, 0)
	g.startAll()
	g.now += clearTime
	if kind == v1alpha1.OverrideBypass {
		g.write(unit)
		level := unit.logicTag(levelTag)
		g.addOverride(bypass(unit), how, begin, end)
		g.addAt(trouble, Signal{Device: level.Device, Point: level.Point, Value: signal(unit.Interlocks[0].TagCondition)}, 2*long)
	} else {
		g.addOverride(outOfService(unit, 1), how, begin, end)
		g.addAt(trouble, history.Fault{Kind: history.Unresponsive, Device: 1, Point: history.AllPoints}, 2*long)
	}
	if how == isEnded || how == isEdited {
		// These need the server.
		lost.add(g, end+upTo(g.r, time.Second))
	} else {
		lost.add(g, end-upTo(g.r, 5*time.Second))
	}
	g.now = end + long + clearTime
}

// suits reports whether a plant has one Unit, in which one override can keep a trip or a failed device from holding it.
func (p Plant) suits(kind v1alpha1.OverrideType) bool {
	if len(p.Units) != 1 {
		return false
	}
	unit := p.Units[0]
	if kind == v1alpha1.OverrideBypass {
		return unit.hasLogic() && unit.Interlocks[0].BypassedFor == 0
	}
	return !unit.hasLogic() && len(p.Devices) == 2 && p.Devices[1].Line == 1
}
