package frontend

import (
	"context"
	"net/http"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	authenticationv1client "k8s.io/client-go/kubernetes/typed/authentication/v1"
	authorizationv1client "k8s.io/client-go/kubernetes/typed/authorization/v1"
	"k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Live has the requests that a long-running program, such as the console, needs to check its connection and its user's permissions.
type Live struct {
	// Rules returns what the user may do in a namespace.
	Rules func(ctx context.Context, namespace string) (authorizationv1.SubjectRulesReviewStatus, error)
	// Allowed reports whether the user may do something.
	Allowed func(ctx context.Context, attributes authorizationv1.ResourceAttributes) (bool, error)
	// UserName returns the name that the cluster knows the user by.
	UserName func(ctx context.Context) (string, error)
	// Ping sends the smallest request that the fieldplane server itself handles. With it, the Link checks its connection.
	Ping func(ctx context.Context) error
}

func newLive(config *rest.Config, httpClient *http.Client, server rest.Interface) (Live, error) {
	authorization, err := authorizationv1client.NewForConfigAndClient(config, httpClient)
	if err != nil {
		return Live{}, err
	}
	authentication, err := authenticationv1client.NewForConfigAndClient(config, httpClient)
	if err != nil {
		return Live{}, err
	}
	return Live{
		Rules: func(ctx context.Context, namespace string) (authorizationv1.SubjectRulesReviewStatus, error) {
			review := &authorizationv1.SelfSubjectRulesReview{Spec: authorizationv1.SelfSubjectRulesReviewSpec{Namespace: namespace}}
			response, err := authorization.SelfSubjectRulesReviews().Create(withKind(ctx, kindRead), review, metav1.CreateOptions{})
			if err != nil {
				return authorizationv1.SubjectRulesReviewStatus{}, err
			}
			return response.Status, nil
		},
		Allowed: func(ctx context.Context, attributes authorizationv1.ResourceAttributes) (bool, error) {
			review := &authorizationv1.SelfSubjectAccessReview{
				Spec: authorizationv1.SelfSubjectAccessReviewSpec{ResourceAttributes: &attributes},
			}
			response, err := authorization.SelfSubjectAccessReviews().Create(withKind(ctx, kindRead), review, metav1.CreateOptions{})
			if err != nil {
				return false, err
			}
			return response.Status.Allowed, nil
		},
		UserName: func(ctx context.Context) (string, error) {
			review := &authenticationv1.SelfSubjectReview{}
			response, err := authentication.SelfSubjectReviews().Create(withKind(ctx, kindRead), review, metav1.CreateOptions{})
			if err != nil {
				return "", err
			}
			return response.Status.UserInfo.Username, nil
		},
		Ping: func(ctx context.Context) error {
			return server.Get().AbsPath("/apis/" + v1alpha1.SchemeGroupVersion.String()).Do(withKind(ctx, kindPing)).Error()
		},
	}, nil
}
