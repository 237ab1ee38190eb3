package scenario

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// doorTag has a second interlock.
const doorTag = "door"

// addAlarmTags gives each Unit a number with a limit, and a fault bit. Without a process, a Unit with an interlock gets a second one.
func (p *Plant) addAlarmTags(r *rand.Rand) {
	for i := range p.Units {
		unit := &p.Units[i]
		device := r.IntN(len(p.Devices))
		first := equipment.Pressure
		if points := &p.Devices[device].Points; p.Equipment == nil {
			first = len(*points)
			// The devices of a gateway begin with the same slice.
			*points = append(slices.Clone(*points), v1alpha1.DataTypeInt16, v1alpha1.DataTypeBool, v1alpha1.DataTypeInt16)
		}
		add := func(name string, period time.Duration, alarm *v1alpha1.TagAlarm) Tag {
			point := first + len(unit.AlarmTags)
			tag := Tag{Name: name, Device: device, Point: point, Access: v1alpha1.AccessRead, Period: period, Alarm: alarm}
			unit.AlarmTags = append(unit.AlarmTags, tag)
			return tag
		}
		limit := &v1alpha1.TagAlarm{High: new(100.0), Delay: pick(r, nil, duration(0), duration(2*time.Second)), Instruction: "Vent it."}
		add("pressure", pick(r, time.Second, 2*time.Second), limit)
		add("tripped", time.Second, &v1alpha1.TagAlarm{In: []string{"true"}, Summary: "The drive has tripped", Instruction: "Reset it."})
		if p.Equipment == nil && unit.hasLogic() {
			open := v1alpha1.TagCondition{Tag: unit.path(add(doorTag, time.Second, nil)), Above: new(0.0), For: unit.Interlocks[0].For}
			second := v1alpha1.Interlock{Name: doorTag, TagCondition: open, Armed: v1alpha1.ArmedAlways}
			unit.Interlocks = append(unit.Interlocks, Interlock{Interlock: second})
		}
	}
}

// addRaces opens the door shortly before or after most signals of the first interlock.
func (g *generator) addRaces(r *rand.Rand) {
	for _, unit := range g.Plant.Units {
		door := unit.AlarmTags[len(unit.AlarmTags)-1]
		if door.Name != doorTag {
			continue
		}
		level := unit.logicTag(levelTag)
		for _, step := range g.Steps {
			if s, ok := step.Event.(Signal); ok && s.Device == level.Device && s.Point == level.Point && !oneIn(r, 4) {
				step.At = max(step.At+pick[time.Duration](r, -600, -200, 200, 600)*time.Millisecond, 0)
				step.Event = Signal{Device: door.Device, Point: door.Point, Value: history.LocalValue}
				g.Steps = append(g.Steps, step)
			}
		}
	}
}

// Races returns a scenario in which two interlocks of a running Unit trip within one period, several times.
func Races(seed uint64) Scenario {
	const rounds = 4
	r := rand.New(rand.NewPCG(seed, 0))
	g := generator{Scenario: Scenario{Seed: seed}, r: r}
	fits := func(u Unit) bool {
		return u.hasLogic() && u.Interlocks[0].Armed == v1alpha1.ArmedAlways && u.Interlocks[0].BypassedFor == 0
	}
	for len(g.Plant.Units) != 1 || !fits(g.Plant.Units[0]) {
		g.Plant = generatePlant(r)
	}
	g.Plant.addAlarmTags(r)
	unit := g.Plant.Units[0]
	level := unit.logicTag(levelTag)
	for range rounds {
		g.startAll()
		g.pause(clearTime)
		g.add(Signal{Device: level.Device, Point: level.Point, Value: signal(unit.Interlocks[0].TagCondition)}, clearTime)
		g.settle(sequenceTime)
	}
	g.now += clearTime
	g.addRaces(r)
	return g.finish()
}

// addExcursions makes the tags with alarms abnormal again and again. So they meet all other events.
func (g *generator) addExcursions(r *rand.Rand) {
	someTime := func() time.Duration {
		return pick(r, 0, 3*time.Second, 15*time.Second, 15*time.Second, long) + time.Duration(1+r.IntN(1000))*time.Millisecond
	}
	for _, unit := range g.Plant.Units {
		for _, tag := range unit.AlarmTags {
			for at := someTime(); tag.Alarm != nil && at < g.now; at += someTime() {
				step := Step{At: at, For: someTime(), Event: Signal{Device: tag.Device, Point: tag.Point, Value: history.LocalValue}}
				g.Steps = append(g.Steps, step)
				at += step.For
			}
		}
	}
}
