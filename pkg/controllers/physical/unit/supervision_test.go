package unit

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// wantDesired checks the desired state that the server repeats; "" means none.
func (p *plant) wantDesired(unit string, want isa88.State) {
	p.t.Helper()
	synctest.Wait()
	p.runtimes.mu.Lock()
	defer p.runtimes.mu.Unlock()
	assert.Equal(p.t, want, p.runtimes.of(unit).desired.State, unit)
}

func (p *plant) runTwoUnits() {
	p.module("flow", v1alpha1.ModuleOnline)
	p.module("level", v1alpha1.ModuleOnline)
	p.unit("reactor", isa88.Running, "flow")
	p.unit("mixer", isa88.Running, "level")
	p.lead()
	p.wantDesired("reactor", isa88.Running)
}

// Req: I-09, P-16b
func TestFailedDependencyWithholdsDesiredState(t *testing.T) {
	for _, test := range []struct {
		controller string
		kind       failure.Kind
		name       string
		// mixer is the desired state of the other Unit.
		mixer isa88.State
	}{
		{"iomodule", failure.IOModule, "flow", isa88.Running},
		{"unit", failure.ControlModule, "reactor", isa88.Running},
		{"unitruntime", failure.Unit, "reactor", isa88.Running},
		{"runtimelink", failure.Pod, "unit-runtime-reactor", isa88.Running},
		{"networkprobe", failure.IOModule, "", ""},
	} {
		t.Run(test.controller, func(t *testing.T) {
			inPlant(t, func(t *testing.T, p *plant) {
				p.runTwoUnits()
				object := failure.Object{Kind: test.kind, Namespace: ns, Name: test.name}
				source := failure.Source{Controller: test.controller, Step: "events"}
				bug := failure.Failure{Reason: v1alpha1.ReasonInternalError, Message: "bug"}

				p.tracker.Set(object, source, bug)
				p.wantDesired("reactor", "")
				p.wantDesired("mixer", test.mixer)
				_, failed := p.tracker.Find(failure.Of(p.get("reactor")), func(s failure.Source) bool {
					return p.tracker.Supervises(s.Controller)
				})
				assert.True(t, failed, "the Unit does not report the failure")

				p.tracker.Set(object, source, failure.Failure{})
				p.wantDesired("reactor", isa88.Running)
				assert.True(t, p.tracker.Empty(), "the Unit still reports the failure")

				// Units do not need scans.
				p.tracker.Set(object, failure.Source{Controller: "devicescan"}, bug)
				p.change("reactor", func(*v1alpha1.Unit) {})
				p.wantDesired("reactor", isa88.Running)

				p.tracker.Set(object, source, bug)
				conditions := p.want("reactor", isa88.Running).Status.Conditions
				assert.True(t, meta.IsStatusConditionFalse(conditions, v1alpha1.ConditionReady), "have %+v, want Ready False", conditions)
				p.send("reactor", v1alpha1.CommandHold, false)
				p.wantDesired("reactor", isa88.Held)
				p.send("reactor", v1alpha1.CommandRestart, true)
				assert.Equal(t, v1alpha1.CommandRefused, p.want("reactor", isa88.Held).Status.LastCommand.Outcome)
			})
		})
	}
}

// Req: I-09, P-16b
func TestPanicWithholdsDesiredStateOfOneUnit(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.tracksPanics = true
		p.runTwoUnits()
		p.hook(func(string, int) error { panic("bug") }, nil)
		p.module("flow", v1alpha1.ModuleFault)
		p.wantDesired("reactor", "")
		p.wantDesired("mixer", isa88.Running)

		p.hook(nil, nil)
		time.Sleep(lastRetry)
		p.wantDesired("reactor", isa88.Held)
		assert.True(t, p.tracker.Empty(), "the Unit still reports the failure")
	})
}

// Each cause must stop the desired state by itself: the store refuses all writes, so the Unit is never held.
//
// Req: I-09, P-16b
func TestPossiblyMissedFaultWithholdsDesiredState(t *testing.T) {
	refuse := func(p *plant, calls ...string) {
		p.hook(func(call string, _ int) error {
			if slices.Contains(calls, call) {
				return assert.AnError
			}
			return nil
		}, nil)
	}
	for name, test := range map[string]struct {
		cause func(*plant)
		// mixer is the desired state of the other Unit.
		mixer isa88.State
	}{
		"failed controller": {func(p *plant) {
			object := failure.Object{Kind: failure.IOModule, Namespace: ns, Name: "flow"}
			bug := failure.Failure{Reason: v1alpha1.ReasonInternalError, Message: "bug"}
			p.tracker.Set(object, failure.Source{Controller: "iomodule", Step: "events"}, bug)
		}, isa88.Running},
		"hold is not stored":  {func(p *plant) { p.module("flow", v1alpha1.ModuleFault) }, isa88.Running},
		"fault is not stored": {func(p *plant) { p.fails("flow", true) }, isa88.Running},
		"store cannot be read": {func(p *plant) {
			refuse(p, "update units", "list iomodules")
			time.Sleep(storePollPeriod)
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			inPlant(t, func(t *testing.T, p *plant) {
				p.runTwoUnits()
				refuse(p, "update units")
				test.cause(p)
				p.wantDesired("reactor", "")
				p.wantDesired("mixer", test.mixer)
				p.want("reactor", isa88.Running)
			})
		})
	}
}
