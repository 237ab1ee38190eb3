package machines

import (
	"fmt"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/machinerisk"
)

// printPlan prints what the upgrade would do now.
func (u *upgradeCommand) printPlan(plan *v1alpha1.UpgradePlanStatus, members []v1alpha1.TalosMachine) {
	machines := xslices.Map(members, ptr.To)
	noQuestion := u.yes || len(u.versionsPatch()) == 0
	out := u.Preview(noQuestion && !u.dryRun)
	fmt.Fprintf(out, "Plan for TalosCluster %s in namespace %s\n", u.cluster.Name, u.Namespace)
	switch talos := u.versions.TalosVersion; {
	case talos == "":
	case len(plan.Machines) == 0:
		printParagraph(out, "No machine needs an upgrade to Talos "+talos+". New machines install this version.")
	default:
		printParagraph(out, "The machines get Talos "+talos+" in this order:")
	}
	for i := range plan.Machines {
		planned := &plan.Machines[i]
		name := machinename.Among(machines, planned.Name)
		heading := fmt.Sprintf("%d. %s, %s, runs %s", i+1, name, planned.Role, frontend.OrUnknown(planned.TalosVersion))
		printList(out, heading, "image: "+frontend.OrUnknown(planned.Image))
		printItems(out, machinerisk.Effects(&planned.Assessment)...)
	}
	if kubernetes := plan.Kubernetes; kubernetes != nil {
		printParagraph(out, fmt.Sprintf("Kubernetes goes from %s to %s. No machine reboots, and no Unit moves.",
			u.cluster.Spec.KubernetesVersion, u.versions.KubernetesVersion))
		printItems(out, kubernetes.Steps...)
	}
	warnOfEach(u.Terminal, machinerisk.OfUpgrade(u.cluster, u.versions, plan, machines))
}
