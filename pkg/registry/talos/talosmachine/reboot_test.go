package talosmachine

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Req: T-18a
func TestRebootNeedsWaitingConfiguration(t *testing.T) {
	waiting := func(change func(*talos.TalosMachine)) *talos.TalosMachine {
		machine := inPhase(approvedBy("bo"), talos.MachineRunning, true)
		machine.Status.Update = &talos.MachineUpdate{Hash: "h2", RebootRequired: true}
		change(machine)
		return machine
	}
	asked := &talos.MachineRebootStatus{RequestedAt: &metav1.Time{Time: now}, RequestedBy: "ada", Hash: "h2"}
	before := func(hash string, intended, completed bool) *talos.MachineRebootStatus {
		reboot := &talos.MachineRebootStatus{RequestedAt: &earlier, RequestedBy: "bo", Hash: hash}
		if intended {
			reboot.IntendedAt = &earlier
		}
		if completed {
			reboot.CompletedAt = &earlier
		}
		return reboot
	}
	for _, tc := range []struct {
		name    string
		machine *talos.TalosMachine
		hash    string
		want    *talos.MachineRebootStatus
		refused []string
	}{
		{name: "without a hash", machine: waiting(func(*talos.TalosMachine) {}), want: asked},
		{name: "with the hash of the waiting configuration", machine: waiting(func(*talos.TalosMachine) {}), hash: "h2", want: asked},
		{name: "with another hash", machine: waiting(func(*talos.TalosMachine) {}), hash: "h1", refused: []string{"h2", "h1"}},
		{
			name:    "no waiting configuration",
			machine: waiting(func(m *talos.TalosMachine) { m.Status.Update = nil }),
			refused: []string{"no configuration waits"},
		},
		{
			name:    "waiting configuration without a reboot",
			machine: waiting(func(m *talos.TalosMachine) { m.Status.Update.RebootRequired = false }),
			refused: []string{"no configuration waits"},
		},
		{
			name:    "machine not approved",
			machine: waiting(func(m *talos.TalosMachine) { m.Spec.Approved = ptr.To(false) }),
			refused: []string{"not approved"},
		},
		{
			name:    "machine being deleted",
			machine: waiting(func(m *talos.TalosMachine) { m.DeletionTimestamp = &earlier }),
			refused: []string{"being deleted"},
		},
		{
			name:    "second request",
			machine: waiting(func(m *talos.TalosMachine) { m.Status.Reboot = before("h2", false, false) }),
			want:    before("h2", false, false),
		},
		{name: "second request while the first is sent", machine: waiting(func(m *talos.TalosMachine) {
			m.Status.Reboot = before("h2", false, false)
			m.Status.Update.IntendedAt = &earlier
		}), want: before("h2", false, false)},
		{name: "second request during the reboot", machine: waiting(func(m *talos.TalosMachine) {
			m.Status.Reboot = before("h2", true, false)
			m.Status.Update.IntendedAt = &earlier
		}), want: before("h2", true, false)},
		{
			name:    "request after a failed request",
			machine: waiting(func(m *talos.TalosMachine) { m.Status.Reboot = before("h2", true, false) }),
			want:    asked,
		},
		{name: "request from before the approval", machine: waiting(func(m *talos.TalosMachine) {
			m.Status.Reboot = before("h2", false, false)
			m.Status.Approval.ApprovedAt = metav1.Time{Time: earlier.Add(time.Second)}
		}), want: asked},
		{name: "request from before the same configuration returned", machine: waiting(func(m *talos.TalosMachine) {
			m.Status.Reboot = before("h2", false, false)
			m.Status.Update.DetectedAt = &metav1.Time{Time: earlier.Add(time.Second)}
		}), want: asked},
		{
			name:    "request after a reboot that changed nothing",
			machine: waiting(func(m *talos.TalosMachine) { m.Status.Reboot = before("h2", true, true) }),
			want:    asked,
		},
		{
			name:    "request for an older configuration",
			machine: waiting(func(m *talos.TalosMachine) { m.Status.Reboot = before("h1", false, false) }),
			want:    asked,
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			machine := tc.machine.DeepCopy()
			reboot := &Reboot{new(world).operations()}
			err := reboot.request(machine, talos.RebootRequestSpec{Hash: tc.hash}, "ada")
			if tc.refused == nil {
				require.NoError(t, err)
				assert.Equal(t, tc.want, machine.Status.Reboot)
				return
			}
			require.True(t, apierrors.IsConflict(err))
			require.Equal(t, tc.machine, machine)
			for _, text := range append(tc.refused, uuid) {
				assert.ErrorContains(t, err, text)
			}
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
