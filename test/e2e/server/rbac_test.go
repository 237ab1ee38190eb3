//go:build extended

package server

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	authorizationv1 "k8s.io/api/authorization/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/pki"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

// serverUser is the server's user name in the host cluster.
const serverUser = "system:serviceaccount:" + installation.Namespace + ":" + installation.ServiceAccount

// test/e2e/rbac shows that the server needs each shipped rule, and no other.
//
// Req: A-10
func TestServerHasOnlyShippedBindings(t *testing.T) {
	ensureRunning(t)
	var bound []string
	clusterBindings, err := env.Host().RbacV1().ClusterRoleBindings().List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	for _, binding := range clusterBindings.Items {
		if bindsAccount(binding.Subjects) {
			bound = append(bound, "ClusterRoleBinding "+binding.Name)
		}
	}
	bindings, err := env.Host().RbacV1().RoleBindings("").List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	for _, binding := range bindings.Items {
		if bindsAccount(binding.Subjects) {
			bound = append(bound, "RoleBinding "+binding.Namespace+"/"+binding.Name)
		}
	}
	slices.Sort(bound)
	want := []string{
		"ClusterRoleBinding fieldplane-apiserver",
		"ClusterRoleBinding fieldplane-apiserver:auth-delegator",
		"RoleBinding fieldplane-system/fieldplane-apiserver",
		"RoleBinding kube-system/fieldplane-apiserver:extension-apiserver-authentication-reader",
	}
	assert.Equal(t, want, bound)
}

// bindsAccount reports whether the subjects name the server's account. Groups do not count.
func bindsAccount(subjects []rbacv1.Subject) bool {
	return slices.ContainsFunc(subjects, func(subject rbacv1.Subject) bool {
		return (subject.Kind == rbacv1.ServiceAccountKind && subject.Namespace == installation.Namespace &&
			subject.Name == installation.ServiceAccount) ||
			(subject.Kind == rbacv1.UserKind && subject.Name == serverUser)
	})
}

// Req. Each permission that a start needs is removed separately.
func TestMissingPermissionIsReportedAndPreventsReadiness(t *testing.T) {
	ensureRunning(t)
	ensureStopped(t)
	permissions := []authorizationv1.ResourceAttributes{
		{Verb: "list", Resource: "namespaces"},
		{Verb: "list", Group: "admissionregistration.k8s.io", Resource: "mutatingadmissionpolicies"},
		{Verb: "list", Group: "admissionregistration.k8s.io", Resource: "mutatingadmissionpolicybindings"},
		{Verb: "list", Group: "admissionregistration.k8s.io", Resource: "mutatingwebhookconfigurations"},
		{Verb: "list", Group: "admissionregistration.k8s.io", Resource: "validatingadmissionpolicies"},
		{Verb: "list", Group: "admissionregistration.k8s.io", Resource: "validatingadmissionpolicybindings"},
		{Verb: "list", Group: "admissionregistration.k8s.io", Resource: "validatingwebhookconfigurations"},
		{Verb: "list", Group: "flowcontrol.apiserver.k8s.io", Resource: "flowschemas"},
		{Verb: "list", Group: "flowcontrol.apiserver.k8s.io", Resource: "prioritylevelconfigurations"},
		{Verb: "list", Resource: "nodes"},
	}
	for _, permission := range testkit.Cases(permissions[:2], permissions) {
		t.Run("without "+permission.Verb+" on "+permission.Resource, func(t *testing.T) {
			revoke(t, permission)
			server := startServer(t, freePort(t), "--data-dir="+emptyStore(t))
			client := probeClient(t)
			missing := fmt.Sprintf("cannot list resource %q in API group %q", permission.Resource, permission.Group)
			harness.Within(20*time.Second).NoError(t, func() error {
				status, text, err := client.get(t.Context(), server.address, "/readyz?verbose")
				if err != nil {
					return err
				}
				require.NotEqual(t, http.StatusOK, status, "the server is ready without this permission")
				if !strings.Contains(text, "[-]informer-sync failed") {
					return fmt.Errorf("readyz is %d: %s", status, text)
				}
				// The log escapes the quotes in the error.
				if !strings.Contains(strings.ReplaceAll(server.log(), `\"`, `"`), missing) {
					return fmt.Errorf("the log does not say %s", missing)
				}
				return nil
			})
		})
	}
}

// Req
func TestMissingSecretOrReviewPermissionIsLogged(t *testing.T) {
	ensureRunning(t)
	ensureStopped(t)
	for _, tc := range []struct {
		name       string
		permission authorizationv1.ResourceAttributes
		// breakSetup makes the server need the permission at its start.
		breakSetup func(t *testing.T)
		// use sends a request that needs the permission. It is nil if the start needs it.
		use  func(t *testing.T, server *process)
		want string
	}{
		{
			name:       "to read its certificate",
			permission: authorizationv1.ResourceAttributes{Verb: "get", Resource: "secrets", Namespace: installation.Namespace},
			breakSetup: func(*testing.T) {},
			want:       `cannot get resource "secrets" in API group "" in the namespace "fieldplane-system"`,
		},
		{
			name:       "to make its certificate",
			permission: authorizationv1.ResourceAttributes{Verb: "create", Resource: "secrets"},
			breakSetup: func(t *testing.T) {
				require.NoError(t,
					env.Host().CoreV1().Secrets(installation.Namespace).Delete(t.Context(), pki.ServingSecretName, metav1.DeleteOptions{}))
			},
			want: `cannot create resource "secrets" in API group "" in the namespace "fieldplane-system"`,
		},
		{
			name: "to know the front proxy",
			permission: authorizationv1.ResourceAttributes{
				Verb: "get", Resource: "configmaps", Namespace: metav1.NamespaceSystem, Name: "extension-apiserver-authentication",
			},
			breakSetup: func(*testing.T) {},
			want:       `cannot get resource "configmaps" in API group "" in the namespace "kube-system"`,
		},
		{
			name:       "to ask what a user may do",
			permission: authorizationv1.ResourceAttributes{Verb: "create", Group: "authorization.k8s.io", Resource: "subjectaccessreviews"},
			breakSetup: func(*testing.T) {},
			use: func(t *testing.T, server *process) {
				server.waitReady(t)
				config := directConfig(t, server.address)
				user, err := env.Cluster.UserConfig("operator")
				require.NoError(t, err)
				config.CertData = user.CertData
				config.KeyData = user.KeyData
				client, err := versioned.NewForConfig(config)
				require.NoError(t, err)
				_, err = client.PhysicalV1alpha1().Units("default").List(t.Context(), metav1.ListOptions{})
				assert.Error(t, err, "a user is served whose permissions are not known")
			},
			want: `cannot create resource "subjectaccessreviews" in API group "authorization.k8s.io"`,
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			revoke(t, tc.permission)
			tc.breakSetup(t)
			server := startServer(t, freePort(t), "--data-dir="+emptyStore(t))
			if tc.use != nil {
				tc.use(t, server)
			}
			harness.Within(20*time.Second).NoError(t, func() error {
				if log := strings.ReplaceAll(server.log(), `\"`, `"`); !strings.Contains(log, tc.want) {
					return fmt.Errorf("the log does not say %s", tc.want)
				}
				return nil
			})
			if tc.use == nil {
				assert.NotContains(t, server.log(), "Ready and published", "the server is ready")
			}
		})
	}
}

// revoke removes a permission from the server's roles until the test ends. It also deletes bindings to roles of Kubernetes. It returns when
// the host cluster denies the permission.
func revoke(t *testing.T, permission authorizationv1.ResourceAttributes) {
	t.Helper()
	roles := env.Host().RbacV1()
	without := func(rules []rbacv1.PolicyRule) []rbacv1.PolicyRule {
		var rest []rbacv1.PolicyRule
		for _, rule := range rules {
			if slices.Contains(rule.APIGroups, permission.Group) && len(rule.ResourceNames) == 0 {
				rule.Resources = slices.DeleteFunc(slices.Clone(rule.Resources), func(resource string) bool {
					return resource == permission.Resource
				})
			}
			if len(rule.Resources) > 0 {
				rest = append(rest, rule)
			}
		}
		return rest
	}

	clusterRole, err := roles.ClusterRoles().Get(t.Context(), installation.ServiceAccount, metav1.GetOptions{})
	require.NoError(t, err)
	role, err := roles.Roles(installation.Namespace).Get(t.Context(), installation.ServiceAccount, metav1.GetOptions{})
	require.NoError(t, err)
	reader, err := roles.RoleBindings(metav1.NamespaceSystem).Get(t.Context(),
		installation.ServiceAccount+":extension-apiserver-authentication-reader", metav1.GetOptions{})
	require.NoError(t, err)
	delegator, err := roles.ClusterRoleBindings().Get(t.Context(), installation.ServiceAccount+":auth-delegator", metav1.GetOptions{})
	require.NoError(t, err)
	asksHost := permission.Group == "authorization.k8s.io"
	t.Cleanup(func() {
		ctx := context.Background()
		clusterRole.ResourceVersion = ""
		role.ResourceVersion = ""
		reader.ResourceVersion = ""
		delegator.ResourceVersion = ""
		_, err := roles.ClusterRoles().Update(ctx, clusterRole, metav1.UpdateOptions{})
		require.NoError(t, err)
		_, err = roles.Roles(installation.Namespace).Update(ctx, role, metav1.UpdateOptions{})
		require.NoError(t, err)
		if permission.Namespace == metav1.NamespaceSystem {
			_, err = roles.RoleBindings(metav1.NamespaceSystem).Create(ctx, reader, metav1.CreateOptions{})
			require.NoError(t, err)
		}
		if asksHost {
			_, err = roles.ClusterRoleBindings().Create(ctx, delegator, metav1.CreateOptions{})
			require.NoError(t, err)
		}
		waitAllowed(t, permission, true)
	})

	waitAllowed(t, permission, true)
	reduced := clusterRole.DeepCopy()
	reduced.Rules = without(reduced.Rules)
	_, err = roles.ClusterRoles().Update(t.Context(), reduced, metav1.UpdateOptions{})
	require.NoError(t, err)
	if permission.Namespace == installation.Namespace {
		reduced := role.DeepCopy()
		reduced.Rules = without(reduced.Rules)
		_, err = roles.Roles(installation.Namespace).Update(t.Context(), reduced, metav1.UpdateOptions{})
		require.NoError(t, err)
	}
	if permission.Namespace == metav1.NamespaceSystem {
		require.NoError(t, roles.RoleBindings(metav1.NamespaceSystem).Delete(t.Context(), reader.Name, metav1.DeleteOptions{}))
	}
	if asksHost {
		require.NoError(t, roles.ClusterRoleBindings().Delete(t.Context(), delegator.Name, metav1.DeleteOptions{}))
	}
	waitAllowed(t, permission, false)
}

// waitAllowed waits until the kube-apiserver allows or denies the request for the server.
func waitAllowed(t *testing.T, permission authorizationv1.ResourceAttributes, allowed bool) {
	t.Helper()
	groups := []string{"system:serviceaccounts", "system:serviceaccounts:" + installation.Namespace, "system:authenticated"}
	// Cleanups call this after the test's context has ended.
	testkit.Within(10*time.Second).Every(20*time.Millisecond).Until(t, func() string {
		review, err := env.Host().AuthorizationV1().SubjectAccessReviews().Create(context.Background(),
			&authorizationv1.SubjectAccessReview{
				Spec: authorizationv1.SubjectAccessReviewSpec{User: serverUser, Groups: groups, ResourceAttributes: &permission},
			}, metav1.CreateOptions{})
		require.NoError(t, err)
		return testkit.Unless(review.Status.Allowed == allowed, "%s on %s: want allowed=%v", permission.Verb, permission.Resource, allowed)
	})
}
