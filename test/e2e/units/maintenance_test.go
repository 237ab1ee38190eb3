//go:build extended

package units

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: S-12, A-13
func TestOutOfServiceDeviceHoldsNoUnit(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	press := newDevice(t, 1)
	pump := newDevice(t, 1)
	s.addModule(t, "press", press, 1)
	s.addModule(t, "pump", pump, 1)
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{}, outputTag("force", "press", speed, "0"), outputTag("speed", "pump", speed, "0"))
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)

	outOfService := func(duration time.Duration) {
		t.Helper()
		_, err := s.modules().Override(t.Context(), "press", &v1alpha1.OverrideRequest{Spec: v1alpha1.OverrideRequestSpec{
			Type: v1alpha1.OverrideOutOfService, Reason: "new seal", Duration: &metav1.Duration{Duration: duration},
		}}, metav1.CreateOptions{})
		require.NoError(t, err)
	}
	outOfService(time.Hour)
	press.cut(t, "closed")
	module := s.waitForModule(t, settleLimit, "press", v1alpha1.ModuleFault)
	assert.Equal(t, v1alpha1.HealthFunctionCheck, module.Status.Health)
	assert.NotNil(t, module.OutOfServiceAt(time.Now()))
	unit := harness.GetUntil(t, settleLimit, "mixing", s.units().Get, func(u *v1alpha1.Unit) string {
		healthy := meta.FindStatusCondition(u.Status.Conditions, "EquipmentHealthy")
		if healthy == nil || healthy.Reason != "ModuleOutOfService" || !strings.Contains(healthy.Message, "press is Fault") {
			return fmt.Sprintf("shows %+v", healthy)
		}
		return ""
	})
	require.Equal(t, v1alpha1.UnitRunning, unit.Status.State)

	// The Unit can hold and restart without the device.
	require.NoError(t, s.command(t, "mixing", v1alpha1.CommandHold))
	s.waitForState(t, settleLimit, "mixing", v1alpha1.UnitHeld)
	s.run(t, "mixing", v1alpha1.CommandRestart)

	outOfService(5 * time.Second)
	held := s.waitForState(t, settleLimit, "mixing", v1alpha1.UnitHeld)
	expectDeviceHold(t, held.Status.Hold, "press", "Fault")
	harness.GetUntil(t, settleLimit, "press", s.modules().Get, func(m *v1alpha1.IOModule) string {
		if m.Status.Health != v1alpha1.HealthFailure || len(m.Status.TimedOverrides) > 0 {
			return fmt.Sprintf("shows %s, overrides %v", m.Status.Health, m.Status.TimedOverrides)
		}
		return ""
	})
}

// Req: S-12
func TestWatchdogStopsWithRuntime(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	press := newDevice(t, 1)
	s.addModule(t, "press", press, 1)
	alive := tagWithRole("alive", "press", valve, v1alpha1.TagRoleWatchdog)
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{}, outputTag("speed", "press", speed, "0"), alive)
	s.ready(t, "mixing")

	beats := func() int { return press.writesTo(valveRegister) }
	expectBeats := func(when string) {
		t.Helper()
		before := beats()
		harness.Within(settleLimit).Until(t, func() string {
			if now := beats(); now < before+3 {
				return fmt.Sprintf("%s: %d values, then %d", when, before, now)
			}
			return ""
		})
	}
	expectBeats("Idle")
	s.run(t, "mixing", v1alpha1.CommandStart)
	expectBeats("Running")
	assert.ErrorContains(t, s.write(t, "mixing", "alive", "1"), "watchdog", "a user wrote it")
	require.NoError(t, s.command(t, "mixing", v1alpha1.CommandHold))
	s.waitForState(t, settleLimit, "mixing", v1alpha1.UnitHeld)
	expectBeats("Held")
	// In Held, a standby runtime would soon continue the watchdog.
	s.run(t, "mixing", v1alpha1.CommandRestart)

	pid := pidOf(t, s.runtimePod(t, "mixing"))
	require.NoError(t, syscall.Kill(pid, syscall.SIGSTOP))
	// Values that were already sent may still arrive.
	last := beats()
	since := time.Now()
	harness.Within(settleLimit).Until(t, func() string {
		if now := beats(); now != last {
			last = now
			since = time.Now()
		}
		if time.Since(since) < 3*time.Second {
			return "the watchdog of a stopped runtime still gets values"
		}
		return ""
	})
	_ = syscall.Kill(pid, syscall.SIGCONT)
	expectBeats("the runtime is back")
}
