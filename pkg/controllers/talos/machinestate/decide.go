package machinestate

import (
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// step is the next action.
type step int

const (
	// stepNone stores the status and ends the reconcile.
	stepNone step = iota
	// stepDryRun sends the configuration as a dry run.
	stepDryRun
	// stepPull pulls the new images of the configuration.
	stepPull
	// stepAskPeers asks the other machines of the cluster whether they and etcd are healthy.
	stepAskPeers
	// stepApply records and applies the configuration without a reboot.
	stepApply
	// stepStage records the configuration and sends it for the next reboot.
	stepStage
	// stepReboot records the reboot and requests it.
	stepReboot
)

// problem is a reason with its message, without secrets.
type problem struct {
	reason  string
	message string
}

// input is the input of decide. decide does not change it.
type input struct {
	machine *v1alpha1.TalosMachine
	cluster *v1alpha1.TalosCluster
	now     time.Time
	// blocker is set if the machine must not be asked. Then the following fields are empty.
	blocker *problem
	// bundleHash is the hash of the cluster's bundle.
	bundleHash string
	desired    desiredConfig
	observed   observedState
	// node is empty unless needsNode is true.
	node nodeState
	// differences and stagedDifferences end the messages about drift. They name the paths at which the running and the staged
	// configuration differ from the rendered one.
	differences, stagedDifferences string
	// peers are the other configured machines of the cluster.
	peers []peer

	// The results of the steps in this reconcile.

	// dryRun is the result of stepDryRun.
	dryRun *dryRunResult
	// pull is the result of stepPull.
	pull *changeResult
	// peerHealth is the result of stepAskPeers.
	peerHealth *peerHealth
	// lockProblem is set if the machine did not get the cluster's lock.
	lockProblem *problem
	// sendResult is the result of stepApply or stepStage, rebootResult that of stepReboot.
	sendResult, rebootResult *changeResult
}

// desiredConfig is the rendered configuration of a machine.
type desiredConfig struct {
	config []byte
	// hash is empty if the configuration cannot be rendered. problem explains why.
	hash    string
	problem *problem
	summary render.Summary
	// sourceHash identifies the values from which the configuration was rendered.
	sourceHash string
}

// observedState is the state that a machine reports.
type observedState struct {
	// contactProblem is set if the machine was not found. Then the following fields are empty.
	contactProblem *problem
	// address is the address at which it answered. atEndpoint is true if that is spec.endpoint.
	address    string
	atEndpoint bool

	// status is the reported status. statusProblem is set if it cannot be read.
	status        machine.Status
	statusProblem *problem

	// configurations are empty, and configProblem is set, if they cannot be read. configHash and summary are for the running one.
	configurations
	configHash    string
	summary       render.Summary
	configProblem *problem
}

// configurations are the normalized configurations of a machine.
type configurations struct {
	config []byte
	// unknownDocuments has the documents of a newer Talos version in the running configuration. Updates keep them.
	unknownDocuments []byte
	// staged is the configuration for the next boot, or nil if that is the running one.
	staged []byte
}

// steady reports whether the machine can take a configuration. Without etcd a control plane stays in stage booting.
func (s observedState) steady() bool {
	return s.contactProblem == nil && s.statusProblem == nil && s.status.IsUp()
}

// healthy reports whether the machine is ready.
func (s observedState) healthy() bool {
	return s.contactProblem == nil && s.statusProblem == nil && s.status.Stage == machine.StageRunning && s.status.Ready
}

// changeResult is the result of changing a machine. failed is false if it succeeded.
type changeResult struct {
	failed  bool
	failure changeFailure
	// message explains the error.
	message string
}

// decision is the new status and the next step.
type decision struct {
	input
	status *v1alpha1.TalosMachineStatus
	step   step
}

// decide returns the status of a machine and the next step. It is pure.
func decide(in input) (*v1alpha1.TalosMachineStatus, step) {
	d := &decision{input: in, status: in.machine.Status.DeepCopy()}
	d.status.ObservedGeneration = in.machine.Generation
	d.health()
	if in.blocker == nil {
		d.settle()
		d.drift()
		d.update()
		d.rebootRequired()
	} else {
		d.notObserved(in.blocker.message)
	}
	return d.status, d.step
}

// set writes the condition that a reason belongs to.
func (d *decision) set(reason, message string) {
	m := meanings()[reason]
	d.condition(m.condition, m.status, reason, message)
}

func (d *decision) condition(kind string, status metav1.ConditionStatus, reason, message string) {
	meta.SetStatusCondition(&d.status.Conditions, metav1.Condition{
		Type:               kind,
		Status:             status,
		Reason:             reason,
		Message:            notice.Bounded(message),
		ObservedGeneration: d.machine.Generation,
		LastTransitionTime: metav1.NewTime(d.now),
	})
}

func (d *decision) stamp() *metav1.Time { return ptr.To(metav1.NewTime(d.now)) }

// reasonOf returns the reason of a condition, or "" if it does not exist.
func reasonOf(status *v1alpha1.TalosMachineStatus, kind string) string {
	if condition := meta.FindStatusCondition(status.Conditions, kind); condition != nil {
		return condition.Reason
	}
	return ""
}

// nextRetry returns the time of the next reconcile for a status.
func nextRetry(status *v1alpha1.TalosMachineStatus) retry {
	out := retryNever
	if reasonOf(status, v1alpha1.ConditionPaused) != "" {
		return retryNever
	}
	for _, kind := range []string{v1alpha1.ConditionReady, v1alpha1.ConditionUpToDate} {
		if reason := reasonOf(status, kind); reason != "" {
			out = min(out, meanings()[reason].retry)
		}
	}
	switch reasonOf(status, v1alpha1.ConditionReady) {
	case v1alpha1.ReasonClusterNotFound, v1alpha1.ReasonEndpointNotSet:
		return retryNever
	}
	// Check a running change regularly, also while the machine reboots.
	if update := status.Update; update != nil && update.IntendedAt != nil {
		return retrySoon
	}
	return out
}

// isManaged reports whether a machine is approved and configured. The controller does not change any other machine, nor its status.
func isManaged(m *v1alpha1.TalosMachine) bool {
	return machines.Approved(m) && v1alpha1.IsConfigured(m)
}

// hasRun reports whether a machine has run with its configuration. Its phase stays Running unless it is in maintenance mode again.
func hasRun(m *v1alpha1.TalosMachine) bool {
	failedAsNode := m.Status.Phase == v1alpha1.MachineFailed && m.Status.NodeName != ""
	return m.Status.Phase == v1alpha1.MachineRunning || failedAsNode
}
