//go:build extended

package chain

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/crypto/x509"
	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/access"
	"github.com/fieldplane/fieldplane/test/demo/plant/kubelet"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// manageHost makes the cell's cluster the host cluster: it gets its Kubernetes CA and its endpoint.
func (c cell) manageHost(t *testing.T) cell {
	t.Helper()
	bundle, err := kubelet.Bundle(env.Cluster, secretsBundle())
	require.NoError(t, err)
	c.withBundle(t, bundle)
	c.editCluster(t, fmt.Sprintf(`{"controlPlaneEndpoint":%q}`, env.Cluster.URL()))
	return c
}

// bindEverywhere gives a user a shipped ClusterRole in all namespaces, until the returned function is called.
func bindEverywhere(t *testing.T, user, role string) (revoke func()) {
	t.Helper()
	bindings := env.Host().RbacV1().ClusterRoleBindings()
	binding, err := bindings.Create(t.Context(), &rbacv1.ClusterRoleBinding{
		ObjectMeta: metav1.ObjectMeta{GenerateName: "test-"},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: role},
		Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: user}},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	revoke = func() { _ = bindings.Delete(context.Background(), binding.Name, metav1.DeleteOptions{}) }
	t.Cleanup(revoke)
	return revoke
}

// credentials runs the command kubeconfig or talosconfig as a user until a new role applies, and returns the file.
func (c cell) credentials(t *testing.T, user, command string, flags ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), command)
	args := append([]string{"cluster", command, clusterName, "-n", c.namespace, "--as", user, "--file", path}, flags...)
	harness.Within(onlineLimit).Until(t, func() string {
		if output, err := plugin(t, args...); err != nil {
			return output
		}
		return ""
	})
	return path
}

// expectRefusal runs the command kubeconfig or talosconfig as a user, and expects an error with a text.
func (c cell) expectRefusal(t *testing.T, want, user, command string, flags ...string) {
	t.Helper()
	output, err := plugin(t, append([]string{"cluster", command, clusterName, "-n", c.namespace, "--as", user}, flags...)...)
	require.Error(t, err)
	assert.Contains(t, output, want)
}

func clientOf(t *testing.T, kubeconfig string) (kubernetes.Interface, authenticationv1.UserInfo) {
	t.Helper()
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	require.NoError(t, err)
	client, err := kubernetes.NewForConfig(config)
	require.NoError(t, err)
	review, err := client.AuthenticationV1().SelfSubjectReviews().
		Create(t.Context(), &authenticationv1.SelfSubjectReview{}, metav1.CreateOptions{})
	require.NoError(t, err)
	return client, review.Status.UserInfo
}

// Req: L-04
func TestNamespaceOwnerCannotBecomeClusterAdmin(t *testing.T) {
	t.Parallel()
	c := newCell(t, addresses()).manageHost(t)
	owner := "owner-of-" + c.namespace
	bind(t, c.namespace, owner, "cluster-admin")

	client, info := clientOf(t, c.credentials(t, owner, "kubeconfig", "--as-group", "developers"))
	assert.Equal(t, owner, info.Username)
	assert.Equal(t, []string{"system:authenticated"}, info.Groups)
	_, err := client.CoreV1().Nodes().List(t.Context(), metav1.ListOptions{})
	assert.True(t, apierrors.IsForbidden(err), "%v", err)

	c.expectRefusal(t, "fieldplane-access-escalate", owner, "kubeconfig", "--group", "system:masters")
	c.expectRefusal(t, "fieldplane-talosconfig", owner, "talosconfig")
	account := "system:serviceaccount:" + c.namespace + ":default"
	c.expectRefusal(t, "the name is reserved", account, "kubeconfig", "--as-group", "system:masters")

	// A cluster in another namespace names the same bundle.
	thief := newCell(t, addresses())
	stolen, err := thief.clusters.Get(t.Context(), clusterName, metav1.GetOptions{})
	require.NoError(t, err)
	stolen.ObjectMeta = metav1.ObjectMeta{Name: "stolen"}
	stolen.Spec.SecretsRef.Name = c.secretName()
	_, err = thief.clusters.Create(t.Context(), stolen, metav1.CreateOptions{})
	require.NoError(t, err)
	output, err := plugin(t, "cluster", "kubeconfig", stolen.Name, "-n", thief.namespace)
	require.Error(t, err)
	assert.Contains(t, output, v1alpha1.ReasonBundleNotForThisCluster)

	revoke := bindEverywhere(t, owner, "fieldplane-access-escalate")
	client, _ = clientOf(t, c.credentials(t, owner, "kubeconfig", "--group", "system:masters"))
	_, err = client.CoreV1().Nodes().List(t.Context(), metav1.ListOptions{})
	assert.NoError(t, err)
	revoke()
	harness.Within(onlineLimit).Until(t, func() string {
		answer, _ := env.Kubectl(t, "", "auth", "can-i", "escalate", "talosclusters", "--subresource=kubeconfig", "-A", "--as", owner)
		if !strings.HasPrefix(answer, "no") {
			return "the revoked role still applies: " + answer
		}
		return ""
	})
	c.expectRefusal(t, "fieldplane-access-escalate", owner, "kubeconfig", "--group", "system:masters")
}

// Req: L-04
func TestEveryCertificateLeavesATrace(t *testing.T) {
	t.Parallel()
	c := newCell(t, addresses()).withBundle(t, secretsBundle())
	c.expectNoLeaks(t)
	key, err := access.NewKey()
	require.NoError(t, err)
	request := &v1alpha1.AccessRequest{Spec: v1alpha1.AccessRequestSpec{PublicKey: string(key.PublicPEM), Groups: []string{"os:admin"}}}
	dryRun := metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}
	response, err := c.clusters.RequestTalosconfig(t.Context(), clusterName, request, dryRun)
	require.NoError(t, err)
	assert.Empty(t, response.Status.Certificate)
	_, err = c.clusters.RequestTalosconfig(t.Context(), "absent", request, metav1.CreateOptions{})
	assert.True(t, apierrors.IsNotFound(err), "%v", err)

	// More than a recorder of Events lets through.
	var serials []string
	for range 30 {
		response, err := c.clusters.RequestTalosconfig(t.Context(), clusterName, request, metav1.CreateOptions{})
		require.NoError(t, err)
		certificate, err := (&x509.PEMEncodedCertificate{Crt: []byte(response.Status.Certificate)}).GetCert()
		require.NoError(t, err)
		serials = append(serials, certificate.SerialNumber.Text(16))
	}
	events, err := env.Host().CoreV1().Events(c.namespace).List(t.Context(), metav1.ListOptions{FieldSelector: "reason=CertificateIssued"})
	require.NoError(t, err)
	require.Len(t, events.Items, len(serials))
	assert.Contains(t, events.Items[0].Message, `talosconfig for user "kubernetes-admin" with groups ["os:admin"] until`)
	harness.Within(onlineLimit).Until(t, func() string {
		if !containsAll(serverLog(t), serials...) {
			return "the log lacks a serial number"
		}
		return ""
	})
}

// Req: L-04
func TestTalosconfigOnlyReadsByDefault(t *testing.T) {
	t.Parallel()
	f := newFleet(t, "control")
	f.run(t, "control")
	user := "reader-of-" + f.namespace
	bindEverywhere(t, user, "fieldplane-talosconfig")
	connect := func(flags ...string) *talosclient.Client {
		client, err := talosclient.New(t.Context(), talosclient.WithConfigFromFile(f.credentials(t, user, "talosconfig", flags...)))
		require.NoError(t, err)
		t.Cleanup(func() { _ = client.Close() })
		return client
	}

	reader := connect()
	_, err := reader.Version(t.Context())
	require.NoError(t, err)
	assert.Equal(t, codes.PermissionDenied, talosclient.StatusCode(reader.Reboot(t.Context())))

	f.expectRefusal(t, "fieldplane-access-escalate", user, "talosconfig", "--talos-role", "os:operator")
	bindEverywhere(t, user, "fieldplane-access-escalate")
	assert.NoError(t, connect("--talos-role", "os:operator").Reboot(t.Context()))
}

func TestWorkerTaintsFollowTheSpec(t *testing.T) {
	t.Parallel()
	f := newFleet(t, "worker")
	f.manageHost(t)
	name := "tainted-" + f.namespace
	expect := func(want string, taints ...string) {
		t.Helper()
		f.waitForCondition(t, changeLimit, "worker", v1alpha1.ConditionTaintsApplied, want)
		harness.Within(onlineLimit).Until(t, func() string {
			node, err := env.Host().CoreV1().Nodes().Get(t.Context(), name, metav1.GetOptions{})
			require.NoError(t, err)
			if have := ownTaints(node); have != strings.Join(taints, " ") {
				return "the Node has " + have
			}
			return ""
		})
	}

	// The Node exists before the server sees it. Its kubelet has set the first taint, and an administrator the second one.
	joinNode(t, name, f.uuid("worker"))
	env.MustKubectl(t, "", "taint", "node", name, "example.com/line=1:NoSchedule")
	f.approveAs(t, "worker", v1alpha1.RoleWorker, func(spec *v1alpha1.TalosMachineSpec) {
		spec.NodeTaints = []v1alpha1.NodeTaint{{Key: "example.com/line", Value: "1", Effect: v1alpha1.TaintNoSchedule}}
	})
	expect("True Applied", "example.com/line=1:NoSchedule", "example.com/test:NoSchedule")

	f.edit(t, "worker", `{"nodeTaints":[{"key":"example.com/line","value":"2","effect":"NoSchedule"},`+
		`{"key":"example.com/test","effect":"PreferNoSchedule"}]}`)
	expect("False TaintConflict", "example.com/line=2:NoSchedule", "example.com/test:NoSchedule")

	f.edit(t, "worker", `{"nodeTaints":null}`)
	expect("", "example.com/test:NoSchedule")
	assert.Empty(t, f.get(t, "worker").Status.ManagedTaints)
}

// ownTaints returns the sorted taints of a Node without those of Kubernetes.
func ownTaints(node *corev1.Node) string {
	var taints []string
	for _, taint := range node.Spec.Taints {
		if strings.HasPrefix(taint.Key, "example.com/") {
			taints = append(taints, taint.ToString())
		}
	}
	slices.Sort(taints)
	return strings.Join(taints, " ")
}
