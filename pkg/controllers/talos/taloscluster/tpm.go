package taloscluster

import (
	"slices"
	"strings"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// At each boot, Talos opens all volumes that have a TPM key, and then locks the TPM. Newer versions start containerd only after that. So
// one failed volume leaves the machine without the kubelet, etcd and pods. This file keeps a working machine from such a boot.

// waitsForTPMSince is the first Talos that starts containerd only after it has locked the TPM.
const waitsForTPMSince = "v1.14.9"

// volumeBlocker returns a blocker if a machine would start no pod after its reboot or upgrade, or nil.
func (s *observedState) volumeBlocker(m *member, op *v1alpha1.MachineOperation) *v1alpha1.Blocker {
	talos := m.version()
	reason := v1alpha1.ReasonOperationUnsafe
	if op.Upgrade != nil {
		talos = op.Upgrade.TalosVersion
		reason = v1alpha1.ReasonCannotUpgrade
	}
	// A machine whose boot already waits for a volume has no pods to lose, and a reboot may bring its disk back.
	mayRepair := op.Upgrade == nil && m.reported.Stage == machine.StageBooting && len(m.failedTPMVolumes(m.running.summary)) > 0
	if cause := s.whyNoPodStarts(m, talos, op.Change != nil); cause != "" && !mayRepair {
		return new(newBlocker(reason, m.BlockerObject(), cause))
	}
	return nil
}

// whyNoPodStarts returns why a machine would start no pod if it booted a version of Talos, or "". withChange is true if the reboot gives
// the machine its desired configuration.
func (s *observedState) whyNoPodStarts(m *member, talos string, withChange bool) string {
	if !render.IsAtLeast(talos, waitsForTPMSince) {
		return ""
	}
	next := m.desired.summary
	if withChange {
		if cause := s.whyNewTPMVolumeFails(m); cause != "" {
			return "Talos " + talos + " would start no pod: " + notice.Redacted(cause, s.bundle)
		}
	}
	switch {
	case withChange || m.running.hash == "":
	case m.running.staged != nil:
		next = render.Summarize(m.running.staged)
	default:
		next = m.running.summary
	}
	failed := m.failedTPMVolumes(next)
	if len(failed) == 0 {
		return ""
	}
	advice := "Repair its disk, or remove the volume from the configuration and reboot"
	if m.desired.hash != "" && len(m.failedTPMVolumes(m.desired.summary)) == 0 {
		advice = "To remove the volume, reboot with the changed configuration: " + s.command("machine reboot "+m.title())
	}
	return "Talos " + talos + " starts no pod at a boot while a volume with a TPM key has failed: " +
		notice.Redacted(shortlist.Join(failed, maxNamed), s.bundle) + ". " + advice
}

// whyNewTPMVolumeFails returns why Talos could not create a volume with a TPM key that only the desired configuration has, or "".
func (s *observedState) whyNewTPMVolumeFails(m *member) string {
	var added []string
	for volume, keys := range m.desired.summary.VolumeKeys {
		if render.HasTPMKey(keys) && m.running.summary.VolumeKeys[volume] == nil {
			added = append(added, volume)
		}
	}
	switch {
	case len(added) == 0:
		return ""
	case m.reported.LacksTPMPolicy:
		return "a new volume has a TPM key, which needs an image for Secure Boot. Give the volume another key"
	}
	return s.volumeChange(m, m.running.config).CheckEncrypted(m.hardware, m.reported.SecureBoot, added)
}

// failedTPMVolumes returns the failed volumes that have a TPM key in a configuration.
func (m *member) failedTPMVolumes(config render.Summary) []string {
	var failed []string
	for volume, cause := range m.reported.VolumeErrors {
		// A volume that was added after the boot finds the TPM locked, and needs the reboot.
		needsReboot := strings.Contains(cause, "a reboot might be required") && !m.reported.LacksTPMPolicy
		if render.HasTPMKey(config.VolumeKeys[volume]) && !needsReboot {
			failed = append(failed, volume)
		}
	}
	slices.Sort(failed)
	return failed
}
