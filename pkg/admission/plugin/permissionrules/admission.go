// Package permissionrules refuses requests that need more than the permission for their path, because RBAC does not see the body of a
// request. It also refuses users' writes of what only the server may write, such as a Unit's status.
//
// table.go has the rules. They depend only on the request. Rules that read other objects have their own plugins.
package permissionrules

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/lookup"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
)

// PluginName appears in errors and metrics.
const PluginName = "PermissionRules"

// Plugin is the admission plugin PermissionRules.
type Plugin struct {
	*admission.Handler
	authorizer authorizer.UnconditionalAuthorizer
	server     request.ServerIdentity
	namespaces lookup.Namespaces
	rules      []rule
}

// New returns the plugin.
func New(authz authorizer.UnconditionalAuthorizer, server request.ServerIdentity, namespaces lookup.Namespaces) *Plugin {
	return &Plugin{
		Handler:    admission.NewHandler(admission.Create, admission.Update, admission.Delete),
		authorizer: authz,
		server:     server,
		namespaces: namespaces,
		rules:      rules(),
	}
}

// Validate implements admission.ValidationInterface.
func (p *Plugin) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	if a.GetOperation() == admission.Delete {
		return p.validateDeletion(ctx, a)
	}
	resource := a.GetResource().GroupResource()
	found := slices.IndexFunc(p.rules, func(r rule) bool { return r.resource == resource && r.subresource == a.GetSubresource() })
	if found < 0 {
		return nil
	}
	rule := p.rules[found]
	if rule.onlyServer {
		if p.server.Is(a.GetUserInfo()) || isHeartbeat(a) {
			return nil
		}
		return apierrors.NewForbidden(resource, a.GetName(), fmt.Errorf("the %s of %s is written only by the server's controllers",
			cmp.Or(rule.subresource, "content"), resource.Resource))
	}
	permissions, err := rule.needs(a)
	if err != nil {
		return err
	}
	for _, needed := range permissions {
		if err := request.RequirePermission(ctx, p.authorizer, a, needed); err != nil {
			return err
		}
	}
	return nil
}

// validateDeletion keeps the users of a namespace from deleting an Alarm instead of acknowledging it. Users with the permission in all
// namespaces may delete Alarms, because they must be able to uninstall fieldplane.
func (p *Plugin) validateDeletion(ctx context.Context, a admission.Attributes) error {
	if a.GetResource().GroupResource() != physical.Resource("alarms") {
		return nil
	}
	if p.server.Is(a.GetUserInfo()) || p.namespaces.IsTerminatingCached(a.GetNamespace()) {
		return nil
	}
	return request.RequirePermission(ctx, p.authorizer, a, request.Permission{
		Verb: "delete", AllNamespaces: true, To: "delete an Alarm. Acknowledge or shelve it",
	})
}

// needs returns the permissions that a request needs.
type needs func(admission.Attributes) ([]request.Permission, error)

// forBody adapts a function that needs the typed body of the request.
func forBody[T any](of func(T, admission.Attributes) []request.Permission) needs {
	return func(a admission.Attributes) ([]request.Permission, error) {
		body, err := request.As[T](a.GetObject())
		if err != nil {
			return nil, err
		}
		return of(body, a), nil
	}
}
