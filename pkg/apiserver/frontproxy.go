package apiserver

import (
	"context"
	"net/http"

	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/authentication/authenticatorfactory"
	"k8s.io/apiserver/pkg/authentication/group"
	"k8s.io/apiserver/pkg/authentication/request/headerrequest"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// proxiedUser is a user whose command the kube-apiserver has authorized and forwarded.
//
// The kube-apiserver authorizes each request before it forwards it. A second check by a SubjectAccessReview would add no security. It
// would make HOLD depend on webhooks of the host cluster, which can intercept SubjectAccessReviews. The front proxy can already
// impersonate any user, so trusting its authorization gives it no additional permissions.
type proxiedUser struct{ user.Info }

// markProxiedUsers returns an authenticator that marks users whose commands the front proxy forwards. It does not mark impersonated
// users.
func markProxiedUsers(next authenticator.Request, config *authenticatorfactory.RequestHeaderConfig) authenticator.Request {
	if config == nil {
		return next
	}
	proxy := group.NewAuthenticatedGroupAdder(headerrequest.NewDynamicVerifyOptionsSecure(config.CAContentProvider.VerifyOptions,
		config.AllowedClientNames, config.UsernameHeaders, config.UIDHeaders, config.GroupHeaders, config.ExtraHeaderPrefixes))
	return authenticator.RequestFunc(func(r *http.Request) (*authenticator.Response, bool, error) {
		info, ok := genericapirequest.RequestInfoFrom(r.Context())
		if !ok || !isCommand(info.Verb, info.APIGroup, info.Resource, info.Subresource) {
			return next.AuthenticateRequest(r)
		}
		response, ok, err := proxy.AuthenticateRequest(r)
		if err != nil || !ok {
			return next.AuthenticateRequest(r)
		}
		response.User = proxiedUser{response.User}
		return response, true, nil
	})
}

// allowProxiedCommands allows commands that the kube-apiserver has authorized.
func allowProxiedCommands(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
	if _, ok := a.GetUser().(proxiedUser); ok && isCommand(a.GetVerb(), a.GetAPIGroup(), a.GetResource(), a.GetSubresource()) {
		return authorizer.DecisionAllow, "the kube-apiserver authorized it", nil
	}
	return authorizer.DecisionNoOpinion, "", nil
}

func isCommand(verb, apiGroup, resource, subresource string) bool {
	isUnit := apiGroup == physical.GroupName && resource == "units"
	postsCommand := verb == "create" && subresource == "command"
	return isUnit && postsCommand
}
