package permissionrules

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/lookup"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
)

// ownsNamespace allows all users everything in a namespace, and the user root everything.
type ownsNamespace struct{}

func (ownsNamespace) Authorize(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
	if a.GetNamespace() != "" || a.GetUser().GetName() == "root" {
		return authorizer.DecisionAllow, "", nil
	}
	return authorizer.DecisionNoOpinion, "", nil
}

// Req: R-05
func TestOwnerOfNamespaceCannotDeleteAlarms(t *testing.T) {
	plugin := New(ownsNamespace{}, request.NewServerIdentity("server"), lookup.Namespaces{Synced: func() bool { return false }})
	deletes := func(name, resource string) error {
		return plugin.Validate(t.Context(), admission.NewAttributesRecord(nil, nil, schema.GroupVersionKind{}, "site", "mixing.held",
			physical.Resource(resource).WithVersion("v1alpha1"), "", admission.Delete, nil, false, &user.DefaultInfo{Name: name}), nil)
	}
	assert.True(t, plugin.Handles(admission.Delete))
	assert.True(t, apierrors.IsForbidden(deletes("owner", "alarms")))
	assert.NoError(t, deletes("owner", "units"))
	assert.NoError(t, deletes("server", "alarms"))
	assert.NoError(t, deletes("root", "alarms"))
}
