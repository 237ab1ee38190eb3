package machines

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

const approveLong = `Show a machine and, after confirmation, approve it. The server then sends the machine its configuration.

The command shows the server's review: everything that the machine gets, with the values of each patch. Values from Secrets
are hidden. Manifests, pods, files and images are marked. -o prints the review for programs.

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
	connection.Target

	machine string
	values  approvalValues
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
		run: func(ctx context.Context, t connection.Target, machine string) error {
			command.Target = t
			command.machine = machine
			command.output.reserve(&command.Terminal)
			return command.run(ctx)
		},
	})
	set := cmd.Flags()
	set.StringVar(&flags.role, "role", "", "Role of the machine: worker or controlplane")
	flags.addApprovalFlags(set)
	set.StringVar(&flags.dryRun, "dry-run", "none",
		"none or server. With server, or without a value, the server checks the request and stores nothing")
	set.Lookup("dry-run").NoOptDefVal = "server"
	set.StringVar(&command.reviewHash, "review", "", "Hash of the review that --dry-run has shown. Nothing else is approved")
	set.BoolVar(&command.renew, "renew", false,
		"Renew the approval of a machine that is back in maintenance mode or has another disk. The install disk is erased again")
	set.BoolVarP(&command.yes, "yes", "y", false, "Do not ask for confirmation")
	command.output.AddFlag(cmd)

	words := func(words ...cobra.Completion) cobra.CompletionFunc {
		return cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp)
	}
	for flag, complete := range map[string]cobra.CompletionFunc{
		"role":    words(string(v1alpha1.RoleWorker), string(v1alpha1.RoleControlPlane)),
		"dry-run": words("none", "server"),
	} {
		// This fails only for an unknown flag, and a test would find that.
		_ = cmd.RegisterFlagCompletionFunc(flag, complete)
	}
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

func parseDryRun(value string) (bool, error) {
	switch value {
	case "none":
		return false, nil
	case "server":
		return true, nil
	default:
		return false, terminal.NewError(fmt.Sprintf("--dry-run=%s is not supported", value),
			"Use --dry-run=server. Only the server can check the request.")
	}
}

// parse checks the flags without the server.
func (f approveFlags) parse() (approvalValues, error) {
	w := approvalValues{hostname: f.hostname, acceptUnverified: f.acceptUnverified, acceptShared: f.acceptShared}
	var err error
	switch w.role = v1alpha1.MachineRole(f.role); w.role {
	case "", v1alpha1.RoleWorker, v1alpha1.RoleControlPlane:
	default:
		return approvalValues{}, terminal.NewError(fmt.Sprintf("--role %q is not a role", f.role),
			"Use --role worker or --role controlplane.")
	}
	if w.labels, err = parseLabels(f.labels); err != nil {
		return approvalValues{}, terminal.NewError("--label "+err.Error(), "Write it as KEY=VALUE, for example --label line=mixing")
	}
	if w.taints, err = parseTaints(f.taints); err != nil {
		return approvalValues{}, terminal.NewError("--taint "+err.Error(),
			"Write it as KEY=VALUE:EFFECT, for example --taint plant=mixing:NoSchedule")
	}
	if f.hostname != "" {
		if problems := validation.IsDNS1123Subdomain(f.hostname); len(problems) > 0 {
			return approvalValues{}, terminal.NewError(fmt.Sprintf("--hostname %q is not a host name", f.hostname),
				"Use only lower-case letters, digits, - and .")
		}
	}
	switch {
	case f.disk != "" && f.diskSelector != "":
		return approvalValues{}, terminal.NewError("--install-disk and --install-disk-selector cannot be used together", "Use one of them.")
	case f.disk != "":
		if !strings.HasPrefix(f.disk, "/dev/") {
			return approvalValues{}, terminal.NewError(fmt.Sprintf("--install-disk %q is not the path of a disk", f.disk),
				"Use a path such as /dev/sda.")
		}
		w.install = &v1alpha1.MachineInstall{Disk: f.disk}
	case f.diskSelector != "":
		selector, err := parseSelector(f.diskSelector)
		if err != nil {
			return approvalValues{}, terminal.NewError("--install-disk-selector: "+err.Error(),
				"Write it as KEY=VALUE,..., for example type=ssd,serial=S3Z9; the keys are "+selectorKeys)
		}
		w.install = &v1alpha1.MachineInstall{DiskSelector: selector}
	}
	if f.fingerprint != "" {
		if f.acceptUnverified {
			return approvalValues{}, terminal.NewError("--fingerprint and --accept-unverified-fingerprint cannot be used together",
				"Remove --accept-unverified-fingerprint.")
		}
		if _, err := decodeFingerprint(f.fingerprint); err != nil {
			return approvalValues{}, terminal.NewError("--fingerprint "+err.Error(),
				"Copy it from the last line \"server certificate issued\" on the machine's console.")
		}
		w.fingerprint = strings.TrimSpace(f.fingerprint)
	}
	return w, nil
}

// reviewedApproval is an approval that the server has checked.
type reviewedApproval struct {
	// shown is the stored machine. wanted has the approval and the hash of its review.
	shown, wanted *v1alpha1.TalosMachine
	review        *v1alpha1.MachineReview
}

// unchanged reports whether the approval would change nothing.
func (r *reviewedApproval) unchanged() bool {
	return r.review.Renewal == nil && equality.Semantic.DeepEqual(r.shown.Spec, r.wanted.Spec)
}

// run shows the machine and its review before it asks and writes, so that users approve only what they have seen.
func (a approveCommand) run(ctx context.Context) error {
	approval, err := a.requestReview(ctx)
	if err != nil {
		return err
	}
	printReview(a.Out, approval.review)
	if err := a.output.print(approval.review); err != nil {
		return err
	}
	if v1alpha1.IsApproved(approval.shown) && !equality.Semantic.DeepEqual(approval.shown.Spec, approval.wanted.Spec) {
		fmt.Fprint(a.Out, "\nChanges:\n")
		printChanges(a.Out, &approval.shown.Spec, &approval.wanted.Spec)
	}
	role := approval.wanted.Spec.Role
	switch {
	case approval.unchanged():
		fmt.Fprintf(a.Out, "\n%s is already approved with these values. Nothing to do.\n", resourceName(a.machine))
		return nil
	case a.dryRun:
		if renewal := approval.review.Renewal; renewal != nil {
			fmt.Fprintf(a.Out, "\n%s\n", describeRenewal(renewal))
		}
		fmt.Fprintf(a.Out, "\n%s approved as %s (server dry run: nothing was stored)\n", resourceName(a.machine), role)
		fmt.Fprintf(a.Out, "To approve only what you see here, replace --dry-run with --review %s\n", terminal.Clean(approval.review.Hash))
		return nil
	}
	if err := a.confirm(approval); err != nil {
		return err
	}
	if err := a.write(ctx, approval); err != nil {
		return err
	}
	fmt.Fprintf(a.Out, "%s approved as %s\n", resourceName(a.machine), role)
	fmt.Fprintf(a.Out, "Follow it with: kubectl -n %s get talosmachine %s --watch\n", a.Namespace, a.machine)
	if role == v1alpha1.RoleWorker && !v1alpha1.IsConfigured(approval.shown) {
		a.warnWithoutControlPlane(ctx, approval.wanted.Spec.ClusterRef.Name)
	}
	return nil
}

// warnWithoutControlPlane prints nothing if it cannot list the machines: an approver may have rights for only one.
func (a approveCommand) warnWithoutControlPlane(ctx context.Context, cluster string) {
	machines, err := listMachines(ctx, a.Target)
	found := slices.ContainsFunc(machines, func(machine v1alpha1.TalosMachine) bool {
		joins := v1alpha1.IsApproved(&machine) || v1alpha1.IsConfigured(&machine)
		return joins && machine.Spec.ClusterRef.Name == cluster && machine.Spec.Role == v1alpha1.RoleControlPlane
	})
	if err == nil && !found {
		printParagraph(a.Out, "The worker waits for a control plane, and cluster "+cluster+" has none.")
		fmt.Fprintln(a.Out, "Approve a machine with --role controlplane.")
	}
}

// requestReview shows the hardware of the machine, and sends the approval as a dry run.
func (a approveCommand) requestReview(ctx context.Context) (*reviewedApproval, error) {
	shown, err := getMachine(ctx, a.Target, a.machine)
	if err != nil {
		return nil, err
	}
	if a.expected != nil && !sameSpecAndHardware(a.expected, shown) {
		return nil, terminal.NewError("the machine changed after it was shown; nothing was written", "Look at the machine as it is now.")
	}
	wanted := a.values.applyTo(shown)
	printHardware(a.Out, shown, wanted.Spec.Install, a.Clock.Now())
	if a.values.role == "" {
		return nil, terminal.NewError("the role is missing",
			"Add --role worker, or --role controlplane for a machine that runs etcd and the Kubernetes control plane.")
	}
	if v1alpha1.IsApproved(shown) {
		review, err := a.sendDryRun(ctx, wanted, "")
		if err != nil {
			return nil, err
		}
		// A renewed approval counts as a first one. The approver must accept all risks again.
		if review.Renewal != nil {
			wanted = a.values.applyTo(withoutApproval(shown))
		}
	}
	review, err := a.requestUnblocked(ctx, wanted, a.reviewHash)
	if err != nil {
		return nil, err
	}
	if a.renew && review.Renewal == nil {
		return nil, terminal.NewError("the approval needs no renewal", "Remove --renew.")
	}
	wanted.Status.Review = &v1alpha1.MachineReview{Hash: review.Hash}
	return &reviewedApproval{shown: shown, wanted: wanted, review: review}, nil
}

const toApprove = "approve the machine"

// requestUnblocked is like sendDryRun, but also returns an error if the review has a blocker.
func (a approveCommand) requestUnblocked(ctx context.Context, wanted *v1alpha1.TalosMachine, hash string) (*v1alpha1.MachineReview, error) {
	review, err := a.sendDryRun(ctx, wanted, hash)
	if err != nil {
		return nil, err
	}
	if len(review.Blockers) > 0 {
		return nil, explainBlocker(review.Blockers[0], wanted)
	}
	return review, nil
}

// sendDryRun returns the review of an approval. With a hash, the server refuses any other review.
func (a approveCommand) sendDryRun(ctx context.Context, wanted *v1alpha1.TalosMachine, hash string) (*v1alpha1.MachineReview, error) {
	sent := wanted.DeepCopy()
	sent.Status.Review = &v1alpha1.MachineReview{Hash: hash}
	checked, err := updateApproval(ctx, a.Target, toApprove, sent, metav1.UpdateOptions{DryRun: []string{metav1.DryRunAll}})
	if err != nil {
		return nil, withAdvice(err, approvalAdvice(wanted))
	}
	if checked.Status.Review == nil {
		return nil, terminal.NewError("the server sent no review; nothing was written",
			"Compare the versions: kubectl fieldplane --version")
	}
	return checked.Status.Review, nil
}

func describeRenewal(renewal *v1alpha1.ReviewWarning) string {
	return "The approval needs a renewal: " + terminal.Clean(renewal.Message) + "."
}

func sameSpecAndHardware(a, b *v1alpha1.TalosMachine) bool {
	return equality.Semantic.DeepEqual(a.Spec, b.Spec) && equality.Semantic.DeepEqual(a.Status.Hardware, b.Status.Hardware)
}

// write stores the approval, against the resourceVersion and the review that were shown.
func (a approveCommand) write(ctx context.Context, approval *reviewedApproval) error {
	if approval.review.Renewal != nil && v1alpha1.IsApproved(approval.shown) {
		return a.writeRenewal(ctx, approval.shown, approval.wanted)
	}
	_, err := updateApproval(ctx, a.Target, toApprove, approval.wanted, metav1.UpdateOptions{})
	return err
}

// writeRenewal withdraws the old approval and stores the new one. The server then configures the machine again.
func (a approveCommand) writeRenewal(ctx context.Context, shown, wanted *v1alpha1.TalosMachine) error {
	// Keep the old approval if the review is out of date.
	if _, err := a.sendDryRun(ctx, wanted, wanted.Status.Review.Hash); err != nil {
		return err
	}
	withdrawn, err := updateApproval(ctx, a.Target, "withdraw the old approval", withoutApproval(shown), metav1.UpdateOptions{})
	if err != nil {
		return err
	}
	const attempts = 5
	for range attempts {
		wanted.ResourceVersion = withdrawn.ResourceVersion
		if _, err = updateApproval(ctx, a.Target, toApprove, wanted, metav1.UpdateOptions{}); !apierrors.IsConflict(err) {
			break
		}
		// Controllers update the status after the withdrawal. Only a change of spec or hardware matters.
		now, readErr := getMachine(ctx, a.Target, a.machine)
		if readErr != nil || !sameSpecAndHardware(now, withdrawn) {
			break
		}
		withdrawn = now
	}
	if err == nil {
		return nil
	}
	return &terminal.Error{
		Problem: "the old approval was withdrawn, but the new one failed: " + terminal.FirstLine(err),
		Advice:  "The machine is no longer approved and gets no configuration. Run the command again.",
		Cause:   err,
	}
}

// withoutApproval returns the machine without its approval.
func withoutApproval(machine *v1alpha1.TalosMachine) *v1alpha1.TalosMachine {
	out := machine.DeepCopy()
	out.Spec.Approved = ptr.To(false)
	return out
}

// confirm asks before anything is written. --yes does not confirm that a disk is erased a second time.
func (a approveCommand) confirm(approval *reviewedApproval) error {
	wanted := approval.wanted
	renewal := approval.review.Renewal
	disk := describeInstall(wanted.Spec.Install, approval.review.InstallDisk)
	switch {
	case renewal != nil && !a.renew:
		erasure := describeErasure(wanted.Spec.Install, approval.review.InstallDisk)
		return a.Confirm(terminal.Question{
			Text: fmt.Sprintf("%s This %s AGAIN. Renew the approval as %s?", describeRenewal(renewal), erasure, wanted.Spec.Role),
			Done: "approved", Flag: "--renew --yes; --dry-run shows the review",
		})
	case a.yes:
		return nil
	case !approval.review.ErasesDisk:
		return a.Confirm(terminal.Question{
			Text: fmt.Sprintf("The machine is already installed. It gets the changes, and no disk is erased. Approve it as %s?",
				wanted.Spec.Role),
			Done: "approved", Flag: "--yes; --dry-run shows the review",
		})
	default:
		return a.Confirm(terminal.Question{
			Text: fmt.Sprintf("Approve it as %s? This erases %s.", wanted.Spec.Role, disk),
			Done: "approved", Flag: "--yes; --dry-run shows the review",
		})
	}
}
