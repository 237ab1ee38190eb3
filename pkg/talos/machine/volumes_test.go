package machine

import (
	"fmt"
	"testing"

	cosiv1alpha1 "github.com/cosi-project/runtime/api/v1alpha1"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

func volume(label string, kind block.VolumeType, phase block.VolumePhase, location string) *block.VolumeStatus {
	status := block.NewVolumeStatus(block.NamespaceName, label)
	*status.TypedSpec() = block.VolumeStatusSpec{Type: kind, Phase: phase, Location: location}
	return status
}

// erasedBy returns the labels that a reset erases on a node.
func erasedBy(t *testing.T, n *node) ([]string, error) {
	var erased []string
	n.reset = func(request *machineapi.ResetRequest) {
		for _, partition := range request.GetSystemPartitionsToWipe() {
			assert.True(t, partition.GetWipe(), partition.GetLabel())
			erased = append(erased, partition.GetLabel())
		}
	}
	err := n.session(t, Access{Bundle: theCluster(), Role: RoleAdmin}).Reset(t.Context())
	return erased, err
}

// Req: L-13
func TestResetErasesEachSystemPartition(t *testing.T) {
	labels := []string{"ETCD", "CRI", "KUBELET", "LOG"}
	for partitions := range 1 << len(labels) {
		n := newNode(t, theCluster())
		n.put(t, volume("META", block.VolumeTypePartition, block.VolumePhaseReady, "/dev/sda2"),
			volume("u-data", block.VolumeTypePartition, block.VolumePhaseReady, "/dev/sdb9"))
		var want []string
		for i, label := range labels {
			switch {
			case partitions&(1<<i) != 0:
				// A partition that cannot be unlocked has data too.
				phase := []block.VolumePhase{block.VolumePhaseReady, block.VolumePhaseFailed}[i%2]
				n.put(t, volume(label, block.VolumeTypePartition, phase, fmt.Sprint("/dev/sdb", i+1)))
				want = append(want, label)
			case partitions%3 == 0:
				n.put(t, volume(label, block.VolumeTypeDirectory, block.VolumePhaseReady, ""))
			case partitions%3 == 1:
				n.put(t, volume(label, block.VolumeTypePartition, block.VolumePhaseFailed, ""))
			}
		}
		erased, err := erasedBy(t, n)
		require.NoError(t, err)
		assert.Equal(t, append(want, "EPHEMERAL", "STATE"), erased)
	}
}

// Req: L-13
func TestResetOfUnknownVolumesErasesNothing(t *testing.T) {
	searching := newNode(t, theCluster())
	searching.put(t, volume("ETCD", block.VolumeTypePartition, block.VolumePhaseWaiting, ""))
	erased, err := erasedBy(t, searching)
	assert.Equal(t, nodeerror.Busy, nodeerror.ClassOf(err))
	assert.Empty(t, erased)

	unreadable := newNode(t, theCluster())
	unreadable.put(t, volume("LOG", block.VolumeTypePartition, block.VolumePhaseReady, "/dev/sda7"))
	unreadable.tamper = func(answer any) {
		if response, ok := answer.(*cosiv1alpha1.GetResponse); ok {
			response.Resource.Spec.ProtoSpec = []byte{0xff}
		}
	}
	erased, err = erasedBy(t, unreadable)
	assert.Error(t, err)
	assert.Empty(t, erased)
}

// Req: L-13, T-18a
func TestUnmountedEtcdPartitionIsNoNewEtcd(t *testing.T) {
	n := newNode(t, theCluster())
	n.list = func(send func(*machineapi.FileInfo)) error {
		send(&machineapi.FileInfo{RelativeName: "."})
		return nil
	}
	n.put(t, volume("ETCD", block.VolumeTypePartition, block.VolumePhaseReady, "/dev/sda5"))
	session := n.session(t, Access{Bundle: theCluster(), Role: RoleReader})
	_, err := session.EtcdMembers(t.Context())
	assert.Equal(t, nodeerror.NodeError, nodeerror.ClassOf(err))

	n.put(t, block.NewMountStatus(block.NamespaceName, "ETCD"))
	_, err = session.EtcdMembers(t.Context())
	assert.Equal(t, nodeerror.NotBootstrapped, nodeerror.ClassOf(err))
}

// Req: T-22
func TestStatusHasOnlyFailedVolumes(t *testing.T) {
	n := newNode(t, theCluster())
	for label, phase := range map[string]block.VolumePhase{
		"u-history": block.VolumePhaseFailed, "u-logs": block.VolumePhaseWaiting, "u-cache": block.VolumePhaseReady,
		"r-raw": block.VolumePhaseFailed,
	} {
		status := volume(label, block.VolumeTypePartition, phase, "")
		status.TypedSpec().ErrorMessage = "no disks\x1b matched"
		n.put(t, status)
	}
	status, err := n.session(t, Access{Bundle: theCluster(), Role: RoleReader}).Status(t.Context())
	require.NoError(t, err)
	assert.Equal(t, map[string]string{"u-history": "no disks matched", "r-raw": "no disks matched"}, status.VolumeErrors)
}

// Req: L-10
func TestStatusHasSlotsOfFailedKeys(t *testing.T) {
	n := newNode(t, theCluster())
	encrypted := volume("r-osd", block.VolumeTypePartition, block.VolumePhaseReady, "/dev/sdb1")
	encrypted.TypedSpec().EncryptionFailedSyncs = []string{
		"error adding key slot 1 *keys.TPMKeyHandler: no such file", "error updating key slot 12 *keys.KMSKeyHandler: timeout", "other",
	}
	n.put(t, encrypted)
	status, err := n.session(t, Access{Bundle: theCluster(), Role: RoleReader}).Status(t.Context())
	require.NoError(t, err)
	assert.Equal(t, map[string][]int{"r-osd": {1, 12}}, status.FailedKeySlots)
}
