package machines

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const upgradeLong = `Show the plan of an upgrade and, after confirmation, start it. This needs the verb approve.

An upgrade of Talos drains and reboots one machine at a time. Each machine keeps its schematic. A machine that an active Unit
needs waits until the Unit is at rest, or for "machine consent". An upgrade of Kubernetes reboots no machine.

The command sets spec.upgrade.talosVersion and spec.kubernetesVersion of the TalosCluster. The server does the work, also after
the command has ended. If the Kubernetes version needs a newer Talos, upgrade Talos first.

` + terminal.ExitCodesHelp

const upgradeExample = `  # Show the plan and the Units that it concerns
  kubectl fieldplane cluster upgrade plant --talos-version v1.14.1 --dry-run

  # Upgrade Talos and wait for the end
  kubectl fieldplane cluster upgrade plant --talos-version v1.14.1 --wait

  # Upgrade Kubernetes
  kubectl fieldplane cluster upgrade plant --kubernetes-version v1.36.2`

const upgradeStatusExample = `  # Show what the upgrade waits for
  kubectl fieldplane cluster status plant`

// upgradeTimeout includes the time in which machines wait for Units.
const upgradeTimeout = 12 * time.Hour

// upgradeCommand is one run of upgrade, status, pause or resume.
type upgradeCommand struct {
	connection.Environment
	frontend.Target
	waitFlags

	// cluster is the cluster at the start of the command.
	cluster     *v1alpha1.TalosCluster
	versions    v1alpha1.UpgradePlanSpec
	dryRun, yes bool
	output      resultOutput
}

func newUpgradeCommands(env connection.Environment) []*cobra.Command {
	u := &upgradeCommand{Environment: env}
	start := u.subcommand(&cobra.Command{
		Use:   "upgrade CLUSTER [--talos-version VERSION] [--kubernetes-version VERSION]",
		Short: "Show the plan of an upgrade and start it", Long: upgradeLong, Example: upgradeExample,
	}, u.checkVersions, u.start)
	start.Flags().StringVar(&u.versions.TalosVersion, "talos-version", "", "Talos version, for example v1.14.1")
	start.Flags().StringVar(&u.versions.KubernetesVersion, "kubernetes-version", "", "Kubernetes version, for example v1.36.2")
	start.Flags().BoolVar(&u.dryRun, "dry-run", false, "Show the plan and check the change on the server, but store nothing")
	start.Flags().BoolVarP(&u.yes, "yes", "y", false, "Do not ask for confirmation")
	connection.CompleteFlag(start, "talos-version")
	connection.CompleteFlag(start, "kubernetes-version")

	status := u.subcommand(&cobra.Command{
		Use: "status CLUSTER", Short: "Show versions, upgrades, and what each machine waits for",
		Example: upgradeStatusExample,
	}, u.check, u.status)
	pause := u.subcommand(&cobra.Command{
		Use: "pause CLUSTER", Short: "Stop upgrades before the next machine",
		Long: "Stop upgrades before the next machine. A machine that already reboots finishes.\n" +
			"This sets spec.upgrade.pauseBeforeNextMachine.",
		Example: "  # Pause the upgrade\n  kubectl fieldplane cluster pause plant",
	}, u.check, u.pause)
	resume := u.subcommand(&cobra.Command{
		Use: "resume CLUSTER", Short: "Continue an upgrade that is paused or has failed",
		Long: "Continue an upgrade. The command clears spec.upgrade.pauseBeforeNextMachine. The end of a pause also makes\n" +
			"the server repeat a failed step. So after a failure, the command first sets that field.\n" +
			"It also repeats a change of the configuration that a machine has rolled back,\n" +
			"and continues one whose first machine was removed before it was healthy.",
		Example: "  # Continue the upgrade\n  kubectl fieldplane cluster resume plant",
	}, u.check, u.resume)
	for _, cmd := range []*cobra.Command{start, status, resume} {
		// Add the flags --wait and --timeout.
		u.add(cmd, "the upgrade is complete", upgradeTimeout)
	}
	u.output.AddFlag(start)
	u.output.AddFlag(status)
	return []*cobra.Command{start, status, pause, resume}
}

// subcommand completes a command whose argument is a cluster.
func (u *upgradeCommand) subcommand(cmd *cobra.Command, check func() error, run func(context.Context) error) *cobra.Command {
	cmd.Flags().SortFlags = false
	cmd.ValidArgsFunction = completeClusters(u.Environment)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		name, err := parseCluster("cluster "+cmd.Name(), args)
		if err != nil {
			return err
		}
		if err := check(); err != nil {
			return err
		}
		if u.Target, err = u.Connect(); err != nil {
			return err
		}
		if u.cluster, err = getCluster(cmd.Context(), u.Target, name); err != nil {
			return err
		}
		u.output.reserve(&u.Terminal)
		return run(cmd.Context())
	}
	return cmd
}

func (u *upgradeCommand) checkVersions() error {
	if u.versions == (v1alpha1.UpgradePlanSpec{}) {
		return frontend.NewError("the version is missing", "Add --talos-version or --kubernetes-version, or both.")
	}
	if err := cmp.Or(normaliseVersion("--talos-version", &u.versions.TalosVersion, "v1.14.1"),
		normaliseVersion("--kubernetes-version", &u.versions.KubernetesVersion, "v1.36.2")); err != nil {
		return err
	}
	return u.check()
}

// normaliseVersion checks that the value of a flag is empty or a full version, and adds a missing v.
func normaliseVersion(flag string, value *string, example string) error {
	if *value == "" {
		return nil
	}
	parsed, err := version.ParseSemantic(*value)
	if err != nil {
		return frontend.NewError(fmt.Sprintf("%s %q is not a full version", flag, *value), "Use a version such as "+example+".")
	}
	*value = "v" + parsed.String()
	return nil
}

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
	if err := u.explainOrder(plan.Status.Blockers); err != nil {
		return err
	}
	u.printPlan(&plan.Status, machines)
	if err := u.output.print(plan); err != nil {
		return err
	}
	result := "The upgrade of cluster " + u.cluster.Name + " was requested."
	if change := u.change(); len(change) == 0 {
		result = "Cluster " + u.cluster.Name + " already has these versions in its spec. Nothing was written."
	} else if err := u.store(ctx, &plan.Status, change); err != nil {
		return err
	} else if u.dryRun {
		result = "\nCluster " + u.cluster.Name + " can be upgraded (server dry run: nothing was stored)"
	}
	fmt.Fprintln(u.Out, result)
	if u.dryRun {
		return nil
	}
	return u.finish(ctx, u.versionsToAwait(&plan.Status))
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

// explainOrder returns an error with both commands if the server reports that Talos must be upgraded before Kubernetes.
func (u *upgradeCommand) explainOrder(blockers []v1alpha1.Blocker) error {
	i := slices.IndexFunc(blockers, func(blocker v1alpha1.Blocker) bool { return blocker.Reason == v1alpha1.ReasonTalosTooOld })
	if i < 0 {
		return nil
	}
	talos := cmp.Or(u.versions.TalosVersion, u.cluster.Spec.Upgrade.TalosVersion)
	return frontend.NewError(frontend.Clean("Talos comes first: "+blockers[i].Message),
		fmt.Sprintf("Run one after the other:\n  %[1]s --talos-version %[2]s --wait\n  %[1]s --kubernetes-version %[3]s --wait",
			frontend.PluginCommand(u.Namespace, "cluster upgrade", u.cluster.Name), frontend.Clean(talos), u.versions.KubernetesVersion))
}

// change returns the merge patch for the spec. It is empty if the spec has the versions.
func (u *upgradeCommand) change() map[string]any {
	spec := map[string]any{}
	if wanted := u.versions.TalosVersion; wanted != "" && !sameVersion(wanted, u.cluster.Spec.Upgrade.TalosVersion) {
		spec["upgrade"] = map[string]any{"talosVersion": wanted}
	}
	if wanted := u.versions.KubernetesVersion; wanted != "" && !sameVersion(wanted, u.cluster.Spec.KubernetesVersion) {
		spec["kubernetesVersion"] = wanted
	}
	return spec
}

// store checks the change, asks, and writes it.
func (u *upgradeCommand) store(ctx context.Context, plan *v1alpha1.UpgradePlanStatus, change map[string]any) error {
	if err := u.patch(ctx, "start the upgrade", change, metav1.DryRunAll); err != nil {
		return err
	}
	if len(plan.Blockers) > 0 {
		return frontend.NewError("the plan has problems that would stop the upgrade",
			"Nothing was written. Solve the problems above, then run the command again.")
	}
	if u.dryRun {
		return nil
	}
	if err := u.ConfirmUnless(u.yes, "Start the upgrade?", "upgraded"); err != nil {
		return err
	}
	if err := sameCluster(ctx, u.Target, u.cluster); err != nil {
		return err
	}
	return u.patch(ctx, "start the upgrade", change)
}

// sameCluster returns an error if the cluster changed after it was shown.
func sameCluster(ctx context.Context, t frontend.Target, shown *v1alpha1.TalosCluster) error {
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

func (u *upgradeCommand) pause(ctx context.Context) error {
	if u.cluster.Spec.Upgrade.PauseBeforeNextMachine {
		fmt.Fprintf(u.Out, "Upgrades of cluster %s are already paused. Nothing to do.\n", u.cluster.Name)
		return nil
	}
	if err := u.setPause(ctx, "pause the upgrade", true); err != nil {
		return err
	}
	fmt.Fprintf(u.Out, "Upgrades of cluster %s are paused. A machine that already reboots finishes.\nTo continue: %s\n",
		u.cluster.Name, frontend.ResumeCommand(u.Namespace, u.cluster.Name))
	return nil
}

// resume continues work that has stopped for one of three reasons: a user has paused it, an upgrade has failed, or a change of the
// configuration did not succeed on its first machine. In all cases, the end of a pause is the signal for the server.
func (u *upgradeCommand) resume(ctx context.Context) error {
	paused := u.cluster.Spec.Upgrade.PauseBeforeNextMachine
	failed := slices.ContainsFunc(frontend.UpgradesOf(u.cluster), frontend.Upgrade.Failed)
	// The server tries a change of the configuration on one machine first. The change stays unverified if that machine rolls it back, or
	// is removed before it is healthy. Without a lock, no machine works on the change any more.
	change := u.cluster.Status.UnverifiedChange
	rolledBack := change != nil && change.RolledBack
	abandoned := change != nil && u.cluster.Status.Lock == nil
	changeStopped := rolledBack || abandoned
	stuck := failed || changeStopped
	if !paused && !stuck {
		if u.cluster.Spec.Paused {
			return frontend.NewError("spec.paused stops all work on TalosCluster "+u.cluster.Name, "Set spec.paused to false.")
		}
		fmt.Fprintf(u.Out, "Upgrades of cluster %s are not paused, and none has failed. Nothing to do.\n", u.cluster.Name)
		return u.finish(ctx, unfinishedVersions(u.cluster))
	}
	// The server repeats a failed step only when a pause ends. So begin a pause if there is none.
	if !paused {
		if err := u.setPause(ctx, "resume the upgrade", true); err != nil {
			return err
		}
	}
	if err := u.setPause(ctx, "resume the upgrade", nil); err != nil {
		return err
	}
	done := "continue"
	if failed {
		done = "continue. The server repeats the failed step"
	}
	fmt.Fprintf(u.Out, "Upgrades of cluster %s %s.\n", u.cluster.Name, done)
	if rolledBack {
		fmt.Fprintln(u.Out, "The server repeats the change that was rolled back.")
	} else if abandoned {
		u.Warn("the next machine gets the change only when the first one is healthy or removed.")
	}
	return u.finish(ctx, unfinishedVersions(u.cluster))
}

// setPause sets spec.upgrade.pauseBeforeNextMachine to true, or removes it for nil.
func (u *upgradeCommand) setPause(ctx context.Context, operation string, value any) error {
	return u.patch(ctx, operation, map[string]any{"upgrade": map[string]any{"pauseBeforeNextMachine": value}})
}

// patch merges a change into the spec of the cluster.
func (u *upgradeCommand) patch(ctx context.Context, operation string, spec map[string]any, dryRun ...string) error {
	body, err := json.Marshal(map[string]any{"spec": spec})
	if err != nil {
		return err
	}
	_, err = u.Client.TalosV1alpha1().TalosClusters(u.Namespace).
		Patch(ctx, u.cluster.Name, types.MergePatchType, body, metav1.PatchOptions{DryRun: dryRun})
	if err != nil {
		return frontend.MachineRequest{
			Operation: operation, Namespace: u.Namespace, Cluster: u.cluster.Name, Writes: len(dryRun) == 0,
			Permission: frontend.EditPermission("talosclusters"),
			AlsoNeeds:  "the verb approve on talosmachines/approval, as in the ClusterRole fieldplane-approver",
		}.Explain(err)
	}
	if len(dryRun) == 0 {
		fmt.Fprint(u.ErrOut, frontend.ManifestWarning(u.cluster, spec))
	}
	return nil
}

// listMembers returns the approved machines of the cluster.
func (u *upgradeCommand) listMembers(ctx context.Context) ([]v1alpha1.TalosMachine, error) {
	machines, err := listMachines(ctx, u.Target)
	return slices.DeleteFunc(machines, func(machine v1alpha1.TalosMachine) bool {
		return machine.Spec.ClusterRef.Name != u.cluster.Name || !v1alpha1.IsApproved(&machine)
	}), err
}

func sameVersion(a, b string) bool { return strings.TrimPrefix(a, "v") == strings.TrimPrefix(b, "v") }
