package frontend

import (
	"fmt"
	"strings"

	"k8s.io/utils/ptr"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
)

// Upgrade describes the last upgrade of Talos or of Kubernetes.
type Upgrade struct {
	talos.UpgradeProgress

	// Title is for example "Talos v1.13.9".
	Title string
	// Count is for example "3 of 8 machines done".
	Count string
	// Command lets an upgrade continue that is paused or has failed.
	Command string
}

// Failed reports whether a step has failed.
func (u Upgrade) Failed() bool { return u.Phase == talos.UpgradeFailed }

// Describe returns the count, the current step and its message. machine has the name MachineName, or is nil.
func (u Upgrade) Describe(machine *talos.TalosMachine) string {
	if u.Phase == talos.UpgradeComplete {
		return ""
	}
	name := u.MachineName
	if machine != nil {
		name = machinename.Of(machine)
	}
	step := u.Step
	if step == string(u.Phase) {
		// Leave out a step that only repeats the phase.
		step = ""
	}
	return strings.TrimSuffix(u.Count+". "+JoinParts(name, step, u.Message), ". ")
}

// UpgradesOf returns the last upgrades of a cluster.
func UpgradesOf(cluster *talos.TalosCluster) []Upgrade {
	var upgrades []Upgrade
	add := func(product, counted string, stored *talos.UpgradeProgress) {
		if stored == nil {
			return
		}
		upgrade := Upgrade{
			UpgradeProgress: *stored,
			Title:           product + " " + stored.Version,
			Count:           fmt.Sprintf("%d of %d %s done", stored.Done, stored.Total, counted),
		}
		paused := stored.Blocker != nil && stored.Blocker.Reason == talos.ReasonUpgradePaused
		if upgrade.Failed() || paused {
			upgrade.Command = machinestate.ResumeCommand(cluster.Namespace, cluster.Name)
		}
		upgrades = append(upgrades, upgrade)
	}
	add("Talos", "machines", ProgressOfTalos(cluster))
	add("Kubernetes", "steps", ProgressOfKubernetes(cluster))
	return upgrades
}

// ProgressOfTalos returns the last upgrade of Talos, or nil.
func ProgressOfTalos(cluster *talos.TalosCluster) *talos.UpgradeProgress {
	return ptr.Deref(cluster.Status.Upgrade, talos.ClusterUpgradeStatus{}).Talos
}

// ProgressOfKubernetes returns the last upgrade of Kubernetes, or nil.
func ProgressOfKubernetes(cluster *talos.TalosCluster) *talos.UpgradeProgress {
	return ptr.Deref(cluster.Status.Upgrade, talos.ClusterUpgradeStatus{}).Kubernetes
}
