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

// Req: F-08, I-07
func TestScansNeedVerbScan(t *testing.T) {
	authz := authorizer.AuthorizerFunc(func(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
		if a.GetUser().GetName() == "scanner" && a.GetVerb() == "scan" && a.GetResource() == "devicescans" &&
			a.GetSubresource() == "" &&
			a.GetNamespace() == "site-a" {
			return authorizer.DecisionAllow, "", nil
		}
		return authorizer.DecisionNoOpinion, "", nil
	})
	plugin := New(authz, request.ServerIdentity{}, lookup.Namespaces{})
	for _, tc := range []struct {
		resource, user string
		operation      admission.Operation
		forbidden      bool
	}{
		{"devicescans", "scanner", admission.Create, false},
		{"devicescans", "editor", admission.Create, true},
		{"devicescans", "editor", admission.Update, false},
		{"deviceprofiles", "editor", admission.Create, false},
	} {
		err := plugin.Validate(t.Context(),
			admission.NewAttributesRecord(&physical.DeviceScan{}, nil, schema.GroupVersionKind{}, "site-a", "a",
				physical.Resource(tc.resource).WithVersion("v1alpha1"), "", tc.operation, nil, false, &user.DefaultInfo{Name: tc.user}),
			nil)
		assert.Equal(t, tc.forbidden, apierrors.IsForbidden(err), "%v", tc)
		if err != nil {
			assert.True(t, tc.forbidden, "%v", tc)
		}
	}
}
