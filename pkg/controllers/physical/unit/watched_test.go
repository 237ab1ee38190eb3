package unit

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/internal/failover"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// unwatched reports whether the last desired state of a Unit holds it in a new runtime.
func (p *plant) unwatched(name string) bool {
	synctest.Wait()
	all := p.runtimes.desiredStates(name)
	return all[len(all)-1].Phase == runtimeapi.PhaseUnwatched
}

func (p *plant) reportActive(name string, active bool, localDecision *runtimeapi.LocalDecision) {
	p.runtimes.set(name, func(r *fakeRuntime) {
		r.reported.IsActiveRuntime = active
		r.reported.LocalDecision = localDecision
	})
}

// Req: P-16
func TestNewLeaderTrustsNoRunWithoutRuntime(t *testing.T) {
	for _, state := range isa88.States() {
		synctest.Test(t, func(t *testing.T) {
			p := newPlant(t)
			p.module("plc", v1alpha1.ModuleOnline)
			p.unit("mixer", state, "plc")
			p.runtimes.away["mixer"] = true
			p.lead()
			// The mark must outlast the time for which a new leader waits for runtimes.
			time.Sleep(2 * failover.StartGrace)
			p.want("mixer", state)
			assert.NotEmpty(t, p.runtimes.desiredStates("mixer"), state)
			for _, desired := range p.runtimes.desiredStates("mixer") {
				assert.Equal(t, isa88.Holdable(state), desired.Phase == runtimeapi.PhaseUnwatched, state)
			}
		})
	}
}

// Req: P-16, P-16b, A-06
func TestServerAndRuntimeMayRestartInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant(t)
		p.module("plc", v1alpha1.ModuleOnline)
		p.unit("mixer", isa88.Idle, "plc")
		leader := p.lead()
		p.send("mixer", v1alpha1.CommandStart, false)
		p.want("mixer", isa88.Running)
		assert.False(t, p.unwatched("mixer"), "this leader has started the Unit")

		p.reportActive("mixer", true, nil)
		leader.crash()
		leader = p.lead()
		assert.False(t, p.unwatched("mixer"), "the server has restarted")

		p.reportActive("mixer", false, nil)
		assert.False(t, p.unwatched("mixer"), "then the runtime has restarted")

		leader.crash()
		p.lead()
		assert.True(t, p.unwatched("mixer"), "the server has restarted before the runtime got a desired state")
	})
}

// Req: P-16, A-06
func TestUnwatchedRunIsHeldDespiteAnotherCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant(t)
		p.module("plc", v1alpha1.ModuleOnline)
		p.unit("mixer", isa88.Running, "plc")
		leader := p.lead()
		require.True(t, p.unwatched("mixer"))

		p.hook(func(string, int) error { return errCrashed }, nil)
		p.reportActive("mixer", true, localDecisionOf(v1alpha1.HoldCauseSystem, "", v1alpha1.ObjectSupervision))
		p.want("mixer", isa88.Running)
		leader.crash()
		p.hook(nil, nil)
		p.lead()
		causes := p.want("mixer", isa88.Held).Status.Hold.Causes
		require.Len(t, causes, 1)
		assert.Equal(t, v1alpha1.HoldCauseSystem, causes[0].Cause)
		assert.Equal(t, v1alpha1.ObjectSupervision, causes[0].Object)

		p.send("mixer", v1alpha1.CommandRestart, false)
		p.want("mixer", isa88.Running)
		assert.False(t, p.unwatched("mixer"))
	})
}
