package talosrules

import (
	"encoding/base64"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"k8s.io/apimachinery/pkg/api/validate/content"
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// ValidateTalosMachine checks a new TalosMachine.
func ValidateTalosMachine(machine *talos.TalosMachine) field.ErrorList {
	path := field.NewPath("spec")
	errs := validateIdentity(machine, path.Child("identity"))
	return append(errs, validateMachineSpec(&machine.Spec, path)...)
}

// ValidateTalosMachineUpdate checks a changed TalosMachine, even if a subresource changed it. The identity is immutable: markers check
// that.
func ValidateTalosMachineUpdate(machine, _ *talos.TalosMachine) field.ErrorList {
	return validateMachineSpec(&machine.Spec, field.NewPath("spec"))
}

// ValidateTalosMachineStatusUpdate checks a changed status.
func ValidateTalosMachineStatusUpdate(machine, _ *talos.TalosMachine) field.ErrorList {
	return metavalidation.ValidateConditions(machine.Status.Conditions, field.NewPath("status", "conditions"))
}

// validateIdentity checks that the machine's name is its UUID, and that its identity has the same notation as the
// identities that discovery reads from machines. Serial number and MAC addresses are optional: discovery does not register
// such a machine, but a user can.
func validateIdentity(machine *talos.TalosMachine, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	identity := &machine.Spec.Identity

	switch {
	case identity.UUID == "":
		errs = append(errs, field.Required(path.Child("uuid"), "set the SMBIOS UUID, which is also the machine's name"))
	case !uuid.MatchString(identity.UUID):
		errs = append(errs, field.Invalid(path.Child("uuid"), identity.UUID,
			`must be a UUID in lower case, such as "4c4c4544-0042-3510-8051-b4c04f4b4c32"`))
	case machine.Name != identity.UUID:
		errs = append(errs, field.Invalid(field.NewPath("metadata", "name"), machine.Name,
			fmt.Sprintf("must equal spec.identity.uuid, which is %q", identity.UUID)))
	}

	if strings.ContainsFunc(identity.Serial, invisible) || strings.TrimSpace(identity.Serial) != identity.Serial {
		errs = append(errs,
			field.Invalid(path.Child("serial"), identity.Serial, "must not begin or end with spaces or contain invisible characters"))
	}

	macs := path.Child("macAddresses")
	for i, text := range identity.MACAddresses {
		if rule := checkMAC(text); rule != "" {
			errs = append(errs, field.Invalid(macs.Index(i), text, rule))
		} else if i > 0 && identity.MACAddresses[i-1] == text {
			errs = append(errs, field.Duplicate(macs.Index(i), text))
		}
	}
	if !slices.IsSorted(identity.MACAddresses) {
		errs = append(errs, field.Invalid(macs, identity.MACAddresses,
			"must be sorted: "+strings.Join(slices.Sorted(slices.Values(identity.MACAddresses)), ", ")))
	}
	return errs
}

// invisible reports whether a character could make a serial number look like another one or disturb a terminal.
func invisible(r rune) bool { return !unicode.IsGraphic(r) }

func validateMachineSpec(spec *talos.TalosMachineSpec, path *field.Path) field.ErrorList {
	errs := validateApproval(spec, path)

	if spec.Endpoint != "" {
		if rule := checkMachineAddress(spec.Endpoint); rule != "" {
			errs = append(errs, field.Invalid(path.Child("endpoint"), spec.Endpoint, rule))
		}
	}
	errs = append(errs, validateNodeLabels(spec, path.Child("nodeLabels"))...)
	errs = append(errs, validateNodeTaints(spec.NodeTaints, path.Child("nodeTaints"))...)
	errs = append(errs, validateInstall(spec.Install, path.Child("install"))...)
	for i := range spec.DiskRoles {
		errs = append(errs, validateDiskRole(&spec.DiskRoles[i], path.Child("diskRoles").Index(i))...)
	}
	errs = append(errs, validateNetwork(spec.Network, path.Child("network"))...)
	errs = append(errs, validateMachinePatches(spec.ConfigPatches, path.Child("configPatches"))...)
	return append(errs, validateTrust(spec.Trust, path.Child("trust"))...)
}

// validateTrust requires a fingerprint in the mode Fingerprint, and forbids one in other modes. The generated validation checks the mode.
func validateTrust(trust *talos.MachineTrust, path *field.Path) field.ErrorList {
	if trust == nil {
		return nil
	}
	path = path.Child("fingerprint")
	if trust.Mode != talos.TrustFingerprint {
		if trust.Fingerprint != "" {
			return field.ErrorList{field.Forbidden(path, "remove it, or set the mode Fingerprint")}
		}
		return nil
	}
	if trust.Fingerprint == "" {
		return field.ErrorList{field.Required(path, "the mode is Fingerprint: set the fingerprint from the machine's console")}
	}
	if raw, err := base64.StdEncoding.DecodeString(trust.Fingerprint); err != nil || len(raw) != 32 {
		return field.ErrorList{field.Invalid(path, trust.Fingerprint,
			"must be the fingerprint from the machine's console: a SHA-256 in base64, 44 characters")}
	}
	return nil
}

// validateApproval checks that an approved machine has a role and an install disk. A control plane machine receives the
// cluster's keys, so the approver must also accept its certificate.
func validateApproval(spec *talos.TalosMachineSpec, path *field.Path) field.ErrorList {
	if !ptr.Deref(spec.Approved, false) {
		return nil
	}
	var errs field.ErrorList
	if spec.Rejected != nil {
		errs = append(errs, field.Invalid(path.Child("approved"), true,
			"must not be true while spec.rejected is set: withdraw the approval, or clear spec.rejected through the approval subresource"))
	}
	if spec.Role == "" {
		errs = append(errs, field.Required(path.Child("role"), "spec.approved is true: set the role, controlplane or worker"))
	}
	// An adopted machine needs no install disk, because it already runs Talos and is never installed.
	if spec.Install == nil && !spec.Trust.HasMode(talos.TrustAdopt) {
		errs = append(errs,
			field.Required(path.Child("install"), "spec.approved is true: choose the install disk with disk or diskSelector"))
	}
	if spec.Role == talos.RoleControlPlane && spec.Trust == nil {
		errs = append(errs, field.Required(path.Child("trust"),
			"spec.approved is true and spec.role is controlplane: "+
				"set the mode Fingerprint with the fingerprint from the machine's console, or the mode Unverified"))
	}
	return errs
}

// checkMachineAddress returns the rule that an endpoint breaks, or "".
func checkMachineAddress(endpoint string) string {
	addr, err := netip.ParseAddr(endpoint)
	if err != nil {
		if _, err := netip.ParseAddrPort(endpoint); err == nil {
			return "must be an IPv4 address without a port; the port is always 50000"
		}
		return "must be an IPv4 address, such as 192.0.2.10; names are not resolved"
	}
	if rule := checkUnicast(addr); rule != "" {
		return rule
	}
	if !addr.Is4() {
		return "must be an IPv4 address; IPv6 is not supported"
	}
	return ""
}

func validateNodeLabels(spec *talos.TalosMachineSpec, path *field.Path) field.ErrorList {
	errs := metavalidation.ValidateLabels(spec.NodeLabels, path)
	for key, value := range spec.NodeLabels {
		if key == talos.MaintenanceLabel {
			errs = append(errs, field.Invalid(path.Key(key), value, "must be absent: the server sets this label when it drains the Node"))
		}
		domain, _, _ := strings.Cut(key, "/")
		restricted := domain == "node-role.kubernetes.io" || domain == "node-restriction.kubernetes.io"
		if spec.Role == talos.RoleWorker && restricted {
			errs = append(errs, field.Invalid(path.Key(key), value,
				"must be absent: a worker may not set this label itself. Set it with kubectl when the Node exists"))
		}
	}
	// Maps have no order, but messages need a stable one.
	slices.SortStableFunc(errs, func(a, b *field.Error) int { return strings.Compare(a.Error(), b.Error()) })
	return errs
}

func validateNodeTaints(taints []talos.NodeTaint, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	keys := map[string]bool{}
	for i, taint := range taints {
		key := path.Index(i).Child("key")
		if taint.Key != "" {
			errs = append(errs, metavalidation.ValidateLabelName(taint.Key, key)...)
		}
		for _, rule := range content.IsLabelValue(taint.Value) {
			errs = append(errs, field.Invalid(path.Index(i).Child("value"), taint.Value, rule))
		}
		if keys[taint.Key] {
			errs = append(errs, &field.Error{
				Type:     field.ErrorTypeDuplicate,
				Field:    key.String(),
				BadValue: taint.Key,
				Detail:   "Talos allows only one taint for each key",
			})
		}
		keys[taint.Key] = true
	}
	return errs
}
