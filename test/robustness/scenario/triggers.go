package scenario

import (
	"math/rand/v2"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

const (
	samplerTag = "sampler"
	sampleTime = 300 * time.Millisecond
)

// addTriggers ends each start of a process with a sample. If commands stop the equipment, each stop sequence also closes a gate.
func (p *Plant) addTriggers(r *rand.Rand) {
	e := engineer{Unit: p.Units[0], r: r}
	sample := write(e.event(samplerTag, v1alpha1.TagRoleTrigger, equipment.Sampler, sampleTime), true)
	e.add(v1alpha1.SequenceStart, sample)
	e.add(v1alpha1.SequenceRestart, sample)
	closeGate := write(e.event("gate", v1alpha1.TagRoleTrigger, equipment.Gate, 0), 1)
	for name := range e.Sequences {
		if name.Stops() && p.Equipment.StopPoint() != equipment.Pump {
			e.add(name, closeGate)
		}
	}
	p.Units[0] = e.Unit
}

// addSamples lets a user take samples, whatever the state is.
func (g *generator) addSamples(r *rand.Rand) {
	unit := g.Plant.Units[0]
	sample := history.Write{Unit: unit.Name, Tag: v1alpha1.TagWrite{Tag: unit.named(samplerTag), Value: "true"}}
	for at := upTo(r, long); at < g.now; at += upTo(r, long) {
		g.addAt(at, sample, 0)
	}
}
