package taloscluster

import (
	"maps"
	"slices"

	"github.com/siderolabs/gen/xslices"
	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// storedKeys returns the keys that each encrypted volume has on its disk. Those of the running configuration are there, because a change
// of keys needs a reboot. But Talos may have failed to store some, for example without a TPM.
func (m *member) storedKeys() map[string][]render.VolumeKey {
	configured := m.running.summary.VolumeKeys
	if m.running.hash == "" {
		configured = m.desired.summary.VolumeKeys
	}
	stored := map[string][]render.VolumeKey{}
	for volume, keys := range configured {
		failed := m.reported.FailedKeySlots[volume]
		stored[volume] = xslices.Filter(keys, func(key render.VolumeKey) bool { return !slices.Contains(failed, key.Slot) })
	}
	return stored
}

// checkStoredKeyStays refuses a change that may keep only keys that Talos has not stored. Package effect checks all other changes.
func checkStoredKeyStays(s *observedState, m *member) string {
	stored := m.storedKeys()
	for _, volume := range slices.Sorted(maps.Keys(stored)) {
		wanted := m.desired.summary.VolumeKeys[volume]
		isRemoved := func(key render.VolumeKey) bool { return !slices.Contains(wanted, key) }
		_, failed := m.reported.VolumeErrors[volume]
		switch {
		case failed && len(wanted) > 0 && slices.ContainsFunc(stored[volume], isRemoved):
			return notice.Redacted("the configuration is not sent: the volume "+volume+" has failed, so it is unknown which keys it has. "+
				"Keep all keys until it opens. To correct a wrong key, remove the volume, reboot, and add it again", s.bundle)
		case len(m.reported.FailedKeySlots[volume]) > 0 && render.LosesAllKeys(stored[volume], wanted):
			return notice.Redacted("the configuration is not sent: Talos has failed to store a key of the volume "+volume+
				", and no other key stays. Keep the old key, add one that works, and reboot", s.bundle)
		}
	}
	return ""
}

// whyResetLocksVolumes returns which volumes a reset would leave without a usable key, or "".
func (s *observedState) whyResetLocksVolumes(m *member) string {
	var locked []string
	for volume, keys := range m.storedKeys() {
		erased := volume == constants.EphemeralPartitionLabel || slices.Contains(config.PromotableSystemVolumeNames, volume)
		lockedKeys := len(xslices.Filter(keys, func(key render.VolumeKey) bool { return key.LockedToState }))
		// Talos stores no key on a volume that it cannot open, so a later key may be missing there.
		_, failed := m.reported.VolumeErrors[volume]
		if !erased && (lockedKeys == len(keys) || failed && lockedKeys > 0) {
			locked = append(locked, volume)
		}
	}
	slices.Sort(locked)
	return unless(len(locked) == 0, "no key would open %s again: each stored key has lockToState, and a reset erases its salt. "+
		"Add a passphrase without lockToState, or remove the volume to give up its data. Then reboot, with its disk connected",
		notice.Redacted(shortlist.Join(locked, maxNamed), s.bundle))
}
