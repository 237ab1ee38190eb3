package permissionrules

import (
	"context"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/lookup"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
)

// The user has all permissions in the namespace, and each combination of verbs for all namespaces.
//
// Req: L-04
func TestPrivilegedCredentialsNeedClusterWideVerbs(t *testing.T) {
	for _, test := range []struct {
		subresource   string
		groups, needs []string
	}{
		{"discover", nil, nil},
		{"kubeconfig", nil, nil},
		{"kubeconfig", []string{"developers"}, []string{"escalate"}},
		{"kubeconfig", []string{"os:reader"}, []string{"escalate"}},
		{"talosconfig", []string{"os:reader"}, []string{"create"}},
		{"talosconfig", []string{"os:reader", "os:etcd:backup"}, []string{"create", "escalate"}},
		{"talosconfig", []string{"os:impersonator"}, []string{"create", "escalate"}},
	} {
		for _, granted := range [][]string{nil, {"create"}, {"escalate"}, {"create", "escalate"}} {
			authz := authorizer.AuthorizerFunc(func(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
				assert.Equal(t, []string{"talosclusters", test.subresource, "plant"},
					[]string{a.GetResource(), a.GetSubresource(), a.GetName()})
				if a.GetNamespace() == "site-a" || slices.Contains(granted, a.GetVerb()) {
					return authorizer.DecisionAllow, "", nil
				}
				return authorizer.DecisionNoOpinion, "", nil
			})
			plugin := New(authz, request.ServerIdentity{}, lookup.Namespaces{})
			body := &talos.AccessRequest{Spec: talos.AccessRequestSpec{Groups: test.groups}}
			err := plugin.Validate(t.Context(), admission.NewAttributesRecord(body, nil, schema.GroupVersionKind{}, "site-a", "plant",
				talos.Resource("talosclusters").WithVersion("v1alpha1"), test.subresource, admission.Create, nil, false,
				&user.DefaultInfo{Name: "alice"}), nil)

			missing := slices.IndexFunc(test.needs, func(verb string) bool { return !slices.Contains(granted, verb) })
			if missing < 0 {
				assert.NoError(t, err, "%v with %v", test, granted)
				continue
			}
			assert.True(t, apierrors.IsForbidden(err), "%v with %v", test, granted)
			assert.ErrorContains(t, err, `needs the verb "`+test.needs[missing])
		}
	}
}
