// Package accesspermission decides who gets credentials that can lead to full control of a TalosCluster (L-04). That cluster may be the
// host cluster, so these permissions count only if the user has them for all namespaces.
package accesspermission

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/initializer"
	"github.com/fieldplane/fieldplane/pkg/admission/permission"
)

// PluginName is the name under which the plugin is registered.
const PluginName = "AccessPermission"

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
	subresource := a.GetSubresource()
	forTalos := subresource == v1alpha1.SubresourceTalosconfig
	if a.GetResource().GroupResource() != v1alpha1.Resource("talosclusters") || !forTalos && subresource != v1alpha1.SubresourceKubeconfig {
		return nil
	}
	request, ok := a.GetObject().(*v1alpha1.AccessRequest)
	if !ok {
		return apierrors.NewInternalError(fmt.Errorf("%s: expected an AccessRequest, have %T", PluginName, a.GetObject()))
	}
	needed := permission.Permission{Subresource: subresource, Name: a.GetName(), AllNamespaces: true}
	groups := slices.Clone(request.Spec.Groups)
	if forTalos {
		// Even os:reader reads the logs of all pods, and the manifest with the token with which any client joins as any Node.
		needed.Verb = "create"
		needed.To = "get a talosconfig"
		if err := permission.Require(ctx, p.authorizer, a, needed); err != nil {
			return err
		}
		groups = slices.DeleteFunc(groups, func(group string) bool { return group == v1alpha1.DefaultTalosRole })
	}
	if len(groups) == 0 {
		return nil
	}
	needed.Verb = "escalate"
	needed.To = fmt.Sprintf("get a %s with %q", subresource, groups)
	needed.Cause = v1alpha1.CauseEscalationRefused
	return permission.Require(ctx, p.authorizer, a, needed)
}
