package talosnode

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
)

// OpenKeySlots returns the used key slots of an encrypted user volume, such as u-history, or nil if the node has not opened it.
func (n *Node) OpenKeySlots(id string) []int {
	n.mu.Lock()
	defer n.mu.Unlock()

	if _, isOpen := n.system.failedSyncs[id]; !isOpen {
		return nil
	}

	return slices.Sorted(maps.Keys(n.partitions[id].slots))
}

// openUserVolumeLocked opens an encrypted user volume, once in each boot. Like Talos, it tries each key only in its own slot. If one fits,
// it stores the other keys, and deletes the remaining slots. A key that cannot be stored does not fail the volume.
func (n *Node) openUserVolumeLocked(id string, encryption config.EncryptionConfig) error {
	p := n.partitions[id]
	if p.encrypted != (encryption != nil) {
		return errors.New("block dev type mismatch")
	}

	if _, isOpen := n.system.failedSyncs[id]; isOpen || encryption == nil {
		return nil
	}

	fits := func(key config.EncryptionKey) bool {
		return p.slots[key.Slot()] == n.secretOfLocked(key) && (!isTPMKey(key) || !n.system.tpmLocked && !n.hardware.NoTPM)
	}
	if len(p.slots) > 0 && !slices.ContainsFunc(encryption.Keys(), fits) {
		if n.system.tpmLocked && slices.ContainsFunc(encryption.Keys(), isTPMKey) {
			return fmt.Errorf("error opening encrypted volume: %w", errTPMLocked)
		}

		return errors.New("error opening encrypted volume: no handlers available to get encryption keys from: encryption key rejected")
	}

	var failed []string

	slots := map[int]string{}

	for _, key := range encryption.Keys() {
		if err := n.enrollKeyLocked(key); err != nil && !fits(key) {
			failed = append(failed, fmt.Sprintf("error adding key slot %d *keys.TPMKeyHandler: %s", key.Slot(), err))
		} else {
			slots[key.Slot()] = n.secretOfLocked(key)
		}
	}

	if len(p.slots) == 0 && len(failed) > 0 {
		return errors.New("error formatting and encrypting volume: " + failed[0])
	}

	p.slots = slots
	n.partitions[id] = p
	n.system.failedSyncs[id] = failed

	return nil
}

// secretOfLocked returns what a slot must have so that a key opens it.
func (n *Node) secretOfLocked(key config.EncryptionKey) string {
	secret := "tpm"

	switch {
	case key.Static() != nil:
		secret = "static " + string(key.Static().Key())
	case key.NodeID() != nil:
		secret = "node " + n.hardware.UUID
	case key.KMS() != nil:
		secret = "kms " + key.KMS().Endpoint()
	}

	if key.LockToSTATE() {
		return fmt.Sprint(secret, " salt ", n.salt)
	}

	return secret
}
