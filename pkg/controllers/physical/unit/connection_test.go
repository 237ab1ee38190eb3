package unit

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Links from the runtime to the device flow.
var (
	reached       = runtimeapi.ModuleConnection{Name: "flow", UID: "uid-of-flow", Known: true, Connected: true, Responds: true}
	notReached    = runtimeapi.ModuleConnection{Name: "flow", UID: "uid-of-flow", Known: true, Reason: "Timeout"}
	respondsAgain = runtimeapi.ModuleConnection{Name: "flow", UID: "uid-of-flow", Known: true, Responds: true}
	otherLost     = runtimeapi.ModuleConnection{Name: "flow", UID: "uid-of-another", Known: true, Reason: "Timeout"}
)

// connection changes the connection of the reactor's runtime to flow.
func (p *plant) connection(is runtimeapi.ModuleConnection) {
	p.runtimes.set("reactor", func(u *fakeRuntime) { u.reported.Modules = []runtimeapi.ModuleConnection{is} })
}

// Req: S-04
func TestDeviceLostByRuntimeHoldsUnit(t *testing.T) {
	type step struct {
		// connection and IOModule change first, then the time after passes.
		connection runtimeapi.ModuleConnection
		module     v1alpha1.ModuleState
		after      time.Duration
		want       isa88.State
	}
	const (
		online  = v1alpha1.ModuleOnline
		unknown = v1alpha1.ModuleUnknown
	)
	for _, tc := range []struct {
		name  string
		steps []step
	}{
		{"device lost", []step{{notReached, online, 0, isa88.Held}}},
		{"unstable device", []step{{respondsAgain, online, 2 * time.Second, isa88.Running}, {notReached, online, 0, isa88.Held}}},
		{"device and probe lost", []step{{notReached, unknown, 0, isa88.Held}}},
		{"previous module with the same name", []step{{otherLost, online, time.Minute, isa88.Running}}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			inPlant(t, func(t *testing.T, p *plant) {
				p.module("flow", online)
				p.unit("reactor", isa88.Idle, "flow")
				p.lead()
				p.want("reactor", isa88.Idle)
				p.connection(reached)
				p.send("reactor", v1alpha1.CommandStart, false)
				p.want("reactor", isa88.Running)
				for _, s := range tc.steps {
					p.module("flow", s.module)
					time.Sleep(time.Second)
					p.connection(s.connection)
					time.Sleep(s.after)
					unit := p.want("reactor", s.want)
					if hold := unit.Status.Hold; s.want == isa88.Held && s.module == online {
						assert.Equal(t, v1alpha1.HoldCauseDevice, hold.Cause())
						assert.Equal(t, "flow", hold.Causes[0].Object)
						assert.Len(t, p.events.With("Warning "+v1alpha1.ReasonHeld), 1)
					}
				}
			})
		})
	}
}

// Req: S-04, P-16c
func TestUnreachableDeviceRefusesStart(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.unit("reactor", isa88.Idle, "flow")
		p.lead()
		p.want("reactor", isa88.Idle)
		p.connection(notReached)
		p.send("reactor", v1alpha1.CommandStart, false)
		unit := p.want("reactor", isa88.Idle)
		last := unit.Status.LastCommand
		assert.Equal(t, v1alpha1.CommandRefused, last.Outcome)
		assert.Contains(t, last.Message, "the runtime could not reach flow (Timeout)")
		assert.Contains(t, last.Message, "maxConnections")

		// An override covers the loss until the runtime reaches the device.
		p.send("reactor", v1alpha1.CommandStart, true)
		p.want("reactor", isa88.Running)
		time.Sleep(time.Hour)
		assert.Len(t, p.want("reactor", isa88.Running).Status.Overridden, 1)
		p.connection(reached)
		assert.Empty(t, p.want("reactor", isa88.Running).Status.Overridden)
		p.connection(notReached)
		time.Sleep(6 * time.Second)
		p.want("reactor", isa88.Held)

		// RESTART has the same rule.
		p.send("reactor", v1alpha1.CommandRestart, false)
		assert.Equal(t, v1alpha1.CommandRefused, p.want("reactor", isa88.Held).Status.LastCommand.Outcome)
		p.connection(respondsAgain)
		p.send("reactor", v1alpha1.CommandRestart, false)
		p.want("reactor", isa88.Running)
	})
}

// Req: P-16, S-04
func TestHoldListsEachModuleOnce(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.unit("reactor", isa88.Idle, "flow")
		p.lead()
		p.want("reactor", isa88.Idle)
		p.connection(reached)
		p.send("reactor", v1alpha1.CommandStart, false)
		p.want("reactor", isa88.Running)
		p.module("flow", v1alpha1.ModuleFault)
		p.want("reactor", isa88.Held)
		p.module("flow", v1alpha1.ModuleOnline)
		p.connection(notReached)
		time.Sleep(time.Minute)
		assert.Len(t, p.want("reactor", isa88.Held).Status.Hold.Causes, 1)
	})
}
