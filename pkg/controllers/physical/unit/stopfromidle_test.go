package unit

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// writerOf returns a ControlModule whose tags t000, t001, … have safe values for registers of the IOModule flow.
func writerOf(unit string, registers ...int) *v1alpha1.ControlModule {
	c := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: unit, Generation: 1}}
	c.Spec.UnitRef.Name = unit
	for i, register := range registers {
		c.Spec.Tags = append(c.Spec.Tags, v1alpha1.Tag{
			Name: fmt.Sprintf("t%03d", i), IOModuleRef: v1alpha1.IOModuleReference{Name: "flow"},
			Address: fmt.Sprintf("holding:%d", register), DataType: v1alpha1.DataTypeUint16,
			Access: v1alpha1.AccessReadWrite, SafeValue: new("0"),
		})
	}
	return c
}

// idleWriters stores the ControlModules with an idle Unit each, and starts the controllers. Earlier names count as older.
func (p *plant) idleWriters(controlModules ...*v1alpha1.ControlModule) {
	p.module("flow", v1alpha1.ModuleOnline)
	for _, c := range controlModules {
		p.unit(c.Name, isa88.Idle)
		p.store(moduleOfTags, c)
	}
	p.lead()
}

// wantSkipped checks the last desired state of a Unit.
func (p *plant) wantSkipped(unit string, want ...string) {
	p.t.Helper()
	p.settle(unit)
	desiredStates := p.runtimes.desiredStates(unit)
	var skipped []string
	for _, tag := range desiredStates[len(desiredStates)-1].Skipped {
		skipped = append(skipped, tag.Path())
	}
	assert.Equal(p.t, want, skipped, unit)
}

// Req: S-13
func TestStopFromIdleSkipsAllTakenOutputs(t *testing.T) {
	for seed := range uint64(10) {
		inPlant(t, func(t *testing.T, p *plant) {
			random := rand.New(rand.NewPCG(seed, 0))
			older := random.Perm(30)[:15]
			var newer []int
			var want []string
			for i := range 300 {
				register := random.IntN(30)
				if slices.Contains(older, register) || slices.Contains(newer, register) {
					want = append(want, fmt.Sprintf("press/t%03d", i))
				}
				newer = append(newer, register)
			}
			p.idleWriters(writerOf("mixer", older...), writerOf("press", newer...))
			p.send("press", v1alpha1.CommandStop, false)
			p.wantSkipped("press", want...)
			p.send("press", v1alpha1.CommandAbort, false)
			p.wantSkipped("press", want...)
			for _, desired := range p.runtimes.desiredStates("press") {
				assert.Equal(t, len(desired.Skipped) == 0, desired.State == isa88.Idle,
					"seed %d: a desired state in %s skips %q", seed, desired.State, desired.Skipped)
			}
			p.send("mixer", v1alpha1.CommandAbort, false)
			p.wantSkipped("mixer")
		})
	}
}

// Req: S-13
func TestStopFromIdleNeverDisturbsStartedUnit(t *testing.T) {
	inPlant(t, func(_ *testing.T, p *plant) {
		p.idleWriters(writerOf("mixer", 1, 2), writerOf("press", 2))
		p.send("mixer", v1alpha1.CommandStop, false)
		p.wantSkipped("mixer")
		p.send("press", v1alpha1.CommandStart, true)
		p.want("press", isa88.Running)
		p.wantSkipped("mixer", "mixer/t001")
		p.send("press", v1alpha1.CommandStop, false)
		p.wantSkipped("press")
	})
}

// Req: S-13
func TestSkippedTagsStayUntilReset(t *testing.T) {
	inPlant(t, func(_ *testing.T, p *plant) {
		p.idleWriters(writerOf("mixer", 1), writerOf("press", 1, 2))
		p.send("press", v1alpha1.CommandStop, false)
		p.want("press", isa88.Stopped)
		edited := writerOf("press", 3, 1)
		edited.Generation++
		p.store(moduleOfTags, edited)
		p.wantSkipped("press", "press/t000", "press/t001")
		p.send("press", v1alpha1.CommandReset, false)
		p.want("press", isa88.Idle)
		p.send("press", v1alpha1.CommandStop, false)
		p.wantSkipped("press", "press/t001")
	})
}

func TestTooManySkippedTagsRefuseStop(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		name := strings.Repeat("m", 250)
		p.idleWriters(writerOf(name, make([]int, 1000)...))
		p.send(name, v1alpha1.CommandStop, false)
		c := p.want(name, isa88.Idle).Status.LastCommand
		assert.Equal(t, v1alpha1.CommandRefused, c.Outcome, c.Message)
		p.wantSkipped(name)
	})
}
