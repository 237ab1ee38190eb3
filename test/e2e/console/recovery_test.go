//go:build extended

package console

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clienttesting "k8s.io/client-go/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/browser"
)

// Req: U-03
func TestOperatorRestartsUnitsAfterOutage(t *testing.T) {
	s := newSite(unit("boiler", physical.UnitRunning, time.Hour))
	s.staysRestarting = true
	for _, name := range []string{"line-1", "line-2", "line-3", "line-4", "not-ready"} {
		held := unit(name, physical.UnitHeld, time.Minute)
		held.Status.Hold = &physical.UnitHold{
			PreviousState: physical.UnitRunning, Causes: []physical.UnitHoldCause{{Cause: physical.HoldCauseDevice, Object: "plc"}},
		}
		if name == "not-ready" {
			// The button must neither count nor restart this Unit.
			held.Status.Blockers = []physical.UnitBlocker{{Reason: physical.ReasonModuleFault, Message: "plc is Fault"}}
			held.Status.BlockerCount = 1
		}
		s.add(t, held)
	}
	units := s.client.PhysicalV1alpha1().Units(namespace)
	runs := func(name string) func() error {
		return func() error {
			_, err := units.Update(t.Context(), unit(name, physical.UnitRunning, 0), metav1.UpdateOptions{})
			return err
		}
	}
	browser.Run(t, "recovery.mjs", s.serve(t), map[string]func() error{
		"line-1-runs": runs("line-1"), "line-3-runs": runs("line-3"), "line-4-runs": runs("line-4"),
		"hold-line-2": func() error {
			hold := &physical.UnitCommand{Spec: physical.UnitCommandSpec{ID: "other", Command: physical.CommandHold}}
			_, err := units.Command(t.Context(), "line-2", hold, metav1.CreateOptions{})
			return err
		},
	})

	var sent []string
	for _, action := range s.client.Actions() {
		if create, ok := action.(clienttesting.CreateActionImpl); ok && create.Subresource == "command" {
			sent = append(sent, string(create.Object.(*physical.UnitCommand).Spec.Command)+" "+create.Name)
		}
	}
	assert.Equal(t, []string{"RESTART line-1", "HOLD boiler", "HOLD line-2", "RESTART line-3", "RESTART line-4"}, sent)
}
