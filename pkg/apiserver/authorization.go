package apiserver

import (
	"context"
	"fmt"
	"slices"
	"time"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/authorization/authorizerfactory"
	"k8s.io/apiserver/pkg/authorization/path"
	"k8s.io/apiserver/pkg/authorization/union"
	genericoptions "k8s.io/apiserver/pkg/server/options"
	authorizationclient "k8s.io/client-go/kubernetes/typed/authorization/v1"
)

// NewAuthorizer returns an authorizer that asks the host cluster and caches the responses as the options define. The options' own
// authorizer would limit all users together to 200 reviews per second.
func NewAuthorizer(
	options *genericoptions.DelegatingAuthorizationOptions, reviews authorizationclient.AuthorizationV1Interface,
) (authorizer.Authorizer, error) {
	return newAuthorizer(options, reviews, options.AllowCacheTTL, options.DenyCacheTTL)
}

// NewUncachedAuthorizer returns an authorizer that asks the host cluster for each
// request, so that revoked permissions take effect immediately.
func NewUncachedAuthorizer(
	options *genericoptions.DelegatingAuthorizationOptions, reviews authorizationclient.AuthorizationV1Interface,
) (authorizer.Authorizer, error) {
	return newAuthorizer(options, reviews, 0, 0)
}

func newAuthorizer(options *genericoptions.DelegatingAuthorizationOptions, reviews authorizationclient.AuthorizationV1Interface,
	allowTTL, denyTTL time.Duration,
) (authorizer.Authorizer, error) {
	paths, err := path.NewAuthorizer(options.AlwaysAllowPaths)
	if err != nil {
		return nil, fmt.Errorf("--authorization-always-allow-paths: %w", err)
	}
	delegated, err := authorizerfactory.DelegatingAuthorizerConfig{
		SubjectAccessReviewClient: reviews,
		AllowCacheTTL:             allowTTL,
		DenyCacheTTL:              denyTTL,
		WebhookRetryBackoff:       options.WebhookRetryBackoff,
	}.New()
	if err != nil {
		return nil, fmt.Errorf("delegated authorization: %w", err)
	}
	return union.New(
		union.NamedAuthorizer{
			AuthorizerName: "fieldplane.dev/always-allow-groups",
			Authorizer:     authorizerfactory.NewPrivilegedGroups(options.AlwaysAllowGroups...),
		},
		union.NamedAuthorizer{AuthorizerName: "fieldplane.dev/always-allow-paths", Authorizer: paths},
		union.NamedAuthorizer{AuthorizerName: "fieldplane.dev/no-anonymous", Authorizer: authorizer.AuthorizerFunc(denyAnonymous)},
		union.NamedAuthorizer{AuthorizerName: "fieldplane.dev/front-proxy", Authorizer: authorizer.AuthorizerFunc(allowProxiedCommands)},
		union.NamedAuthorizer{AuthorizerName: "fieldplane.dev/host-cluster", Authorizer: delegated},
	)
}

// denyAnonymous restricts anonymous users to the paths that are always allowed. The
// library does not have this restriction, and host clusters grant anonymous users
// more paths, for example /version.
func denyAnonymous(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
	if isAnonymous(a.GetUser()) {
		return authorizer.DecisionDeny, "users who are not authenticated may only read health checks", nil
	}
	return authorizer.DecisionNoOpinion, "", nil
}

func isAnonymous(u user.Info) bool {
	if u == nil {
		return true
	}
	return u.GetName() == user.Anonymous || slices.Contains(u.GetGroups(), user.AllUnauthenticated)
}
