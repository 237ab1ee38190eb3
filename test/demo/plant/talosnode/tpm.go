package talosnode

import (
	"errors"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
)

// errTPMLocked is the error for a TPM key after the boot.
var errTPMLocked = errors.New("failed to lock PCR 11, as it is in the wrong state, a reboot might be required")

// advanceTPMLocked locks the TPM for the rest of the boot, as soon as no volume can need it. Talos does that also without a TPM.
func (n *Node) advanceTPMLocked() {
	isPending := func(volume config.UserVolumeConfig) bool {
		hasTPMKey := volume.Encryption() != nil && slices.ContainsFunc(volume.Encryption().Keys(), isTPMKey)
		counts := hasTPMKey || !n.running.sincePatch(14, 8)

		return counts && n.system.volumeErrors[constants.UserVolumePrefix+volume.Name()] != nil
	}

	if n.system.mounted && !slices.ContainsFunc(n.active.UserVolumeConfigs(), isPending) {
		n.system.tpmLocked = true
	}
}

func isTPMKey(key config.EncryptionKey) bool {
	return key.Static() == nil && key.NodeID() == nil && key.KMS() == nil
}

// waitsForTPMLocked reports whether containerd waits for the lock of the TPM, and with it etcd, the kubelet and all pods.
func (n *Node) waitsForTPMLocked() bool { return n.running.sincePatch(14, 9) && !n.system.tpmLocked }

// containersMayStartLocked reports whether etcd and the kubelet have what they wait for.
func (n *Node) containersMayStartLocked() bool {
	return n.servicesMayStartLocked() && !n.waitsForTPMLocked()
}

// waitingServiceLocked returns the state of etcd or the kubelet before its first start.
func (n *Node) waitingServiceLocked() serviceState {
	if n.waitsForTPMLocked() {
		return serviceState{state: "Waiting", message: `Waiting for service "cri" to be "up"`}
	}

	return serviceWithoutTime()
}
