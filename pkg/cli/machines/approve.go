package machines

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/machinename"
)

const approveLong = `Show a machine and, after confirmation, approve it. The server then sends the machine its configuration.

Without --yes, the command shows the server's review: everything that the machine gets, with the values of each patch. Values from Secrets
are hidden. Settings for code, access and disks are marked. -o prints the review for programs.

Choose the role and the install disk. The disk must be one that the machine reports. It will be erased.

A control plane also needs the fingerprint from the machine's own console, because another machine may answer at its address.
Read it in the last line "server certificate issued". Ignore the line "--cert-fingerprint '...'": it is out of date as soon as
the machine has set its clock.

A machine that shares its serial number or a MAC address with another needs --accept-shared-hardware. A machine that is back in
maintenance mode, or has another disk than the approved one, needs a renewed approval. This erases the install disk again, so
the command asks a separate question. --renew answers it.

If the machine or its cluster changes after the review, nothing is written. Values without a flag stay as they are. Labels and
taints are added by key.`

const approveExample = `  # Show a machine and approve it as a worker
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
	// expected, if set, is the machine for which the values were chosen.
	expected *v1alpha1.TalosMachine
}

// approveFlags are the unparsed flags.
type approveFlags struct {
	role, hostname, disk, diskSelector, fingerprint, dryRun string
	labels, taints                                          []string
	acceptUnverified, acceptShared, yes                     bool
}

func newApproveCommand(env connection.Environment) *cobra.Command {
	flags := approveFlags{}
	command := approveCommand{Environment: env}
	cmd := newMachineVerb(env, machineVerb{
		name: "approve", usage: "--role ROLE (--install-disk DISK | --install-disk-selector KEY=VALUE,...)",
		short: "Show a machine and approve it", long: approveLong, example: approveExample,
		completes: (*v1alpha1.TalosMachine).AwaitsApproval,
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
	set.StringVar(&flags.role, "role", "", "Role of the machine: worker or controlplane")
	flags.addApprovalFlags(set)
	addDryRunFlag(cmd, &flags.dryRun, "checks the request and stores nothing")
	set.StringVar(&command.reviewHash, "review", "", "Hash of the review that --dry-run has shown. Nothing else is approved")
	set.BoolVar(&command.renew, "renew", false,
		"Renew the approval of a machine that is back in maintenance mode or has another disk. The install disk is erased again")
	set.BoolVarP(&command.yes, "yes", "y", false, "Do not ask for confirmation")
	command.output.AddFlag(cmd)

	connection.CompleteFlag(cmd, "role", string(v1alpha1.RoleWorker), string(v1alpha1.RoleControlPlane))
	return cmd
}

// addApprovalFlags adds the flags that approve and replace share.
func (f *approveFlags) addApprovalFlags(set *pflag.FlagSet) {
	f.addMachineFlags(set)
	set.BoolVar(&f.acceptUnverified, "accept-unverified-fingerprint", false,
		"Approve a control plane without a fingerprint from its console. This is recorded")
	set.BoolVar(&f.acceptShared, "accept-shared-hardware", false,
		"Approve a machine that shares its serial number or a MAC address with another. This is recorded")
	set.StringVar(&f.hostname, "hostname", "", "Host name of the machine")
	set.StringArrayVar(&f.labels, "label", nil, "Label of the Node, KEY=VALUE; may be repeated")
	set.StringArrayVar(&f.taints, "taint", nil, "Taint of the Node, KEY[=VALUE]:EFFECT; may be repeated")
}

// addMachineFlags adds the flags that approve and init share.
func (f *approveFlags) addMachineFlags(set *pflag.FlagSet) {
	set.StringVar(&f.disk, "install-disk", "", "Install disk, for example /dev/sda. It will be erased")
	set.StringVar(&f.diskSelector, "install-disk-selector", "",
		"Install disk by its properties, for example type=ssd,serial=S3Z9. The keys are "+selectorKeys)
	set.StringVar(&f.fingerprint, "fingerprint", "",
		"Fingerprint from the machine's console. Only a machine with this fingerprint gets the configuration")
}

// addDryRunFlag adds --dry-run. effect is the end of its help text, such as "checks the request and stores nothing".
func addDryRunFlag(cmd *cobra.Command, value *string, effect string) {
	cmd.Flags().StringVar(value, "dry-run", "none", "none or server. With server, or without a value, the server "+effect)
	cmd.Flags().Lookup("dry-run").NoOptDefVal = "server"
	connection.CompleteFlag(cmd, "dry-run", "none", "server")
}

func parseDryRun(value string) (bool, error) {
	switch value {
	case "none":
		return false, nil
	case "server":
		return true, nil
	default:
		return false, frontend.NewError(fmt.Sprintf("--dry-run=%s is not supported", value),
			"Use --dry-run=server. Only the server can check the request.")
	}
}

// parse checks the flags without the server.
func (f approveFlags) parse() (frontend.ApprovalValues, error) {
	values := frontend.ApprovalValues{
		Role: v1alpha1.MachineRole(f.role), Hostname: f.hostname, AcceptUnverified: f.acceptUnverified, AcceptShared: f.acceptShared,
	}
	var err error
	if values.Labels, err = parseLabels(f.labels); err != nil {
		return frontend.ApprovalValues{}, frontend.NewError("--label "+err.Error(),
			"Write it as KEY=VALUE, for example --label line=mixing")
	}
	if values.Taints, err = parseTaints(f.taints); err != nil {
		return frontend.ApprovalValues{}, frontend.NewError("--taint "+err.Error(),
			"Write it as KEY=VALUE:EFFECT, for example --taint plant=mixing:NoSchedule")
	}
	switch {
	case f.disk != "" && f.diskSelector != "":
		return frontend.ApprovalValues{}, frontend.NewError("--install-disk and --install-disk-selector cannot be used together",
			"Use one of them.")
	case f.disk != "":
		values.Install = &v1alpha1.MachineInstall{Disk: f.disk}
	case f.diskSelector != "":
		selector, err := parseSelector(f.diskSelector)
		if err != nil {
			return frontend.ApprovalValues{}, frontend.NewError("--install-disk-selector: "+err.Error(),
				"Write it as KEY=VALUE,..., for example type=ssd,serial=S3Z9; the keys are "+selectorKeys)
		}
		values.Install = &v1alpha1.MachineInstall{DiskSelector: selector}
	}
	if err := values.Check(); err != nil {
		return frontend.ApprovalValues{}, err
	}
	if f.fingerprint != "" {
		if f.acceptUnverified {
			return frontend.ApprovalValues{}, frontend.NewError("--fingerprint and --accept-unverified-fingerprint cannot be used together",
				"Remove --accept-unverified-fingerprint.")
		}
		if _, err := frontend.DecodeFingerprint(f.fingerprint); err != nil {
			return frontend.ApprovalValues{}, frontend.NewError("--fingerprint "+err.Error(),
				"Copy it from the last line \"server certificate issued\" on the machine's console.")
		}
		values.Fingerprint = strings.TrimSpace(f.fingerprint)
	}
	return values, nil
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
	fmt.Fprintln(a.Out, result)
	printFollowHint(a.Out, approval.Wanted)
	if role == v1alpha1.RoleWorker && !v1alpha1.IsConfigured(shown) {
		a.warnWithoutControlPlane(ctx, approval.Wanted.Spec.ClusterRef.Name)
	}
	return nil
}

// show prints the machine and its review, if a question follows or the user asks for a dry run.
func (a approveCommand) show(approval *frontend.ReviewedApproval) error {
	renewalAnswered := a.renew || approval.Review.Renewal == nil
	answered := a.yes && renewalAnswered
	noQuestion := answered || approval.Unchanged()
	preview := a.Preview(noQuestion && !a.dryRun)
	printHardware(preview, approval.Shown, approval.Wanted.Spec.Install, a.Clock.Now())
	printReview(a.Terminal, preview, approval.Review)
	if v1alpha1.IsApproved(approval.Shown) && !equality.Semantic.DeepEqual(approval.Shown.Spec, approval.Wanted.Spec) {
		fmt.Fprint(preview, "\nChanges:\n")
		printChanges(preview, &approval.Shown.Spec, &approval.Wanted.Spec)
	}
	return a.output.print(approval.Review)
}

// warnWithoutControlPlane warns if the cluster has no control plane that a worker could join. It ignores a failure to list the
// machines, because an approver may have permissions for only one machine.
func (a approveCommand) warnWithoutControlPlane(ctx context.Context, cluster string) {
	machines, err := listMachines(ctx, a.Target)
	found := slices.ContainsFunc(machines, func(machine v1alpha1.TalosMachine) bool {
		joins := v1alpha1.IsApproved(&machine) || v1alpha1.IsConfigured(&machine)
		member := joins && machine.Spec.ClusterRef.Name == cluster
		return member && machine.Spec.Role == v1alpha1.RoleControlPlane
	})
	if err == nil && !found {
		a.Warn("the worker waits for a control plane, and cluster %s has none. Approve a machine with --role controlplane.", cluster)
	}
}

// approver returns the approver of a machine, with advice about the flags.
func (a approveCommand) approver(machine *v1alpha1.TalosMachine) frontend.Approver {
	return frontend.Approver{Target: a.Target, Advice: approvalAdvice(machine)}
}

func describeRenewal(renewal *v1alpha1.ReviewWarning) string {
	return "The approval needs a renewal: " + frontend.Clean(renewal.Message) + "."
}

// confirm asks before anything is written. --yes does not confirm that a disk is erased a second time.
func (a approveCommand) confirm(approval *frontend.ReviewedApproval) error {
	wanted := approval.Wanted
	renewal := approval.Review.Renewal
	disk := describeInstall(wanted.Spec.Install, approval.Review.InstallDisk)
	switch {
	case renewal != nil && !a.renew:
		erasure := describeErasure(wanted.Spec.Install, approval.Review.InstallDisk)
		return a.Confirm(terminal.Question{
			Text: fmt.Sprintf("%s This %s AGAIN. Renew the approval as %s?", describeRenewal(renewal), erasure, wanted.Spec.Role),
			Done: "approved", Flag: "--renew --yes; --dry-run shows the review",
		})
	case a.yes:
		return nil
	}
	text := fmt.Sprintf("Approve it as %s? This erases %s.", wanted.Spec.Role, disk)
	if !approval.Review.ErasesDisk {
		text = fmt.Sprintf("The machine is already installed. It gets the changes, and no disk is erased. Approve it as %s?",
			wanted.Spec.Role)
	}
	return a.Confirm(terminal.Question{Text: text, Done: "approved", Flag: "--yes; --dry-run shows the review"})
}
