package scenario

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// Outage is how long a power failure lasts for each part of a plant. A server with 0 keeps its power.
type Outage struct {
	Server, Nodes, Devices time.Duration
	// Crash is the time from the return of the server until it is killed once more, or 0.
	Crash time.Duration
}

// BeyondTolerance is an outage that is longer than the default of spec.unknownHoldAfter.
const BeyondTolerance = 75 * time.Second

// addPowerCut ends some scenarios with a power failure: in a start sequence, in a run, or in a hold. The parts return in any order.
func (g *generator) addPowerCut(r *rand.Rand) {
	if !oneIn(r, 3) || slices.Contains(g.options.Without, history.PowerCut) {
		return
	}
	lasts := func() time.Duration { return time.Second + upTo(r, pick(r, time.Second, 10*time.Second, long)) }
	outage := Outage{Server: lasts(), Nodes: lasts(), Devices: lasts()}
	switch r.IntN(6) {
	case 0:
		outage.Server = 0
		outage.Nodes = BeyondTolerance
	case 1, 2:
		// The server may have seen the runtime, and not stored anything yet.
		outage.Server = max(outage.Server, outage.Nodes)
		outage.Crash = upTo(r, 300*time.Millisecond)
	}
	g.settle(time.Second)
	g.startAll()
	g.now += upTo(r, pick(r, sequenceTime, 3*sequenceTime))
	if oneIn(r, 6) {
		g.add(history.Command{Unit: g.Plant.Units[0].Name, Name: v1alpha1.CommandHold}, 0)
		g.now += upTo(r, sequenceTime)
	}
	g.cutPower(outage)
}

func (g *generator) startAll() {
	for _, unit := range g.Plant.Units {
		g.add(Start{Unit: unit.Name, Parameters: unit.Asked}, 0)
	}
}

// cutPower switches the plant off, and returns when it has settled again.
func (g *generator) cutPower(outage Outage) {
	server := history.Disturbance{Kind: history.Killed, Program: history.Server}
	if outage.Server > 0 {
		g.add(server, outage.Server)
	}
	if outage.Crash > 0 {
		g.Steps = append(g.Steps, Step{At: g.now + outage.Server + outage.Crash, For: time.Second, Event: server})
	}
	g.add(history.Disturbance{Kind: history.PowerCut, Program: history.Runtime, Unit: g.Plant.Units[0].Name}, outage.Nodes)
	for i, device := range g.Plant.Devices {
		if device.Line == i {
			g.add(history.Fault{Kind: history.PowerOff, Device: i, Point: history.AllPoints}, outage.Devices)
		}
	}
	g.now += max(outage.Server, outage.Nodes, outage.Devices) + long
}

// PowerCut returns a scenario in which a machine with a watchdog runs, loses its power, and is started again by a user.
func PowerCut(seed uint64, outage Outage) Scenario {
	r := rand.New(rand.NewPCG(seed, 0))
	// A dose would end the run too.
	design := equipment.Design{Machine: true, HasWatchdog: true, Sensors: r.IntN(2), StoppingTime: 2 * time.Second, Beat: time.Second}
	g := generator{Scenario: Scenario{Seed: seed, Plant: generateProcess(r, design, nil)}, r: r}
	g.startAll()
	g.now += 2 * sequenceTime
	g.cutPower(outage)
	g.clear()
	g.startAll()
	g.now += sequenceTime
	return g.finish()
}
