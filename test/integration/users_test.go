package integration

import (
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	authorizationv1 "k8s.io/api/authorization/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clientrest "k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/pkg/pki"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

// rest returns the administrator's REST client, for requests that typed clients cannot send.
func rest(t testing.TB, k kind) clientrest.Interface {
	t.Helper()
	admin := env.Admin(t)
	if k.gv.Group == "talos.fieldplane.dev" {
		return admin.TalosV1alpha1().RESTClient()
	}
	return admin.PhysicalV1alpha1().RESTClient()
}

// directConfig returns a configuration that connects to our server without the aggregator. The server accepts the same
// client certificates.
func directConfig(t testing.TB, config *clientrest.Config) *clientrest.Config {
	t.Helper()
	secret, err := env.Host().CoreV1().Secrets(installation.Namespace).Get(t.Context(), pki.ServingSecretName, metav1.GetOptions{})
	require.NoError(t, err)
	require.True(t, x509.NewCertPool().AppendCertsFromPEM(secret.Data["ca.crt"]), "the Secret holds no CA")
	config = clientrest.CopyConfig(config)
	config.Host = "https://" + env.Installation.Address()
	config.CAData = secret.Data["ca.crt"]
	config.ServerName = pki.ServingNames(installation.ServiceAccount, installation.Namespace)[0]
	return config
}

// rule allows verbs on resources of both groups. Both lists are separated by commas.
func rule(verbs, resources string, names ...string) rbacv1.PolicyRule {
	return rbacv1.PolicyRule{
		APIGroups: []string{"physical.fieldplane.dev", "talos.fieldplane.dev"},
		Verbs:     strings.Split(verbs, ","), Resources: strings.Split(resources, ","), ResourceNames: names,
	}
}

// grant gives a user the rules in a namespace, and waits until the kube-apiserver applies them. The returned function
// revokes them and waits again, so that the next request is refused.
func grant(t testing.TB, namespace, user string, rules ...rbacv1.PolicyRule) (revoke func()) {
	t.Helper()
	client := env.Host().RbacV1()
	role, err := client.Roles(namespace).Create(t.Context(), &rbacv1.Role{
		ObjectMeta: metav1.ObjectMeta{GenerateName: "test-"}, Rules: rules,
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	_, err = client.RoleBindings(namespace).Create(t.Context(), &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: role.Name},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "Role", Name: role.Name},
		Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: user}},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	waitForRBAC := func(allowed bool) {
		t.Helper()
		for _, rule := range rules {
			harness.Within(20*time.Second).Until(t, func() string {
				for _, resource := range rule.Resources {
					if isAllowed(t, namespace, user, rule.Verbs[0], resource, rule.ResourceNames) != allowed {
						return "RBAC has not heard of it: " + resource
					}
				}
				return ""
			})
		}
	}
	waitForRBAC(true)
	return func() {
		t.Helper()
		require.NoError(t, client.RoleBindings(namespace).Delete(t.Context(), role.Name, metav1.DeleteOptions{}))
		waitForRBAC(false)
	}
}

// isAllowed asks the kube-apiserver whether the user has the permission.
func isAllowed(t testing.TB, namespace, user, verb, resource string, names []string) bool {
	t.Helper()
	resource, subresource, _ := strings.Cut(resource, "/")
	group := "physical.fieldplane.dev"
	if strings.HasPrefix(resource, "talos") {
		group = "talos.fieldplane.dev"
	}
	attributes := &authorizationv1.ResourceAttributes{
		Namespace: namespace, Verb: verb, Group: group, Version: "v1alpha1", Resource: resource, Subresource: subresource,
	}
	if len(names) > 0 {
		attributes.Name = names[0]
	}
	review, err := env.Host().AuthorizationV1().SubjectAccessReviews().Create(t.Context(), &authorizationv1.SubjectAccessReview{
		Spec: authorizationv1.SubjectAccessReviewSpec{User: user, ResourceAttributes: attributes},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	return review.Status.Allowed
}

// noCodec is for clients that send and receive only raw bytes.
type noCodec struct{ runtime.NegotiatedSerializer }

func (noCodec) SupportedMediaTypes() []runtime.SerializerInfo {
	return []runtime.SerializerInfo{{MediaType: runtime.ContentTypeJSON}}
}
