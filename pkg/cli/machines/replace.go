package machines

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/addresses"
)

const replaceLong = `Take a dead machine out of its cluster, and approve a new one in its place. Without --with, it only removes.

The old machine must be switched off for good: its disk keeps the secrets of the cluster, and its addresses go to the new
machine. The command asks for its name. The server removes its etcd member, its Node and its approval. If the old machine
still answers, erase it first. The command then only approves the new one.

The new machine gets the role, labels, taints, host name, addresses, disk roles and patches of the old one. Choose its install
disk, and give the fingerprint of a control plane, as for "machine approve". If the command is interrupted, run it again.`

const replaceExample = `  # Show the effects, and the values that the new machine would get
  kubectl fieldplane machine replace mixer-1 --with 5d5d5544 --install-disk /dev/sda --dry-run

  # Replace a worker, and choose the link that gets the addresses of an old link
  kubectl fieldplane machine replace mixer-1 --with 5d5d5544 --install-disk /dev/sda --link b4:45:06:aa:00:01=eno2

  # Only remove a dead machine
  kubectl fieldplane machine replace mixer-1`

// replaceCommand is one run of the command.
type replaceCommand struct {
	// removal has the old machine (r.machine), and the steps that take it out of its cluster.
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
		"Disk that gets a disk role, ROLE:KEY=VALUE,..., for example data:serial=S3Z9; may be repeated")
	forNewMachine.BoolVarP(&r.approval.yes, "yes", "y", false, "Approve the new machine without a question")

	cmd := newMachineVerb(env, machineVerb{
		name: "replace", usage: "[--with MACHINE (--install-disk DISK | --install-disk-selector KEY=VALUE,...)]",
		short: "Remove a dead machine and approve its replacement", long: replaceLong, example: replaceExample,
		completes: func(machine *v1alpha1.TalosMachine) bool { return machine.Spec.Role != "" },
		check:     func() error { return r.checkFlags(forNewMachine) },
		run: withMachine(func(ctx context.Context, t frontend.Target, shown *v1alpha1.TalosMachine) error {
			r.Target = t
			r.machine = shown
			return r.run(ctx)
		}),
	})
	set := cmd.Flags()
	set.StringVar(&r.with, "with", "", "Name of the new machine. It must wait for approval in the same cluster")
	set.AddFlagSet(forNewMachine)
	set.StringVar(&r.confirmation, "confirm", "", "Name of the old machine, to confirm without a terminal that it is off for good")
	set.BoolVar(&r.dryRun, "dry-run", false, "Show the effects and the refusals, but change nothing")
	set.DurationVar(&r.timeout, "timeout", removalTimeout, "Longest time to wait for the removal")
	connection.CompleteFlag(cmd, "confirm")
	// This fails only for an unknown flag.
	_ = cmd.RegisterFlagCompletionFunc("with", completeMachineFlag(env, (*v1alpha1.TalosMachine).AwaitsApproval))
	return cmd
}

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
	return r.check()
}

// run checks the new machine, copies the patches to it, removes the old machine, and approves the new one. The checks come first, so that
// a mistake is found while the old machine is still in its cluster. Steps that an interrupted run has already done are skipped.
func (r *replaceCommand) run(ctx context.Context) error {
	var next *succession // It stays nil without --with.
	if r.with != "" {
		var err error
		if next, err = r.prepare(ctx); err != nil {
			return err
		}
		if next == nil {
			return nil // An earlier run has completed the replacement.
		}
	} else if removed(r.machine) {
		fmt.Fprintf(r.Out, "%s is not in a cluster. Nothing to do.\n", machinename.Of(r.machine))
		return nil
	}
	if err := r.describe(ctx, next); err != nil {
		return err
	}
	if r.dryRun {
		fmt.Fprint(r.Out, "\nNothing was stored (dry run).\n")
		return nil
	}
	// The question about the new machine comes after the removal. If it cannot be asked, fail now, before anything has changed.
	asksAboutNew := next != nil && !r.approval.yes
	if asksAboutNew && !r.Interactive() {
		return frontend.NewError("nothing was replaced: no terminal to confirm on",
			"Read the text above, then run the command again with --confirm "+machinename.Of(r.machine)+" --yes.")
	}
	needsRequest := r.needsRemovalRequest()
	if needsRequest {
		if err := r.confirm("To confirm that the old machine is switched off for good", "removed"); err != nil {
			return err
		}
	}
	if err := r.copyPatches(ctx, next); err != nil {
		return err
	}
	if needsRequest {
		if err := r.request(ctx); err != nil {
			return err
		}
	}
	if !removed(r.machine) {
		if err := r.await(ctx); err != nil {
			return err
		}
	}
	if next == nil {
		return nil
	}
	return r.approve(ctx, next)
}

// needsRemovalRequest reports whether the old machine is still in its cluster, and its removal was not requested yet.
func (r *replaceCommand) needsRemovalRequest() bool { return !removed(r.machine) && !r.requested() }

// succession is the checked approval of the new machine.
type succession struct {
	// stored is the new machine as it is, and wanted as it will be.
	stored, wanted *v1alpha1.TalosMachine
	values         frontend.ApprovalValues
	// patch is a JSON merge patch that copies spec.configPatches to the new machine. It is a separate request, because an approval cannot
	// write that field. It is nil if the field already has the right value.
	patch map[string]any
}

// prepare checks the new machine and the user's permissions. It returns nil if the replacement is complete.
func (r *replaceCommand) prepare(ctx context.Context) (*succession, error) {
	values, err := r.approval.parse()
	if err != nil {
		return nil, err
	}
	name, err := resolveMachine(ctx, r.Target, r.with)
	if err != nil {
		return nil, err
	}
	stored, err := frontend.GetMachine(ctx, r.Target, name)
	if err != nil {
		return nil, err
	}
	exchanged := v1alpha1.IsApproved(stored) && removed(r.machine)
	inherited := stored.Spec.Role == r.machine.Spec.Role && frontend.Hostname(stored) == frontend.Hostname(r.machine)
	if exchanged && inherited {
		fmt.Fprintf(r.Out, "The old machine is removed, and %s is approved. Nothing to do.\n", machinename.Of(stored))
		return nil, nil
	}
	if err := r.checkNewMachine(stored); err != nil {
		return nil, err
	}
	if values.Inherited, err = inherit(r.machine, stored, r.links, r.diskRoles); err != nil {
		return nil, err
	}
	values.Role = r.machine.Spec.Role
	next := &succession{stored: stored, wanted: values.ApplyTo(stored), values: values}
	next.wanted.Spec.ConfigPatches = values.Inherited.ConfigPatches
	if !equality.Semantic.DeepEqual(stored.Spec.ConfigPatches, next.wanted.Spec.ConfigPatches) {
		next.patch = map[string]any{"spec": map[string]any{"configPatches": next.wanted.Spec.ConfigPatches}}
	}
	if err := requirePermissions(ctx, r.Target, r.permissions(next)); err != nil {
		return nil, err
	}
	return next, r.checkApproval(ctx, next)
}

// checkApproval asks the server about the role, the disk and the fingerprint of the new machine. It leaves out the network of the old
// machine, because the server refuses a host name or an address that two machines have.
func (r *replaceCommand) checkApproval(ctx context.Context, next *succession) error {
	values := next.values
	// Keep the inherited labels, because they select which patches of the cluster the machine gets.
	values.Inherited = &v1alpha1.TalosMachineSpec{NodeLabels: next.values.Inherited.NodeLabels}
	values.Hostname = ""
	_, err := approveCommand{Target: r.Target}.approver(next.stored).RequestUnblocked(ctx, values.ApplyTo(next.stored), "")
	// Ignore duplicates, because an interrupted run may already have copied patches with the old machine's host name or addresses.
	if apierrors.HasStatusCause(err, metav1.CauseTypeFieldValueDuplicate) {
		return nil
	}
	return err
}

func (r *replaceCommand) checkNewMachine(machine *v1alpha1.TalosMachine) error {
	pending := "List the machines that wait: " + frontend.PluginCommand(r.Namespace, "machine list --pending")
	switch {
	case machine.Name == r.machine.Name:
		return frontend.NewError("the old and the new machine are both "+machinename.Of(machine),
			"Name both by their UUIDs. After a replacement, the host name means the new machine.")
	case r.machine.Spec.Role == "":
		return frontend.NewError("the old machine has no role to pass on",
			"Check the order: kubectl fieldplane machine replace OLD --with NEW")
	case machine.Spec.ClusterRef != r.machine.Spec.ClusterRef:
		return frontend.NewError(fmt.Sprintf("the new machine belongs to TalosCluster %s, not to %s",
			machine.Spec.ClusterRef.Name, r.machine.Spec.ClusterRef.Name), pending)
	case !removed(machine):
		// The new machine must be outside any cluster. removed is also true for a machine that has never been in one.
		return frontend.NewError("the new machine is already approved or installed", pending)
	}
	return nil
}

// permissions returns the permissions for the remaining steps.
func (r *replaceCommand) permissions(next *succession) []permission {
	var permissions []permission
	add := func(verb, subresource, machine string) {
		needed := talosPermission(verb, "talosmachines", subresource, r.Namespace)
		needed.Name = machine
		permissions = append(permissions, needed)
	}
	if r.needsRemovalRequest() {
		add("create", "replace", r.machine.Name)
	}
	add("update", "approval", next.stored.Name)
	add("approve", "approval", next.stored.Name)
	if next.patch != nil {
		add("patch", "", next.stored.Name)
	}
	return permissions
}

// describe prints the old machine, the effects of its removal, and the values of the new one. next may be nil.
func (r *replaceCommand) describe(ctx context.Context, next *succession) error {
	needsRequest := r.needsRemovalRequest()
	asksAboutOld := needsRequest && r.confirmation == ""
	asksAboutNew := next != nil && !r.approval.yes
	asks := asksAboutOld || asksAboutNew
	unattended := !asks && !r.dryRun
	preview := r.Preview(unattended)
	if !needsRequest {
		printParagraph(preview, "The removal of "+machinename.Of(r.machine)+" was already requested.")
	} else if err := r.preview(ctx, preview); err != nil {
		return err
	}
	if next == nil {
		r.warnOfControllers(ctx, nil)
		return nil
	}
	printParagraph(preview, "The new machine "+machinename.Of(next.stored)+" gets these values:")
	printChanges(preview, &next.stored.Spec, &next.wanted.Spec)
	if len(next.wanted.Spec.ConfigPatches) > 0 {
		printParagraph(preview, "It also gets the patches of the old machine. Its approval shows them.")
	}
	if slices.ContainsFunc(next.wanted.Spec.ConfigPatches, inSecret) {
		r.Warn("a patch comes from a Secret. Check that it names no link or disk of the old machine.")
	}
	r.warnOfControllers(ctx, next.wanted)
	return nil
}

// copyPatches gives the new machine the patches of the old one. They have no effect before the approval.
func (r *replaceCommand) copyPatches(ctx context.Context, next *succession) error {
	if next == nil || next.patch == nil {
		return nil
	}
	body, err := json.Marshal(next.patch)
	if err != nil {
		return err
	}
	name := next.stored.Name
	_, err = r.Client.TalosV1alpha1().TalosMachines(r.Namespace).Patch(ctx, name, types.MergePatchType, body, metav1.PatchOptions{})
	if err != nil {
		return frontend.MachineRequest{
			Operation: "copy the patches", Namespace: r.Namespace, Machine: name, Writes: true,
			Permission: frontend.EditPermission("talosmachines"),
		}.Explain(err)
	}
	next.stored.Spec.ConfigPatches = next.wanted.Spec.ConfigPatches
	return nil
}

func (r *replaceCommand) approve(ctx context.Context, next *succession) error {
	err := approveCommand{
		Environment: r.Environment, Target: r.Target, machine: next.stored.Name, values: next.values, yes: r.approval.yes,
		// Refuse the approval if the machine has changed, because the links and disks were chosen for this hardware.
		expected: next.stored,
	}.run(ctx)
	if err != nil {
		return &frontend.Error{
			Problem: err.Error(), Cause: err, Unfinished: true,
			Advice: "The old machine is out of its cluster. Run the command again to approve the new one.",
		}
	}
	if address := futureAddress(r.machine, next.wanted); address != "" {
		r.Warn("the machine moves to the address %s, but later changes go only to spec.endpoint. When it runs, set that: "+
			`kubectl -n %s patch talosmachine %s --type=merge -p '{"spec":{"endpoint":%[1]q}}'`, address, r.Namespace, next.stored.Name)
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
