package unit

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Req: A-12
func TestFaultCausesOneWriteOfIdleUnit(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.idleWriters(writerOf("mixer", 1))
		time.Sleep(time.Minute)
		require.Empty(t, p.want("mixer", isa88.Idle).Status.Blockers)
		writes := p.countWrites()
		p.module("flow", v1alpha1.ModuleFault)
		time.Sleep(time.Minute)
		want := v1alpha1.UnitBlocker{Reason: v1alpha1.ReasonModuleFault, Object: "flow", Overridable: true, Message: "flow is Fault (Told)"}
		assert.Equal(t, []v1alpha1.UnitBlocker{want}, p.want("mixer", isa88.Idle).Status.Blockers)
		assert.EqualValues(t, 1, writes.Load())
	})
}

func (p *plant) countWrites() *atomic.Int32 {
	var writes atomic.Int32
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stored = func(*v1alpha1.Unit) { writes.Add(1) }
	return &writes
}

// Req: A-12
func TestFlappingBlockerIsStoredOncePerSecond(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.idleWriters(writerOf("mixer", 1))
		time.Sleep(time.Minute)
		writes := p.countWrites()
		for i := range 1000 {
			p.runtimes.set("mixer", func(r *fakeRuntime) {
				r.reported.OutOfRange = []runtimeapi.HoldWrite{{ControlModule: "mixer", Name: "t000", Message: fmt.Sprint(i)}}
			})
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(2 * blockerPause)
		blockers := p.want("mixer", isa88.Idle).Status.Blockers
		require.Len(t, blockers, 1)
		assert.Equal(t, "safe value of mixer/t000: 999", blockers[0].Message)
		assert.LessOrEqual(t, writes.Load(), int32(12))
	})
}

// Req: A-12, S-08
func TestBlockersFollowEditsOfOtherUnits(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.unit("mixer", isa88.Idle, "flow")
		p.unit("press", isa88.Idle)
		p.store(moduleOfTags, writerOf("mixer", 1))
		p.store(moduleOfTags, writerOf("press", 2))
		p.lead()
		for generation, register := range []int{1, 2, 1, 3} {
			press := writerOf("press", register)
			press.Generation = int64(generation + 2)
			p.store(moduleOfTags, press)
			time.Sleep(2 * blockerPause)
			blockers := p.want("mixer", isa88.Idle).Status.Blockers
			assert.Equal(t, register == 1, len(blockers) > 0, "register %d: %v", register, blockers)
		}
	})
}

// Req: A-12, P-14
func TestBlockersFollowStatusOfControlModule(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.idleWriters(writerOf("mixer", 1))
		for _, reason := range []string{v1alpha1.ReasonTagInvalid, v1alpha1.ReasonResolved} {
			member := writerOf("mixer", 1)
			member.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReferencesResolved, Reason: reason}}
			p.store(moduleOfTags, member)
			time.Sleep(2 * blockerPause)
			assert.Equal(t, reason == v1alpha1.ReasonTagInvalid, len(p.want("mixer", isa88.Idle).Status.Blockers) > 0, reason)
		}
	})
}

// Req: A-12
func TestNewServerDoesNotRewriteBlockers(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.module("level", v1alpha1.ModuleFault)
		p.unit("mixer", isa88.Idle, "flow", "level")
		first := p.lead()
		require.Len(t, p.want("mixer", isa88.Idle).Status.Blockers, 1)
		first.crash()
		p.measured("flow", false)
		writes := p.countWrites()
		p.lead()
		time.Sleep(time.Minute)
		assert.Zero(t, writes.Load())
	})
}
