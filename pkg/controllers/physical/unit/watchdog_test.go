package unit

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Req: S-12
func TestWatchdogFailedCondition(t *testing.T) {
	f := factsOf(unitIn(isa88.Running), moduleIn("press", v1alpha1.ModuleOnline))
	f.runtime.reported.Watchdogs = []runtimeapi.HoldWrite{{ControlModule: "m", Name: "alive", IOModule: "press", Reason: "DeviceFailure"}}
	d := decide(f)
	assert.Equal(t, "True "+v1alpha1.ReasonWatchdogRefused, condition(d, v1alpha1.ConditionWatchdogFailed))
	assert.Contains(t, reasons(d), v1alpha1.ReasonWatchdogRefused)
	assert.Equal(t, v1alpha1.UnitRunning, d.status.State)
	f = storedFacts(f, d)
	f.runtime.reported.Watchdogs = nil
	d = decide(f)
	assert.Empty(t, condition(d, v1alpha1.ConditionWatchdogFailed), "after the watchdog works again")
}
