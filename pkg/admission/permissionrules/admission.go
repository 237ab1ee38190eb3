// Package permissionrules refuses requests that need more than the permission for their path. It has the rules that depend only on the
// request. Rules that read other objects have their own plugins.
package permissionrules

import (
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	"github.com/fieldplane/fieldplane/pkg/admission/permission"
	"github.com/fieldplane/fieldplane/pkg/admission/setup"
)

// PluginName is the name of the plugin in errors and metrics.
const PluginName = "PermissionRules"

// Plugin checks each request against the rules.
type Plugin struct {
	*admission.Handler
	authorizer authorizer.UnconditionalAuthorizer
	server     setup.ServerIdentity
	rules      []rule
}

// New returns the plugin.
func New(d setup.Dependencies) *Plugin {
	return &Plugin{
		Handler:    admission.NewHandler(admission.Create, admission.Update),
		authorizer: d.Authorizer,
		server:     d.Server,
		rules:      rules(),
	}
}

// Validate implements admission.ValidationInterface.
func (p *Plugin) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	resource := a.GetResource().GroupResource()
	found := slices.IndexFunc(p.rules, func(r rule) bool { return r.resource == resource && r.subresource == a.GetSubresource() })
	if found < 0 {
		return nil
	}
	rule := p.rules[found]
	if rule.onlyServer {
		if p.server.Is(a.GetUserInfo()) {
			return nil
		}
		return apierrors.NewForbidden(resource, a.GetName(),
			fmt.Errorf("the %s of %s is written only by the server's controllers", rule.subresource, resource.Resource))
	}
	permissions, err := rule.needs(a)
	if err != nil {
		return err
	}
	for _, needed := range permissions {
		if err := permission.Require(ctx, p.authorizer, a, needed); err != nil {
			return err
		}
	}
	return nil
}

// needs returns the permissions that a request needs.
type needs func(admission.Attributes) ([]permission.Permission, error)

// forBody adapts a function that needs the typed body of the request.
func forBody[T any](of func(T, admission.Attributes) []permission.Permission) needs {
	return func(a admission.Attributes) ([]permission.Permission, error) {
		body, ok := a.GetObject().(T)
		if !ok {
			return nil, apierrors.NewInternalError(fmt.Errorf("%s: expected a %T, have %T", PluginName, body, a.GetObject()))
		}
		return of(body, a), nil
	}
}
