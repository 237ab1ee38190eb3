package talosnode_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// Req: L-01
func TestArgumentsAndManifestsFollowConfiguration(t *testing.T) {
	t.Parallel()

	bundle := anyBundle(t)
	node := start(t, nil)
	configure(t, node, bundle, v1alpha1.RoleControlPlane)

	admin := session(t, node, bundle, machine.RoleAdmin)
	arguments, err := admin.Arguments(timeoutContext(t))
	require.NoError(t, err)
	assert.NotContains(t, arguments, "kube-apiserver", "without etcd")
	require.NoError(t, admin.Bootstrap(timeoutContext(t)))

	const patch = "machine: {kubelet: {extraArgs: {a: b}}}\n" +
		"cluster: {scheduler: {extraArgs: {c: d}}, proxy: {image: 'registry.k8s.io/kube-proxy:v1.34.2'}}"

	_, err = admin.Apply(timeoutContext(t), patched(t, node.Configuration(), patch), machine.ModeNoReboot, false)
	require.NoError(t, err)

	arguments, err = admin.Arguments(timeoutContext(t))
	require.NoError(t, err)
	assert.Len(t, arguments, 4)
	assert.Equal(t, []string{"--a=b"}, arguments["kubelet"])
	assert.Contains(t, arguments["kube-scheduler"], "--c=d")

	objects, err := admin.Manifests(timeoutContext(t))
	require.NoError(t, err)
	require.Len(t, objects, 3)
	assert.Equal(t, "DaemonSet", objects[0]["kind"])
	assert.Contains(t, fmt.Sprint(objects[0]), "kube-proxy:v1.34.2")

	_, err = session(t, node, bundle, machine.RoleReader).Arguments(timeoutContext(t))
	assert.Equal(t, nodeerror.Denied, nodeerror.ClassOf(err))
}
