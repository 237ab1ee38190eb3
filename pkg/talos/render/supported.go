package render

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// A patch can be valid for the Talos library in this server, and still not work with the Talos version of a machine. This file refuses such
// settings. No machine may be older than the version contract.

// isNew reports whether a machine has reported its boot medium, and waits for its first configuration.
func isNew(machine *v1alpha1.TalosMachine) bool {
	return MediumOf(machine) != nil && !v1alpha1.KeepsConfiguration(machine)
}

// checkStarts refuses settings with which the machine's Talos would not boot, or not start etcd or the API server. It checks the running
// Talos, or the one that a new machine will install. Later versions are checked when an upgrade is planned.
func checkStarts(summary Summary, in Input, contract *config.VersionContract) error {
	talos := in.Machine.Status.TalosVersion
	var booted string
	if isNew(in.Machine) {
		talos = talosOf(&in.Cluster.Spec, in.Machine)
		booted = MediumOf(in.Machine).TalosVersion
	}
	for _, change := range summary.talosChanges {
		// The contract is the lower bound if the machine's version is unknown. The Talos on the boot medium reads the configuration too.
		affected := change.affects(talos) || change.affects(contract.String()) || IsBefore(booted, change.before)
		if change.Fatal && affected {
			return secretFreeError{errors.New(change.Text)}
		}
	}
	return nil
}

// checkFlagNames refuses a flag with its own dashes. Talos adds two more, and the program then does not start.
func checkFlagNames(settings []setting.Located) error {
	for _, s := range settings {
		if strings.Contains(s.Field().Path, "extraArgs.-") {
			return fmt.Errorf("%s must not begin with a dash, because Talos adds the dashes. Remove them", s.Shown())
		}
	}
	return nil
}

// checkKnown checks that the machine's Talos knows all kinds and fields. Otherwise it refuses the configuration, or does not boot.
func checkKnown(settings []setting.Located, in Input, contract *config.VersionContract) error {
	minor := oldestTalos(in, contract)
	advice := fmt.Sprintf("the machine has v1.%d. Upgrade Talos first", minor)
	if in.Machine.Status.TalosVersion == "" && MediumOf(in.Machine) == nil {
		advice = fmt.Sprintf("the cluster allows machines with v1.%d. Raise spec.upgrade.talosVersion", minor)
	}
	for _, s := range settings {
		since := s.Field().Since(s.Value)
		if growsWholeDisk(s, settings) {
			since = config.TalosVersion1_15.Minor
		}
		if since > minor {
			return fmt.Errorf("%s needs Talos v1.%d, but %s%s", s.Shown(), since, advice, orOldField(s))
		}
	}
	return nil
}

// growsWholeDisk reports whether a setting is the field grow of a volume without a partition. The table cannot express this combination.
func growsWholeDisk(s setting.Located, settings []setting.Located) bool {
	document, isGrow := strings.CutSuffix(s.Path, ".provisioning.grow")
	return isGrow && slices.ContainsFunc(settings, func(other setting.Located) bool {
		return other.Path == document+".volumeType" && other.Value == "disk"
	})
}

// orOldField returns the advice to use the main document, or "" if that has no such settings.
func orOldField(s setting.Located) string {
	entry := kinds.EntryOf(s.Field().Kind)
	// Give no such advice for a field that Talos has added later than its kind of document.
	if len(entry.Replaces) == 0 || s.Field().Since(s.Value) != entry.Since {
		return ""
	}
	return ", or use " + entry.Replaces[0].Old
}

// oldestTalos returns the minor version of the oldest Talos that must read a machine's configuration. For example, a new machine that
// boots 1.12 from a USB stick and installs 1.13 reads it with both, so the result is 12. The result is never below the contract, because
// other checks refuse such a Talos.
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
