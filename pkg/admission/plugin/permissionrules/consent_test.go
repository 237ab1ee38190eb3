package permissionrules

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/lookup"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
)

// The user has the verb in the namespace of the machine and in "own". The host cluster does not respond for "away".
//
// Req: L-03
func TestConsentNeedsOverrideInEachNamespace(t *testing.T) {
	authz := authorizer.AuthorizerFunc(func(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
		// Without a name, the verb is required on all Units.
		assert.Equal(t, "override physical.fieldplane.dev units/command ",
			fmt.Sprintf("%s %s %s/%s %s", a.GetVerb(), a.GetAPIGroup(), a.GetResource(), a.GetSubresource(), a.GetName()))
		switch a.GetNamespace() {
		case "machines", "own":
			return authorizer.DecisionAllow, "", nil
		case "away":
			return authorizer.DecisionNoOpinion, "", errors.New("no response")
		}
		return authorizer.DecisionNoOpinion, "", nil
	})
	plugin := New(authz, request.ServerIdentity{}, lookup.Namespaces{})
	for _, tc := range []struct {
		namespaces []string
		code       int32
		text       string
	}{
		{nil, 0, ""},
		{[]string{"own", "machines"}, 0, ""},
		{[]string{"foreign", "own"}, http.StatusForbidden, `in the namespace "foreign"`},
		{[]string{"own", "foreign"}, http.StatusForbidden, `in the namespace "foreign"`},
		{[]string{"own", "away"}, http.StatusServiceUnavailable, "for away/"},
	} {
		body := &talos.ConsentRequest{Spec: talos.ConsentRequestSpec{Consent: talos.Consent{Namespaces: tc.namespaces}}}
		err := plugin.Validate(t.Context(), admission.NewAttributesRecord(body, nil, schema.GroupVersionKind{}, "machines", "m1",
			talos.Resource("talosmachines").WithVersion("v1alpha1"), "consent", admission.Create, nil, false,
			&user.DefaultInfo{Name: "alice"}), nil)
		if tc.code == 0 {
			assert.NoError(t, err, tc.namespaces)
			continue
		}
		var status apierrors.APIStatus
		require.ErrorAs(t, err, &status, tc.namespaces)
		assert.Equal(t, tc.code, status.Status().Code, tc.namespaces)
		assert.ErrorContains(t, err, tc.text)
	}
}
