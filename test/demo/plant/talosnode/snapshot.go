package talosnode

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// snapshotChunk is the size of the messages in which Talos sends a snapshot.
const snapshotChunk = 1024

// withChecksum returns a database followed by its SHA-256, as etcd sends it.
func withChecksum(database []byte) []byte {
	sum := sha256.Sum256(database)

	return slices.Concat(database, sum[:])
}

// EtcdSnapshot returns the data of the node's etcd, or nil if the node is no member. Until SetEtcdSnapshot, they are zeros with a valid
// checksum.
func (n *Node) EtcdSnapshot() []byte {
	t := n.options.Trustd

	t.mu.Lock()
	defer t.mu.Unlock()

	switch e := t.members[n]; {
	case e == nil:
		return nil
	case e.snapshot == nil:
		return withChecksum(make([]byte, 4*snapshotChunk))
	default:
		return bytes.Clone(e.snapshot)
	}
}

// SetEtcdSnapshot sets the data of the node's etcd for all its members, for example to the snapshot of a real etcd.
func (n *Node) SetEtcdSnapshot(snapshot []byte) {
	t := n.options.Trustd

	t.mu.Lock()
	defer t.mu.Unlock()

	if e := t.members[n]; e != nil {
		e.snapshot = bytes.Clone(snapshot)
	}
}

// EtcdSnapshot sends a snapshot. With FaultCutSnapshot it ends early and reports no error: Talos only logs a failed read.
func (a *apidAPI) EtcdSnapshot(_ *machineapi.EtcdSnapshotRequest, stream machineapi.MachineService_EtcdSnapshotServer) error {
	// The local member needs no quorum for a snapshot.
	if _, err := a.node.etcdStatus(); err != nil {
		return err
	}

	snapshot := a.node.EtcdSnapshot()
	if a.node.Fault() == FaultCutSnapshot {
		snapshot = snapshot[:len(snapshot)/2]
	}

	for chunk := range slices.Chunk(snapshot, snapshotChunk) {
		if err := stream.Send(&common.Data{Bytes: chunk}); err != nil {
			return err
		}
	}

	return nil
}

// EtcdRecover only stores a snapshot for a later Bootstrap. It checks nothing.
func (a *apidAPI) EtcdRecover(stream machineapi.MachineService_EtcdRecoverServer) error {
	var snapshot []byte

	for {
		data, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}

		if err != nil {
			return err
		}

		snapshot = append(snapshot, data.GetBytes()...)
	}

	if err := a.node.storeRecovery(snapshot); err != nil {
		return err
	}

	return stream.SendAndClose(&machineapi.EtcdRecoverResponse{Messages: []*machineapi.EtcdRecover{{}}})
}

func (n *Node) storeRecovery(snapshot []byte) error {
	n.mu.Lock()
	defer n.mu.Unlock()

	if !n.system.booted {
		return status.Error(codes.FailedPrecondition, "etcd service is not ready for recovery yet")
	}

	if err := n.controlPlaneLocked("etcd recover"); err != nil {
		return err
	}

	n.recovery = snapshot

	return nil
}

// recoverLocked starts an etcd from the stored snapshot. As in Talos, that happens after the response to Bootstrap. So the client learns
// nothing of a damaged snapshot, and a reboot meanwhile loses the request.
func (n *Node) recoverLocked() {
	life := n.life

	n.goLocked(func() {
		if !sleep(life, n.options.EtcdJoin) {
			return
		}

		n.mu.Lock()
		defer n.mu.Unlock()

		database := n.recovery[:max(len(n.recovery)-sha256.Size, 0)]
		if life.Err() != nil || n.options.Trustd.isMember(n) || !bytes.Equal(n.recovery, withChecksum(database)) {
			n.logf("cannot recover etcd")

			return
		}

		n.startEtcdLocked()
		n.SetEtcdSnapshot(n.recovery)
		n.recovery = nil
	})
}
