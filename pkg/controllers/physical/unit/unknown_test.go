package unit

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// readsFlow returns the connection of a runtime that reads a generation of the IOModule flow.
func readsFlow(generation int64, problem runtimeapi.DeviceProblem) runtimeapi.ModuleConnection {
	c := reached
	c.Generation = generation
	c.Problem = problem
	return c
}

// startWithoutProbe sends START to a Unit whose IOModule has long been Unknown.
func (p *plant) startWithoutProbe(c runtimeapi.ModuleConnection, override bool) {
	p.module("flow", v1alpha1.ModuleOnline)
	p.unit("reactor", isa88.Idle, "flow")
	p.lead()
	p.want("reactor", isa88.Idle)
	time.Sleep(time.Minute)
	p.module("flow", v1alpha1.ModuleUnknown)
	p.connection(c)
	time.Sleep(2 * time.Minute)
	p.send("reactor", v1alpha1.CommandStart, override)
}

// Req: S-22, P-16c
func TestRuntimeReplacesLostProbe(t *testing.T) {
	for name, tc := range map[string]struct {
		connection runtimeapi.ModuleConnection
		// heldAfter is 0 if the connection only refuses a START.
		heldAfter time.Duration
	}{
		"lost":          {notReached, 3 * time.Second},
		"halted":        {readsFlow(1, runtimeapi.DeviceHalted), time.Second},
		"replaced":      {readsFlow(1, runtimeapi.DeviceReplaced), time.Second},
		"unreadable":    {readsFlow(1, runtimeapi.DeviceUnreadable), time.Second},
		"not measured":  {runtimeapi.ModuleConnection{}, 61 * time.Second},
		"previous spec": {readsFlow(0, ""), 0},
	} {
		t.Run(name, func(t *testing.T) {
			inPlant(t, func(t *testing.T, p *plant) {
				p.startWithoutProbe(tc.connection, false)
				assert.Equal(t, v1alpha1.CommandRefused, p.want("reactor", isa88.Idle).Status.LastCommand.Outcome)

				p.connection(readsFlow(1, ""))
				p.send("reactor", v1alpha1.CommandStart, false)
				time.Sleep(2 * time.Minute)
				status := p.want("reactor", isa88.Running).Status
				assert.Empty(t, status.Overridden)
				assert.True(t, meta.IsStatusConditionTrue(status.Conditions, v1alpha1.ConditionEquipmentHealthy))

				// A new runtime needs a moment for its verdict.
				p.connection(runtimeapi.ModuleConnection{})
				time.Sleep(50 * time.Second)
				p.connection(readsFlow(1, ""))
				p.want("reactor", isa88.Running)

				p.connection(tc.connection)
				time.Sleep(tc.heldAfter)
				if tc.heldAfter > 0 {
					p.want("reactor", isa88.Held)
				} else {
					p.want("reactor", isa88.Running)
				}
			})
		})
	}
}

// Req: S-04
func TestOverrideOfUnknownEndsWhenRuntimeReads(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.startWithoutProbe(notReached, true)
		assert.Len(t, p.want("reactor", isa88.Running).Status.Overridden, 1)
		p.connection(readsFlow(1, ""))
		assert.Empty(t, p.want("reactor", isa88.Running).Status.Overridden)
	})
}
