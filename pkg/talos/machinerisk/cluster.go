// Package machinerisk has the warnings about writes to TalosClusters and TalosMachines. The server returns them as Warning headers. The
// plugin prints some of them earlier, before its question.
package machinerisk

import (
	"fmt"

	"k8s.io/apimachinery/pkg/util/version"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// maxNamed is the number of objects that a warning names.
const maxNamed = 10

// OfUpgrade returns the warnings about the upgrade of a cluster to new versions. machines provide the names.
// The longest ones are last, because the library cuts the warnings of a response at 4 KiB.
func OfUpgrade(
	cluster *talos.TalosCluster, versions talos.UpgradePlanSpec, plan *talos.UpgradePlanStatus, machines []*talos.TalosMachine,
) []string {
	var warnings []string
	if count := len(plan.Machines); count > 0 {
		warnings = append(warnings, fmt.Sprintf("the upgrade to Talos %s drains and reboots %s, one at a time.",
			versions.TalosVersion, prose.Count(count, "machine")))
	}
	if raisesMinor(cluster.Spec.KubernetesVersion, versions.KubernetesVersion) {
		text := "you cannot downgrade after an API server has run Kubernetes " + versions.KubernetesVersion + "."
		if backup := cluster.Status.Backup; backup == nil || backup.SucceededAt == nil {
			text += " The server has no backup of this cluster."
		}
		warnings = append(warnings, text)
	}
	for _, warning := range plan.Warnings {
		switch warning.Reason {
		case talos.WarningTalosChanges, talos.WarningNewerTalos:
			warnings = append(warnings, "check before the upgrade: "+warning.Message+".")
		case talos.ReasonUpgradePaused:
			warnings = append(warnings, "no machine begins now: "+warning.Message+". To continue: "+command(cluster, "resume"))
		default:
			warnings = append(warnings, "no machine begins now: "+warning.Message+".")
		}
	}
	if kubernetes := plan.Kubernetes; kubernetes != nil {
		warnings = append(warnings, list("these objects of Talos's manifests change, and their pods may restart", kubernetes.Manifests)...)
		warnings = append(warnings, list("patches set these images, so the upgrade does not change them", kubernetes.PinnedImages)...)
	}
	for _, blocker := range plan.Blockers {
		warnings = append(warnings, "this stops the upgrade: "+blocker.Message)
	}
	return append(warnings, awaitedConsent(plan.Machines, machines)...)
}

// OfUnplannedUpgrade returns the warning about an upgrade whose plan the user does not get with the write.
func OfUnplannedUpgrade(cluster *talos.TalosCluster, versions talos.UpgradePlanSpec, cause string) string {
	flags := "--dry-run"
	if versions.TalosVersion != "" {
		flags += " --talos-version " + versions.TalosVersion
	}
	if versions.KubernetesVersion != "" {
		flags += " --kubernetes-version " + versions.KubernetesVersion
	}
	return fmt.Sprintf("this starts an upgrade, but its plan is not shown: %s. To see it: %s %s", cause, command(cluster, "upgrade"), flags)
}

// OfResume returns what the server repeats when spec.upgrade.pauseBeforeNextMachine of a stored cluster is cleared.
func OfResume(cluster *talos.TalosCluster) []string {
	var warnings []string
	if upgrade := cluster.Status.Upgrade; upgrade != nil {
		for _, progress := range []*talos.UpgradeProgress{upgrade.Talos, upgrade.Kubernetes} {
			if progress != nil && progress.Phase == talos.UpgradeFailed {
				warnings = append(warnings, "the server repeats the failed step of the upgrade to "+progress.Version+".")
			}
		}
	}
	switch change := cluster.Status.UnverifiedChange; {
	case change == nil:
	case change.RolledBack:
		warnings = append(warnings, "the server repeats the change that was rolled back.")
	// A machine holds the cluster's lock while it works on the change.
	case cluster.Status.Lock == nil:
		warnings = append(warnings, "the next machine gets the change only when the first one is healthy or removed.")
	}
	return warnings
}

// awaitedConsent returns what the upgrade of each machine will wait for. Of many machines, the last ones are only named.
func awaitedConsent(planned []talos.PlannedMachine, machines []*talos.TalosMachine) []string {
	var warnings, others []string
	for _, next := range planned {
		switch name := machinename.Among(machines, next.Name); {
		case len(next.Blockers) == 0:
		case len(warnings) < maxNamed:
			warnings = append(warnings, name+" will wait for consent: "+shortlist.JoinWith(talos.Messages(next.Blockers), maxNamed, "; "))
		default:
			others = append(others, name)
		}
	}
	return append(warnings, list("these machines will also wait for consent", others)...)
}

func raisesMinor(from, to string) bool {
	before, beforeErr := version.ParseSemantic(from)
	after, afterErr := version.ParseSemantic(to)
	return beforeErr == nil && afterErr == nil && after.Minor() > before.Minor()
}

// list returns one warning that names some items, or no warning if there are none.
func list(statement string, items []string) []string {
	if len(items) == 0 {
		return nil
	}
	return []string{statement + ": " + shortlist.Join(items, maxNamed)}
}

func command(cluster *talos.TalosCluster, verb string) string {
	return prose.PluginCommand(cluster.Namespace, "cluster", verb, cluster.Name)
}
