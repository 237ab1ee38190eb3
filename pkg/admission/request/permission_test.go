package request

import (
	"context"
	"errors"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
)

// Req: T-13, T-14
func TestRequire(t *testing.T) {
	alice := &user.DefaultInfo{Name: "alice", Groups: []string{"operators"}, Extra: map[string][]string{"scopes": {"plant"}}}
	resource := schema.GroupVersionResource{Group: "talos.fieldplane.dev", Version: "v1alpha1", Resource: "talosmachines"}
	attributes := admission.NewAttributesRecord(nil, nil, schema.GroupVersionKind{}, "site-a", "", resource, "", admission.Create, nil,
		false, alice)
	asked := Permission{Verb: "approve", Subresource: "approval", Name: "m1", To: "set spec.approved to true"}

	for _, tc := range []struct {
		name     string
		decision authorizer.Decision
		reason   string
		err      error
		code     int32
		text     []string
	}{
		{name: "allowed", decision: authorizer.DecisionAllow},
		{name: "allowed with an error of another authorizer", decision: authorizer.DecisionAllow, err: errors.New("x")},
		{name: "no opinion is a 403 with all details", decision: authorizer.DecisionNoOpinion, code: http.StatusForbidden,
			text: []string{
				`talosmachines.talos.fieldplane.dev "m1" is forbidden`, `user "alice"`, `verb "approve"`,
				`resource "talosmachines/approval"`, `API group "talos.fieldplane.dev"`, `namespace "site-a"`,
				"to set spec.approved to true",
			}},
		{
			name:     "denial is a 403 with the reason",
			decision: authorizer.DecisionDeny,
			reason:   "not on weekends",
			code:     http.StatusForbidden,
			text:     []string{`"approve"`, "not on weekends"},
		},
		{
			name:     "failed review is a 503",
			decision: authorizer.DecisionNoOpinion,
			err:      errors.New("dial timeout"),
			code:     http.StatusServiceUnavailable,
			text:     []string{`"approve"`, "talosmachines/approval", "site-a/m1", "try again", "dial timeout"},
		},
		{
			name:     "denial with an error is a 503",
			decision: authorizer.DecisionDeny,
			err:      errors.New("dial timeout"),
			code:     http.StatusServiceUnavailable,
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var seen []authorizer.Attributes
			err := RequirePermission(context.Background(),
				authorizer.AuthorizerFunc(func(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
					seen = append(seen, a)
					return tc.decision, tc.reason, tc.err
				}), attributes, asked)

			require.Len(t, seen, 1)
			r := seen[0]
			assert.False(t, r.GetUser() != user.Info(alice), r)
			assert.Equal(t, "approve", r.GetVerb())
			assert.Equal(t, "site-a", r.GetNamespace())
			assert.Equal(t, "talos.fieldplane.dev", r.GetAPIGroup())
			assert.Equal(t, "v1alpha1", r.GetAPIVersion())
			assert.Equal(t, "talosmachines", r.GetResource())
			assert.Equal(t, "approval", r.GetSubresource())
			assert.Equal(t, "m1", r.GetName())
			assert.True(t, r.IsResourceRequest())
			if tc.code == 0 {
				require.NoError(t, err, "refused")
				return
			}
			code := apierrors.APIStatus(nil)
			require.ErrorAs(t, err, &code)
			require.Equal(t, tc.code, code.Status().Code)
			for _, text := range tc.text {
				assert.ErrorContains(t, err, text)
			}
		})
	}
}

func noOpinion(context.Context, authorizer.Attributes) (authorizer.Decision, string, error) {
	return authorizer.DecisionNoOpinion, "", nil
}

func TestRefusalNamesClusterScopeAndCause(t *testing.T) {
	attributes := admission.NewAttributesRecord(nil, nil, schema.GroupVersionKind{}, "site-a", "", schema.GroupVersionResource{}, "",
		admission.Create, nil, false, &user.DefaultInfo{Name: "alice"})
	asked := Permission{AllNamespaces: true, Cause: "Example"}
	err := RequirePermission(t.Context(), authorizer.AuthorizerFunc(noOpinion), attributes, asked)
	assert.ErrorContains(t, err, "at the cluster scope")
	assert.True(t, apierrors.HasStatusCause(err, "Example"), err)
}

func TestRequestWithoutUserIsRefused(t *testing.T) {
	attributes := admission.NewAttributesRecord(nil, nil, schema.GroupVersionKind{}, "", "", schema.GroupVersionResource{}, "",
		admission.Create, nil, false, nil)
	err := RequirePermission(context.Background(), authorizer.AuthorizerFunc(noOpinion), attributes, Permission{})
	assert.True(t, apierrors.IsForbidden(err), "have %v", err)
}

// Req: I-16
func TestNoRoleLetsStationsOverrideOrApprove(t *testing.T) {
	allowAll := authorizer.AuthorizerFunc(func(context.Context, authorizer.Attributes) (authorizer.Decision, string, error) {
		return authorizer.DecisionAllow, "", nil
	})
	for account, isStation := range map[string]bool{"station-wall": true, "station-desk.operator": true, "flux": false} {
		attributes := admission.NewAttributesRecord(nil, nil, schema.GroupVersionKind{}, "site-b", "", schema.GroupVersionResource{}, "",
			admission.Create, nil, false, &user.DefaultInfo{Name: "system:serviceaccount:site-a:" + account})
		for verb, needsPerson := range map[string]bool{OverrideVerb: true, ApproveVerb: true, StartVerb: false, ManualVerb: false} {
			err := RequirePermission(t.Context(), allowAll, attributes, Permission{Verb: verb})
			assert.Equal(t, isStation && needsPerson, apierrors.IsForbidden(err), "%s, %s: %v", account, verb, err)
		}
	}
}
