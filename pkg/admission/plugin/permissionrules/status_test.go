package permissionrules

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/lookup"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
)

const (
	serviceAccount = "system:serviceaccount:fieldplane-system:fieldplane-apiserver"
	loopback       = "system:apiserver"
)

// Req: A-05
func TestOnlyServerWritesGuardedStatus(t *testing.T) {
	for _, tc := range []struct {
		name        string
		group       string
		resource    string
		subresource string
		users       []string
		refused     bool
	}{
		{"user writes the status of an IOModule", physical.GroupName, "iomodules", "status", []string{"alice", "system:admin", ""}, true},
		{"user writes the status of a Unit", physical.GroupName, "units", "status", []string{"alice", "system:admin", ""}, true},
		{"server writes the status of an IOModule", physical.GroupName, "iomodules", "status", []string{serviceAccount, loopback}, false},
		{"server writes the status of a Unit", physical.GroupName, "units", "status", []string{serviceAccount, loopback}, false},
		{"user writes the status of a ControlModule", physical.GroupName, "controlmodules", "status", []string{"alice"}, false},
		{"user writes the status of a TalosMachine", talos.GroupName, "talosmachines", "status", []string{"alice", "system:admin", ""},
			true},
		{"user writes the status of a TalosCluster", talos.GroupName, "talosclusters", "status", []string{"alice", "system:admin", ""},
			true},
		{"server writes the status of a TalosMachine", talos.GroupName, "talosmachines", "status", []string{serviceAccount, loopback},
			false},
		{"server writes the status of a TalosCluster", talos.GroupName, "talosclusters", "status", []string{serviceAccount, loopback},
			false},
		{"user writes the approval of a TalosMachine", talos.GroupName, "talosmachines", "approval", []string{"alice"}, false},
		{"user requests a sweep", talos.GroupName, "talosclusters", "discover", []string{"alice"}, false},
		{"user writes the status of a DeviceScan", physical.GroupName, "devicescans", "status", []string{"alice"}, true},
		{"user writes an Alarm", physical.GroupName, "alarms", "", []string{"alice"}, true},
		{"user acknowledges an Alarm", physical.GroupName, "alarms", "acknowledge", []string{"alice"}, false},
		{"user writes the spec of an IOModule", physical.GroupName, "iomodules", "", []string{"alice"}, false},
		{"user writes the status of another group's units", "example.com", "units", "status", []string{"alice"}, false},
	} {
		for _, name := range tc.users {
			for _, dryRun := range []bool{false, true} {
				t.Run(tc.name, func(t *testing.T) {
					plugin := New(nil, request.NewServerIdentity(serviceAccount, loopback), lookup.Namespaces{})
					err := plugin.Validate(context.Background(),
						admission.NewAttributesRecord(nil, nil, schema.GroupVersionKind{}, "site-a", "x",
							schema.GroupVersionResource{Group: tc.group, Version: "v1alpha1", Resource: tc.resource}, tc.subresource,
							admission.Update, nil, dryRun, &user.DefaultInfo{Name: name}), nil)
					if !tc.refused {
						assert.NoError(t, err, "refused")
						return
					}
					require.True(t, apierrors.IsForbidden(err), err)
					assert.ErrorContains(t, err, " of "+tc.resource+" is written only by the server")
				})
			}
		}
	}
}

// Req
func TestUsersCannotTakeTheNodeOfController(t *testing.T) {
	stored := &physical.Controller{Status: physical.ControllerStatus{Phase: physical.ControllerReady, NodeName: "node-1"}}
	for name, tc := range map[string]struct {
		edit    func(*physical.Controller)
		refused bool
	}{
		"heartbeat": {func(c *physical.Controller) { c.Status.LastAlive = &metav1.Time{} }, false},
		"phase":     {func(c *physical.Controller) { c.Status.Phase = physical.ControllerAwaitingNode }, true},
		"Node":      {func(c *physical.Controller) { c.Status.NodeName = "node-2" }, true},
	} {
		sent := stored.DeepCopy()
		tc.edit(sent)
		for _, as := range []string{"simulator", loopback} {
			attributes := admission.NewAttributesRecord(sent, stored, schema.GroupVersionKind{}, "site-a", "cell",
				physical.SchemeGroupVersion.WithResource("controllers"), "status", admission.Update, nil, false,
				&user.DefaultInfo{Name: as})
			err := New(nil, request.NewServerIdentity(loopback), lookup.Namespaces{}).Validate(t.Context(), attributes, nil)
			assert.Equal(t, tc.refused && as != loopback, apierrors.IsForbidden(err), "%s by %s: %v", name, as, err)
		}
	}
}
