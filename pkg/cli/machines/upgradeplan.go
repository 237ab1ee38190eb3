package machines

import (
	"fmt"
	"slices"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// printPlan prints what the upgrade would do now.
func (u *upgradeCommand) printPlan(plan *v1alpha1.UpgradePlanStatus, machines []v1alpha1.TalosMachine) {
	fmt.Fprintf(u.Out, "Plan for TalosCluster %s in namespace %s\n", u.cluster.Name, u.Namespace)
	switch talos := u.versions.TalosVersion; {
	case talos == "":
	case len(plan.Machines) == 0:
		printParagraph(u.Out, "No machine needs an upgrade to Talos "+talos+". New machines install this version.")
	default:
		printParagraph(u.Out, "These machines get Talos "+talos+", one at a time. Each one is drained and rebooted.")
	}
	for i := range plan.Machines {
		planned := &plan.Machines[i]
		name := planned.Name
		if machine := machineNamed(machines, name); machine != nil {
			name = fullName(machine)
		}
		heading := fmt.Sprintf("%d. %s, %s, runs %s", i+1, name, planned.Role, terminal.OrUnknown(planned.TalosVersion))
		printList(u.Out, heading, describePlanned(planned)...)
	}
	if kubernetes := plan.Kubernetes; kubernetes != nil {
		printParagraph(u.Out, fmt.Sprintf("Kubernetes goes from %s to %s. No machine reboots, and no Unit moves.",
			u.cluster.Spec.KubernetesVersion, u.versions.KubernetesVersion))
		printItems(u.Out, kubernetes.Steps...)
		printList(u.Out, "These objects of Talos's manifests change. Their pods may restart:", kubernetes.Manifests...)
		printList(u.Out, "Patches set these images, so the upgrade does not change them:", kubernetes.PinnedImages...)
		printList(u.Out, "Problems that stop the upgrade of Kubernetes:", kubernetes.Problems...)
	}
	u.printObstacle()
}

// describePlanned returns the sentences about one machine of a plan.
func describePlanned(planned *v1alpha1.PlannedMachine) []string {
	items := []string{"Image: " + terminal.OrUnknown(planned.Image)}
	if planned.Problem != "" {
		items = append(items, "Problem: "+planned.Problem)
	}
	items = append(items, effectsOf(&planned.Impact)...)
	switch impact := &planned.Impact; {
	case impact.QuorumLoss || impact.DrainProblem != "":
		items = append(items, "It will wait for consent.")
	case len(impact.Namespaces) > 0:
		items = append(items, "It will wait until the Units are at rest, or for consent.")
	}
	return items
}

// printObstacle prints why no machine may begin now, if there is a reason.
func (u *upgradeCommand) printObstacle() {
	switch phase, reason := u.cluster.Spec.Upgrade.Obstacle(u.Clock.Now()); {
	case u.cluster.Spec.Paused:
		printParagraph(u.Out, "No machine begins until you clear spec.paused of the TalosCluster.")
	case phase == v1alpha1.UpgradePaused:
		printParagraph(u.Out, withCommand("Upgrades are paused", resumeCommand(u.Namespace, u.cluster.Name)))
	case phase != "":
		printParagraph(u.Out, "No machine begins now: "+reason+".")
	}
}

// machineNamed returns the machine with a UUID, or nil.
func machineNamed(machines []v1alpha1.TalosMachine, name string) *v1alpha1.TalosMachine {
	if i := slices.IndexFunc(machines, func(machine v1alpha1.TalosMachine) bool { return machine.Name == name }); i >= 0 {
		return &machines[i]
	}
	return nil
}
