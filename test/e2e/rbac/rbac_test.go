//go:build extended

// Package rbac runs the server with the shipped permissions of its ServiceAccount: first with all rules, then without each
// of them. The audit log of the kube-apiserver shows which requests were allowed.
package rbac

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	physicalv1alpha1 "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	fieldplane "github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/etcd"
	"github.com/fieldplane/fieldplane/pkg/pki"
	"github.com/fieldplane/fieldplane/test/framework/harness/traces"
	"github.com/fieldplane/fieldplane/test/framework/installation"
	"github.com/fieldplane/fieldplane/test/framework/localcluster"
	"github.com/fieldplane/fieldplane/test/framework/localcluster/child"
)

const (
	repo = "../../.."
	// missingPermissionTimeout is the time in which the server must use a permission.
	missingPermissionTimeout = 40 * time.Second
	// settleTime is how long a test watches a server that has all permissions.
	settleTime = 8 * time.Second
)

// site is a cluster with a fieldplane installation.
type site struct {
	cluster      *localcluster.Cluster
	installation *installation.Installation
	client       kubernetes.Interface
	audit        *auditLog
	binDir       string
	namespaces   int
}

func newSite(t *testing.T) *site {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	binDir, err := filepath.Abs(filepath.Join(repo, "_local", "bin"))
	require.NoError(t, err)
	s := &site{audit: newAuditLog(t), binDir: binDir}
	dir := t.TempDir()
	s.cluster, err = localcluster.Start(ctx, localcluster.Options{
		Dir: filepath.Join(dir, "cluster"), BinDir: binDir,
		ExtraArgs: map[string][]string{"kube-apiserver": s.audit.args()},
	})
	require.NoError(t, err)
	t.Cleanup(s.cluster.Stop)
	s.client = s.cluster.Client()
	repoDir, err := filepath.Abs(repo)
	require.NoError(t, err)
	s.installation, err = installation.Start(ctx, installation.Options{
		Cluster: s.cluster, BinDir: binDir, RepoDir: repoDir, Dir: dir, LogDir: dir,
	})
	require.NoError(t, err)
	t.Cleanup(s.installation.Kill)
	return s
}

// work creates objects that make the server use its permissions: an IOModule in a new namespace, and in every second namespace
// an unowned ConfigMap with the name of the probe's ConfigMap, which causes an Event.
func (s *site) work(ctx context.Context) error {
	s.namespaces++
	namespace := fmt.Sprintf("site-%d", s.namespaces)
	_, err := s.client.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}},
		metav1.CreateOptions{})
	if err != nil {
		return err
	}
	if s.namespaces%2 == 0 {
		_, err := s.client.CoreV1().ConfigMaps(namespace).Create(ctx,
			&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "network-io-probe"}}, metav1.CreateOptions{})
		if err != nil {
			return err
		}
	}
	// Every API server with priority and fairness marks a FlowSchema as dangling if its priority level does not exist.
	if _, err := s.client.FlowcontrolV1().FlowSchemas().Create(ctx, &flowcontrolv1.FlowSchema{
		ObjectMeta: metav1.ObjectMeta{Name: namespace},
		Spec: flowcontrolv1.FlowSchemaSpec{
			MatchingPrecedence:         9000,
			PriorityLevelConfiguration: flowcontrolv1.PriorityLevelConfigurationReference{Name: "nowhere"},
		},
	}, metav1.CreateOptions{}); err != nil {
		return err
	}
	client, err := fieldplane.NewForConfig(s.cluster.AdminConfig())
	if err != nil {
		return err
	}
	_, err = client.PhysicalV1alpha1().IOModules(namespace).Create(ctx, &physicalv1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Name: "module"},
		Spec: physicalv1alpha1.IOModuleSpec{
			Protocol: physicalv1alpha1.ProtocolOPCUA,
			OPCUA:    &physicalv1alpha1.OPCUAConnection{Endpoint: "opc.tcp://127.0.0.1:1"},
		},
	}, metav1.CreateOptions{})
	if err != nil {
		return err
	}
	return s.createWithQuota(ctx, client, namespace)
}

// createWithQuota creates an object in a namespace with a quota, which the server then updates.
func (s *site) createWithQuota(ctx context.Context, client fieldplane.Interface, namespace string) error {
	const counted corev1.ResourceName = "count/controllers.physical.fieldplane.dev"
	quotas := s.client.CoreV1().ResourceQuotas(namespace)
	if _, err := quotas.Create(ctx, &corev1.ResourceQuota{
		ObjectMeta: metav1.ObjectMeta{Name: "quota"},
		Spec:       corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{counted: resource.MustParse("9")}},
	}, metav1.CreateOptions{}); err != nil {
		return err
	}
	// The host cluster would count the objects up to 30 s later.
	status := fmt.Appendf(nil, `{"status":{"hard":{%q:"9"},"used":{%q:"0"}}}`, counted, counted)
	if _, err := quotas.Patch(ctx, "quota", types.MergePatchType, status, metav1.PatchOptions{}, "status"); err != nil {
		return err
	}
	var err error
	for range 10 {
		_, err = client.PhysicalV1alpha1().Controllers(namespace).Create(ctx, &physicalv1alpha1.Controller{
			ObjectMeta: metav1.ObjectMeta{Name: "counted"}, Spec: physicalv1alpha1.ControllerSpec{Simulation: true},
		}, metav1.CreateOptions{})
		if !apierrors.IsForbidden(err) {
			break
		}
		// The server has not received the new status yet.
		time.Sleep(100 * time.Millisecond)
	}
	return err
}

// invalidateState deletes or damages the certificates, the Lease and the installation record, so that the next start
// must write them again.
func (s *site) invalidateState(t *testing.T) {
	t.Helper()
	ctx := t.Context()
	secrets, err := s.client.CoreV1().Secrets(metav1.NamespaceAll).List(ctx, metav1.ListOptions{})
	require.NoError(t, err)
	for _, secret := range secrets.Items {
		if secret.Name != pki.ServingSecretName && secret.Name != pki.NamespaceSecretName {
			continue
		}
		secret.Data[corev1.TLSCertKey] = []byte("spoilt")
		_, err := s.client.CoreV1().Secrets(secret.Namespace).Update(ctx, &secret, metav1.UpdateOptions{})
		require.NoError(t, err)
	}
	require.NoError(t,
		s.client.CoordinationV1().Leases(installation.Namespace).DeleteCollection(ctx, metav1.DeleteOptions{}, metav1.ListOptions{}))
	s.forgetInstallation(t)
}

// forgetInstallation removes all traces of an installation, so that the next start can use another store.
func (s *site) forgetInstallation(t *testing.T) {
	t.Helper()
	require.NoError(t, traces.Remove(t.Context(), s.client))
}

// startServer starts the server without waiting for it. The server is killed when the test ends.
func (s *site) startServer(t *testing.T, extraArgs ...string) {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "server.log"))
	require.NoError(t, err)
	defer log.Close()
	server, err := child.Start(child.Spec{
		Name: "fieldplane-apiserver", Path: filepath.Join(s.binDir, "fieldplane-apiserver"),
		Args:    append(s.installation.Args(), extraArgs...),
		Env:     append(os.Environ(), "POD_NAMESPACE="+installation.Namespace, "POD_NAME="+installation.ServiceAccount+"-0"),
		Output:  log,
		PidFile: log.Name() + ".pid",
	})
	require.NoError(t, err)
	t.Cleanup(func() {
		server.Signal(syscall.SIGKILL)
		<-server.Done()
		if t.Failed() {
			t.Logf("the end of the server's log:\n%s", child.Tail(log.Name(), 40))
		}
	})
}

// workUntil creates objects repeatedly until the condition is true. It returns false after missingPermissionTimeout.
func (s *site) workUntil(t *testing.T, condition func() bool) bool {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), missingPermissionTimeout)
	defer cancel()
	lastWork := time.Time{}
	for ctx.Err() == nil {
		if condition() {
			return true
		}
		// This may fail, because a server without all its permissions can refuse the objects.
		if time.Since(lastWork) > 3*time.Second {
			lastWork = time.Now()
			workCtx, done := context.WithTimeout(ctx, 2*time.Second)
			_ = s.work(workCtx)
			done()
		}
		time.Sleep(100 * time.Millisecond)
	}
	return false
}

// Req, P-18
func TestServerNeedsExactlyTheShippedPermissions(t *testing.T) {
	began := time.Now()
	s := newSite(t)
	t.Logf("cluster and server after %v", time.Since(began).Round(time.Millisecond))

	ctx := t.Context()
	cluster, err := s.client.RbacV1().ClusterRoles().Get(ctx, installation.ServiceAccount, metav1.GetOptions{})
	require.NoError(t, err)
	namespaceRole, err := s.client.RbacV1().Roles(installation.Namespace).Get(ctx, installation.ServiceAccount, metav1.GetOptions{})
	require.NoError(t, err)
	type shipped struct {
		rbacv1.PolicyRule
		namespace string
		index     int
	}
	var rules []shipped
	for i, rule := range cluster.Rules {
		rules = append(rules, shipped{PolicyRule: rule, index: i})
	}
	for i, rule := range namespaceRole.Rules {
		rules = append(rules, shipped{PolicyRule: rule, namespace: installation.Namespace, index: i})
	}
	seen := func(t *testing.T, position int64, rule shipped, forbidden bool) bool {
		return slices.ContainsFunc(s.audit.since(t, position), func(r request) bool {
			return r.forbidden() == forbidden && r.coveredBy(rule.PolicyRule, rule.namespace)
		})
	}

	t.Run("a create waits for nothing", func(t *testing.T) {
		began := time.Now()
		require.NoError(t, ignoreAlreadyExists(s.work(ctx)))
		assert.LessOrEqual(t, time.Since(began), 15*time.Second)
	})
	t.Run("a namespace with a module gets its probe's certificate", func(t *testing.T) {
		assert.True(t, s.workUntil(t, func() bool {
			_, err := s.client.CoreV1().Secrets("site-1").Get(ctx, pki.NamespaceSecretName, metav1.GetOptions{})
			return err == nil
		}), "there is none")
	})
	s.installation.Kill()

	for _, tc := range []struct {
		name  string
		store func(t *testing.T) []string
		// unused reports whether the server does not need the rule with this store.
		unused func(rule shipped) bool
	}{
		{
			name:   "with the embedded store nothing is refused, and every rule but that of several replicas is used",
			store:  func(*testing.T) []string { return nil },
			unused: func(rule shipped) bool { return slices.Contains(rule.Resources, "leases") },
		},
		{
			name:   "with an external store nothing is refused, and every rule is used",
			store:  externalStore,
			unused: func(shipped) bool { return false },
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			position := s.audit.end(t)
			began := time.Now()
			s.invalidateState(t)
			s.startServer(t, tc.store(t)...)
			// Requests can be refused late, so also watch the first seconds after the start.
			s.workUntil(t, func() bool {
				return time.Since(began) > settleTime && !slices.ContainsFunc(rules, func(rule shipped) bool {
					return !tc.unused(rule) && !seen(t, position, rule, false)
				})
			})
			for _, rule := range rules {
				if !tc.unused(rule) && !seen(t, position, rule, false) {
					t.Errorf("nothing needed %s: the role is not minimal", ruleName(rule.PolicyRule))
				}
				reportUnused(t, s.audit.since(t, 0), rule.PolicyRule, rule.namespace)
			}
			for _, r := range s.audit.since(t, 0) {
				assert.False(t, r.forbidden(), "refused: %s", r)
			}
		})
	}

	for _, rule := range rules {
		t.Run("without "+ruleName(rule.PolicyRule), func(t *testing.T) {
			var extraArgs []string
			if slices.Contains(rule.Resources, "leases") {
				extraArgs = externalStore(t)
			}
			removeRule(t, s.client, rule.namespace, rule.index)
			s.invalidateState(t)
			position := s.audit.end(t)
			s.startServer(t, extraArgs...)
			assert.True(t, s.workUntil(t, func() bool { return seen(t, position, rule, true) }), "the server did not miss it")
		})
	}

	t.Run("without the permission to ask who a user is and what they may", func(t *testing.T) {
		bindings := s.client.RbacV1().ClusterRoleBindings()
		binding, err := bindings.Get(ctx, installation.ServiceAccount+":auth-delegator", metav1.GetOptions{})
		require.NoError(t, err)
		require.NoError(t, bindings.Delete(ctx, binding.Name, metav1.DeleteOptions{}))
		t.Cleanup(func() {
			binding.ResourceVersion = ""
			_, err := bindings.Create(context.Background(), binding, metav1.CreateOptions{})
			require.NoError(t, ignoreAlreadyExists(err))
		})
		position := s.audit.end(t)
		s.forgetInstallation(t)
		s.startServer(t)
		assert.True(t, s.workUntil(t, func() bool {
			return slices.ContainsFunc(s.audit.since(t, position), func(r request) bool {
				return r.forbidden() && r.ObjectRef.Resource == "subjectaccessreviews"
			})
		}), "the server did not miss it")
	})

	// The permission for all ConfigMaps includes this one. Without it, the server needs the binding to start and to report the
	// missing right.
	t.Run("without the permission to know the front proxy", func(t *testing.T) {
		configMaps := slices.IndexFunc(cluster.Rules, func(rule rbacv1.PolicyRule) bool {
			return slices.Contains(rule.Resources, "configmaps")
		})
		removeRule(t, s.client, "", configMaps)
		frontProxy := func(position int64, forbidden bool) func() bool {
			return func() bool {
				return slices.ContainsFunc(s.audit.since(t, position), func(r request) bool {
					return r.forbidden() == forbidden && r.ObjectRef.Namespace == "kube-system" && r.ObjectRef.Resource == "configmaps"
				})
			}
		}
		t.Run("with the binding it knows", func(t *testing.T) {
			position := s.audit.end(t)
			s.forgetInstallation(t)
			s.startServer(t)
			assert.True(t, s.workUntil(t, frontProxy(position, false)), "the binding does not give the permission")
			assert.False(t, frontProxy(position, true)())
		})
		bindings := s.client.RbacV1().RoleBindings("kube-system")
		binding, err := bindings.Get(ctx, installation.ServiceAccount+":extension-apiserver-authentication-reader", metav1.GetOptions{})
		require.NoError(t, err)
		require.NoError(t, bindings.Delete(ctx, binding.Name, metav1.DeleteOptions{}))
		t.Cleanup(func() {
			binding.ResourceVersion = ""
			_, err := bindings.Create(context.Background(), binding, metav1.CreateOptions{})
			require.NoError(t, ignoreAlreadyExists(err))
		})
		position := s.audit.end(t)
		s.forgetInstallation(t)
		s.startServer(t)
		assert.True(t, s.workUntil(t, frontProxy(position, true)), "the server did not miss it")
	})
}

// ruleName describes a rule by its verbs and resources.
func ruleName(rule rbacv1.PolicyRule) string {
	text := strings.Join(rule.Verbs, "+") + " on " + strings.Join(rule.Resources, "+")
	if len(rule.ResourceNames) > 0 {
		text += " named " + strings.Join(rule.ResourceNames, "+")
	}
	return text
}

// reportUnused logs the verbs and resources that the server never used. Unused verbs are allowed, because this test
// does not cover every situation.
func reportUnused(t *testing.T, requests []request, rule rbacv1.PolicyRule, namespace string) {
	t.Helper()
	for _, group := range rule.APIGroups {
		for _, resource := range rule.Resources {
			for _, verb := range rule.Verbs {
				one := rbacv1.PolicyRule{
					APIGroups: []string{group}, Resources: []string{resource}, Verbs: []string{verb}, ResourceNames: rule.ResourceNames,
				}
				if !slices.ContainsFunc(requests, func(r request) bool { return !r.forbidden() && r.coveredBy(one, namespace) }) {
					t.Logf("not used here: %s on %s of group %q", verb, resource, group)
				}
			}
		}
	}
}

// removeRule removes one rule from the server's role until the test ends.
func removeRule(t *testing.T, client kubernetes.Interface, namespace string, index int) {
	t.Helper()
	update := func(change func([]rbacv1.PolicyRule) []rbacv1.PolicyRule) error {
		ctx := context.Background()
		if namespace == "" {
			role, err := client.RbacV1().ClusterRoles().Get(ctx, installation.ServiceAccount, metav1.GetOptions{})
			if err != nil {
				return err
			}
			role.Rules = change(role.Rules)
			_, err = client.RbacV1().ClusterRoles().Update(ctx, role, metav1.UpdateOptions{})
			return err
		}
		role, err := client.RbacV1().Roles(namespace).Get(ctx, installation.ServiceAccount, metav1.GetOptions{})
		if err != nil {
			return err
		}
		role.Rules = change(role.Rules)
		_, err = client.RbacV1().Roles(namespace).Update(ctx, role, metav1.UpdateOptions{})
		return err
	}
	var whole []rbacv1.PolicyRule
	require.NoError(t, update(func(rules []rbacv1.PolicyRule) []rbacv1.PolicyRule {
		whole = slices.Clone(rules)
		return slices.Delete(slices.Clone(rules), index, index+1)
	}))
	t.Cleanup(func() {
		require.NoError(t, update(func([]rbacv1.PolicyRule) []rbacv1.PolicyRule { return whole }))
	})
}

// externalStore starts an etcd, and returns the flags with which the server treats it as an external cluster.
func externalStore(t *testing.T) []string {
	t.Helper()
	store, err := etcd.Start(t.Context(), etcd.Options{DataDir: filepath.Join(t.TempDir(), "etcd")})
	require.NoError(t, err)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		assert.NoError(t, store.Close(ctx))
	})
	return []string{"--etcd-servers=" + store.Endpoint(), "--journal-url=" + filepath.Join(t.TempDir(), "journal.db")}
}

func ignoreAlreadyExists(err error) error {
	if apierrors.IsAlreadyExists(err) {
		return nil
	}
	return err
}
