package kubernetesupgrade

import (
	"fmt"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// Outcome is the result of a step, or of one check within a step. The empty Outcome means "go on": the step is done, or the check has
// found no problem. Any other Outcome has the phase and the message that the status of the upgrade should show.
type Outcome struct {
	// phase is empty if the step is done, and Complete if no further step is needed.
	phase            v1alpha1.UpgradePhase
	machine, message string
	// reason is that of the blocker of a step that waits or is paused.
	reason string
}

func running(machine, format string, args ...any) Outcome {
	return Outcome{phase: v1alpha1.UpgradeRunning, machine: machine, message: fmt.Sprintf(format, args...)}
}

func waiting(reason, machine, format string, args ...any) Outcome {
	return Outcome{phase: v1alpha1.UpgradeWaiting, reason: reason, machine: machine, message: fmt.Sprintf(format, args...)}
}

// retrying returns the outcome for a request that the server repeats.
func retrying(machine string, err error) Outcome {
	return waiting(v1alpha1.ReasonRequestFailed, machine, "%v", err)
}

// failed stops the upgrade. The advice is the first thing to do.
func failed(machine, problem, advice string) Outcome {
	// Shorten the problem, so that the limit for messages leaves room for the advice.
	const maxProblem = notice.Max - 300
	message := fmt.Sprintf("%s. %s. Then resume the upgrade", texts.ShortenBytes(problem, maxProblem), advice)
	return Outcome{phase: v1alpha1.UpgradeFailed, machine: machine, message: message}
}

// passed reports whether the outcome is empty, so that the upgrade can go on.
func (o Outcome) passed() bool { return o.phase == "" }

// blocker returns what the outcome waits for, or nil.
func (o Outcome) blocker(cluster *v1alpha1.TalosCluster) *v1alpha1.Blocker {
	if o.reason == "" {
		return nil
	}
	object := cluster.BlockerObject()
	if o.machine != "" {
		object = &v1alpha1.BlockerObject{Kind: "TalosMachine", Namespace: cluster.Namespace, Name: o.machine}
	}
	return &v1alpha1.Blocker{Reason: o.reason, Object: object, Message: notice.Bounded(o.message)}
}

// blockedBy returns the outcome for a blocker of the whole cluster. It is empty for nil.
func blockedBy(blocker *v1alpha1.Blocker) Outcome {
	switch {
	case blocker == nil:
		return Outcome{}
	case blocker.Reason == v1alpha1.ReasonPaused || blocker.Reason == v1alpha1.ReasonUpgradePaused:
		return Outcome{phase: v1alpha1.UpgradePaused, reason: blocker.Reason, message: blocker.Message}
	}
	return waiting(blocker.Reason, noMachine, "%s", blocker.Message)
}
