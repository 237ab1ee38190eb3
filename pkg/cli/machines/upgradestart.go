package machines

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// start runs "cluster upgrade". It shows the server's plan, and writes the new versions into the spec of the TalosCluster.
func (u *upgradeCommand) start(ctx context.Context) error {
	machines, err := u.listMembers(ctx)
	if err != nil {
		return err
	}
	plan, err := u.Client.TalosV1alpha1().TalosClusters(u.Namespace).
		PlanUpgrade(ctx, u.cluster.Name, &v1alpha1.UpgradePlan{Spec: u.versions}, metav1.CreateOptions{})
	if err != nil {
		return frontend.MachineRequest{
			Operation: "plan the upgrade", Namespace: u.Namespace, Cluster: u.cluster.Name,
			Permission: frontend.Permission{
				Verb: "create", Resource: "talosclusters", Subresource: "upgradeplan", Role: "fieldplane-approver",
			},
		}.Explain(err)
	}
	if err := u.checkUpgradeOrder(plan.Status.Blockers); err != nil {
		return err
	}
	u.printPlan(&plan.Status, machines)
	if err := u.output.print(plan); err != nil {
		return err
	}
	if change := u.versionsPatch(); len(change) == 0 {
		fmt.Fprintf(u.Out, "Cluster %s already has these versions in its spec. Nothing was written.\n", u.cluster.Name)
	} else if err := u.store(ctx, &plan.Status, change); err != nil {
		return err
	}
	if u.dryRun {
		return nil
	}
	return u.followUpgrade(ctx, u.versionsToAwait(&plan.Status))
}

// versionsToAwait returns the requested versions without those that the cluster already runs. No upgrade begins for those, so
// there is nothing to wait for.
func (u *upgradeCommand) versionsToAwait(plan *v1alpha1.UpgradePlanStatus) v1alpha1.UpgradePlanSpec {
	awaited := u.versions
	talosHasWork := len(plan.Machines) > 0 || unfinished(frontend.ProgressOfTalos(u.cluster))
	if !talosHasWork {
		awaited.TalosVersion = ""
	}
	kubernetesChanges := !sameVersion(awaited.KubernetesVersion, u.cluster.Spec.KubernetesVersion)
	kubernetesHasWork := kubernetesChanges || unfinished(frontend.ProgressOfKubernetes(u.cluster))
	if !kubernetesHasWork {
		awaited.KubernetesVersion = ""
	}
	return awaited
}

// checkUpgradeOrder returns an error with both commands if the server reports that Talos must be upgraded before Kubernetes.
func (u *upgradeCommand) checkUpgradeOrder(blockers []v1alpha1.Blocker) error {
	i := slices.IndexFunc(blockers, func(blocker v1alpha1.Blocker) bool { return blocker.Reason == v1alpha1.ReasonTalosTooOld })
	if i < 0 {
		return nil
	}
	talos := cmp.Or(u.versions.TalosVersion, u.cluster.Spec.Upgrade.TalosVersion)
	return frontend.NewError(frontend.Clean("Talos comes first: "+blockers[i].Message),
		fmt.Sprintf("Run one after the other:\n  %[1]s --talos-version %[2]s --wait\n  %[1]s --kubernetes-version %[3]s --wait",
			prose.PluginCommand(u.Namespace, "cluster upgrade", u.cluster.Name), frontend.Clean(talos), u.versions.KubernetesVersion))
}

// versionsPatch returns the merge patch for the spec. It is empty if the spec has the versions.
func (u *upgradeCommand) versionsPatch() map[string]any {
	spec := map[string]any{}
	if wanted := u.versions.TalosVersion; wanted != "" && !sameVersion(wanted, u.cluster.Spec.Upgrade.TalosVersion) {
		spec["upgrade"] = map[string]any{"talosVersion": wanted}
	}
	if wanted := u.versions.KubernetesVersion; wanted != "" && !sameVersion(wanted, u.cluster.Spec.KubernetesVersion) {
		spec["kubernetesVersion"] = wanted
	}
	return spec
}

// store checks the change on the server. Unless this is a dry run, it then asks the user and writes the change. It prints the outcome.
func (u *upgradeCommand) store(ctx context.Context, plan *v1alpha1.UpgradePlanStatus, change map[string]any) error {
	if err := u.patch(ctx, "start the upgrade", change, metav1.DryRunAll); err != nil {
		return err
	}
	if len(plan.Blockers) > 0 {
		return frontend.NewError("the plan has problems that would stop the upgrade",
			"Nothing was written. Fix the problems above, then run the command again.")
	}
	if u.dryRun {
		fmt.Fprintf(u.Out, "\nCluster %s can be upgraded (server dry run: nothing was stored)\n", u.cluster.Name)
		return nil
	}
	if err := u.ConfirmUnless(u.yes, "Start the upgrade?", "upgraded"); err != nil {
		return err
	}
	if err := checkClusterUnchanged(ctx, u.Target, u.cluster); err != nil {
		return err
	}
	if err := u.patch(ctx, "start the upgrade", change); err != nil {
		return err
	}
	fmt.Fprintf(u.Out, "The upgrade of cluster %s was requested.\n", u.cluster.Name)
	return nil
}

// checkClusterUnchanged returns an error if the cluster changed after it was shown.
func checkClusterUnchanged(ctx context.Context, t frontend.Target, shown *v1alpha1.TalosCluster) error {
	now, err := getCluster(ctx, t, shown.Name)
	if err != nil {
		return err
	}
	if now.UID != shown.UID || !equality.Semantic.DeepEqual(now.Spec, shown.Spec) {
		return frontend.NewError(fmt.Sprintf("TalosCluster %s changed after it was shown; nothing was written", shown.Name),
			"Run the command again to see the cluster as it is now.")
	}
	return nil
}
