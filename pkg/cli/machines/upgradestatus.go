package machines

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/machinename"
)

func unfinished(upgrade *v1alpha1.UpgradeProgress) bool {
	return upgrade != nil && upgrade.Phase != v1alpha1.UpgradeComplete
}

// hasReached reports whether an upgrade to this version is complete.
func hasReached(upgrade *v1alpha1.UpgradeProgress, version string) bool {
	return upgrade.Phase == v1alpha1.UpgradeComplete && sameVersion(upgrade.Version, version)
}

// unfinishedVersions returns the versions in the spec that the cluster has not reached yet. The others are empty.
//
// A missing progress means different things. The Talos version is optional and requests an upgrade, which then has not begun yet. The
// Kubernetes version is set from the start, so the cluster then has never been upgraded.
func unfinishedVersions(cluster *v1alpha1.TalosCluster) v1alpha1.UpgradePlanSpec {
	var versions v1alpha1.UpgradePlanSpec
	talos := frontend.ProgressOfTalos(cluster)
	if wanted := cluster.Spec.Upgrade.TalosVersion; talos == nil || !hasReached(talos, wanted) {
		versions.TalosVersion = wanted
	}
	kubernetes := frontend.ProgressOfKubernetes(cluster)
	if wanted := cluster.Spec.KubernetesVersion; kubernetes != nil && !hasReached(kubernetes, wanted) {
		versions.KubernetesVersion = wanted
	}
	return versions
}

// printState prints the state for -o. With --wait, it prints the state after the upgrade.
func (u *upgradeCommand) printState(ctx context.Context) (err error) {
	if u.wait {
		if err := u.finish(ctx, unfinishedVersions(u.cluster)); err != nil {
			return err
		}
		if u.cluster, err = getCluster(ctx, u.Target, u.cluster.Name); err != nil {
			return err
		}
	}
	machines, err := u.listMembers(ctx)
	if err != nil {
		return err
	}
	return u.output.print(stateOfCluster(u.cluster, machines))
}

func (u *upgradeCommand) status(ctx context.Context) error {
	if u.output.Structured() {
		return u.printState(ctx)
	}
	machines, err := u.listMembers(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintf(u.Out, "Upgrades of TalosCluster %s in namespace %s:\n", u.cluster.Name, u.Namespace)
	upgrades := frontend.UpgradesOf(u.cluster)
	if len(upgrades) == 0 {
		printItems(u.Out, "none so far")
	}
	for _, upgrade := range upgrades {
		machine := machineNamed(machines, upgrade.MachineName)
		text := frontend.JoinParts(upgrade.Title, string(upgrade.Phase), upgrade.Describe(machine))
		if upgrade.Phase == v1alpha1.UpgradeComplete && upgrade.CompletedAt != nil {
			text += ", " + terminal.Age(u.Clock.Now(), *upgrade.CompletedAt) + " ago"
		}
		printItems(u.Out, text)
		// Do not print the command twice: printMachines prints it with the details of a failed operation.
		hasDetails := machine != nil && frontend.OperationOf(machine).Failed()
		if upgrade.Failed() && !hasDetails {
			printCommand(u.Out, upgrade.Command)
		}
	}
	if u.cluster.Spec.Upgrade.PauseBeforeNextMachine {
		printParagraph(u.Out, withCommand("Upgrades are paused", frontend.ResumeCommand(u.Namespace, u.cluster.Name)))
	}
	u.printMachines(machines)
	if !u.wait {
		return nil
	}
	return u.finish(ctx, unfinishedVersions(u.cluster))
}

// printMachines prints a table of all machines, then the details of operations that run or need a user.
func (u *upgradeCommand) printMachines(machines []v1alpha1.TalosMachine) {
	if len(machines) == 0 {
		printParagraph(u.Out, "The cluster has no approved machine.")
		return
	}
	slices.SortStableFunc(machines, func(a, b v1alpha1.TalosMachine) int {
		return cmp.Or(cmp.Compare(a.Spec.Role, b.Spec.Role), cmp.Compare(machinename.Of(&a), machinename.Of(&b)))
	})
	table := &terminal.Table{Header: []terminal.Column{
		{Name: "MACHINE"}, {Name: "ROLE"}, {Name: "TALOS", MinWidth: 16}, {Name: "KUBERNETES", MinWidth: 16},
		{Name: "OPERATION"}, {Name: "STEP"}, {Name: "SINCE"}, terminal.SentenceColumn("MESSAGE"),
	}}
	var detailed []*v1alpha1.TalosMachine
	for i := range machines {
		machine := &machines[i]
		cells := terminal.Cells(machinename.Of(machine), string(machine.Spec.Role),
			machine.Status.TalosVersion, machine.Status.KubernetesVersion)
		if operation := frontend.OperationOf(machine); operation != nil {
			cells = append(cells, terminal.Cells(string(machine.Status.Operation.Type), string(operation.Step),
				terminal.Since(u.Clock.Now(), operation.Since), operation.Summary)...)
			involvesConsent := operation.AwaitsConsent || machine.Status.Operation.Consent != nil
			if operation.Step != v1alpha1.StepWaiting || involvesConsent {
				detailed = append(detailed, machine)
			}
		} else if waits := waitingFor(machine); waits != "" {
			cells = append(cells, terminal.Cells("", "", "", "waits for: "+waits)...)
		}
		table.Add(cells...)
	}
	fmt.Fprintln(u.Out)
	u.PrintTable(table, terminal.WithHeaders)
	for _, machine := range detailed {
		fmt.Fprintln(u.Out)
		printOperation(u.Out, machine)
		if command := frontend.OperationOf(machine).Command; command != "" {
			printCommand(u.Out, command)
		}
	}
}

// printCommand prints the command that lets work continue.
func printCommand(out io.Writer, command string) {
	fmt.Fprintf(out, "To continue:\n  %s\n", frontend.Clean(command))
}

// finish waits until the cluster has the versions, or prints how to follow the upgrade.
func (u *upgradeCommand) finish(ctx context.Context, awaited v1alpha1.UpgradePlanSpec) error {
	if awaited == (v1alpha1.UpgradePlanSpec{}) {
		return nil
	}
	status := frontend.PluginCommand(u.Namespace, "cluster status", u.cluster.Name)
	if !u.wait {
		fmt.Fprintf(u.Out, "Follow it with: %s --wait\n", status)
		return nil
	}
	took, err := follower{
		Environment: u.Environment, Target: u.Target, timeout: u.timeout,
		request:    frontend.MachineRequest{Operation: "read the cluster", Namespace: u.Namespace, Cluster: u.cluster.Name},
		unfinished: "the upgrade is not complete",
		advice:     "It continues in the background. See what it waits for: " + status,
	}.follow(ctx, func(ctx context.Context) (progress, error) {
		cluster, err := u.Client.TalosV1alpha1().TalosClusters(u.Namespace).Get(ctx, u.cluster.Name, metav1.GetOptions{})
		if err != nil {
			return progress{}, err
		}
		return u.progressOf(ctx, cluster, awaited), nil
	})
	if err == nil {
		fmt.Fprintf(u.Out, "The upgrade of cluster %s is complete after %s.\n", u.cluster.Name, took)
	}
	return err
}

// progressOf returns the combined progress of the awaited upgrades of Talos and Kubernetes. Each incomplete upgrade adds a text, so no
// text means that all are done. An upgrade that has failed or needs a user is reported by itself.
func (u *upgradeCommand) progressOf(ctx context.Context, cluster *v1alpha1.TalosCluster, awaited v1alpha1.UpgradePlanSpec) progress {
	upgrades := frontend.UpgradesOf(cluster)
	var texts []string
	for _, target := range []struct{ product, awaited, inSpec string }{
		{"Talos", awaited.TalosVersion, cluster.Spec.Upgrade.TalosVersion},
		{"Kubernetes", awaited.KubernetesVersion, cluster.Spec.KubernetesVersion},
	} {
		title := target.product + " " + target.awaited
		i := slices.IndexFunc(upgrades, func(upgrade frontend.Upgrade) bool {
			return strings.HasPrefix(upgrade.Title, target.product) && sameVersion(upgrade.Version, target.awaited)
		})
		switch {
		case target.awaited == "":
			// The command does not wait for this product.
		case !sameVersion(target.inSpec, target.awaited):
			return progress{failure: frontend.NewUnfinished(frontend.Clean("the spec of the cluster no longer has "+title),
				"See the current upgrade: "+frontend.PluginCommand(u.Namespace, "cluster status", cluster.Name))}
		case i < 0:
			// The status has no upgrade to this version yet.
			texts = append(texts, title+": waiting for the server")
		case upgrades[i].Phase != v1alpha1.UpgradeComplete:
			current := u.progressOfUpgrade(ctx, upgrades[i])
			if current.failure != nil || current.needsUser {
				return current
			}
			texts = append(texts, current.text)
		}
	}
	return progress{done: len(texts) == 0, text: strings.Join(texts, "; ")}
}

// progressOfUpgrade returns the step of an unfinished upgrade with the command that helps, or its failure.
func (u *upgradeCommand) progressOfUpgrade(ctx context.Context, upgrade frontend.Upgrade) progress {
	var machine *v1alpha1.TalosMachine
	if upgrade.MachineName != "" {
		// The machine only adds its name and a hint, so an error does not matter.
		machine, _ = frontend.GetMachine(ctx, u.Target, upgrade.MachineName)
	}
	awaitsConsent := machine != nil && frontend.AwaitsConsent(machine.Status.Operation)
	if upgrade.Phase == v1alpha1.UpgradeWaiting && awaitsConsent {
		operation := frontend.OperationOf(machine)
		upgrade.Message = operation.Summary
		upgrade.Command = operation.Command
	}
	text := frontend.JoinParts(upgrade.Title, string(upgrade.Phase), upgrade.Describe(machine))
	if upgrade.Failed() {
		return progress{failure: frontend.NewUnfinished(frontend.Clean(text), "Solve the problem, then run: "+upgrade.Command)}
	}
	return progress{text: withCommand(text, upgrade.Command), needsUser: upgrade.Command != ""}
}
