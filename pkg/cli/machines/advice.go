package machines

import (
	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// approvalAdvice names the flags and commands that solve the server's objections to an approval.
func approvalAdvice(machine *v1alpha1.TalosMachine) frontend.AdviceByCause {
	const readFingerprint = "Read the fingerprint on the console, in the last line \"server certificate issued\", and add --fingerprint."
	chooseDisk := "Choose one disk with --install-disk or --install-disk-selector. It will be erased, unless it already has Talos." +
		listDisks(frontend.HardwareOf(machine).Disks)
	if v1alpha1.KeepsConfiguration(machine) {
		chooseDisk = "The machine is installed. Omit --install-disk and --install-disk-selector, or erase it first."
	}
	name := machinename.Of(machine)
	return frontend.AdviceByCause{
		"spec.install":                     chooseDisk,
		v1alpha1.ReasonInstallDiskNotFound: chooseDisk,
		v1alpha1.ReasonRoleDiskNotFound:    "To change it: kubectl -n " + machine.Namespace + " edit talosmachine " + machine.Name,
		v1alpha1.ReasonNoMatchingInstaller: "Then run the command again. After a reboot, wait until discovery has seen the machine.",

		"spec.trust": readFingerprint + " To go without it, add --accept-unverified-fingerprint. This is recorded.",
		v1alpha1.ReasonFingerprintMismatch: "Another machine may respond at this address, or the fingerprint is out of date: " +
			"it changes when the machine starts, sets its clock or gets another address, and every 12 hours. " + readFingerprint +
			" If it still differs after a minute, find out which machine responds.",

		"spec.approved": "To approve it anyway, withdraw the rejection first: " +
			prose.PluginCommand(machine.Namespace, "machine withdraw", name),
		v1alpha1.ReasonSharedHardwareNotAccepted: "Compare both machines. To approve it anyway, add --accept-shared-hardware. " +
			"To reject it: " + prose.PluginCommand(machine.Namespace, "machine reject", name, "--reason TEXT"),
		string(v1alpha1.CauseMachineTerminating): "After the deletion, discovery finds it again: " +
			prose.PluginCommand(machine.Namespace, "machine list --pending"),
	}
}
