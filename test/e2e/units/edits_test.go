//go:build extended

package units

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// While a Unit runs, an editor cannot remove its runtime or safe values, and cannot give an output a second safe value.
//
// Req: S-08, A-13
func TestEditorCannotBreakRunningUnit(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "pump", d, 1)
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{}, outputTag("speed", "pump", speed, "0"))
	editor := env.Editor(t, s.name).PhysicalV1alpha1()
	spare := &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: "spare"}}
	_, err := editor.Units(s.name).Create(t.Context(), spare, metav1.CreateOptions{})
	require.NoError(t, err)
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)
	s.set(t, "mixing", "speed", "1200")

	forbidden := func(what string, err error, words ...string) {
		t.Helper()
		for _, word := range append(words, `Unit "mixing" is Running`) {
			if assert.True(t, apierrors.IsForbidden(err), "%s: %v, %q", what, err, word) {
				assert.ErrorContains(t, err, word, what)
			}
		}
	}
	add := func(name, unit, module, address string) error {
		c := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Name: name}}
		c.Spec.UnitRef.Name = unit
		c.Spec.Tags = []v1alpha1.Tag{outputTag("speed", module, address, "100")}
		_, err := editor.ControlModules(s.name).Create(t.Context(), c, metav1.CreateOptions{})
		return err
	}
	pod := s.unit(t, "mixing").Status.RuntimePodName
	_, err = editor.Units(s.name).Patch(t.Context(), "mixing", types.MergePatchType,
		[]byte(`{"spec":{"nodeSelector":{"zone":"nowhere"}}}`), metav1.PatchOptions{})
	forbidden("another place for the runtime", err, "unlock", "nodeSelector", "nowhere")
	forbidden("a second safe value", add("extra", "mixing", "pump", speed), "tag extra/speed writes the same output as tag mixing/speed")
	forbidden("a second safe value from another Unit", add("extra", "spare", "pump", speed), "tag extra/speed", "tag mixing/speed")
	forbidden("one more output that HOLD writes", add("extra", "mixing", "pump", valve), "unlock", "safe value")
	twin := &v1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Name: "twin"},
		Spec:       v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolModbus, Modbus: &v1alpha1.ModbusConnection{Endpoint: d.Endpoint()}},
	}
	_, err = editor.IOModules(s.name).Create(t.Context(), twin, metav1.CreateOptions{})
	forbidden("another module on the line", err, "unlock", "a line that the Unit uses")
	publisher := &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: "publisher"}}
	publisher.Spec.Publish = &v1alpha1.UnitPublish{Broker: strings.Replace(d.Endpoint(), "tcp:", "mqtt:", 1)}
	_, err = s.units().Create(t.Context(), publisher, metav1.CreateOptions{})
	assert.ErrorContains(t, err, `spec.publish.broker is the address of IOModule "pump"`)
	env.Unlock(t, s.name, "mixing", "")
	_, err = env.Admin(t).PhysicalV1alpha1().IOModules(s.name).Create(t.Context(), twin, metav1.CreateOptions{})
	require.NoError(t, err)
	harness.Within(settleLimit).Until(t, func() string {
		// The check sees a new IOModule a moment after it is stored.
		err := add("extra", "spare", "twin", speed)
		if err == nil {
			require.NoError(t, editor.ControlModules(s.name).Delete(t.Context(), "extra", metav1.DeleteOptions{}))
			return "a second IOModule of the same device is let in"
		}
		forbidden("a second safe value through another IOModule", err, "tag extra/speed", "tag mixing/speed")
		return ""
	})

	require.NoError(t, s.command(t, "mixing", v1alpha1.CommandHold))
	unit := s.waitForState(t, settleLimit, "mixing", v1alpha1.UnitHeld)
	assert.Equal(t, []string{"2=1200", "2=0"}, d.written(1))
	assert.Equal(t, pod, unit.Status.RuntimePodName)

	// The edit is allowed while the Unit is Idle, but then neither Unit can start.
	require.NoError(t, s.command(t, "mixing", v1alpha1.CommandStop))
	s.waitForState(t, settleLimit, "mixing", v1alpha1.UnitStopped)
	require.NoError(t, s.command(t, "mixing", v1alpha1.CommandReset))
	s.waitForState(t, settleLimit, "mixing", v1alpha1.UnitIdle)
	require.NoError(t, add("extra", "spare", "twin", speed))
	harness.GetUntil(t, settleLimit, "extra", editor.ControlModules(s.name).Get, func(c *v1alpha1.ControlModule) string {
		taken := meta.FindStatusCondition(c.Status.Conditions, "OutputConflict")
		if taken == nil || !strings.Contains(taken.Message, "tag mixing/speed") {
			return "does not show OutputConflict"
		}
		return ""
	})
	for _, name := range []string{"mixing", "spare"} {
		expectConflict(t, "START of "+name, s.command(t, name, v1alpha1.CommandStart),
			"tag extra/speed writes the same output as tag mixing/speed")
	}
}

// A device stops responding while an administrator changes the IOModule again and again. No edit delays the Fault. The Unit
// ignores Unknown IOModules, so only the Fault can hold it.
//
// Req: S-08, P-16
func TestEditsDoNotDelayHoldAfterFault(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "pump", d, 1)
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{UnknownHoldAfter: &scalar.Duration{}}, outputTag("speed", "pump", speed, "0"))
	admin := env.Admin(t).PhysicalV1alpha1()
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)

	env.Unlock(t, s.name, "mixing", "")
	d.cut(t, "silent")
	edits := 0
	harness.Within(2*settleLimit).Until(t, func() string {
		edits++
		addressing := []string{"Reference", "ZeroBased"}[edits%2]
		_, err := admin.IOModules(s.name).Patch(t.Context(), "pump", types.MergePatchType,
			fmt.Appendf(nil, `{"spec":{"modbus":{"addressing":%q}}}`, addressing), metav1.PatchOptions{})
		if !apierrors.IsConflict(err) {
			require.NoError(t, err)
		}
		if state := s.unit(t, "mixing").Status.State; state == v1alpha1.UnitRunning {
			return fmt.Sprintf("after %d edits the Unit is %s", edits, state)
		}
		return ""
	})
	s.waitForHoldCause(t, settleLimit, "mixing", v1alpha1.HoldCauseDevice, "pump", "pump")
	s.waitForModule(t, settleLimit, "pump", v1alpha1.ModuleFault)
}
