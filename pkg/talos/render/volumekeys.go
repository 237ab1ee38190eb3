package render

import (
	"errors"
	"slices"

	"github.com/siderolabs/gen/xslices"
	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/block"
	"github.com/siderolabs/talos/pkg/machinery/constants"
)

// Talos opens an encrypted volume at each boot, and tries each configured key only in its own slot. If one fits, it stores the other keys
// on the disk, and deletes those that the configuration no longer has.

// VolumeKey has the values that decide whether a key opens its volume. The options of a TPM key apply only when Talos stores it.
type VolumeKey struct {
	Slot int
	// LockedToState is true if the key needs a random salt from the partition STATE.
	LockedToState bool
	// source is the type of the key, with its passphrase or its server.
	source string
}

const tpmSource = "tpm"

// VolumeID returns Talos's name for the volume of a document, such as u-history.
func VolumeID(kind, name string) string {
	return map[string]string{
		block.UserVolumeConfigKind: constants.UserVolumePrefix,
		block.RawVolumeConfigKind:  constants.RawVolumePrefix,
		block.SwapVolumeConfigKind: constants.SwapVolumePrefix,
	}[kind] + name
}

// HasTPMKey reports whether Talos needs the TPM for a volume with these keys.
func HasTPMKey(keys []VolumeKey) bool {
	return slices.ContainsFunc(keys, func(key VolumeKey) bool { return key.source == tpmSource })
}

// LosesAllKeys reports whether a volume stays encrypted, but keeps none of its keys.
func LosesAllKeys(before, after []VolumeKey) bool {
	stays := func(key VolumeKey) bool { return slices.Contains(after, key) }
	return len(before) > 0 && len(after) > 0 && !slices.ContainsFunc(before, stays)
}

// volumeKeysOf returns the keys of each encrypted volume that has its own document, by VolumeID.
func volumeKeysOf(documents []config.Document) map[string][]VolumeKey {
	keys := map[string][]VolumeKey{}
	for _, document := range documents {
		volume, ok := document.(interface {
			Name() string
			Encryption() config.EncryptionConfig
		})
		if ok && volume.Encryption() != nil {
			keys[VolumeID(document.Kind(), volume.Name())] = xslices.Map(volume.Encryption().Keys(), newVolumeKey)
		}
	}
	return keys
}

// newVolumeKey follows the order in which Talos chooses if a key has several types.
func newVolumeKey(key config.EncryptionKey) VolumeKey {
	source := tpmSource
	switch {
	case key.Static() != nil:
		source = "static " + string(key.Static().Key())
	case key.NodeID() != nil:
		source = "nodeID"
	case key.KMS() != nil:
		source = "kms " + key.KMS().Endpoint()
	}
	return VolumeKey{Slot: key.Slot(), LockedToState: key.LockToSTATE(), source: source}
}

// checkStateKeys refuses a passphrase for STATE. Talos copies the encryption settings of STATE to the partition META, in clear text.
func checkStateKeys(c config.Config) error {
	const state = constants.StatePartitionLabel
	volume, _ := c.Volumes().ByName(state)
	isStatic := func(key config.EncryptionKey) bool { return key.Static() != nil }
	for _, encryption := range []config.EncryptionConfig{volume.Encryption(), c.Machine().SystemDiskEncryption().Get(state)} {
		if encryption != nil && slices.ContainsFunc(encryption.Keys(), isStatic) {
			return secretFreeError{errors.New("STATE must not have a static key: Talos stores its passphrase on the disk in clear text. " +
				"Use tpm, kms or nodeID. If running machines share the patch, replace the setting in a patch of this machine, " +
				"after $patch: delete")}
		}
	}
	return nil
}
