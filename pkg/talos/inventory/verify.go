package inventory

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/diskplan"
	"github.com/fieldplane/fieldplane/pkg/talos/identity"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
)

// Mismatch is the reason why a machine must not get its first configuration. The message contains text of the machine.
type Mismatch struct {
	Reason  string
	Message string
}

// Verify checks that the machine at an address has the approved identity, fingerprint, install disk and boot medium, and waits for a
// configuration. Read the hardware on the connection that then carries the configuration.
func Verify(machine *v1alpha1.TalosMachine, address string, read maintenance.Hardware, fingerprint string) *Mismatch {
	if id := Identity(read); !Equal(machine.Spec.Identity, id) {
		return &Mismatch{
			v1alpha1.ReasonIdentityMismatch,
			fmt.Sprintf("another machine responds at %s: %s", address, difference(machine.Spec.Identity, id)),
		}
	}
	if mismatch := verifyFingerprint(machine.Spec.Trust, address, fingerprint); mismatch != nil {
		return mismatch
	}
	if mismatch := verifyInstallDisk(machine, Plan(machine.Spec.Install, read), Disks(read)); mismatch != nil {
		return mismatch
	}
	if mismatch := verifyMedium(machine, (*v1alpha1.BootMedium)(read.BootMedium)); mismatch != nil {
		return mismatch
	}
	// Check the stage too, because a machine that has just got a configuration still responds in maintenance mode for a moment.
	switch read.Stage {
	case "", "unknown", "maintenance":
		return nil
	}
	return &Mismatch{v1alpha1.ReasonMachineBusy, fmt.Sprintf("%s is not ready for a configuration: its stage is %s", address, read.Stage)}
}

// Predict returns what Verify finds if the machine still has the hardware in its status. It skips what is unknown.
func Predict(machine *v1alpha1.TalosMachine) []*Mismatch {
	hardware := ptr.Deref(machine.Status.Hardware, v1alpha1.MachineHardware{})
	var found []*Mismatch
	if len(hardware.Disks) > 0 {
		found = append(found, verifyInstallDisk(machine, diskplan.Of(machine.Spec.Install, hardware.Disks, nil), hardware.Disks))
	}
	if hardware.Fingerprint != "" {
		found = append(found, verifyFingerprint(machine.Spec.Trust, machine.Spec.Endpoint, hardware.Fingerprint))
	}
	if hardware.BootMedium != nil {
		found = append(found, verifyMedium(machine, hardware.BootMedium))
	}
	return slices.DeleteFunc(found, func(mismatch *Mismatch) bool { return mismatch == nil })
}

func verifyFingerprint(trust *v1alpha1.MachineTrust, address, fingerprint string) *Mismatch {
	switch {
	case trust == nil, trust.Mode == v1alpha1.TrustUnverified:
	case trust.Mode == v1alpha1.TrustAdopt:
		return &Mismatch{
			v1alpha1.ReasonFingerprintMismatch,
			fmt.Sprintf("spec.trust.mode is Adopt, but %s is in maintenance mode with the fingerprint %s", address, fingerprint),
		}
	case !maintenance.SameFingerprint(trust.Fingerprint, fingerprint):
		return &Mismatch{
			v1alpha1.ReasonFingerprintMismatch,
			fmt.Sprintf("the certificate at %s has the fingerprint %s, not the accepted one", address, fingerprint),
		}
	}
	return nil
}

// difference returns how a machine differs from the approved one.
func difference(approved v1alpha1.MachineIdentity, read identity.Identity) string {
	want := FromStored(approved)
	match := identity.Compare(want, read)
	switch {
	case read.UUID == "":
		return "it has no usable UUID. To give it one, " + identity.HowToSetUUID
	case !match.UUID:
		return fmt.Sprintf("its UUID is %q", read.UUID)
	case !match.Serial:
		return fmt.Sprintf("its serial number is %q, not %q", read.Serial, want.Serial)
	default:
		return fmt.Sprintf("its MAC addresses are %v, not %v", read.MACs, want.MACs)
	}
}

// verifyInstallDisk checks that spec.install matches exactly one disk, the one at the approval. The disks may have been replaced since, and
// their paths change at every boot.
func verifyInstallDisk(machine *v1alpha1.TalosMachine, plan diskplan.Plan, disks []v1alpha1.MachineDisk) *Mismatch {
	if problem := cmp.Or(plan.Install.Problem(), plan.SystemDiskProblem()); problem != "" {
		return &Mismatch{v1alpha1.ReasonInstallDiskNotFound, problem}
	}
	disk := plan.Install.Disk()
	approved := ptr.Deref(machine.Status.Approval, v1alpha1.MachineApproval{}).InstallDisk
	if approved == nil || ptr.Equal(diskplan.Find(*approved, disks), disk) {
		return nil
	}
	return &Mismatch{v1alpha1.ReasonInstallDiskChanged, fmt.Sprintf("spec.install matches another disk than at the approval: %s, not %s",
		diskplan.Describe(*disk), diskplan.Describe(*approved))}
}

func verifyMedium(machine *v1alpha1.TalosMachine, booted *v1alpha1.BootMedium) *Mismatch {
	approved := ptr.Deref(machine.Status.Approval, v1alpha1.MachineApproval{}).BootMedium
	if approved == nil || equality.Semantic.DeepEqual(approved, booted) {
		return nil
	}
	return &Mismatch{v1alpha1.ReasonBootMediumChanged, fmt.Sprintf("the machine has booted another medium than at the approval: %s, not %s",
		DescribeMedium(booted), DescribeMedium(approved))}
}

// DescribeMedium returns all facts of a boot medium in one line. The machine supplies this text, so it is not trusted.
func DescribeMedium(medium *v1alpha1.BootMedium) string {
	if medium == nil {
		return "unknown"
	}
	secureBoot := "unknown"
	if medium.SecureBoot != nil {
		secureBoot = "off"
		if *medium.SecureBoot {
			secureBoot = "on"
		}
	}
	facts := []string{"platform " + cmp.Or(medium.Platform, "unknown"), "Secure Boot " + secureBoot}
	if medium.Schematic != "" {
		facts = append(facts, "schematic "+medium.Schematic+" of "+cmp.Or(medium.ImageFactory, "an unknown factory"))
	}
	if len(medium.Extensions) > 0 {
		facts = append(facts, "extensions "+strings.Join(medium.Extensions, ", "))
	}
	return fmt.Sprintf("Talos %s (%s)", cmp.Or(medium.TalosVersion, "unknown"), strings.Join(facts, ", "))
}
