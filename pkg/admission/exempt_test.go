package admission

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

var errNo = errors.New("the webhook does not respond")

type mutating struct{ *admission.Handler }

func (mutating) Admit(context.Context, admission.Attributes, admission.ObjectInterfaces) error {
	return errNo
}

type validating struct{ *admission.Handler }

func (validating) Validate(context.Context, admission.Attributes, admission.ObjectInterfaces) error {
	return errNo
}

// Req: P-16, A-04
func TestOtherPluginsDoNotSeeStatusWrites(t *testing.T) {
	const (
		server = "system:serviceaccount:fieldplane-system:fieldplane-apiserver"
		alice  = "alice"
	)
	decorate := ExemptSafety(request.NewServerIdentity(server, "system:apiserver")).Decorate
	for _, tc := range []struct {
		name        string
		user        user.Info
		resource    schema.GroupResource
		subresource string
		operation   admission.Operation
		exempt      bool
	}{
		{"server writes the status of a Unit", &user.DefaultInfo{Name: "system:apiserver"}, physical.Resource("units"), "status",
			admission.Update, true},
		{"server writes the status of an IOModule", &user.DefaultInfo{Name: "system:apiserver"}, physical.Resource("iomodules"), "status",
			admission.Update, true},
		{"another replica writes the status", &user.DefaultInfo{Name: server}, physical.Resource("units"), "status", admission.Update,
			true},
		{"user writes the status", &user.DefaultInfo{Name: alice}, physical.Resource("units"), "status", admission.Update, false},
		{"status write without a user", nil, physical.Resource("units"), "status", admission.Update, false},
		{"server writes the spec", &user.DefaultInfo{Name: "system:apiserver"}, physical.Resource("units"), "", admission.Update, false},
		{"server creates a Unit", &user.DefaultInfo{Name: "system:apiserver"}, physical.Resource("units"), "", admission.Create, false},
		{"server writes the status of a machine", &user.DefaultInfo{Name: "system:apiserver"}, talos.Resource("talosmachines"), "status",
			admission.Update, false},
		{"units of another group", &user.DefaultInfo{Name: "system:apiserver"},
			schema.GroupResource{Group: "example.com", Resource: "units"}, "status", admission.Update, false},
		{"server raises an alarm", &user.DefaultInfo{Name: server}, physical.Resource("alarms"), "", admission.Create, true},
		{"user shelves an alarm", &user.DefaultInfo{Name: alice}, physical.Resource("alarms"), "shelve", admission.Create, false},
		{"user sends a command", &user.DefaultInfo{Name: alice}, physical.Resource("units"), "command", admission.Create, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			a := admission.NewAttributesRecord(nil, nil, schema.GroupVersionKind{}, "plant", "reactor",
				tc.resource.WithVersion("v1alpha1"), tc.subresource,
				tc.operation, nil, false, tc.user)
			for _, name := range []string{
				"MutatingAdmissionPolicy", "MutatingAdmissionWebhook", "ValidatingAdmissionPolicy", "ValidatingAdmissionWebhook",
			} {
				all := admission.NewHandler(admission.Create, admission.Update)
				err := decorate(mutating{all}, name).(admission.MutationInterface).Admit(t.Context(), a, nil)
				assert.Equal(t, tc.exempt, err == nil, "%s mutates", name)
				err = decorate(validating{all}, name).(admission.ValidationInterface).Validate(t.Context(), a, nil)
				assert.Equal(t, tc.exempt, err == nil, "%s validates", name)
				// The decorator does not add an interface that the plugin lacks.
				assert.NoError(t, decorate(mutating{all}, name).(admission.ValidationInterface).Validate(t.Context(), a, nil), name)
			}
		})
	}
}

// Req: S-09
func TestOtherPluginsDoNotSeeStoppingCommands(t *testing.T) {
	decorate := ExemptSafety(request.NewServerIdentity("server", "system:apiserver")).Decorate
	stop := map[physical.UnitCommandName]bool{physical.CommandHold: true, physical.CommandStop: true, physical.CommandAbort: true}
	command := func(name physical.UnitCommandName) runtime.Object {
		return &physical.UnitCommand{Spec: physical.UnitCommandSpec{Command: name}}
	}
	labelled := &physical.UnitCommand{Spec: physical.UnitCommandSpec{Command: physical.CommandStart, Reason: "HOLD", ID: "HOLD"}}
	labelled.Name = "HOLD"
	labelled.Labels = map[string]string{"command": "HOLD"}
	type testCase struct {
		name, resource, subresource string
		object                      runtime.Object
		exempt                      bool
	}
	requests := []testCase{
		{"START with the label of HOLD", "units", "command", labelled, false},
		{"no command", "units", "command", &physical.Unit{}, false},
		{"end of an override", "iomodules", "override", &physical.OverrideRequest{Spec: physical.OverrideRequestSpec{End: true}}, true},
		{"override", "units", "override", &physical.OverrideRequest{}, false},
		{"nothing", "units", "command", nil, false},
		{"HOLD outside the command subresource", "units", "", command(physical.CommandHold), false},
		{"HOLD of another kind", "iomodules", "command", command(physical.CommandHold), false},
	}
	for _, name := range append(physicalrules.UnitCommands(), "", "hold") {
		requests = append(requests, testCase{string(name), "units", "command", command(name), stop[name]})
	}
	for _, r := range requests {
		for _, dryRun := range []bool{false, true} {
			a := admission.NewAttributesRecord(r.object, nil, schema.GroupVersionKind{}, "plant", "reactor",
				physical.Resource(r.resource).WithVersion("v1alpha1"),
				r.subresource, admission.Create, nil, dryRun, &user.DefaultInfo{Name: "alice"})
			for _, name := range []string{"NamespaceLifecycle", "ResourceQuota", "MutatingAdmissionWebhook", "ValidatingAdmissionPolicy"} {
				all := admission.NewHandler(admission.Create)
				err := decorate(mutating{all}, name).(admission.MutationInterface).Admit(t.Context(), a, nil)
				assert.Equal(t, r.exempt, err == nil, "%s, dry run %v: %s", r.name, dryRun, name)
				err = decorate(validating{all}, name).(admission.ValidationInterface).Validate(t.Context(), a, nil)
				assert.Equal(t, r.exempt, err == nil, "%s, dry run %v: %s", r.name, dryRun, name)
			}
		}
	}
}

// Quotas apply only to users. The server must always be able to register machines and store faults.
func TestQuotaDoesNotLimitServer(t *testing.T) {
	decorate := ExemptSafety(request.NewServerIdentity("system:apiserver")).Decorate
	for name, exempt := range map[string]bool{"system:apiserver": true, "alice": false} {
		a := admission.NewAttributesRecord(nil, nil, schema.GroupVersionKind{}, "plant", "m",
			talos.Resource("talosmachines").WithVersion("v1alpha1"), "",
			admission.Create, nil, false, &user.DefaultInfo{Name: name})
		quota := decorate(validating{admission.NewHandler(admission.Create)}, "ResourceQuota").(admission.ValidationInterface)
		assert.Equal(t, exempt, quota.Validate(t.Context(), a, nil) == nil, "%s creates a machine", name)
	}
}

// An Alarm in a namespace that is gone would stay forever.
func TestNewAlarmNeedsItsNamespace(t *testing.T) {
	decorate := ExemptSafety(request.NewServerIdentity("server")).Decorate
	lifecycle := decorate(mutating{admission.NewHandler(admission.Create)}, "NamespaceLifecycle")
	a := admission.NewAttributesRecord(nil, nil, schema.GroupVersionKind{}, "plant", "mixing.held",
		physical.Resource("alarms").WithVersion("v1alpha1"), "", admission.Create, nil, false, &user.DefaultInfo{Name: "server"})
	assert.ErrorIs(t, lifecycle.(admission.MutationInterface).Admit(t.Context(), a, nil), errNo)
}
