package snapshot

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

func TestRefusalsHaveTheWordsOfThePage(t *testing.T) {
	forbidden := func(reason string, causes ...metav1.StatusCause) error {
		err := apierrors.NewForbidden(physical.Resource("units"), "mixer", errors.New(reason))
		err.ErrStatus.Details.Causes = causes
		return frontend.Explain(err, "do it", "a role")
	}
	invalid := func(errs ...*field.Error) error { return apierrors.NewInvalid(physical.Kind("Unit"), "mixer", errs) }
	command := func(spec physical.UnitCommandSpec) error {
		return invalid(physicalrules.ValidateUnitCommand(&physical.UnitCommand{Spec: spec})...)
	}
	spec := field.NewPath("spec")
	const noCommands = `User "ada" cannot create resource "units/command" in API group "physical.fieldplane.dev" in the namespace "a"`
	for _, test := range []struct {
		err  error
		want string
	}{
		{
			forbidden(noCommands),
			"You do not have permission to send commands to this Unit. " +
				"Ask your administrator to give ada the role fieldplane-unit-operator.",
		},
		{
			forbidden(`user "ada" needs the verb "override" on resource "units/command" in API group "x" in the namespace "a" to bypass`),
			"You do not have permission to suspend a safeguard. Ask your administrator to give ada the role fieldplane-unit-override.",
		},
		{
			forbidden(`User "ada" cannot get resource "devicescans" in API group "x" in the namespace "a"`),
			"You do not have permission to get devicescans in this site. Ask your administrator to give ada that permission.",
		},
		{
			&frontend.Error{Problem: "it is unknown", Cause: forbidden(noCommands), Unfinished: true},
			"You do not have permission to send commands to this Unit. " +
				"Ask your administrator to give ada the role fieldplane-unit-operator.",
		},
		{
			forbidden(`User "system:serviceaccount:a:station-hall" cannot update resource "units/tags"`),
			"This station may not write the tags of this Unit. Use your own account.",
		},
		{forbidden(`station "hall" may not bypass. Use your own account`), `Station "hall" may not bypass. Use your own account.`},
		{
			forbidden("approve it with spec.acceptSharedHardware", metav1.StatusCause{Type: talos.CauseSharedHardware}),
			"Another machine has the same hardware. Compare both, and confirm that in the form.",
		},
		{
			invalid(field.Invalid(spec.Child("approved"), true, "must not be true while spec.rejected is set")),
			"A machine cannot be both approved and rejected. Check what another user has just decided.",
		},
		{
			command(physical.UnitCommandSpec{Command: physical.CommandStart, BatchID: "Öl 7", Override: true}),
			`Batch id: "Öl 7" must have at most 64 letters, digits, and the characters "-", "_", "." and "/". Reason is missing.`,
		},
		{
			command(physical.UnitCommandSpec{Command: physical.CommandStart, Reason: "a\x1bb"}),
			"Reason: \"a\uFFFDb\" must contain only printable characters and spaces.",
		},
		{frontend.NewError("spec.install matches no usable disk", "Add --install-disk."), "“Install disk” matches no usable disk."},
		{frontend.NewError("the tag is not in spec.tags", ""), "The tag is not in spec.tags."},
		{&frontend.Error{Problem: "it is wrong", Advice: "Add --force.", OnPage: "Press Force."}, "Press Force."},
	} {
		assert.Equal(t, test.want, ExplainError(test.err))
	}
}
