package taloscluster

import (
	"cmp"
	"slices"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// A blocker is a reason why an operation on a machine, such as a reboot, must wait. Users see blockers in status.operation. They can
// override some by giving consent. The others are final.

// maxInMessage is the number of blockers in the message of an operation.
const maxInMessage = 5

// requestFailed returns the blocker for a request to a machine or to Kubernetes that has failed, and that the server will repeat.
func requestFailed(message string) v1alpha1.Blocker {
	return *problem(v1alpha1.ReasonRequestFailed, message)
}

// assess returns the blockers and warnings of an operation, without those that a user has accepted. Each reconcile calls it again, until
// the operation interrupts its machine.
func (s *observedState) assess(m *member, op *v1alpha1.MachineOperation) v1alpha1.Assessment {
	assessment := s.effectsOf(m, op.Type)
	assessment.Blockers = slices.Concat(s.clusterBlockers(m, op), assessment.Blockers)
	assessment.Accept(op.Consent)
	return assessment
}

// clusterBlockers returns the blockers that come from the state of the cluster, and not from the effects of an operation.
func (s *observedState) clusterBlockers(m *member, op *v1alpha1.MachineOperation) []v1alpha1.Blocker {
	var found []*v1alpha1.Blocker
	switch op.Type {
	case v1alpha1.OperationReset, v1alpha1.OperationReplace:
		return s.removalBlockers(m, op.Type)
	case v1alpha1.OperationConfigure:
		// Report only the first of these blockers that is not nil.
		found = append(found, cmp.Or(s.rollbackBlocker(), s.trialBlocker(m), s.etcdTrialBlocker(m, op.Type), s.failedChangeBlocker(m),
			s.healthBlocker(m, op.Type), s.unverifiedChangeBlocker(m), s.workerBlocker(m)))
	default: // Reboot and Upgrade
		found = append(found, s.rebootBlocker(m, op), s.volumeBlocker(m, op),
			cmp.Or(s.etcdTrialBlocker(m, op.Type), s.healthBlocker(m, op.Type)), s.serverBlocker(m))
	}
	var blockers []v1alpha1.Blocker
	for _, blocker := range found {
		if blocker != nil {
			blockers = append(blockers, *blocker)
		}
	}
	return blockers
}

// rebootBlocker returns why a machine cannot take the request to reboot, or nil.
func (s *observedState) rebootBlocker(m *member, op *v1alpha1.MachineOperation) *v1alpha1.Blocker {
	switch {
	case !m.responds():
		return new(newBlocker(v1alpha1.ReasonUnreachable, m.BlockerObject(), "waits until the machine responds"))
	case !m.isUp():
		return new(newBlocker(v1alpha1.ReasonMachineBusy, m.BlockerObject(), "waits until the machine runs: its stage is "+m.stage()))
	case s.inTrial(m) && m.Status.Trial.RolledBackAt == nil:
		// The machine runs a change that is not confirmed yet. Wait, because a reboot would roll that change back even if it is good.
		return new(newBlocker(v1alpha1.ReasonUpdating, m.BlockerObject(), describeTrial(m.Status.Trial)))
	case op.Change != nil:
		// The reboot applies a new configuration, so whatever blocks that change blocks the reboot too.
		return cmp.Or(m.change.blocker, s.rollbackBlocker())
	case m.externalStagedHash() != "":
		return new(newBlocker(v1alpha1.ReasonDriftNotAccepted, m.BlockerObject(),
			"the machine would start a configuration that the server did not send. "+s.howToResolveDrift(m)))
	}
	return nil
}

// serverBlocker returns a blocker if the only server runs on the machine, and another client has cordoned its Node. The server does not
// undo that cordon, so its pod would not start again.
func (s *observedState) serverBlocker(m *member) *v1alpha1.Blocker {
	// If the machine's own cluster does not show the Node, use the host cluster's view, and count any cordon as another client's.
	cordoned := m.hostCordoned
	if m.node != nil {
		cordoned = hasExternalCordon(m.node)
	}
	if !cordoned || !s.hasOnlyServer(m) {
		return nil
	}
	node := &v1alpha1.BlockerObject{Kind: "Node", Name: notice.Bounded(m.hostNode)}
	return new(newBlocker(v1alpha1.ReasonOperationUnsafe, node,
		"the server would not start again on its cordoned Node: kubectl uncordon "+m.hostNode))
}

// removalBlockers returns why a machine must not be removed from its cluster now.
func (s *observedState) removalBlockers(m *member, kind v1alpha1.OperationType) []v1alpha1.Blocker {
	var blockers []v1alpha1.Blocker
	add := func(reason, message string) {
		blockers = append(blockers, newBlocker(reason, m.BlockerObject(), message))
	}
	if kind == v1alpha1.OperationReset {
		if !m.responds() {
			add(v1alpha1.ReasonUnreachable,
				"the machine does not respond. If it is permanently gone: "+s.command("machine replace "+m.title()))
		} else if loss := s.whyResetLocksVolumes(m); loss != "" {
			add(v1alpha1.ReasonOperationUnsafe, loss)
		}
	} else if uncertainty := s.whyNotOff(m); uncertainty != "" {
		// This is a replacement, which needs a machine that is off. A reset needs one that responds.
		add(v1alpha1.ReasonOperationUnsafe, uncertainty)
	}
	if s.hasOnlyServer(m) {
		add(v1alpha1.ReasonOperationUnsafe,
			"fieldplane's server and its store are on this machine. Restore a backup of the store on another one first")
	}
	if refusal := s.etcdRefusal(m); refusal != "" {
		add(v1alpha1.ReasonOperationUnsafe, refusal)
	}
	return blockers
}

// whyNotOff returns why a machine may still be running, or "". Only a machine that is off can be replaced.
func (s *observedState) whyNotOff(m *member) string {
	switch {
	case m.responds():
		return "the machine still responds. Erase it first: " + s.command("machine erase "+m.title())
	case m.nodeProblem != "":
		return "the server cannot check that the machine is off: " + m.nodeProblem
	case m.nodeReady():
		return "Node " + m.node.Name + " is still ready. Switch the machine off, and wait a minute"
	}
	return ""
}

// summarize returns the message of an operation that has blockers.
func (s *observedState) summarize(m *member) string {
	op := m.operation()
	if final := op.FinalBlockers(); len(final) > 0 {
		return shortlist.JoinWith(v1alpha1.Messages(final), maxInMessage, "; ")
	}
	advice := "Bring the Units to rest, or accept that: "
	command := "machine consent " + m.title()
	if op.BlockedBy(v1alpha1.ReasonDrainImpossible) || op.BlockedBy(v1alpha1.ReasonHealthUnknown) {
		advice = "Repair that, or review the risk: "
	} else if op.BlockedBy(v1alpha1.ReasonQuorumLoss) {
		advice = "To accept that: "
	}
	effects := shortlist.JoinWith(v1alpha1.Messages(op.Blockers), maxInMessage, "; ")
	return "waits for consent: " + texts.ShortenBytes(effects, maxCause) + ". " + advice + s.command(command)
}

// needsUser reports whether the first blocker of an operation may need a user's attention. The reasons listed here do not: they end by
// themselves, or users know of them already, as with a pause.
func needsUser(op *v1alpha1.MachineOperation) bool {
	switch op.Blockers[0].Reason {
	case v1alpha1.ReasonWaitingForLock, v1alpha1.ReasonWaitingForHealth, v1alpha1.ReasonRequestFailed, v1alpha1.ReasonUpdating,
		v1alpha1.ReasonPaused, v1alpha1.ReasonUpgradePaused, v1alpha1.ReasonWindowClosed, v1alpha1.ReasonUpgradeFailed:
		return false
	}
	return true
}

func sameCause(a, b v1alpha1.Blocker) bool {
	return a.Reason == b.Reason && ptr.Equal(a.Object, b.Object)
}
