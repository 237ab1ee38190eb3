package records

import (
	"fmt"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// machine returns the records of a TalosMachine.
func (c Change) machine() []*record {
	if c.New == nil {
		return nil
	}
	old, machine := versions[talos.TalosMachine](c)
	found := c.approval(old, machine)
	if from, to := old.Status.Phase, machine.Status.Phase; isTransition(from, to) {
		found = append(found, &record{Type: physical.RecordMachine, Action: string(to), Changes: changeOf("status.phase", from, to)})
	}
	if trial := machine.Status.Trial; isRolledBack(trial) && !isRolledBack(old.Status.Trial) {
		found = append(found, &record{Type: physical.RecordMachine, Action: talos.ReasonRolledBack, Message: trial.Message})
	}
	return append(found, c.operation(old.Status.Operation, machine.Status.Operation)...)
}

func isRolledBack(trial *talos.ConfigTrial) bool { return trial != nil && trial.RolledBackAt != nil }

func (c Change) approval(old, machine *talos.TalosMachine) []*record {
	r := &record{Type: physical.RecordApproval, Actor: c.Actor}
	approval := machine.Status.Approval
	rejection := machine.Spec.Rejected
	// The server records a disk that the machine first reports after its approval. That is no new approval.
	recordsFirstDisk := c.Actor == "" && old.Status.Approval != nil
	switch {
	case approval != nil && !equality.Semantic.DeepEqual(approval, old.Status.Approval) && !recordsFirstDisk:
		r.Action = physical.ActionApproved
		r.Message = describeApproval(approval)
	case rejection != nil && !ptr.Equal(rejection, old.Spec.Rejected):
		r.Action = physical.ActionRejected
		r.Reason = rejection.Reason
	case talos.IsApproved(old) && !talos.IsApproved(machine):
		r.Action = physical.ActionWithdrawn
	default:
		return nil
	}
	return []*record{r}
}

func describeApproval(approval *talos.MachineApproval) string {
	text := fmt.Sprintf("role %s", approval.Role)
	if approval.Trust != nil {
		text += fmt.Sprintf(", trust %s", approval.Trust.Mode)
	}
	if approval.InstallDisk != nil {
		text += ", install disk " + approval.InstallDisk.Path
	}
	return text
}

// operation returns the records of a machine's operation. Both versions may be nil.
func (c Change) operation(old, updated *talos.MachineOperation) []*record {
	const stepField = "status.operation.step"
	var found []*record
	// previous stays empty for a new operation, so that its first step gets a record.
	var previous talos.MachineOperation
	if old != nil {
		if updated != nil && updated.ID == old.ID {
			previous = *old
		} else {
			found = append(found, c.operationRecord(physical.ActionEnded, old, changeOf(stepField, old.Step, "")))
		}
	}
	if updated == nil {
		return found
	}
	if previous.Step != updated.Step {
		r := c.operationRecord(string(updated.Step), updated, changeOf(stepField, previous.Step, updated.Step))
		r.Message = updated.Message
		found = append(found, r)
	}
	if !equality.Semantic.DeepEqual(previous.Consent, updated.Consent) {
		found = append(found, c.consentRecord(previous.Consent, updated))
	}
	return found
}

// consentRecord returns the record of a consent that was given, changed or withdrawn.
func (c Change) consentRecord(previous *talos.Consent, operation *talos.MachineOperation) *record {
	effects := changesOf("status.operation.consent.", effectsOf(previous), effectsOf(operation.Consent))
	if operation.Consent == nil {
		return c.operationRecord(physical.ActionWithdrawn, operation, effects)
	}
	r := c.operationRecord(physical.ActionConsented, operation, effects)
	r.Reason = operation.Consent.Reason
	return r
}

func (c Change) operationRecord(action string, of *talos.MachineOperation, changes []physical.RecordChange) *record {
	return &record{
		Type: physical.RecordMachine, Action: action, Subject: string(of.Type), Actor: c.Actor, Changes: changes, CorrelationID: of.ID,
	}
}

// effectsOf returns what a consent permits: the consent without its user and reason. consent may be nil.
func effectsOf(consent *talos.Consent) talos.Consent {
	effects := ptr.Deref(consent, talos.Consent{})
	effects.User = ""
	effects.Reason = ""
	return effects
}

// cluster returns the records of a TalosCluster.
func (c Change) cluster() []*record {
	old, cluster := versions[talos.TalosCluster](c)
	var found []*record
	// The status has the time of the last event of each kind. A changed time means that the event has happened again.
	addIfNew := func(previous, at *metav1.Time, r record) {
		if at != nil && !at.Equal(previous) {
			r.Actor = c.Actor
			found = append(found, &r)
		}
	}

	sweep := ptr.Deref(cluster.Status.Discovery, talos.DiscoveryStatus{})
	addIfNew(ptr.Deref(old.Status.Discovery, talos.DiscoveryStatus{}).RequestedAt, sweep.RequestedAt,
		record{Type: physical.RecordMachine, Action: physical.ActionDiscoveryRequested})
	bootstrap := ptr.Deref(cluster.Status.Bootstrap, talos.ClusterBootstrap{})
	addIfNew(ptr.Deref(old.Status.Bootstrap, talos.ClusterBootstrap{}).CompletedAt, bootstrap.CompletedAt,
		record{Type: physical.RecordMachine, Action: physical.ActionBootstrapped, Subject: bootstrap.MachineName})

	previous := ptr.Deref(old.Status.Backup, talos.BackupStatus{})
	backup := ptr.Deref(cluster.Status.Backup, talos.BackupStatus{})
	condition := ptr.Deref(meta.FindStatusCondition(cluster.Status.Conditions, talos.ConditionBackedUp), metav1.Condition{})
	addIfNew(previous.RequestedAt, backup.RequestedAt, record{Type: physical.RecordBackup, Action: physical.ActionRequested})
	addIfNew(
		previous.SucceededAt,
		backup.SucceededAt,
		record{Type: physical.RecordBackup, Action: physical.ActionTaken, Subject: backup.Name},
	)
	addIfNew(
		previous.FailedAt,
		backup.FailedAt,
		record{Type: physical.RecordBackup, Action: physical.ActionFailed, Message: condition.Message},
	)
	return found
}
