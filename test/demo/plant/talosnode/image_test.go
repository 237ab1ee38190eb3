package talosnode_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

func statusOf(t *testing.T, client machine.Client) machine.Status {
	t.Helper()

	status, err := client.Status(timeoutContext(t))
	require.NoError(t, err)

	return status
}

func quickPods(o *talosnode.Options) {
	o.PodDelay = time.Millisecond
	o.PodStart = time.Millisecond
}

func TestOnlyExistingImagesArePulled(t *testing.T) {
	t.Parallel()

	bundle := anyBundle(t)
	node := start(t, func(o *talosnode.Options) { o.MissingImages = []string{"registry.example/gone:v1"} })
	configure(t, node, bundle, v1alpha1.RoleControlPlane)

	operator := session(t, node, bundle, machine.RoleOperator)
	kubelet := machine.Image{Name: "ghcr.io/siderolabs/kubelet:v1.36.20", System: true}
	require.NoError(t, operator.PullImage(timeoutContext(t), kubelet))

	for _, name := range []string{"registry.example/gone:v1", "registry.k8s.io/kube-apiserver:v1.36.21"} {
		err := operator.PullImage(timeoutContext(t), machine.Image{Name: name})
		assert.ErrorContains(t, err, "Rejected: image "+name+" does not exist")
	}

	err := session(t, node, bundle, machine.RoleReader).PullImage(timeoutContext(t), kubelet)
	assert.Equal(t, nodeerror.Denied, nodeerror.ClassOf(err), "as a reader")

	inject(t, node, talosnode.FaultNoRegistry)

	err = operator.PullImage(limitedContext(t, 200*time.Millisecond), machine.Image{Name: "registry.example/new:v1"})
	assert.ErrorContains(t, err, "NodeError: image registry.example/new:v1 did not arrive in time")

	assert.Equal(t, []talosnode.Pulled{{Name: kubelet.Name, System: true}}, node.Pulls())
}

func TestMissingImageMakesNodeUnready(t *testing.T) {
	t.Parallel()

	const apiServer = "registry.k8s.io/kube-apiserver:"

	bundle := anyBundle(t)
	node := start(t, quickPods)
	configure(t, node, bundle, v1alpha1.RoleControlPlane)

	admin := session(t, node, bundle, machine.RoleAdmin)
	assert.Empty(t, statusOf(t, admin).ControlPlaneImages, "without etcd")
	require.NoError(t, admin.Bootstrap(timeoutContext(t)))

	original := node.Configuration()

	for _, tc := range []struct{ patch, image, unmet string }{
		{"cluster: {apiServer: {image: '" + apiServer + "v1.34.2'}}", apiServer + "v1.34.2", ""},
		{"cluster: {apiServer: {image: '" + apiServer + "v1.34.33'}}", "", "staticPods: kube-system/kube-apiserver-"},
		{"cluster: {scheduler: {image: 'registry.k8s.io/kube-scheduler:v1.34.33'}}", apiServer + "v1.34.1", "kube-scheduler-"},
		{"machine: {kubelet: {image: 'ghcr.io/siderolabs/kubelet:v1.34.33'}}", "", "services: kubelet not running"},
	} {
		_, err := admin.Apply(timeoutContext(t), patched(t, original, tc.patch), machine.ModeNoReboot, false)
		require.NoError(t, err, tc.patch)

		patiently.For(t, tc.patch, func() bool {
			status := statusOf(t, admin)
			isUnmet := strings.Contains(strings.Join(status.Unmet, "\n"), tc.unmet)

			return isUnmet && status.Ready == (tc.unmet == "") && status.ControlPlaneImages["kube-apiserver"] == tc.image
		})
	}
}

func TestInstallerDeterminesVersionAndSchematic(t *testing.T) {
	t.Parallel()

	schematic := strings.Repeat("5a", 32)
	bundle := anyBundle(t)
	node := start(t, func(o *talosnode.Options) { o.MissingImages = []string{"registry.example/installer:v1.13.1"} })
	withInstaller := func(image string) []byte {
		return patched(t, configuration(t, bundle, v1alpha1.RoleControlPlane, nil), "machine: {install: {image: '"+image+"'}}")
	}
	install := func(image string, want talosnode.Stage) {
		_, err := dial(t, node.Address()).ApplyConfiguration(timeoutContext(t), withInstaller(image), maintenance.ApplyOptions{})
		require.NoError(t, err)
		patiently.For(t, string(want), func() bool { return node.Stage() == want })
	}

	install("registry.example/installer:v1.13.1", talosnode.StageMaintenance)
	install("factory.talos.dev/metal-installer/"+schematic+":v1.12.4", talosnode.StageRunning)

	admin := session(t, node, bundle, machine.RoleAdmin)
	_, err := admin.Apply(timeoutContext(t), withInstaller("ghcr.io/siderolabs/installer:v1.13.2"), machine.ModeNoReboot, false)
	require.NoError(t, err)
	require.NoError(t, node.PowerCycle())
	waitRunning(t, node)

	status := statusOf(t, session(t, node, bundle, machine.RoleReader))
	assert.Equal(t, "v1.12.4", status.TalosVersion)
	assert.Equal(t, schematic, status.Schematic)

	require.NoError(t, node.Wipe())
	assert.Equal(t, "v1.15.0", node.TalosVersion(), "the boot medium")
}
