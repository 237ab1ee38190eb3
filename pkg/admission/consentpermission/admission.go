// Package consentpermission requires the verb override on units/command in each namespace that a consent names (L-03). With this consent,
// the server holds the Units of the namespace, or lets them run while it cannot hold them.
package consentpermission

import (
	"context"
	"errors"
	"fmt"
	"io"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/initializer"
	"github.com/fieldplane/fieldplane/pkg/admission/permission"
	"github.com/fieldplane/fieldplane/pkg/admission/unitguard"
)

// PluginName is the name under which the plugin is registered.
const PluginName = "ConsentPermission"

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
func New() *Permission { return &Permission{Handler: admission.NewHandler(admission.Create)} }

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

// Validate implements admission.ValidationInterface.
func (p *Permission) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	if a.GetResource().GroupResource() != talos.Resource("talosmachines") || a.GetSubresource() != "consent" {
		return nil
	}
	request, ok := a.GetObject().(*talos.ConsentRequest)
	if !ok {
		return apierrors.NewInternalError(fmt.Errorf("%s: expected a ConsentRequest, have %T", PluginName, a.GetObject()))
	}
	for _, namespace := range request.Spec.Consent.Namespaces {
		err := permission.Require(ctx, p.authorizer, a, permission.Permission{
			Verb: unitguard.Verb, Group: physical.GroupName, Resource: "units", Subresource: "command", Namespace: namespace,
			To: "give consent for its Units",
		})
		if err != nil {
			return err
		}
	}
	return nil
}
