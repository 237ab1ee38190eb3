package unit

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Req: S-22
func TestMonitoredDeviceNeitherBlocksNorHolds(t *testing.T) {
	for name, cause := range map[string]func(*plant){
		"a device with both kinds of tags fails": func(p *plant) { p.module("pump", v1alpha1.ModuleFault) },
		"monitorOnly is removed":                 func(p *plant) { p.tags("energy", "reactor", "meter") },
		"a condition names a monitored tag": func(p *plant) {
			p.change("reactor", func(u *v1alpha1.Unit) { u.Spec.SafeWhen = []v1alpha1.TagCondition{{Tag: "energy/t0-0"}} })
		},
	} {
		inPlant(t, func(t *testing.T, p *plant) {
			p.module("pump", v1alpha1.ModuleOnline)
			p.module("meter", v1alpha1.ModuleFault)
			p.module("unknown", v1alpha1.ModuleUnknown)
			p.unit("reactor", isa88.Idle, "pump")
			p.monitoredTags("energy", "reactor", "meter", "unknown", "missing", "pump")
			p.lead()
			assert.Empty(t, p.want("reactor", isa88.Idle).Status.Blockers)
			p.send("reactor", v1alpha1.CommandStart, false)
			time.Sleep(2 * defaultUnknownHoldAfter)
			p.want("reactor", isa88.Running)

			cause(p)
			p.settle("reactor")
			assert.Equal(t, v1alpha1.HoldCauseDevice, p.get("reactor").Status.Hold.Cause(), name)
		})
	}
}

// Req: S-22
func TestStatusShowsThatUnitOnlyMonitors(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.unit("reactor", isa88.Idle, "meter")
		p.monitoredTags("energy", "reactor", "meter")
		p.lead()
		assert.False(t, p.want("reactor", isa88.Idle).Status.MonitorOnly)
		p.monitoredTags("reactor", "reactor", "meter")
		assert.True(t, p.want("reactor", isa88.Idle).Status.MonitorOnly)
	})
}
