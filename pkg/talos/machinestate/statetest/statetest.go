// Package statetest lists the states of a machine. The tests of kubectl's table, the plugin, the console and the alarms all walk this one
// list, so they cannot disagree.
package statetest

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
)

// Case is a machine, and what each view shows for it.
type Case struct {
	Name          string
	Machine       *talos.TalosMachine
	Phase, Reason string
	// NextStep is a part of the next step.
	NextStep string
	// Since is zero if the time is not recorded.
	Since metav1.Time
	// Busy is true for an operation that has begun, and needs no user.
	NeedsUser, Busy bool
	// Alarm is the reason of the machine's alarm, or "".
	Alarm string
}

type edit func(*talos.TalosMachine)

// The hours at which the machine reaches each step of its life. Its last change is at changed.
const (
	created = iota + 1
	approved
	configured
	started
	changed
)

const uuid = "4c4c4544-004d-4b10-8056-b4c04f4a3133"

func at(hour int) metav1.Time { return metav1.Date(2026, 1, 1, hour, 0, 0, 0, time.UTC) }

// Cases returns a case for each state.
func Cases() []Case {
	return slices.Concat(unapprovedCases(), blockedCases(), installingCases(), runningCases(), operationCases())
}

func unapprovedCases() []Case {
	lapsed := func(reason string) edit {
		return condition("ApprovalLapsed", "True", reason, "it is void. "+talos.HowToRenew)
	}
	needsApproval := func(name, phase, reason, step string, since metav1.Time, edits ...edit) Case {
		return Case{Name: name, Machine: machine(edits...), Phase: phase, Reason: reason, NextStep: step, Since: since, NeedsUser: true}
	}
	sync := func(m *talos.TalosMachine) { m.Spec.Approved = new(true) }
	var unknown metav1.Time
	return []Case{
		needsApproval("pending", "Pending", "", "approve it", at(created)),
		needsApproval("pending at another address", "Pending", "OtherAddress", "192.0.2.99. If its console", unknown, move),
		needsApproval("shares hardware", "Pending", "SharesHardware", "spec.acceptSharedHardware", at(changed),
			condition("SharesHardware", "True", "SharesHardware", "it has the serial number of another machine")),
		needsApproval("withdrawn while blocked", "Pending", "", "approve it", unknown, approve, block("Approved", "Unreachable"), withdraw),
		needsApproval("erased", "Pending", "ApprovalLapsed", talos.HowToRenew, at(changed), lapsed("Erased")),
		needsApproval("erased, and in a manifest", "Pending", "ApprovalLapsed", talos.HowToRenew, at(changed), lapsed("Erased"), sync),
		needsApproval("replaced", "Pending", "ApprovalLapsed", talos.HowToRenew, at(changed), lapsed("Replaced")),
		needsApproval("restored", "Running", "ApprovalLapsed", talos.HowToRenew, at(changed), run, withdraw, lapsed("Restored")),
		needsApproval("withdrawn and wiped", "Failed", "BackInMaintenance", talos.HowToRenew, at(changed), run, withdraw, wipe),
		{Name: "rejected", Machine: machine(reject, phase("Rejected")), Phase: "Rejected", NextStep: "remove spec.rejected"},
		{
			Name: "rejected while running", Machine: machine(run, withdraw, reject), Phase: "Running", Reason: "Rejected",
			NextStep: "remove spec.rejected",
		},
		{Name: "withdrawn while running", Machine: machine(run, withdraw), Phase: "Running", Reason: "NotApproved", NextStep: "approve it"},
	}
}

func blockedCases() []Case {
	blocked := func(phase talos.MachinePhase, reason, step, alarm string, edits ...edit) Case {
		return Case{
			Name: "blocked by " + reason + ": " + step, Machine: machine(append(edits, approve, block(phase, reason))...),
			Phase: string(phase), Reason: reason, NextStep: step, Since: at(changed), NeedsUser: true, Alarm: alarm,
		}
	}
	return []Case{
		{Name: "approved", Machine: machine(approve), Phase: "Approved", Since: at(approved)},
		{Name: "paused", Machine: machine(approve, block("Approved", "Paused")), Phase: "Approved", Reason: "Paused", Since: at(changed)},
		blocked("Approved", "ClusterNotFound", "Create the cluster", ""),
		blocked("Approved", "Unreachable", "power", ""),
		blocked("Approved", "Unreachable", "192.0.2.99", "", move),
		blocked("Failed", "EndpointInvalid", "Set spec.endpoint", "MachineFailed"),
		blocked("Failed", "IdentityMismatch", "delete the TalosMachine", "MachineFailed"),
		blocked("Failed", "IdentityMismatch", "192.0.2.99", "MachineFailed", move),
		blocked("Failed", "NotInMaintenance", "secrets bundle", "MachineFailed"),
		blocked("Failed", "RenderFailed", detail, "MachineFailed"),
		blocked("Failed", "Refused", "Correct the TalosMachine", "MachineFailed"),
		blocked("Failed", "BundleNotFound", detail, "MachineFailed"),
		blocked("Failed", "FingerprintMismatch", "spec.trust.fingerprint", ""),
		blocked("Failed", "InstallDiskNotFound", "status.hardware.disks", ""),
		blocked("Failed", "InstallDiskChanged", talos.HowToRenew, ""),
		blocked("Failed", "BootMediumChanged", talos.HowToRenew, ""),
	}
}

func installingCases() []Case {
	installing := func(reason string, needsUser bool) Case {
		return Case{
			Name: "installing: " + reason, Machine: machine(install, notReady(reason)), Phase: "Installing", Reason: reason,
			Since: at(configured), NeedsUser: needsUser,
		}
	}
	failed := func(name, step string, edits ...edit) Case {
		return Case{
			Name: name, Machine: machine(append(edits, phase("Failed"), notReady("InstallationFailed"))...), Phase: "Failed",
			Reason: "InstallationFailed", NextStep: step, Since: at(changed), NeedsUser: true, Alarm: "MachineFailed",
		}
	}
	return []Case{
		installing("LeavingMaintenance", false),
		installing("Unreachable", false),
		installing("NoControlPlane", true),
		failed("did not start", talos.HowToWipe, install),
		failed("installer failed", talos.HowToRenew, install, wipe),
	}
}

func runningCases() []Case {
	running := func(reason, step, alarm string, change edit) Case {
		return Case{
			Name: "running: " + reason, Machine: machine(run, change), Phase: "Running", Reason: reason, NextStep: step,
			Since: at(changed), NeedsUser: true, Alarm: alarm,
		}
	}
	wiped := func(name string, edits ...edit) Case {
		return Case{
			Name: name, Machine: machine(edits...), Phase: "Failed", Reason: "BackInMaintenance", NextStep: talos.HowToRenew,
			Since: at(changed), NeedsUser: true, Alarm: "MachineFailed",
		}
	}
	return []Case{
		{Name: "running", Machine: machine(run), Phase: "Running", Since: at(started)},
		{
			Name: "waits for its turn", Machine: machine(run, condition("UpToDate", "False", "WaitingForLock", detail)),
			Phase: "Running", Reason: "WaitingForLock", Since: at(changed),
		},
		running("Unreachable", "power", "Unreachable", notReady("Unreachable")),
		running("Untrusted", "secrets bundle", "Unreachable", notReady("Untrusted")),
		running("IdentityMismatch", "Set spec.endpoint", "Unreachable", notReady("IdentityMismatch")),
		running("ClockSkew", "time servers", "Unreachable", notReady("ClockSkew")),
		running("NotReady", "logs", "", notReady("NotReady")),
		running("RebootRequired", detail, "", condition("RebootRequired", "True", "RebootRequired", detail)),
		running("DriftNotAccepted", detail, "", condition("UpToDate", "False", "DriftNotAccepted", detail)),
		running("Drifted", detail, "", condition("Drifted", "True", "ChangedOnTheMachine", detail)),
		running("TaintConflict", detail, "", condition("TaintsApplied", "False", "TaintConflict", detail)),
		wiped("wiped", run, wipe, phase("Failed"), notReady("BackInMaintenance")),
		wiped("wiped, seen only by discovery", run, wipe),
		wiped("wiped, at another address", run, move, wipe, phase("Failed"), notReady("Unreachable")),
		wiped("wiped while an upgrade waits", run, wipe, operation("Upgrade", "Waiting")),
	}
}

func operationCases() []Case {
	const resume = "spec.upgrade.pauseBeforeNextMachine"
	silent := notReady("Unreachable")
	return []Case{
		{
			Name: "queued", Machine: machine(run, operation("Upgrade", "Waiting")), Phase: "Running", Reason: "Upgrade:Waiting",
			Since: at(changed),
		},
		{
			Name: "unreachable while queued", Machine: machine(run, operation("Upgrade", "Waiting"), silent), Phase: "Running",
			Reason: "Unreachable", NextStep: "power", Since: at(changed), NeedsUser: true, Alarm: "Unreachable",
		},
		{
			Name: "rebooting", Machine: machine(run, operation("Upgrade", "Rebooting"), silent), Phase: "Running",
			Reason: "Upgrade:Rebooting", Since: at(changed), Busy: true,
		},
		{
			Name: "reboot requested", Phase: "Running", Reason: "Reboot:Waiting", Since: at(changed), Busy: true,
			Machine: machine(run, operation("Reboot", "Waiting"), condition("RebootRequired", "True", "RebootRequired", detail)),
		},
		{
			Name: "upgrade failed", Phase: "Running", Reason: "Upgrade:Failed", NextStep: resume, Since: at(changed),
			NeedsUser: true, Alarm: "OperationFailed",
			Machine: machine(run, operation("Upgrade", "Failed"), func(m *talos.TalosMachine) {
				m.Status.Operation.Message = machinestate.HowToResume(m.Namespace, "plant")
			}),
		},
	}
}

// detail is a part of each message of a controller. For some reasons, it is the controller that knows the next step.
const detail = "(from the controller)"

func machine(edits ...edit) *talos.TalosMachine {
	m := &talos.TalosMachine{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: uuid, Generation: 1, CreationTimestamp: at(created)},
		Spec: talos.TalosMachineSpec{
			ClusterRef: talos.ClusterReference{Name: "plant"},
			Identity:   talos.MachineIdentity{UUID: uuid, Serial: "7MK1J33"},
			Endpoint:   "192.0.2.10",
		},
		Status: talos.TalosMachineStatus{Phase: talos.MachinePending, ObservedEndpoint: "192.0.2.10"},
	}
	for _, change := range edits {
		change(m)
	}
	return m
}

func approve(m *talos.TalosMachine) {
	m.Generation++
	m.Spec.Approved = new(true)
	m.Status.Phase = talos.MachineApproved
	m.Status.Approval = &talos.MachineApproval{ApprovedAt: at(approved)}
}

func install(m *talos.TalosMachine) {
	approve(m)
	m.Status.Phase = talos.MachineInstalling
	m.Status.Configuration = &talos.MachineConfiguration{AppliedAt: new(at(configured))}
	m.Status.Conditions = []metav1.Condition{{Type: "Configured", Status: "True", Reason: "Applied", LastTransitionTime: at(configured)}}
}

func run(m *talos.TalosMachine) {
	install(m)
	m.Status.Phase = talos.MachineRunning
	meta.SetStatusCondition(&m.Status.Conditions,
		metav1.Condition{Type: "Ready", Status: "True", Reason: "Ready", LastTransitionTime: at(started)})
}

func withdraw(m *talos.TalosMachine) {
	m.Generation++
	m.Spec.Approved = new(false)
	m.Status.Blockers = nil
	meta.RemoveStatusCondition(&m.Status.Conditions, talos.ConditionReady)
	if !talos.IsConfigured(m) {
		m.Status.Phase = talos.MachinePending
	}
}

func reject(m *talos.TalosMachine) { m.Spec.Rejected = &talos.MachineRejection{Reason: "scrap"} }

func move(m *talos.TalosMachine) { m.Status.ObservedEndpoint = "192.0.2.99" }

func wipe(m *talos.TalosMachine) {
	const reason = talos.ReasonBackInMaintenance
	condition(talos.ConditionBackInMaintenance, "True", reason, explain(m, reason))(m)
}

func phase(value talos.MachinePhase) edit {
	return func(m *talos.TalosMachine) { m.Status.Phase = value }
}

func block(value talos.MachinePhase, reason string) edit {
	return func(m *talos.TalosMachine) {
		m.Status.Phase = value
		m.Status.Blockers = []talos.Blocker{{Reason: reason, Message: explain(m, reason)}}
		condition(talos.ConditionConfigured, "False", reason, explain(m, reason))(m)
		notReady(reason)(m)
	}
}

func notReady(reason string) edit {
	return func(m *talos.TalosMachine) { condition(talos.ConditionReady, "False", reason, explain(m, reason))(m) }
}

func operation(kind talos.OperationType, step talos.OperationStep) edit {
	return func(m *talos.TalosMachine) {
		m.Status.Operation = &talos.MachineOperation{Type: kind, Step: step, CreatedAt: at(started), StepStartedAt: new(at(changed))}
	}
}

func condition(conditionType string, status metav1.ConditionStatus, reason, message string) edit {
	return func(m *talos.TalosMachine) {
		meta.SetStatusCondition(&m.Status.Conditions,
			metav1.Condition{Type: conditionType, Status: status, Reason: reason, Message: message, LastTransitionTime: at(changed)})
	}
}

// explain builds a message as the controllers do.
func explain(m *talos.TalosMachine, reason string) string {
	return machinestate.WithNextStep(m, reason, "a problem "+detail)
}
