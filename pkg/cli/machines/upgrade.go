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
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const upgradeLong = `Show the upgrade plan and, after confirmation, start it. Requires the approve verb.

A Talos upgrade drains and reboots one machine at a time. Each machine keeps its schematic. A machine that an active Unit
needs waits until the Unit is at rest, or for "machine consent". A Kubernetes upgrade does not reboot machines.

The command sets spec.upgrade.talosVersion and spec.kubernetesVersion of the TalosCluster. The server performs the upgrade, and continues
after the command exits. If the Kubernetes version needs a newer Talos, upgrade Talos first.

` + terminal.ExitCodesHelp

const upgradeExample = `  # Show the plan and the affected Units
  kubectl fieldplane cluster upgrade plant --talos-version v1.15.0 --dry-run

  # Upgrade Talos and wait for completion
  kubectl fieldplane cluster upgrade plant --talos-version v1.15.0 --wait

  # Upgrade Kubernetes
  kubectl fieldplane cluster upgrade plant --kubernetes-version v1.38.0`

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
		Short: "Show the upgrade plan and start it", Long: upgradeLong, Example: upgradeExample,
	}, u.checkVersions, u.start)
	start.Flags().StringVar(&u.versions.TalosVersion, "talos-version", "", "Talos version, for example v1.15.0")
	start.Flags().StringVar(&u.versions.KubernetesVersion, "kubernetes-version", "", "Kubernetes version, for example v1.38.0")
	start.Flags().BoolVar(&u.dryRun, "dry-run", false, "Show the plan and check the change on the server, but store nothing")
	start.Flags().BoolVarP(&u.yes, "yes", "y", false, "Skip the confirmation prompt")
	connection.CompleteFlag(start, "talos-version")
	connection.CompleteFlag(start, "kubernetes-version")

	status := u.subcommand(&cobra.Command{
		Use: "status CLUSTER", Short: "Show versions, upgrades, and pending machine operations",
		Example: upgradeStatusExample,
	}, u.check, u.status)
	pause := u.subcommand(&cobra.Command{
		Use: "pause CLUSTER", Short: "Pause upgrades before the next machine",
		Long: "Pause upgrades before the next machine. A reboot in progress will finish.\n" +
			"This sets spec.upgrade.pauseBeforeNextMachine.",
		Example: "  # Pause the upgrade\n  kubectl fieldplane cluster pause plant",
	}, u.check, u.pause)
	resume := u.subcommand(&cobra.Command{
		Use: "resume CLUSTER", Short: "Resume a paused or failed upgrade",
		Long: "Resume an upgrade. The command clears spec.upgrade.pauseBeforeNextMachine. Resuming also makes\n" +
			"the server retry a failed step. So after a failure, the command first sets that field.\n" +
			"It also retries a configuration change that a machine has rolled back,\n" +
			"and continues one whose first machine was removed before it was healthy.",
		Example: "  # Resume the upgrade\n  kubectl fieldplane cluster resume plant",
	}, u.check, u.resume)
	for _, cmd := range []*cobra.Command{start, status, resume} {
		u.addWaitFlags(cmd, "the upgrade is complete", upgradeTimeout)
	}
	u.output.AddFlag(start)
	u.output.AddFlag(status)
	return []*cobra.Command{start, status, pause, resume}
}

// subcommand makes cmd parse its argument, call check, connect, read the cluster into u.cluster, and call run. It returns cmd.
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
	if err := cmp.Or(normalizeVersion("--talos-version", &u.versions.TalosVersion, "v1.15.0"),
		normalizeVersion("--kubernetes-version", &u.versions.KubernetesVersion, "v1.38.0")); err != nil {
		return err
	}
	return u.check()
}

// normalizeVersion checks that the value of a flag is empty or a full version, and adds a missing v.
func normalizeVersion(flag string, value *string, example string) error {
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
