package machines

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
)

// printState prints the state for -o. With --wait, it prints the state after the upgrade.
func (u *upgradeCommand) printState(ctx context.Context) (err error) {
	if u.wait {
		if err := u.followUpgrade(ctx, unfinishedVersions(u.cluster)); err != nil {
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
		printParagraph(u.Out, withCommand("Upgrades are paused", machinestate.ResumeCommand(u.Namespace, u.cluster.Name)))
	}
	u.printMachines(machines)
	if !u.wait {
		return nil
	}
	return u.followUpgrade(ctx, unfinishedVersions(u.cluster))
}

// printMachines prints a table of all machines, their warnings, and the details of operations that run or need a user.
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
	for i := range machines {
		if warnings := machines[i].Status.Warnings; len(warnings) > 0 {
			printParagraph(u.Out, "Warnings of "+machinename.Of(&machines[i])+":")
			printItems(u.Out, v1alpha1.Messages(warnings)...)
		}
	}
	for _, machine := range detailed {
		fmt.Fprintln(u.Out)
		printOperation(u.Out, machine)
		operation := frontend.OperationOf(machine)
		if operation.AwaitsConsent && operation.Advice != "" {
			printItems(u.Out, operation.Advice)
		}
		if operation.Command != "" {
			printCommand(u.Out, operation.Command)
		}
	}
}

// printCommand prints the command that lets work continue.
func printCommand(out io.Writer, command string) {
	fmt.Fprintf(out, "To continue:\n  %s\n", frontend.Clean(command))
}

// machineNamed returns the machine with a UUID, or nil.
func machineNamed(machines []v1alpha1.TalosMachine, name string) *v1alpha1.TalosMachine {
	if i := slices.IndexFunc(machines, func(machine v1alpha1.TalosMachine) bool { return machine.Name == name }); i >= 0 {
		return &machines[i]
	}
	return nil
}
