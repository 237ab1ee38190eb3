//go:build extended

package units

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// goneLimit is the time for a deletion. A runtime may need 30 s of it to write its safe values.
const goneLimit = 2 * time.Minute

// runAtSetpoint starts Unit mixer and writes 35 to its output. The safe value is 0.
func runAtSetpoint(t *testing.T) (site, device) {
	t.Helper()
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "drive", d, 1)
	s.addUnit(t, "mixer", v1alpha1.UnitSpec{}, outputTag("speed", "drive", speed, "0"))
	s.ready(t, "mixer")
	s.run(t, "mixer", v1alpha1.CommandStart)
	s.set(t, "mixer", "speed", "35")
	require.EqualValues(t, 35, d.Unit(1).Holding(speedRegister))
	return s, d
}

// A node is drained while the server is unavailable.
//
// Req: S-05
func TestRuntimeWritesSafeValuesWhenDeletedWithoutServer(t *testing.T) {
	s, d := runAtSetpoint(t)
	env.Installation.Kill()
	pods := env.Host().CoreV1().Pods(s.name)
	name := podspec.RuntimeName("mixer")
	err := pods.Delete(t.Context(), name, metav1.DeleteOptions{})
	if err == nil {
		harness.Within(goneLimit).Until(t, func() string {
			if _, err := pods.Get(t.Context(), name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
				return "the runtime is there: " + errorText(err)
			}
			return ""
		})
	}
	have := d.Unit(1).Holding(speedRegister)
	require.NoError(t, env.Installation.StartServer(t.Context()))
	require.NoError(t, env.Installation.WaitAvailable(t.Context()))
	require.NoError(t, err)
	assert.Zero(t, have)
}

// Req: S-05
func TestDeletingNamespaceWritesSafeValues(t *testing.T) {
	t.Parallel()
	s, d := runAtSetpoint(t)
	namespaces := env.Host().CoreV1().Namespaces()
	harness.Within(settleLimit).Until(t, func() string {
		err := namespaces.Delete(t.Context(), s.name, metav1.DeleteOptions{DryRun: []string{metav1.DryRunAll}})
		if !apierrors.IsForbidden(err) || !strings.Contains(err.Error(), "mixer") {
			return "the policy does not refuse it: " + errorText(err)
		}
		return ""
	})
	err := namespaces.Delete(t.Context(), s.name, metav1.DeleteOptions{})
	require.True(t, apierrors.IsForbidden(err), "the namespace is deleted: %v", err)
	assert.EqualValues(t, 35, d.Unit(1).Holding(speedRegister))

	// Without the policy's parameter, the deletion is allowed.
	require.NoError(t, env.DeleteNamespace(s.name))
	harness.Within(goneLimit).Until(t, func() string {
		if _, err := namespaces.Get(t.Context(), s.name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
			return "the namespace is there: " + errorText(err)
		}
		return ""
	})
	assert.Zero(t, d.Unit(1).Holding(speedRegister))
}

// Req: S-05
func TestDeletingUnitWritesSafeValues(t *testing.T) {
	t.Parallel()
	s, d := runAtSetpoint(t)
	env.Unlock(t, s.name, "mixer", "")
	require.NoError(t, s.units().Delete(t.Context(), "mixer", metav1.DeleteOptions{}))
	harness.Within(goneLimit).Until(t, func() string {
		_, err := env.Host().CoreV1().Pods(s.name).Get(t.Context(), podspec.RuntimeName("mixer"), metav1.GetOptions{})
		if !apierrors.IsNotFound(err) {
			return "the runtime is there: " + errorText(err)
		}
		return ""
	})
	assert.Zero(t, d.Unit(1).Holding(speedRegister))
}

// A runtime that only loses its server executes the hold sequence instead.
//
// Req: S-05
func TestRecreatedUnitIsAborted(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "drive", d, 1)
	send := func(code string) []v1alpha1.Step {
		return []v1alpha1.Step{{Write: &v1alpha1.WriteStep{Tag: "mixer/command", Value: code}}}
	}
	spec := v1alpha1.UnitSpec{
		SafeWhen:  []v1alpha1.TagCondition{{Tag: "mixer/temperature", Below: new(1000.0)}},
		Sequences: &v1alpha1.Sequences{Stop: send("1"), Abort: send("2")},
	}
	s.addUnit(t, "mixer", spec, outputTag("speed", "drive", speed, "0"), tagWithRole("command", "drive", valve, v1alpha1.TagRoleCommand),
		readOnlyTag("temperature", "drive", temperature))
	s.ready(t, "mixer")
	s.run(t, "mixer", v1alpha1.CommandStart)
	s.set(t, "mixer", "speed", "35")

	env.Unlock(t, s.name, "mixer", "")
	require.NoError(t, s.units().Delete(t.Context(), "mixer", metav1.DeleteOptions{}))
	again := &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: "mixer"}, Spec: spec}
	_, err := s.units().Create(t.Context(), again, metav1.CreateOptions{})
	require.NoError(t, err)
	s.ready(t, "mixer")
	assert.EqualValues(t, 2, d.Unit(1).Holding(valveRegister), "the command")
	assert.Zero(t, d.Unit(1).Holding(speedRegister), "the safe value")
}

func errorText(err error) string {
	if err == nil {
		return "no error"
	}
	return err.Error()
}

// Req: A-13, S-05
func TestDeliveredStopAllowsDeletion(t *testing.T) {
	t.Parallel()
	s, d := refuseToDropPendingStop(t)
	d.heal(t)
	harness.Within(settleLimit).NoError(t, func() error { return s.tryToDeleteNamespace(t) })
	assert.Zero(t, d.Unit(1).Holding(speedRegister))
	assert.NoError(t, s.units().Delete(t.Context(), "mixer", metav1.DeleteOptions{}))
}

// Req: A-13, S-05
func TestUnlockGivesUpPendingStop(t *testing.T) {
	t.Parallel()
	s, _ := refuseToDropPendingStop(t)
	env.Unlock(t, s.name, "mixer", "")
	require.NoError(t, s.units().Delete(t.Context(), "mixer", metav1.DeleteOptions{}))
	harness.Within(settleLimit).NoError(t, func() error { return s.tryToDeleteNamespace(t) })
}

func (s site) tryToDeleteNamespace(t *testing.T) error {
	return env.Host().CoreV1().Namespaces().Delete(t.Context(), s.name, metav1.DeleteOptions{DryRun: []string{metav1.DryRunAll}})
}

// refuseToDropPendingStop brings Unit mixer to Idle while its drive runs without a connection, and checks that all deletions are refused.
func refuseToDropPendingStop(t *testing.T) (site, device) {
	s, d := runAtSetpoint(t)
	ctx := t.Context()
	d.cut(t, "closed")
	s.waitForState(t, settleLimit, "mixer", v1alpha1.UnitHeld)
	_, err := s.modules().Override(ctx, "drive", &v1alpha1.OverrideRequest{Spec: v1alpha1.OverrideRequestSpec{
		Type: v1alpha1.OverrideOutOfService, Reason: "broken cable", Duration: &metav1.Duration{Duration: time.Hour},
	}}, metav1.CreateOptions{})
	require.NoError(t, err)
	require.NoError(t, s.command(t, "mixer", v1alpha1.CommandStop))
	s.waitForState(t, settleLimit, "mixer", v1alpha1.UnitStopped)
	s.waitForConditions(t, settleLimit, "mixer", "SafeState Unknown NotSupervised")
	require.NoError(t, s.command(t, "mixer", v1alpha1.CommandReset))
	require.Equal(t, []string{"drive"}, s.waitForState(t, settleLimit, "mixer", v1alpha1.UnitIdle).Status.PendingStops())

	assert.ErrorContains(t, s.units().Delete(ctx, "mixer", metav1.DeleteOptions{}), "gives up the pending stop")
	assert.ErrorContains(t, s.client.PhysicalV1alpha1().ControlModules(s.name).Delete(ctx, "mixer", metav1.DeleteOptions{}), "unlock")
	assert.ErrorContains(t, s.modules().Delete(ctx, "drive", metav1.DeleteOptions{}), "unlock")
	harness.Within(settleLimit).Until(t, func() string {
		if text := errorText(s.tryToDeleteNamespace(t)); !strings.Contains(text, "mixer (stop pending)") {
			return "the policy does not name the pending stop: " + text
		}
		return ""
	})
	assert.ErrorContains(t, s.tryToDeleteNamespace(t), "unlock and delete it")
	require.EqualValues(t, 35, d.Unit(1).Holding(speedRegister))
	return s, d
}
