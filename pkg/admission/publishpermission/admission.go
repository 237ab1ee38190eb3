// Package publishpermission lets only users who may watch the tags of a Unit set or change its spec.publish.
// Published values leave the reach of RBAC.
package publishpermission

import (
	"context"
	"errors"
	"fmt"
	"io"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/initializer"
	"github.com/fieldplane/fieldplane/pkg/admission/permission"
)

// PluginName is the name under which the plugin is registered.
const PluginName = "PublishPermission"

// Register registers the plugin.
func Register(plugins *admission.Plugins) {
	plugins.Register(PluginName, func(io.Reader) (admission.Interface, error) { return New(), nil })
}

// Permission is the plugin.
type Permission struct {
	*admission.Handler
	authorizer authorizer.UnconditionalAuthorizer
}

var (
	_ admission.ValidationInterface       = &Permission{}
	_ initializer.WantsUncachedAuthorizer = &Permission{}
)

// New returns the plugin. It needs an uncached authorizer.
func New() *Permission {
	return &Permission{Handler: admission.NewHandler(admission.Create, admission.Update)}
}

// SetUncachedAuthorizer implements initializer.WantsUncachedAuthorizer.
func (p *Permission) SetUncachedAuthorizer(authz authorizer.UnconditionalAuthorizer) {
	p.authorizer = authz
}

// ValidateInitialization implements admission.InitializationValidator.
func (p *Permission) ValidateInitialization() error {
	if p.authorizer == nil {
		return errors.New(PluginName + " needs an authorizer that is not cached")
	}
	return nil
}

// Validate implements admission.ValidationInterface. Subresources do not write the spec.
func (p *Permission) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	unit, ok := a.GetObject().(*physical.Unit)
	if !ok || a.GetSubresource() != "" || unit.Spec.Publish == nil {
		return nil
	}
	if old, ok := a.GetOldObject().(*physical.Unit); ok && equality.Semantic.DeepEqual(old.Spec.Publish, unit.Spec.Publish) {
		return nil
	}
	return permission.Require(ctx, p.authorizer, a, permission.Permission{
		Verb: "watch", Subresource: "tags", Name: unit.Name, To: fmt.Sprintf("set spec.publish of Unit %q", unit.Name),
	})
}
