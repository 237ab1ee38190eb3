package admission

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: I-15
func TestUserWithoutJournalBudgetCanStillStop(t *testing.T) {
	budget := NewJournalBudget(Dependencies{CheckJournalBudget: func(namespace, name string) error {
		if namespace == "site" && name == "eve" {
			return errors.New("used up")
		}
		return nil
	}})
	command := func(name physical.UnitCommandName) runtime.Object {
		return &physical.UnitCommand{Spec: physical.UnitCommandSpec{Command: name}}
	}
	for name, c := range map[string]struct {
		user, group, subresource string
		object                   runtime.Object
		refused                  bool
	}{
		"edit":            {"eve", "", "", &physical.Unit{}, true},
		"write":           {"eve", "", "tags", &physical.UnitTags{}, true},
		"START":           {"eve", "", "command", command(physical.CommandStart), true},
		"HOLD":            {"eve", "", "command", command(physical.CommandHold), false},
		"STOP":            {"eve", "", "command", command(physical.CommandStop), false},
		"ABORT":           {"eve", "", "command", command(physical.CommandAbort), false},
		"acknowledgement": {"eve", "", "acknowledge", &physical.AlarmAcknowledgeRequest{}, false},
		"override":        {"eve", "", "override", &physical.OverrideRequest{}, true},
		"end of override": {"eve", "", "override", &physical.OverrideRequest{Spec: physical.OverrideRequestSpec{End: true}}, false},
		"another user":    {"ada", "", "", &physical.Unit{}, false},
		"administrator":   {"eve", user.SystemPrivilegedGroup, "", &physical.Unit{}, false},
	} {
		request := admission.NewAttributesRecord(c.object, nil, schema.GroupVersionKind{}, "site", "a", schema.GroupVersionResource{},
			c.subresource, admission.Create, nil, false, &user.DefaultInfo{Name: c.user, Groups: []string{c.group}})
		assert.Equal(t, c.refused, apierrors.IsForbidden(budget.Validate(t.Context(), request, nil)), name)
	}
}
