package decision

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
	f.Runtime.Reported.Watchdogs = []runtimeapi.HoldWrite{{ControlModule: "m", Name: "alive", IOModule: "press", Reason: "DeviceFailure"}}
	d := Decide(f)
	assert.Equal(t, "True "+v1alpha1.ReasonWatchdogRefused, condition(d, v1alpha1.ConditionWatchdogFailed))
	assert.Contains(t, reasons(d), v1alpha1.ReasonWatchdogRefused)
	assert.Equal(t, v1alpha1.UnitRunning, d.Status.State)
	f = storedFacts(f, d)
	f.Runtime.Reported.Watchdogs = nil
	d = Decide(f)
	assert.Empty(t, condition(d, v1alpha1.ConditionWatchdogFailed), "after the watchdog works again")
}
