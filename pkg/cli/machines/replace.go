package machines

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/addresses"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/machinerisk"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
)

const replaceLong = `Remove a failed machine from its cluster, and approve a new one in its place. Without --with, it only removes.

The old machine must be permanently powered off: its disk still contains the cluster secrets, and its addresses go to the new machine. The
command asks for its name. The server removes its etcd member, its Node and its approval. If the old machine still responds, erase it
first. The command then only approves the new one.

The new machine inherits the role, labels, taints, host name, addresses, disk roles and patches of the old one. Choose its install
disk, and give the fingerprint of a control plane, as for "machine approve". Choose the disk of each volume with --disk-role. If the
command is interrupted, run it again.`

const replaceExample = `  # Show the effects, and the values that the new machine would get
  kubectl fieldplane machine replace mixer-1 --with 5d5d5544 --install-disk /dev/sda --dry-run

  # Replace a worker, and choose the link that gets the addresses of an old link
  kubectl fieldplane machine replace mixer-1 --with 5d5d5544 --install-disk /dev/sda --link b4:45:06:aa:00:01=eno2

  # Only remove a failed machine
  kubectl fieldplane machine replace mixer-1`

// replaceCommand is one run of the command.
type replaceCommand struct {
	// removal has the steps that take the old machine out of its cluster. Its field machine is the old machine as it was at the start of
	// the command, and is not updated.
	removal

	// with names the new machine. It is empty if the command only removes the old one.
	with             string
	approval         approveFlags
	links, diskRoles []string
}

func newReplaceCommand(env connection.Environment) *cobra.Command {
	r := &replaceCommand{removal: removal{Environment: env, kind: v1alpha1.OperationReplace}}
	forNewMachine := pflag.NewFlagSet("", pflag.ContinueOnError)
	forNewMachine.SortFlags = false
	r.approval.addApprovalFlags(forNewMachine)
	forNewMachine.StringArrayVar(&r.links, "link", nil,
		"Link that gets the settings of an old link, OLD-MAC=NAME or OLD-MAC=MAC; may be repeated")
	forNewMachine.StringArrayVar(&r.diskRoles, "disk-role", nil,
		"Disk for a disk role or a volume in a patch, NAME:PATH or NAME:KEY=VALUE,...; may be repeated")
	forNewMachine.BoolVarP(&r.approval.yes, "yes", "y", false, "Approve the new machine without confirmation")

	cmd := newMachineVerb(env, machineVerb{
		name: "replace", usage: "[--with MACHINE (--install-disk DISK | --install-disk-selector KEY=VALUE,...)]",
		short: "Remove a failed machine and approve its replacement", long: replaceLong, example: replaceExample,
		completes: func(machine *v1alpha1.TalosMachine) bool { return machine.Spec.Role != "" },
		check:     func() error { return r.checkFlags(forNewMachine) },
		run: withMachine(func(ctx context.Context, t frontend.Target, shown *v1alpha1.TalosMachine) error {
			r.Target = t
			r.machine = shown
			return r.run(ctx)
		}),
	})
	set := cmd.Flags()
	set.StringVar(&r.with, "with", "", "Name of the new machine. It must be pending approval in the same cluster")
	set.AddFlagSet(forNewMachine)
	set.StringVar(&r.confirmation, "confirm", "", "Name of the old machine, to confirm non-interactively that it is permanently off")
	set.BoolVar(&r.dryRun, "dry-run", false, "Show the effects and the refusals, but change nothing")
	set.DurationVar(&r.timeout, "timeout", removalTimeout, "Time to wait for the removal")
	connection.CompleteFlag(cmd, "confirm")
	// This fails only for an unknown flag.
	_ = cmd.RegisterFlagCompletionFunc("with", completeMachines(env, machinestate.AwaitsApproval))
	return cmd
}

// checkFlags refuses the flags for the new machine if --with names none.
func (r *replaceCommand) checkFlags(forNewMachine *pflag.FlagSet) error {
	var err error
	forNewMachine.VisitAll(func(flag *pflag.Flag) {
		if flag.Changed && r.with == "" {
			err = frontend.NewError("--"+flag.Name+" is for the new machine, which is missing",
				"Add --with, or remove the flag. Only --confirm answers the question about the old machine.")
		}
	})
	if err != nil {
		return err
	}
	return r.check() // Checks --timeout.
}

// run checks the new machine before it changes anything, so that a mistake is found while the old machine is still in its cluster.
func (r *replaceCommand) run(ctx context.Context) error {
	if r.with == "" {
		if outsideCluster(r.machine) {
			fmt.Fprintf(r.Out, "%s is not in a cluster. Nothing to do.\n", machinename.Of(r.machine))
			return nil
		}
		return r.replace(ctx, nil)
	}
	approvalValues, err := r.approval.parse()
	if err != nil {
		return err
	}
	name, err := resolveMachine(ctx, r.Target, r.with)
	if err != nil {
		return err
	}
	newMachine, err := frontend.GetMachine(ctx, r.Target, name)
	if err != nil {
		return err
	}
	if r.alreadyReplacedBy(newMachine) {
		fmt.Fprintf(r.Out, "The old machine is removed, and %s is approved. Nothing to do.\n", machinename.Of(newMachine))
		return nil
	}
	successor, err := r.planReplacement(ctx, newMachine, approvalValues)
	if err != nil {
		return err
	}
	return r.replace(ctx, successor)
}

// alreadyReplacedBy reports whether an earlier run has completed the replacement.
func (r *replaceCommand) alreadyReplacedBy(newMachine *v1alpha1.TalosMachine) bool {
	replaced := v1alpha1.IsApproved(newMachine) && outsideCluster(r.machine)
	inherited := newMachine.Spec.Role == r.machine.Spec.Role && frontend.Hostname(newMachine) == frontend.Hostname(r.machine)
	return replaced && inherited
}

// replace shows what will happen and asks. It then copies the patches to the new machine, removes the old machine, and approves the new
// one. It skips the steps that an interrupted run has already done.
//
// successor has the new machine as it is now (stored), and with the values that it inherits (wanted). It is nil without --with.
func (r *replaceCommand) replace(ctx context.Context, successor *replacement) error {
	if err := r.describe(ctx, successor); err != nil {
		return err
	}
	if r.dryRun {
		fmt.Fprint(r.Out, "\nNothing was stored (dry run).\n")
		return nil
	}
	// The question about the new machine comes after the removal. If it cannot be asked, fail now, before anything has changed.
	if r.asksAboutNew(successor) && !r.Interactive() {
		return frontend.NewError("nothing was replaced: no terminal to confirm on",
			"Read the text above, then run the command again with --confirm "+machinename.Of(r.machine)+" --yes.")
	}
	needsRequest := r.needsRemovalRequest()
	if needsRequest {
		if err := r.confirm("To confirm that the old machine is permanently powered off", "removed"); err != nil {
			return err
		}
	}
	if err := r.copyPatches(ctx, successor); err != nil {
		return err
	}
	if needsRequest {
		if err := r.request(ctx); err != nil {
			return err
		}
	}
	if !outsideCluster(r.machine) {
		if err := r.await(ctx); err != nil {
			return err
		}
	}
	if successor == nil {
		return nil
	}
	return r.approve(ctx, successor)
}

// needsRemovalRequest reports whether the old machine is still in its cluster, and its removal was not requested yet.
func (r *replaceCommand) needsRemovalRequest() bool {
	return !outsideCluster(r.machine) && !r.inProgress()
}

// asksAboutNew reports whether the user must confirm the approval of a new machine.
func (r *replaceCommand) asksAboutNew(successor *replacement) bool {
	return successor != nil && !r.approval.yes
}

// describe prints the old machine, the effects of its removal, and the values of the new one. successor may be nil.
func (r *replaceCommand) describe(ctx context.Context, successor *replacement) error {
	needsRequest := r.needsRemovalRequest()
	asksAboutOld := needsRequest && r.confirmation == ""
	asks := asksAboutOld || r.asksAboutNew(successor)
	// Print the description only if the user has something to decide: before a question, or in a dry run. Warnings are always printed.
	discardPreview := !asks && !r.dryRun
	preview := r.Preview(discardPreview)
	if !needsRequest {
		printParagraph(preview, "The removal of "+machinename.Of(r.machine)+" was already requested.")
	} else if err := r.showAndCheck(ctx, preview); err != nil {
		return err
	}
	if successor == nil {
		return nil
	}
	printParagraph(preview, "The new machine "+machinename.Of(successor.stored)+" gets these values:")
	printChanges(preview, &successor.stored.Spec, &successor.wanted.Spec)
	if successor.review != nil {
		printParagraph(preview, describeErasure(successor.review))
	}
	if len(successor.wanted.Spec.ConfigPatches) > 0 {
		printParagraph(preview, "It also gets the patches of the old machine. Its approval shows them.")
	}
	if slices.ContainsFunc(successor.wanted.Spec.ConfigPatches, inSecret) {
		r.Warn("a patch comes from a Secret. Check that it names no link or disk of the old machine.")
	}
	r.adviseOnControllers(ctx, successor.wanted)
	return nil
}

// adviseOnControllers prints how the Controllers of the old machine get to the new one.
func (r *replaceCommand) adviseOnControllers(ctx context.Context, newMachine *v1alpha1.TalosMachine) {
	list, err := r.Client.PhysicalV1alpha1().Controllers(r.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return // The server warns of that with the removal.
	}
	for _, controller := range list.Items {
		switch node := controller.Spec.NodeName; {
		case !machinerisk.Hosts(r.machine, &controller):
		case node != "" && node == frontend.Hostname(newMachine):
			r.Warn("Controller %s names the Node %s, so it moves to the new machine.", controller.Name, node)
		default:
			r.Warn("to move Controller %s to the new machine after the approval, change its manifest. Without one, run: "+
				"kubectl -n %s patch controllers.physical.fieldplane.dev %[1]s --type=merge "+
				`-p '{"spec":{"nodeName":null,"machineRef":{"name":%[3]q}}}'`, controller.Name, r.Namespace, newMachine.Name)
		}
	}
}

// copyPatches gives the new machine the old one's patches of the Talos configuration. They have no effect before the approval, and need a
// request of their own because an approval cannot write them. successor.patch is the body of that request, or nil if nothing differs.
func (r *replaceCommand) copyPatches(ctx context.Context, successor *replacement) error {
	if successor == nil || successor.patch == nil {
		return nil
	}
	body, err := json.Marshal(successor.patch)
	if err != nil {
		return err
	}
	name := successor.stored.Name
	_, err = r.Client.TalosV1alpha1().TalosMachines(r.Namespace).Patch(ctx, name, types.MergePatchType, body, metav1.PatchOptions{})
	if err != nil {
		return frontend.MachineRequest{
			Operation: "copy the patches", Namespace: r.Namespace, Machine: name, Writes: true,
			Permission: frontend.EditPermission("talosmachines"),
		}.Explain(err)
	}
	// Update the local copy too. Otherwise approve would take this write for a change by another user, and refuse.
	successor.stored.Spec.ConfigPatches = successor.wanted.Spec.ConfigPatches
	return nil
}

func (r *replaceCommand) approve(ctx context.Context, successor *replacement) error {
	err := approveCommand{
		Environment: r.Environment, Target: r.Target, machine: successor.stored.Name, values: successor.values,
		yes: r.approval.yes,
		// Refuse the approval if the machine has changed, because the links and disks were chosen for this hardware.
		expected: successor.stored,
	}.run(ctx)
	if err != nil {
		return &frontend.Error{
			Problem: err.Error(), Cause: err, Unfinished: true,
			Advice: "The old machine is out of its cluster. Run the command again to approve the new one.",
		}
	}
	if address := futureAddress(r.machine, successor.wanted); address != "" {
		r.Warn("the machine moves to the address %s, but later changes go only to spec.endpoint. When it runs, set that: "+
			`kubectl -n %s patch talosmachine %s %s -p '{"spec":{"endpoint":%[1]q}}'`,
			address, r.Namespace, successor.stored.Name, frontend.PatchFlags)
	}
	return nil
}

// futureAddress returns the endpoint of the old machine if it becomes a static address of the new one, else "".
func futureAddress(old, newMachine *v1alpha1.TalosMachine) string {
	address, err := netip.ParseAddr(old.Spec.Endpoint)
	inherited := err == nil && slices.Contains(addresses.Of(newMachine), address)
	if !inherited || old.Spec.Endpoint == newMachine.Spec.Endpoint {
		return ""
	}
	return address.String()
}
