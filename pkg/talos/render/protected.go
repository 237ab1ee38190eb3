package render

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// protectedIn returns the settings that patches must not change, because they make the machine a member of its cluster, or because the
// approver decided them. It includes all spellings, so a document cannot override a protected field of the main document.
func protectedIn(settings []setting.Located, machine *v1alpha1.TalosMachineSpec) []setting.Located {
	// machine.install.disk is not protected if there is a disk selector, because Talos then ignores it.
	hasSelector := slices.ContainsFunc(settings, func(s setting.Located) bool {
		return strings.HasPrefix(s.Path, "machine.install.diskSelector.")
	})
	return slices.DeleteFunc(slices.Clone(settings), func(s setting.Located) bool {
		isIgnoredDisk := hasSelector && s.Path == "machine.install.disk"
		if s.Null || isIgnoredDisk {
			return true
		}
		source := s.Field().Decisions().DecidedBy
		leftToPatches := source == kinds.Install && patchesDecideInstall(machine)
		return source == "" || leftToPatches
	})
}

// checkProtected checks that two configurations have the same protected settings.
func checkProtected(before, after []setting.Located, machine *v1alpha1.TalosMachineSpec) error {
	before = protectedIn(before, machine)
	after = protectedIn(after, machine)
	onlyBefore := addedSettings(after, before)
	onlyAfter := addedSettings(before, after)

	changed := slices.Concat(onlyBefore, onlyAfter)
	if len(changed) == 0 {
		return nil
	}
	return fmt.Errorf("must not change %s, which %s decides", changed[0].Shown(), changed[0].Field().Decisions().DecidedBy)
}

// checkKubelet refuses settings with which the kubelet would register its Node with other values than the approved ones. Talos does not
// correct a label or a taint that it has not set.
func checkKubelet(settings []setting.Located, machine *v1alpha1.TalosMachineSpec) error {
	hostname := ptr.Deref(machine.Network, v1alpha1.MachineNetwork{}).Hostname
	isApprovedLabel := func(label string) bool {
		key, _, _ := strings.Cut(label, "=")
		_, ok := machine.NodeLabels[strings.TrimSpace(key)]
		return ok
	}
	for _, s := range settings {
		field := s.Field()
		isFlag := func(name string) bool {
			return field.Kind == k8s.KubeletConfig && strings.HasPrefix(field.Path+".", "extraArgs."+name+".")
		}
		// A patch can put the beginning of a flag's value into its key, as in "node-labels=a". Check that part too.
		_, valueInKey, _ := strings.Cut(s.Path, "=")
		isTaintKey := field.Kind == k8s.KubeletConfig && field.Path == "config.registerWithTaints.key"
		setsApprovedTaint := isTaintKey &&
			slices.ContainsFunc(machine.NodeTaints, func(taint v1alpha1.NodeTaint) bool { return taint.Key == s.Value })
		replacesTaints := isFlag("register-with-taints") && len(machine.NodeTaints) > 0
		otherHostname := hostname != "" && valueInKey+s.Value != hostname
		var overriddenField string
		switch {
		case isFlag("hostname-override") && otherHostname:
			overriddenField = "spec.network"
		case replacesTaints || setsApprovedTaint:
			overriddenField = "spec.nodeTaints"
		case isFlag("node-labels") && slices.ContainsFunc(strings.Split(valueInKey+","+s.Value, ","), isApprovedLabel):
			overriddenField = "spec.nodeLabels"
		default:
			continue
		}
		return fmt.Errorf("must not set %s, which overrides the machine's %s", s.Shown(), overriddenField)
	}
	return nil
}

// isNew reports whether a machine has reported its boot medium, and waits for its first configuration.
func isNew(machine *v1alpha1.TalosMachine) bool {
	return MediumOf(machine) != nil && !v1alpha1.KeepsConfiguration(machine)
}

// checkStarts refuses settings with which a machine's Talos does not start a program. The plan of an upgrade checks the next Talos.
func checkStarts(summary Summary, in Input, contract *config.VersionContract) error {
	talos := in.Machine.Status.TalosVersion
	if isNew(in.Machine) {
		talos = talosOf(&in.Cluster.Spec, in.Machine)
	}
	for _, change := range summary.talosChanges {
		// A change applies from its version of Talos on. Talos is at least as new as the contract, which helps if its version is unknown.
		if change.Fatal && change.minor <= max(MinorOf(talos), uint(contract.Minor)) {
			return unquotedError{errors.New(change.Text)}
		}
	}
	return nil
}

// checkKnown checks that a minor version of Talos knows all kinds and fields. Otherwise it refuses the configuration, or does not boot.
func checkKnown(settings []setting.Located, minor int) error {
	for _, s := range settings {
		if since := s.Field().Decisions().Since; since > minor {
			return fmt.Errorf("%s needs Talos v1.%d, but the machine has v1.%d. Upgrade Talos first%s",
				s.Shown(), since, minor, orOldField(s))
		}
	}
	return nil
}

// orOldField returns the advice to use the main document, or "" if that has no such settings.
func orOldField(s setting.Located) string {
	entry := kinds.EntryOf(s.Field().Kind)
	// Give no such advice for a field that Talos has added later than its kind of document.
	if len(entry.Replaces) == 0 || s.Field().Decisions().Since != entry.Since {
		return ""
	}
	return ", or use " + entry.Replaces[0].Old
}

// oldestTalos returns the minor version of the oldest Talos that reads a machine's configuration. A new machine reads it with the Talos of
// its boot medium, and then with the installed one. Other checks refuse a Talos that is older than the contract.
func oldestTalos(in Input, contract *config.VersionContract) int {
	minorOf := func(version string) int {
		if parsed, err := config.ParseContractFromVersion(version); err == nil {
			return max(parsed.Minor, contract.Minor)
		}
		return contract.Minor
	}
	medium := MediumOf(in.Machine)
	running := in.Machine.Status.TalosVersion
	// An adopted machine installs nothing, so its running version counts. If only its boot medium is known, treat it like other machines.
	// If neither is known, assume the newest version. That is safe, because the machine gets no configuration before it has reported its
	// version.
	onlyMediumKnown := running == "" && medium != nil
	if in.Machine.Spec.Trust.HasMode(v1alpha1.TrustAdopt) && !onlyMediumKnown {
		return minorOf(cmp.Or(running, newestContract.String()))
	}
	minor := minorOf(talosOf(&in.Cluster.Spec, in.Machine))
	if medium != nil && !v1alpha1.IsConfigured(in.Machine) {
		minor = min(minor, minorOf(medium.TalosVersion))
	}
	return minor
}
