package permissionrules

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/lookup"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
)

// Req: R-02
func TestPublishingNeedsWatchOnTags(t *testing.T) {
	// The name of each user is the one permission that the user has.
	authz := authorizer.AuthorizerFunc(func(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
		asked := fmt.Sprintf("%s %s/%s %s/%s", a.GetVerb(), a.GetResource(), a.GetSubresource(), a.GetNamespace(), a.GetName())
		if a.GetUser().GetName() == asked {
			return authorizer.DecisionAllow, "", nil
		}
		return authorizer.DecisionNoOpinion, "", nil
	})
	plugin := New(authz, request.ServerIdentity{}, lookup.Namespaces{})
	unit := func(publish *physical.UnitPublish) runtime.Object {
		u := &physical.Unit{Spec: physical.UnitSpec{Publish: publish.DeepCopy()}}
		u.Name = "mixing"
		return u
	}
	some := &physical.UnitPublish{Broker: "mqtt://a"}
	for name, c := range map[string]struct {
		before, after runtime.Object
		guarded       bool
	}{
		"create without": {nil, unit(nil), false},
		"create with":    {nil, unit(some), true},
		"add":            {unit(nil), unit(some), true},
		"keep":           {unit(some), unit(some), false},
		"other broker":   {unit(some), unit(&physical.UnitPublish{Broker: "mqtt://b"}), true},
		"more tags":      {unit(some), unit(&physical.UnitPublish{Broker: "mqtt://a", Tags: []string{"*"}}), true},
		"remove":         {unit(some), unit(nil), false},
	} {
		operation := admission.Update
		if c.before == nil {
			operation = admission.Create
		}
		assert.True(t, plugin.Handles(operation))
		for permission, suffices := range map[string]bool{
			"watch units/tags site-a/mixing": true, "watch units/tags site-a/packing": false, "get units/tags site-a/mixing": false,
		} {
			// The path of a creation has no name.
			err := plugin.Validate(t.Context(), admission.NewAttributesRecord(c.after, c.before, schema.GroupVersionKind{}, "site-a", "",
				physical.Resource("units").WithVersion("v1alpha1"), "", operation, nil, false, &user.DefaultInfo{Name: permission}), nil)
			if c.guarded && !suffices {
				assert.True(t, apierrors.IsForbidden(err), "%s with %s: %v", name, permission, err)
			} else {
				assert.NoError(t, err, "%s with %s", name, permission)
			}
		}
	}
}
