package request

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	"github.com/fieldplane/fieldplane/pkg/stationname"
)

// The RBAC verbs for approvals and commands.
const (
	// ApproveVerb is for approvals of machines, on talosmachines/approval.
	ApproveVerb = "approve"
	// OverrideVerb is for actions that suspend a protection, on units/command.
	OverrideVerb = "override"
	// StartVerb is for commands that can start equipment, on units/command.
	StartVerb = "start"
	// ManualVerb is for manual runs, in addition to StartVerb.
	ManualVerb = "manual"
)

// Permission is one verb on a subresource.
type Permission struct {
	// Verb is the RBAC verb.
	Verb string
	// Group, Resource and Namespace are those of the request if they are empty.
	Group, Resource, Namespace string
	// Subresource is the subresource of the verb, if it has one.
	Subresource string
	// Name is the name of the object. If empty, the user needs the permission for all objects of the namespace. The request's
	// path cannot provide it, because it has no name for a new object.
	Name string
	// Object is the name of the object that the request writes, if it is not Name.
	Object string
	// AllNamespaces requires the permission from a ClusterRoleBinding. A RoleBinding does not count.
	AllNamespaces bool
	// Cause, if set, is in the details of the refusal.
	Cause metav1.CauseType
	// To is the end of the sentence "… needs the verb … to …".
	To string
}

// EndpointPermission returns the permission to set any endpoint for a machine, also outside the declared ranges.
func EndpointPermission(machine string) Permission {
	return Permission{Verb: "update", Subresource: "endpoint", Name: machine}
}

// RequirePermission returns nil if the user of the request has the permission, and a 403 that names it if not. If the host cluster
// does not respond, it returns a 503, so that the client tries again.
func RequirePermission(ctx context.Context, authz authorizer.UnconditionalAuthorizer, a admission.Attributes, p Permission) error {
	var userName string
	if u := a.GetUserInfo(); u != nil {
		userName = u.GetName()
	}
	if _, station, isStation := stationname.OfUser(userName); isStation && p.needsPerson() {
		return p.forbidden(a, fmt.Errorf("station %q may not %s: no station has the verb %q. Use your own account", station, p.To, p.Verb))
	}
	resource := a.GetResource().GroupResource()
	resource.Group = cmp.Or(p.Group, resource.Group)
	resource.Resource = cmp.Or(p.Resource, resource.Resource)
	namespace := cmp.Or(p.Namespace, a.GetNamespace())
	scope := fmt.Sprintf("in the namespace %q", namespace)
	if p.AllNamespaces {
		namespace = metav1.NamespaceAll
		scope = "at the cluster scope"
	}
	decision, reason, err := authz.Authorize(ctx, authorizer.AttributesRecord{
		User:            a.GetUserInfo(),
		Verb:            p.Verb,
		Namespace:       namespace,
		APIGroup:        resource.Group,
		APIVersion:      a.GetResource().Version,
		Resource:        resource.Resource,
		Subresource:     p.Subresource,
		Name:            p.Name,
		ResourceRequest: true,
	})
	checked := strings.TrimSuffix(resource.Resource+"/"+p.Subresource, "/")
	switch {
	case decision == authorizer.DecisionAllow:
		return nil
	case err != nil:
		return apierrors.NewServiceUnavailable(fmt.Sprintf("could not check the verb %q on %s in API group %q for %s/%s, try again: %v",
			p.Verb, checked, resource.Group, cmp.Or(p.Namespace, a.GetNamespace()), p.Name, err))
	}

	refusal := fmt.Errorf("user %q needs the verb %q on resource %q in API group %q %s to %s",
		userName, p.Verb, checked, resource.Group, scope, p.To)
	if reason != "" {
		refusal = fmt.Errorf("%w: %s", refusal, reason)
	}
	return p.forbidden(a, refusal)
}

// needsPerson reports whether stations never have the permission, whatever RBAC allows. Anyone can walk up to a station, and the journal
// must name who has suspended a protection or approved a machine.
func (p Permission) needsPerson() bool { return p.Verb == OverrideVerb || p.Verb == ApproveVerb }

// forbidden returns the 403 for a request that lacks the permission.
func (p Permission) forbidden(a admission.Attributes, refusal error) error {
	name := cmp.Or(p.Object, p.Name, a.GetName())
	forbidden := apierrors.NewForbidden(a.GetResource().GroupResource(), name, refusal)
	if p.Cause != "" {
		forbidden.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: p.Cause}}
	}
	return forbidden
}
