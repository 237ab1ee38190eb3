//go:build extended

package units

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// The test restarts the server, so it cannot run in parallel.
//
// Req: I-09, P-16b
func TestUnitHoldsWithDisabledController(t *testing.T) {
	restart := func(args ...string) {
		ctx := context.WithoutCancel(t.Context())
		env.Installation.Stop(ctx)
		require.NoError(t, env.Installation.StartServer(ctx, args...))
		require.NoError(t, env.Installation.WaitAvailable(ctx))
	}
	s := newSite(t)
	pump := newDevice(t, 1)
	other := newDevice(t, 1)
	s.addModule(t, "pump", pump, 1)
	s.addModule(t, "valve", other, 1)
	s.addUnit(t, "mixer", v1alpha1.UnitSpec{}, outputTag("speed", "pump", speed, "5"), outputTag("valve", "valve", valve, "7"))
	s.ready(t, "mixer")
	s.run(t, "mixer", v1alpha1.CommandStart)
	s.set(t, "mixer", "valve", "50")

	waitForHeld := func(wantReason string) {
		t.Helper()
		harness.GetUntil(t, runtimeapi.ContactTimeout+faultLimit+contactLimit, "mixer", s.units().Get, func(u *v1alpha1.Unit) string {
			reason := ""
			if c := meta.FindStatusCondition(u.Status.Conditions, v1alpha1.ConditionReconcileFailed); c != nil {
				reason = c.Reason
			}
			if u.Status.State != v1alpha1.UnitHeld || reason != wantReason {
				return fmt.Sprintf("is %s, and ReconcileFailed has the reason %q", u.Status.State, reason)
			}
			return ""
		})
	}
	func() {
		defer restart()
		restart("--controllers=*,-iomodule")
		pump.cut(t, "silent")
		waitForHeld("ControllerDisabled")
		// No controller has stored the fault.
		s.waitForModule(t, settleLimit, "pump", v1alpha1.ModuleOnline)
	}()
	waitForHeld("")
	assert.Contains(t, other.written(1), "3=7")
}

// Req: E-01, S-08
func TestInterlockFollowsOutputOfAnotherUnit(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.addModule(t, "pump", newDevice(t, 1), 1)
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{}, outputTag("speed", "pump", speed, "0"))
	noSupply := v1alpha1.Interlock{Name: "no-supply"}
	noSupply.Tag = "bottling/pump"
	noSupply.In = []string{"0"}
	s.addUnit(t, "bottling", v1alpha1.UnitSpec{Interlocks: []v1alpha1.Interlock{noSupply}}, readOnlyTag("pump", "pump", speed))
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)
	s.set(t, "mixing", "speed", "1200")
	s.ready(t, "bottling")
	s.run(t, "bottling", v1alpha1.CommandStart)

	require.NoError(t, s.command(t, "mixing", v1alpha1.CommandStop))
	hold := s.waitForState(t, settleLimit, "bottling", v1alpha1.UnitHeld).Status.Hold
	assert.True(t, hasCause(hold, v1alpha1.HoldCauseInterlock, noSupply.Name, noSupply.Tag), "%+v", hold)
	expectConflict(t, "RESTART", s.command(t, "bottling", v1alpha1.CommandRestart), noSupply.Name)
}
