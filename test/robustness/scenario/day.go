package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

const (
	// recipeTag is a Setpoint that the start sequence writes.
	recipeTag = "recipe"
	// levelDelay is the delay of the interlocks of an ordinary day.
	levelDelay = 3 * time.Second
	// startTime is enough for RESET and START.
	startTime = 5 * time.Second
	// tokenLifetime is short, so that the renewals of OPC UA meet all other events.
	tokenLifetime = 20 * time.Second
)

// day generates an ordinary day. Its events follow each other, because two together may rightly hold a Unit.
type day struct {
	generator
	// unit and device are the targets of the current event.
	unit   Unit
	device int
}

// Day returns the ordinary day of a seed, with a number of events of some kinds. It has none if no kind fits its plant.
func Day(seed uint64, count int, kinds []EventKind) Scenario {
	if seed%radioSeeds == 0 && slices.Contains(kinds, mobileRadio) {
		return RadioDay(seed, count)
	}
	r := rand.New(rand.NewPCG(seed, 8))
	d := beginDay(r, dayDevices(r, seed), pick(r, 1, 1, 2))
	d.Seed = seed
	drives := len(d.Plant.Devices)
	d.Plant.addFeatures(rand.New(rand.NewPCG(seed, 9)))
	events := slices.DeleteFunc(ordinaryEvents(), func(e ordinaryEvent) bool {
		return !slices.Contains(kinds, e.kind) || !e.fits(d.Plant)
	})
	for i := 0; i < count && len(events) > 0; i++ {
		// Each kind comes once before any comes again.
		next := i % len(events)
		if next == 0 {
			r.Shuffle(len(events), func(a, b int) { events[a], events[b] = events[b], events[a] })
		}
		d.unit = pick(r, d.Plant.Units...)
		d.device = r.IntN(drives)
		events[next].generate(d)
		d.Events = append(d.Events, events[next].kind)
		d.pause(time.Second)
	}
	return d.end()
}

// Gaps returns a day in which the network of one device drops all packets, several times.
func Gaps(options devices.Options, count int, length time.Duration) Scenario {
	// The fraction lets each gap meet the product's periods in another phase.
	const distance = 6300 * time.Millisecond
	d := beginDay(rand.New(rand.NewPCG(0, 8)), []Device{{Options: options, Declared: InTags}}, 1)
	d.unit = d.Plant.Units[0]
	d.now += startTime
	for range count {
		d.disturb(history.Runtime, history.Unplugged, length)
		d.settle(distance)
	}
	return d.end()
}

// dayDevices gives each protocol its own connections, a single connection, and a gateway beside it, within any 12 seeds in a row.
func dayDevices(r *rand.Rand, seed uint64) []Device {
	newDevice := func(line int, protocol v1alpha1.Protocol) Device {
		device := Device{Line: line, Delay: pick(r, 2*time.Millisecond, 10*time.Millisecond), Declared: pick(r, InTags, InModule)}
		device.Options = devices.Options{Protocol: protocol, Scattered: oneIn(r, 2), TokenLifetime: tokenLifetime}
		device.chooseFamily(r)
		return device
	}
	protocols := devices.Protocols()
	device := newDevice(0, protocols[seed%uint64(len(protocols))])
	switch seed % 3 {
	case 0:
		return []Device{device}
	case 1:
		device.OneConnection = true
		device.chooseFraming()
		return []Device{device}
	default:
		drive := newDevice(1, v1alpha1.ProtocolModbus)
		drive.DefaultConnections = true
		return []Device{device, drive, drive}
	}
}

// beginDay declares Units that use all devices, and starts them.
func beginDay(r *rand.Rand, all []Device, units int) *day {
	d := &day{generator: generator{Scenario: Scenario{Ordinary: true, Plant: Plant{Devices: all}}, r: r}}
	for i := range units {
		e := engineer{Unit: Unit{Namespace: "north", Name: fmt.Sprint("unit", i)}, r: r}
		e.Sequences = map[v1alpha1.SequenceName][]v1alpha1.Step{}
		for index := range all {
			e.declareDrive(&all[index], index)
		}
		d.Plant.Units = append(d.Plant.Units, e.Unit)
	}
	d.startAll()
	d.now += startTime
	return d
}

// end leaves time for the effects of the last event.
func (d *day) end() Scenario {
	d.settle(devices.WatchdogTime(d.Plant.faultTime()) + time.Second)
	return d.finish()
}

// declareDrive adds the points of the Unit to a device, and declares their tags and logic.
func (e *engineer) declareDrive(device *Device, index int) {
	point := func() int {
		device.Points = append(device.Points, v1alpha1.DataTypeInt16)
		return len(device.Points) - 1
	}
	setpoint := func(name string) string {
		return e.declare(Tag{Name: name, Device: index, Point: point(), Access: v1alpha1.AccessReadWrite, Role: v1alpha1.TagRoleSetpoint})
	}
	open := write(e.output(valveTag, index, point()), history.FirstStepValue)
	e.output(speedTag, index, point())
	setpoint(setpointTag)
	recipe := write(setpoint(recipeTag), history.FirstStepValue)
	if oneIn(e.r, 2) {
		recipe.Write.Value = ""
		recipe.Write.ValueParameter = e.parameter(fmt.Sprint(recipeTag, index), history.FirstStepValue)
	}
	e.add(v1alpha1.SequenceStart, recipe, open)
	e.add(v1alpha1.SequenceRestart, recipe, open)

	level := e.input(levelTag, index, point())
	high := v1alpha1.TagCondition{Tag: level, Above: new(float64(equipment.HighLevel)), For: duration(levelDelay)}
	e.interlock(fmt.Sprint(levelTag, index), high, v1alpha1.ArmedAlways)
	e.SafeWhen = append(e.SafeWhen, v1alpha1.TagCondition{Tag: e.input(flowTag, index, point()), Below: new(1.0)})

	watchdog := Tag{Name: "watchdog", Device: index, Point: point(), Access: v1alpha1.AccessWrite, Role: v1alpha1.TagRoleWatchdog}
	e.declare(watchdog)
	device.Watchdogs = append(device.Watchdogs, watchdog.Point)
}
