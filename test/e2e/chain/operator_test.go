//go:build extended

package chain

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// bind gives a user a shipped ClusterRole in a namespace, and returns the user's client.
func bind(t *testing.T, namespace, user, role string) versioned.Interface {
	t.Helper()
	_, err := env.Host().RbacV1().RoleBindings(namespace).Create(t.Context(), &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{GenerateName: "test-"},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: role},
		Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: user}},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	return env.As(t, user)
}

func configuration(ctx context.Context, client rest.Interface, namespace, name string, diff bool) (string, error) {
	request := client.Get().Namespace(namespace).Resource("talosmachines").Name(name).SubResource("config")
	if diff {
		request = request.Param("diff", "running")
	}
	text, err := request.DoRaw(ctx)
	return string(text), err
}

// Req: T-11, T-15
func TestConfigurationIsShownWithoutSecrets(t *testing.T) {
	t.Parallel()
	f := newFleet(t, "control", "waiting")
	checkUntouched := f.expectUntouched(t, "waiting")
	f.run(t, "control")
	admin := env.Admin(t).TalosV1alpha1().RESTClient()
	text, err := configuration(t.Context(), admin, f.namespace, f.uuid("control"), false)
	require.NoError(t, err)
	assert.True(t, containsAll(text, "type: controlplane", "hostname: control", talosDisk, "***"), "shown is\n%s", text)
	assert.Empty(t, leak(text, bundleSecrets()))
	// The running configuration contains the secrets, so leak must find them there.
	assert.NotEmpty(t, leak(string(f.node("control").Configuration()), bundleSecrets()), "this test finds no secret where they are")
	diff, err := configuration(t.Context(), admin, f.namespace, f.uuid("control"), true)
	require.NoError(t, err)
	assert.Empty(t, strings.TrimSpace(diff))
	require.NoError(t, f.plant.Patch("control", changedByHand))
	diff, err = configuration(t.Context(), admin, f.namespace, f.uuid("control"), true)
	require.NoError(t, err)
	assert.Contains(t, diff, "by-hand")
	assert.NotContains(t, diff, "0123456789abcdef")
	assert.Empty(t, leak(diff, bundleSecrets()))
	assert.Contains(t, mustPlugin(t, "machine", "config", f.uuid("control"), "-n", f.namespace), "type: controlplane")

	// A machine without a role has no configuration. The request must not approve it.
	_, err = configuration(t.Context(), admin, f.namespace, f.uuid("waiting"), false)
	assert.True(t, apierrors.IsConflict(err), "of a machine without a role: %v", err)
	output, err := plugin(t, "machine", "config", f.uuid("waiting"), "-n", f.namespace)
	assert.Error(t, err, "of a machine without a role")
	assert.Contains(t, output, "role is not set", "of a machine without a role")
	checkUntouched()

	for role, allowed := range map[string]bool{
		"fieldplane-view": false, "fieldplane-edit": false, "fieldplane-approver": false, "fieldplane-talos-operator": true,
	} {
		user := role + "-of-" + f.namespace
		client := bind(t, f.namespace, user, role).TalosV1alpha1()
		harness.Within(onlineLimit).Until(t, func() string {
			// A new role takes effect after a moment. This request is allowed for each of the roles.
			probe := func() error {
				if role == "fieldplane-edit" {
					_, err := client.TalosMachines(f.namespace).Patch(t.Context(), "none", "application/merge-patch+json", []byte(`{}`),
						metav1.PatchOptions{})
					if apierrors.IsNotFound(err) {
						return nil
					}
					return err
				}
				_, err := client.TalosMachines(f.namespace).List(t.Context(), metav1.ListOptions{})
				return err
			}
			if err := probe(); err != nil {
				return err.Error()
			}
			return ""
		})
		for _, diff := range []bool{false, true} {
			text, err := configuration(t.Context(), client.RESTClient(), f.namespace, f.uuid("control"), diff)
			// An approver must see the difference that it accepts.
			mayRead := allowed || role == "fieldplane-approver"
			assert.Equal(t, mayRead, err == nil, "%s (difference: %v", role, diff)
			assert.False(t, !mayRead && (!apierrors.IsForbidden(err) || strings.Contains(text, "controlplane")),
				"%s (difference: %v, %v, %s", role, diff, err, text)
		}
		_, err := client.TalosClusters(f.namespace).RequestDiscovery(t.Context(), clusterName, &v1alpha1.DiscoveryRequest{},
			metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		assert.Equal(t, err == nil, allowed, "%s asks for a sweep", role)
		_, err = client.TalosMachines(f.namespace).RequestReboot(t.Context(), f.uuid("control"), &v1alpha1.RebootRequest{},
			metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		assert.Equal(t, allowed, err == nil, "%s asks for a reboot: %v", role, err)
		assert.Equal(t, !allowed, apierrors.IsForbidden(err), "%s asks for a reboot: %v", role, err)
	}
}

// Req: T-04, T-05, T-10
func TestDiscoverCommandShowsNewSweep(t *testing.T) {
	t.Parallel()
	p := newNodes(t, func(spec *plant.TalosSpec) {
		if spec.Name == "weak" {
			spec.Serial = "To Be Filled By O.E.M."
		}
	}, "known", "new", "weak")
	require.NoError(t, p.Fault("new", string(talosnode.FaultClosed)))
	c := newCell(t, addresses(host(p.Node("known")), host(p.Node("new")), host(p.Node("weak")), "127.0.79.251")).withBundle(t,
		secretsBundle())
	c.expectNoLeaks(t)
	c.waitForPending(t, p.Node("known"))
	c.waitForSweep(t)
	// The next periodic sweep is a minute later.
	require.NoError(t, p.Heal("new"))
	output := mustPlugin(t, "cluster", "discover", clusterName, "-n", c.namespace)
	assert.True(t, containsAll(output, "4 addresses", "3 responded", "1 registered", host(p.Node("known")),
		host(p.Node("new")), host(p.Node("weak")), "serial"), "shown is\n%s", output)
	// The command waited for its own sweep.
	cluster, err := c.clusters.Get(t.Context(), clusterName, metav1.GetOptions{})
	require.NoError(t, err)
	d := cluster.Status.Discovery
	require.NotNil(t, d.RequestedAt)
	assert.NotNil(t, d.CompletedAt)
	assert.False(t, d.StartedAt.Before(d.RequestedAt))
	for _, name := range []string{"known", "new"} {
		c.waitForPending(t, p.Node(name))
	}
	_, err = c.machines.Get(t.Context(), p.Node("weak").Hardware().UUID, metav1.GetOptions{})
	assert.True(t, apierrors.IsNotFound(err), "a weak machine was registered: %v", err)
	expectNoConfiguration(t, p.Node("known"), p.Node("new"), p.Node("weak"))
	c.editCluster(t, `{"paused":true}`)
	output, err = plugin(t, "cluster", "discover", clusterName, "-n", c.namespace)
	assert.Error(t, err, "a paused cluster")
	assert.Contains(t, output, "paused", "a paused cluster")
}
