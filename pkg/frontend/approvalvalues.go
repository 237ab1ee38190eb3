package frontend

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// ApprovalValues has the values that an approver chooses.
type ApprovalValues struct {
	Role     talos.MachineRole
	Labels   map[string]string
	Taints   []talos.NodeTaint
	Hostname string
	Install  *talos.MachineInstall

	Fingerprint      string
	AcceptUnverified bool
	AcceptShared     bool

	// Inherited has the settings of a machine that is replaced. The other values apply after them.
	Inherited *talos.TalosMachineSpec
}

// Check checks the role, the host name and the path of the disk, without the server.
func (v ApprovalValues) Check() error {
	knownRole := v.Role == talos.RoleWorker || v.Role == talos.RoleControlPlane
	namesDisk := v.Install != nil && v.Install.Disk != ""
	switch {
	case v.Role != "" && !knownRole:
		return NewError(fmt.Sprintf("--role %q is not a role", v.Role), "Use --role worker or --role controlplane.")
	case v.Hostname != "" && len(validation.IsDNS1123Subdomain(v.Hostname)) > 0:
		return NewError(
			fmt.Sprintf("%q is not a host name: use only lower-case letters, digits, hyphens and dots", v.Hostname),
			"Correct --hostname.",
		)
	case namesDisk && !strings.HasPrefix(v.Install.Disk, "/dev/"):
		return NewError(fmt.Sprintf("--install-disk %q is not the path of a disk", v.Install.Disk), "Use a path such as /dev/sda.")
	}
	return nil
}

// ApplyTo returns an approved copy of a machine. Empty values keep the stored settings, with one exception. A first approval resets
// unverified trust and acceptSharedHardware, because only the approver may accept these risks, not the author of the manifest.
func (v ApprovalValues) ApplyTo(stored *talos.TalosMachine) *talos.TalosMachine {
	machine := stored.DeepCopy()
	spec := &machine.Spec
	spec.Approved = new(true)
	if inherited := v.Inherited.DeepCopy(); inherited != nil {
		spec.NodeLabels = inherited.NodeLabels
		spec.NodeTaints = inherited.NodeTaints
		spec.Network = inherited.Network
		spec.DiskRoles = inherited.DiskRoles
	}
	spec.Role = cmp.Or(v.Role, spec.Role)
	for key, value := range v.Labels {
		if spec.NodeLabels == nil {
			spec.NodeLabels = map[string]string{}
		}
		spec.NodeLabels[key] = value
	}
	v.applyTaints(spec, stored)
	if v.Hostname != "" {
		spec.Network = cmp.Or(spec.Network, &talos.MachineNetwork{})
		spec.Network.Hostname = v.Hostname
	}
	// For another disk, replace all install settings, because a choice to wipe the old disk must not carry over.
	if v.Install != nil && !talos.SameDiskChoice(v.Install, spec.Install) {
		spec.Install = v.Install.DeepCopy()
	}
	if !talos.IsApproved(stored) {
		resetAcceptedRisks(spec)
	}
	v.applyAcceptedRisks(spec)
	return machine
}

// applyTaints adds the approver's taints to spec.
func (v ApprovalValues) applyTaints(spec *talos.TalosMachineSpec, stored *talos.TalosMachine) {
	for _, taint := range v.Taints {
		// Replace a taint with the same key, because Talos keeps only one for each key.
		spec.NodeTaints = slices.DeleteFunc(spec.NodeTaints, func(old talos.NodeTaint) bool { return old.Key == taint.Key })
		spec.NodeTaints = append(spec.NodeTaints, taint)
	}
	// If only the order differs, keep the stored order, so that the spec does not count as changed.
	if sameTaints(spec.NodeTaints, stored.Spec.NodeTaints) {
		spec.NodeTaints = stored.DeepCopy().Spec.NodeTaints
	}
}

// applyAcceptedRisks sets how the machine's identity is verified, and whether it may share a serial number or MAC address with another
// machine.
func (v ApprovalValues) applyAcceptedRisks(spec *talos.TalosMachineSpec) {
	switch {
	case v.Fingerprint != "":
		unchanged := spec.Trust.HasMode(talos.TrustFingerprint) && sameFingerprint(v.Fingerprint, spec.Trust.Fingerprint)
		if !unchanged {
			spec.Trust = talos.NewFingerprintTrust(v.Fingerprint)
		}
	case v.AcceptUnverified:
		spec.Trust = &talos.MachineTrust{Mode: talos.TrustUnverified}
	}
	if v.AcceptShared {
		spec.AcceptSharedHardware = true
	}
}

// resetAcceptedRisks removes the risks that only the manifest has accepted.
func resetAcceptedRisks(spec *talos.TalosMachineSpec) {
	if spec.Trust.HasMode(talos.TrustUnverified) {
		spec.Trust = nil
	}
	spec.AcceptSharedHardware = false
}

func sameTaints(a, b []talos.NodeTaint) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(taint talos.NodeTaint) bool { return !slices.Contains(b, taint) })
}

// sameFingerprint compares decoded fingerprints.
func sameFingerprint(a, b string) bool {
	decodedA, errA := DecodeFingerprint(a)
	decodedB, errB := DecodeFingerprint(b)
	bothValid := errA == nil && errB == nil
	return bothValid && slices.Equal(decodedA, decodedB)
}

// DecodeFingerprint returns the bytes of a fingerprint.
func DecodeFingerprint(text string) ([]byte, error) {
	const sha256Bytes = 32
	decoded, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text))
	if err != nil || len(decoded) != sha256Bytes {
		return nil, fmt.Errorf("%q is not the base64 form of a SHA-256 (44 characters, the last one =)", text)
	}
	return decoded, nil
}
