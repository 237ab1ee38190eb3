package machines

import (
	"cmp"
	"errors"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// adviceByCause has advice by the reason of a blocker, or by the type or field of a cause in the server's refusal.
type adviceByCause map[string]string

// approvalAdvice names the flags and commands that solve the server's objections to an approval.
func approvalAdvice(machine *v1alpha1.TalosMachine) adviceByCause {
	const readFingerprint = "Read the fingerprint on the console, in the last line \"server certificate issued\", and add --fingerprint."
	chooseDisk := "Choose one disk with --install-disk or --install-disk-selector. It will be erased." +
		listDisks(hardwareOf(machine).Disks)
	return adviceByCause{
		"spec.install":                     chooseDisk,
		v1alpha1.ReasonInstallDiskNotFound: chooseDisk,

		"spec.trust": readFingerprint + " To go without it, add --accept-unverified-fingerprint. This is recorded.",
		v1alpha1.ReasonFingerprintMismatch: "Another machine may answer at this address, or the fingerprint is out of date: " +
			"it changes when the machine starts, sets its clock or gets another address, and every 12 hours. " + readFingerprint +
			" If it still differs after a minute, find out which machine answers.",

		"spec.approved": "To approve it anyway, withdraw the rejection first: " +
			pluginCommand(machine.Namespace, "machine withdraw", machine.Name),
		v1alpha1.ReasonSharedHardwareNotAccepted: "Compare both machines. To approve it anyway, add --accept-shared-hardware. " +
			"To reject it: " + pluginCommand(machine.Namespace, "machine reject", machine.Name, "--reason TEXT"),
		string(v1alpha1.CauseMachineTerminating): "After the deletion, discovery finds it again: " +
			pluginCommand(machine.Namespace, "machine list --pending"),
	}
}

// withAdvice gives an explained error the advice for the first of its causes that has one.
func withAdvice(err error, advice adviceByCause) error {
	var failed *terminal.Error
	var refusal apierrors.APIStatus
	if !errors.As(err, &failed) || !errors.As(err, &refusal) || refusal.Status().Details == nil {
		return err
	}
	for _, cause := range refusal.Status().Details.Causes {
		if text := cmp.Or(advice[string(cause.Type)], advice[cause.Field]); text != "" {
			failed.Advice = text
			break
		}
	}
	return err
}

// explainBlocker returns the error for a blocker in the review of a machine.
func explainBlocker(blocker v1alpha1.ReviewWarning, machine *v1alpha1.TalosMachine) error {
	problem := terminal.Clean(blocker.Message)
	if blocker.Reason == v1alpha1.ReasonFingerprintMismatch {
		problem = "DO NOT APPROVE: " + problem
	}
	return terminal.NewError(problem, cmp.Or(approvalAdvice(machine)[blocker.Reason], "Solve the problem and run the command again."))
}
