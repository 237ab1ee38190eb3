package talos

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Req: T-18a, L-11
func TestRebootNamesItsConfiguration(t *testing.T) {
	plain := func(m *talos.TalosMachine) { m.Status.PendingConfigHash = "" }
	unconfigure := func(m *talos.TalosMachine) { m.Status = talos.TalosMachineStatus{} }
	for name, tc := range map[string]struct {
		edit                func(*talos.TalosMachine)
		hash, want, refused string
	}{
		"without a hash":                  {want: "h2"},
		"the waiting configuration":       {hash: "h2", want: "h2"},
		"the running configuration":       {hash: "h1"},
		"another configuration":           {hash: "h3", refused: "h3 neither runs nor waits for a reboot (waiting: h2)"},
		"no configuration waits":          {edit: plain},
		"a configuration no longer waits": {edit: plain, hash: "h2", refused: "waiting: none"},
		"not approved":                    {edit: func(m *talos.TalosMachine) { m.Spec.Approved = new(false) }, refused: "not approved"},
		"being deleted":                   {edit: func(m *talos.TalosMachine) { m.DeletionTimestamp = &earlier }, refused: "being deleted"},
		"not configured":                  {edit: unconfigure, refused: "no configuration"},
	} {
		t.Run(name, func(t *testing.T) {
			machine := running(nil).machine
			machine.Status.ConfigHash = "h1"
			if tc.edit != nil {
				tc.edit(machine)
			}
			before := machine.DeepCopy()
			reboot := &Reboot{new(world).operations()}
			err := reboot.request(machine, talos.RebootRequestSpec{Hash: tc.hash}, "ada")
			if tc.refused != "" {
				assert.True(t, apierrors.IsConflict(err))
				assert.ErrorContains(t, err, tc.refused)
				assert.Equal(t, before, machine)
				return
			}
			require.NoError(t, err)
			assert.True(t, machine.Status.Operation.Is(talos.OperationReboot))
			assert.Equal(t, tc.want, machine.Status.Operation.ConfigHash())
		})
	}
}

// Req: A-04, T-18a. Create refuses these requests before it reads the machine.
func TestRebootChecksRequestBeforeWriting(t *testing.T) {
	reboot := &Reboot{}
	admitted := errors.New("admission was asked")
	admit := func(context.Context, runtime.Object) error { return admitted }
	for name, tc := range map[string]struct {
		obj  runtime.Object
		fits func(error) bool
	}{
		"name of another machine": {
			&talos.RebootRequest{ObjectMeta: metav1.ObjectMeta{Name: "other"}}, apierrors.IsBadRequest,
		},
		"another kind": {pending(), apierrors.IsBadRequest},
		"refused by admission": {
			&talos.RebootRequest{ObjectMeta: metav1.ObjectMeta{Name: uuid}}, func(err error) bool { return errors.Is(err, admitted) },
		},
		"refused by admission, without a name": {reboot.New(), func(err error) bool { return errors.Is(err, admitted) }},
	} {
		_, err := reboot.Create(as("ada", "create", "reboot"), uuid, tc.obj, admit, &metav1.CreateOptions{})
		assert.True(t, tc.fits(err), "%s: %v", name, err)
	}
}

// Req: L-11
func TestRepeatedRequestAddsNoSecondReboot(t *testing.T) {
	for _, hash := range []string{"", "h2"} {
		operation := inStep(talos.OperationReboot, talos.StepRebooting)
		operation.Change = &talos.MachineChange{ConfigHash: "h2"}
		w := running(operation)
		w.machine.Status.ConfigHash = "h2"
		w.machine.Status.PendingConfigHash = ""
		require.NoError(t, w.reboot(talos.RebootRequestSpec{Hash: hash}))
		assert.Equal(t, operation, w.machine.Status.Operation, "hash %q", hash)
	}
}
