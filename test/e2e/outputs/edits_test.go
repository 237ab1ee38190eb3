//go:build extended

package outputs

import (
	"fmt"
	"time"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// An administrator who deletes outputs gets a warning, and the Unit is held before they leave.
func deletedControlModule(s *site) {
	s.run()
	env.Unlock(s, s.namespace, unitName, "")
	s.expectWords(env.MustKubectl(s, "", "delete", "controlmodule", controlName, "-n", s.namespace), "Warning", unitName)
	s.waitForHeld(v1alpha1.HoldCauseSystem, v1alpha1.ObjectHoldPlan, "pump")
	if !s.atSafeValues(pump, discharge, agitator) {
		s.Error("the Unit is Held, but an output does not have its safe value")
	}
}

// Only a user with an unlock may set a timeout that is too short for the device. Hold writes do not use it.
func shortTimeout(s *site) {
	const patch = `{"probe":{"timeout":"50ms"}}`
	editor := env.Editor(s, s.namespace).PhysicalV1alpha1()
	s.run()
	env.Unlock(s, s.namespace, unitName, "")
	s.device.Delay(120 * time.Millisecond)
	if err := s.patchModule(editor, patch); !apierrors.IsForbidden(err) {
		s.Errorf("the editor gets %v, want 403", err)
	}
	require.NoError(s, s.patchModule(s.admin, patch))
	harness.Within(settleLimit).For(s, "the Unit holds", func() bool { return s.status().Hold != nil })
	s.waitForOutputs(pump, discharge, agitator)
}

// Only a user with an unlock may add IOModules to the line of a running Unit. Their timeouts do not delay hold writes.
func absentNeighbours(s *site) {
	editor := env.Editor(s, s.namespace).PhysicalV1alpha1()
	s.run()
	env.Unlock(s, s.namespace, unitName, "")
	long := &scalar.Duration{Duration: 30 * time.Second}
	for id := range int32(4) {
		name := fmt.Sprint("absent-", id)
		spec := s.device.Spec()
		spec.Modbus.UnitID = new(10 + id)
		spec.Probe = &v1alpha1.ProbeSettings{Period: long, Timeout: long}
		err := s.addModule(editor, name, spec)
		require.True(s, apierrors.IsForbidden(err), "the editor gets %v, want 403", err)
		require.NoError(s, s.addModule(s.admin, name, spec))
	}
	// The probe needs a moment to begin its first request to an absent unit.
	time.Sleep(3 * time.Second)
	require.NoError(s, s.command(v1alpha1.CommandHold))
	s.waitForOutputs(pump, discharge, agitator)
}
