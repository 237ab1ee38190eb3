package machines

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
)

const approveLong = `Show a machine and, after confirmation, approve it. The server then sends the machine its configuration.

Without --yes, the command shows the server's review: everything that the machine gets, with the values of each patch. Values from Secrets
are hidden. Settings for code, access and disks are marked. -o prints the review in a machine-readable format.

Choose the role and the install disk. The disk must be one that the machine reports. It will be erased. Each new entry of
spec.diskRoles may erase another disk, which the command names.

A control plane also needs the fingerprint from the machine's own console, because another machine may respond at its address.
Read it in the last line "server certificate issued". Ignore the line "--cert-fingerprint '...'": it is out of date as soon as
the machine has set its clock.

A machine that shares its serial number or a MAC address with another needs --accept-shared-hardware. A machine that is back in
maintenance mode, or whose disk differs from the approved one, needs a renewed approval. This erases the install disk, unless
Talos is still on it. The command prompts separately, and --renew confirms the renewal.

If the machine or its cluster changes after the review, nothing is written. Omitted flags leave their values unchanged. Labels and
taints are added by key.`

const approveExample = `  # Review a machine and approve it as a worker
  kubectl fieldplane machine approve 7MK1J33 --role worker --install-disk /dev/sda

  # See the review without approving
  kubectl fieldplane machine approve 7MK1J33 --role worker --install-disk /dev/sda --dry-run

  # Install on the only NVMe disk; set a host name, a label and a taint
  kubectl fieldplane machine approve 7MK1J33 --role worker --install-disk-selector type=nvme \
    --hostname mixer-1 --label line=mixing --taint plant=mixing:NoSchedule

  # Approve a control plane with the fingerprint from its console
  kubectl fieldplane machine approve 7MK1J33 --role controlplane --install-disk /dev/sda \
    --fingerprint 'xA9a1t2dMxB0NJ0qH1pDzilWbA3+DK/DjVbFaJBYheE='

  # Renew the approval of a worker that was wiped
  kubectl fieldplane machine approve 7MK1J33 --role worker --install-disk /dev/sda --renew`

// approveCommand is one run of the command.
type approveCommand struct {
	connection.Environment
	frontend.Target

	machine string
	values  frontend.ApprovalValues
	dryRun  bool
	yes     bool
	renew   bool
	output  resultOutput
	// reviewHash identifies a review that the user has seen before, if any.
	reviewHash string
	// expected is set only by "machine replace". It is the machine for which that command has chosen the values. The approval fails
	// if the spec or the hardware has changed since then.
	expected *v1alpha1.TalosMachine
}

func newApproveCommand(env connection.Environment) *cobra.Command {
	flags := approveFlags{}
	command := approveCommand{Environment: env}
	cmd := newMachineVerb(env, machineVerb{
		name: "approve", usage: "--role ROLE (--install-disk DISK | --install-disk-selector KEY=VALUE,...)",
		short: "Review a machine and approve it", long: approveLong, example: approveExample,
		completes: machinestate.AwaitsApproval,
		check: func() (err error) {
			if command.values, err = flags.parse(); err != nil {
				return err
			}
			command.dryRun, err = parseDryRun(flags.dryRun)
			return err
		},
		run: func(ctx context.Context, t frontend.Target, machine string) error {
			command.Target = t
			command.machine = machine
			command.output.reserve(&command.Terminal)
			return command.run(ctx)
		},
	})
	set := cmd.Flags()
	set.StringVar(&flags.role, "role", "", "Machine role: worker or controlplane")
	flags.addApprovalFlags(set)
	addDryRunFlag(cmd, &flags.dryRun, "checks the request and stores nothing")
	set.StringVar(&command.reviewHash, "review", "", "Review hash from --dry-run. Approve only if the review still matches")
	set.BoolVar(&command.renew, "renew", false,
		"Renew the approval of a machine that is back in maintenance mode or has another disk. "+
			"The install disk is erased, unless Talos is still on it")
	set.BoolVarP(&command.yes, "yes", "y", false, "Skip the confirmation prompt")
	command.output.AddFlag(cmd)

	connection.CompleteFlag(cmd, "role", string(v1alpha1.RoleWorker), string(v1alpha1.RoleControlPlane))
	return cmd
}

// run shows the machine and its review before it asks and writes, so that users approve only what they have seen.
func (a approveCommand) run(ctx context.Context) error {
	shown, err := frontend.GetMachine(ctx, a.Target, a.machine)
	if err != nil {
		return err
	}
	if a.expected != nil && !frontend.SameSpecAndHardware(a.expected, shown) {
		return frontend.NewError("the machine changed after it was shown; nothing was written", "Look at the machine as it is now.")
	}
	approval, err := a.approver(shown).Review(ctx, shown, a.values, a.reviewHash, a.renew)
	if err != nil {
		printHardware(a.Out, shown, a.values.ApplyTo(shown).Spec.Install, a.Clock.Now())
		return err
	}
	if err := a.show(approval); err != nil {
		return err
	}
	name := machinename.Of(shown)
	role := approval.Wanted.Spec.Role
	switch {
	case approval.Unchanged():
		fmt.Fprintf(a.Out, "%s is already approved with these values. Nothing to do.\n", name)
		return nil
	case a.dryRun:
		if renewal := approval.Review.Renewal; renewal != nil {
			fmt.Fprintf(a.Out, "\n%s\n", describeRenewal(renewal))
		}
		fmt.Fprintf(a.Out, "\n%s can be approved as %s (server dry run: nothing was stored)\n", name, role)
		fmt.Fprintf(a.Out, "To approve only what you see here, replace --dry-run with --review %s\n", frontend.Clean(approval.Review.Hash))
		return nil
	}
	if err := a.confirm(approval); err != nil {
		return err
	}
	if err := a.approver(shown).Write(ctx, approval); err != nil {
		return err
	}
	result := fmt.Sprintf("%s is approved as %s", name, role)
	if newName := machinename.Of(approval.Wanted); newName != name {
		result += ", with the name " + newName
	}
	// With --yes, no question has named the disk.
	if disk := approval.Review.InstallDisk; a.yes && approval.Review.ErasesDisk && disk != nil {
		result += fmt.Sprintf(". This erases %s (%s).", frontend.Clean(disk.Path), frontend.DiskSize(disk.SizeBytes))
	}
	fmt.Fprintln(a.Out, result)
	printFollowHint(a.Out, approval.Wanted)
	if role == v1alpha1.RoleWorker && !v1alpha1.IsConfigured(shown) {
		a.warnWithoutControlPlane(ctx, approval.Wanted.Spec.ClusterRef.Name)
	}
	return nil
}

// show prints the machine and the server's review, which lists everything that the machine would get.
// Warnings and the result for -o are always printed.
func (a approveCommand) show(approval *frontend.ReviewedApproval) error {
	discardText := !a.needsReviewText(approval)
	preview := a.Preview(discardText)
	printHardware(preview, approval.Shown, approval.Wanted.Spec.Install, a.Clock.Now())
	printReview(a.Terminal, preview, approval.Review)
	if v1alpha1.IsApproved(approval.Shown) && !equality.Semantic.DeepEqual(approval.Shown.Spec, approval.Wanted.Spec) {
		fmt.Fprint(preview, "\nChanges:\n")
		printChanges(preview, &approval.Shown.Spec, &approval.Wanted.Spec)
	}
	return a.output.print(approval.Review)
}

// needsReviewText reports whether the user has something to decide: in a dry run, or before a question.
func (a approveCommand) needsReviewText(approval *frontend.ReviewedApproval) bool {
	if a.dryRun {
		return true
	}
	if approval.Unchanged() {
		return false
	}
	asksForRenewal := approval.Review.Renewal != nil && !a.renew
	return asksForRenewal || !a.yes
}

// warnWithoutControlPlane warns if the cluster has no control plane that a worker could join. It ignores a failure to list the
// machines, because an approver may have permissions for only one machine.
func (a approveCommand) warnWithoutControlPlane(ctx context.Context, cluster string) {
	machines, err := listMachines(ctx, a.Target)
	if err != nil {
		return
	}
	found := slices.ContainsFunc(machines, func(machine v1alpha1.TalosMachine) bool {
		joins := v1alpha1.IsApproved(&machine) || v1alpha1.IsConfigured(&machine)
		member := joins && machine.Spec.ClusterRef.Name == cluster
		return member && machine.Spec.Role == v1alpha1.RoleControlPlane
	})
	if !found {
		a.Warn("the worker cannot join until cluster %s has a control plane. Approve a machine with --role controlplane.", cluster)
	}
}

// approver returns the approver of a machine, with advice about the flags.
func (a approveCommand) approver(machine *v1alpha1.TalosMachine) frontend.Approver {
	return frontend.Approver{Target: a.Target, Advice: approvalAdvice(machine)}
}

func describeRenewal(renewal *v1alpha1.ReviewWarning) string {
	return "The approval needs a renewal: " + frontend.Clean(renewal.Message) + "."
}

// confirm asks before anything is written. An approval needs a renewal if the machine is back in maintenance mode, or has another disk
// than the approved one. A renewal can erase a disk a second time, so --yes answers that question only together with --renew.
func (a approveCommand) confirm(approval *frontend.ReviewedApproval) error {
	role := approval.Wanted.Spec.Role
	erasure := describeErasure(approval.Review)
	switch renewal := approval.Review.Renewal; {
	case renewal != nil && !a.renew:
		return a.Confirm(terminal.Question{
			Text: fmt.Sprintf("%s %s Renew the approval as %s?", describeRenewal(renewal), erasure, role),
			Done: "approved", Flag: "--renew --yes; --dry-run shows the review",
		})
	case a.yes:
		return nil
	}
	return a.Confirm(terminal.Question{
		Text: fmt.Sprintf("Approve it as %s? %s", role, erasure), Done: "approved", Flag: "--yes; --dry-run shows the review",
	})
}
