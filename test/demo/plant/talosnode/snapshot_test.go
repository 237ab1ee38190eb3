package talosnode_test

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/backup/backuptest"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

// Req: L-07
func TestCutSnapshotEndsWithoutError(t *testing.T) {
	bundle := anyBundle(t)
	node := start(t, func(*talosnode.Options) {})
	configure(t, node, bundle, v1alpha1.RoleControlPlane)
	require.NoError(t, session(t, node, bundle, machine.RoleAdmin).Bootstrap(timeoutContext(t)))

	client := session(t, node, bundle, machine.RoleOperator)
	var snapshot bytes.Buffer
	require.NoError(t, backup.Copy(timeoutContext(t), &snapshot, client.EtcdSnapshot))
	assert.Equal(t, node.EtcdSnapshot(), snapshot.Bytes())

	err := session(t, node, bundle, machine.RoleReader).EtcdSnapshot(timeoutContext(t), io.Discard)
	assert.Equal(t, nodeerror.Denied, nodeerror.ClassOf(err))

	inject(t, node, talosnode.FaultCutSnapshot)
	assert.NoError(t, client.EtcdSnapshot(timeoutContext(t), io.Discard))
	assert.ErrorIs(t, backup.Copy(timeoutContext(t), io.Discard, client.EtcdSnapshot), backup.ErrIncomplete)
}

// The response to Bootstrap does not mean that etcd has the data (omni#3300).
//
// Req: L-07
func TestRecoveryFollowsTheResponse(t *testing.T) {
	bundle := anyBundle(t)
	snapshot := backuptest.Complete(strings.Repeat("etcd", 10_000))
	recoverAfter := func(delay time.Duration) *talosnode.Node {
		node := start(t, func(o *talosnode.Options) { o.EtcdJoin = delay })
		configure(t, node, bundle, v1alpha1.RoleControlPlane)
		admin := apidClient(t, node, bundle, role.Admin)
		_, err := admin.EtcdRecover(timeoutContext(t), bytes.NewReader(snapshot))
		require.NoError(t, err)
		require.NoError(t, admin.Bootstrap(timeoutContext(t), &machineapi.BootstrapRequest{RecoverEtcd: true}))

		return node
	}

	node := recoverAfter(time.Millisecond)
	patiently.For(t, "the restored data", func() bool { return bytes.Equal(snapshot, node.EtcdSnapshot()) })

	node = recoverAfter(time.Hour)
	require.NoError(t, node.PowerCycle())
	waitRunning(t, node)
	assert.Nil(t, node.EtcdSnapshot())
}
