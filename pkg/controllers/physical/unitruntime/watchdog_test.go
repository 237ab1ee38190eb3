package unitruntime

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: S-08
func TestConfigLeavesOutWatchdogAtAnotherOutput(t *testing.T) {
	writer := func(name, unit string, role v1alpha1.TagRole) *v1alpha1.ControlModule {
		module := controlModule(name, unit, "plc")
		module.Spec.Tags[0].Access = v1alpha1.AccessReadWrite
		module.Spec.Tags[0].Role = role
		return module
	}
	pump := writer("pump", "other", v1alpha1.TagRoleSetpoint)
	p := newPlant(t)
	p.put(unitNamed("mixer"), modbusModule("plc", "tcp://192.0.2.1:502", 4), writer("alive", "mixer", v1alpha1.TagRoleWatchdog), pump)
	p.settle("mixer")
	assert.NotContains(t, p.config("mixer"), "Watchdog")
	p.remove(pump)
	p.settle("mixer")
	assert.Contains(t, p.config("mixer"), "Watchdog")
}
