package permissionrules

import (
	"testing"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"

	"github.com/fieldplane/fieldplane/pkg/admission/lookup"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
)

// Only the first rule of a path applies, so a second one would never run.
func TestEachPathHasOneRule(t *testing.T) {
	paths := map[string]bool{}
	for _, rule := range rules() {
		path := rule.resource.String() + "/" + rule.subresource
		assert.False(t, paths[path], "%s has two rules", path)
		paths[path] = true
		assert.Equal(t, rule.onlyServer, rule.needs == nil, path)
	}
}

func TestUnexpectedBodyIsRefused(t *testing.T) {
	plugin := New(nil, request.ServerIdentity{}, lookup.Namespaces{})
	for _, rule := range rules() {
		err := plugin.Validate(t.Context(), admission.NewAttributesRecord(&metav1.Status{}, nil, schema.GroupVersionKind{}, "site-a", "a",
			rule.resource.WithVersion("v1alpha1"), rule.subresource, admission.Create, nil, false, nil), nil)
		assert.Error(t, err, "%s/%s", rule.resource, rule.subresource)
		assert.Equal(t, rule.onlyServer, apierrors.IsForbidden(err), err)
	}
}
