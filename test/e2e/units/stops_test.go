//go:build extended

package units

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// A runtime hangs during the wait of a start sequence. It wakes up after a standby runtime has aborted the Unit.
//
// Req: S-21
func TestReplacedRuntimeStartsNothing(t *testing.T) {
	t.Parallel()
	const pause = 4 * time.Second
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "pump", d, 1)
	steps := []v1alpha1.Step{
		{Write: &v1alpha1.WriteStep{Tag: "mixing/valve", Value: "50"}},
		{Wait: &scalar.Duration{Duration: pause}},
		{Write: &v1alpha1.WriteStep{Tag: "mixing/speed", Value: "1200"}},
	}
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{Sequences: &v1alpha1.Sequences{Start: steps, Restart: steps}},
		outputTag("speed", "pump", speed, "5"), outputTag("valve", "pump", valve, "7"))
	s.ready(t, "mixing")
	previous := s.runtimePod(t, "mixing")

	harness.Within(settleLimit).NoError(t, func() error { return s.command(t, "mixing", v1alpha1.CommandStart) })
	harness.Within(settleLimit).For(t, "the valve is open", func() bool { return d.Unit(1).Holding(valveRegister) == 50 })
	freeze(t, previous)
	frozen := time.Now()
	require.Equal(t, []string{"3=50"}, d.written(1), "the runtime must hang before the last step")

	require.NoError(t, s.command(t, "mixing", v1alpha1.CommandAbort))
	s.waitForState(t, replaceLimit, "mixing", v1alpha1.UnitAborted)
	s.waitForConditions(t, settleLimit, "mixing", atSafeValues)

	time.Sleep(time.Until(frozen.Add(pause)))
	// On a busy machine, the kubelet may have killed the program already.
	_ = syscall.Kill(pidOf(t, previous), syscall.SIGCONT)
	harness.Within(goneLimit).For(t, "the previous runtime has ended", func() bool {
		pod, err := env.Host().CoreV1().Pods(s.name).Get(t.Context(), previous.Name, metav1.GetOptions{})
		return apierrors.IsNotFound(err) || (err == nil && pod.UID != previous.UID)
	})
	assert.NotContains(t, d.written(1), "2=1200")
	assert.Equal(t, v1alpha1.UnitAborted, s.unit(t, "mixing").Status.State)
}

// Req: E-08
func TestFailedStopOutlivesRuntimeUntilClear(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "pump", d, 1)
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{SafeWithin: &scalar.Duration{Duration: 2 * time.Second}},
		outputTag("speed", "pump", speed, "5"), tagWithRole("alive", "pump", valve, v1alpha1.TagRoleWatchdog))
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)
	s.set(t, "mixing", "speed", "1200")

	// The device ignores the first HOLD, and obeys the second.
	d.Unit(1).Force(speedRegister, 1200)
	require.NoError(t, s.command(t, "mixing", v1alpha1.CommandHold))
	failed := s.waitForConditions(t, settleLimit, "mixing", "SafeState False StopFailed").Status.FailedStop
	assert.Equal(t, "mixing/speed", failed.Tag)
	d.Unit(1).Release(speedRegister)
	require.NoError(t, s.command(t, "mixing", v1alpha1.CommandHold))
	harness.Within(settleLimit).For(t, "the pump has its safe value", func() bool { return d.Unit(1).Holding(speedRegister) == 5 })
	s.waitForState(t, settleLimit, "mixing", v1alpha1.UnitHeld)
	beats := d.writesTo(valveRegister)

	// Each new runtime writes the safe values once.
	safeValues := d.writesTo(speedRegister)
	require.NoError(t, syscall.Kill(pidOf(t, s.runtimePod(t, "mixing")), syscall.SIGKILL))
	harness.Within(contactLimit).For(t, "a new runtime holds the Unit", func() bool { return d.writesTo(speedRegister) > safeValues })
	s.ready(t, "mixing")
	// In this time, a watchdog that runs gets several values.
	time.Sleep(2 * time.Second)
	assert.Equal(t, beats, d.writesTo(valveRegister), "the watchdog runs")
	s.waitForConditions(t, settleLimit, "mixing", "SafeState False StopFailed")
	expectConflict(t, "RESTART with override", s.override(t, "mixing", v1alpha1.CommandRestart), "CLEAR")

	// CLEAR is refused until the server is in contact with the new runtime.
	harness.Within(contactLimit).NoError(t, func() error { return s.command(t, "mixing", v1alpha1.CommandClear) })
	harness.Within(settleLimit).For(t, "the watchdog runs again", func() bool { return d.writesTo(valveRegister) > beats })
	s.run(t, "mixing", v1alpha1.CommandRestart)
}
