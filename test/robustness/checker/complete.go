package checker

import (
	"net/http"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

func stopCommandsAreObeyed(m *moment, u *unit, report suspect) {
	for _, command := range m.Commands {
		sent := m.since(command.From)
		if command.Event.Unit != u.Name || !isStop(command.Event.Name) || command.From.After(m.now) || u.past[0].From.After(sent.From) {
			continue
		}
		around := m.before(command.From, 0)
		refusable := command.Event.Name == v1alpha1.CommandHold && u.wasIn(around, "", v1alpha1.UnitIdle)
		if !refusable && !u.wasInPhase(sent, holding) && !m.disturbed(sent, history.Server) {
			report(0, "%s has no effect", command.Event)
		}
	}
}

// dueOutputs returns the outputs that must get their safe values now.
func (m *moment) dueOutputs(u *unit) []*tag {
	if u.phase != holding || (len(u.Spec.NodeSelector) > 0 && !u.promised.plain) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(u.promised.outputs), func(t *tag) bool {
		skipped := u.reason() == v1alpha1.ReasonSafeValuesSkipped && (m.contested(u, t) || !u.promised.plain || m.staysSkipped(u, t))
		// A device gets no stop that begins while it is out of service.
		released := m.mayBeOutOfService(t.module) && t.module.outOfService.possible(pad(instant(u.holdBegan), configTime))
		return skipped || released || !m.writable(u, t) || !u.inForce(t)
	})
}

// staysSkipped reports whether an output has had two tags during a stop from Idle. The Unit may then skip it until RESET.
func (m *moment) staysSkipped(u *unit, t *tag) bool {
	if !u.stoppedFromIdle() {
		return false
	}
	differs := func(spec v1alpha1.Tag) bool {
		samePoint := spec.Address == t.spec.Address || (spec.Channel != "" && spec.Channel == t.spec.Channel)
		return spec.SafeValue == nil || spec.IOModuleRef != t.spec.IOModuleRef || !samePoint
	}
	return slices.ContainsFunc(m.units, func(owner *unit) bool {
		return happened(owner.plans, m.since(u.phaseBegan), func(p *plan) bool {
			declaredTwice := owner == u && len(slices.DeleteFunc(slices.Clone(p.inNamespace), differs)) > 1
			first := p.outputAt(t.devicePoint)
			isSecond := func(o *tag) bool { return o.devicePoint == t.devicePoint && (owner != u || o != first) }
			return declaredTwice || slices.ContainsFunc(p.outputs, isSecond)
		})
	})
}

// inForce reports whether the runtime must know an output. A plan that is not plain may leave any plan since the last plain one in effect.
func (u *unit) inForce(t *tag) bool {
	if u.promised.plain {
		return true
	}
	for _, previous := range slices.Backward(u.plans) {
		same := previous.Event.outputAt(t.devicePoint)
		if same == nil || !same.plain || same.hold != t.hold {
			return false
		}
		if previous.Event.plain {
			break
		}
	}
	return true
}

func safeValuesAreWritten(m *moment, u *unit, report suspect) {
	for _, t := range m.dueOutputs(u) {
		// A user's write can have replaced the safe value just before the hold.
		due := m.holdSpan(u, t)
		hold := history.Span{From: latest(u.holdBegan, due.From), To: m.now}
		mayHaveHadOnlyWrite := !t.rewritten() && m.unrecorded(t, due)
		if !m.hadSafeValue(t, hold) && len(m.holdWrites(t, due)) == 0 && !mayHaveHadOnlyWrite {
			bound := u.stepDelay() + t.module.writeTime() + m.lossDelay() + m.connectionDelay(t.device) + m.returnDelay(u, t)
			report(bound, "%s holds, but %s does not get its safe value %v", u, t, t.hold)
		}
	}
}

func safeValuesAreOrdered(m *moment, u *unit, report suspect) {
	hold := m.since(u.phaseBegan)
	if !u.promised.plain || u.wasInPhase(history.Span{From: hold.From.Add(-m.slack), To: u.phaseBegan.Add(-1)}, holding) {
		return
	}
	previous := map[*module]*tag{}
	for _, t := range m.dueOutputs(u) {
		// An output that was never written, or is already safe, is refreshed with its safe value. That looks like the first write.
		neverWritten := m.lastEntry(t, u.phaseBegan, isWrite).At.IsZero()
		wasSafe := m.hadSafeValue(t, history.Span{From: hold.From, To: u.phaseBegan.Add(-1)})
		mayBeRefreshed := t.refreshPeriod() > 0 && (neverWritten || wasSafe)
		if m.contested(u, t) || !m.calm(t.device, u.phaseBegan) || mayBeRefreshed {
			continue
		}
		if earlier := previous[t.module]; earlier != nil {
			first := m.holdWrites(earlier, hold)
			second := m.holdWrites(t, hold)
			if len(first) > 0 && len(second) > 0 && second[0].Before(first[0]) &&
				!m.unrecorded(earlier, history.Span{From: hold.From, To: second[0]}) {
				report(0, "%s got its safe value before %s", t, earlier)
			}
		}
		previous[t.module] = t
	}
}

func differencesAreRewritten(m *moment, u *unit, report suspect) {
	for _, t := range m.dueOutputs(u) {
		rewritten := t.rewritten() && !m.mayBeOutOfService(t.module)
		if !u.promised.plain || !t.readable() || !rewritten || m.hadSafeValue(t, m.present()) || m.lineFailed(t.device, m.present()) {
			continue
		}
		hold := m.holdSpan(u, t)
		attempts := len(m.holdEntries(t, hold))
		writes := len(slices.DeleteFunc(m.holdEntries(t, hold), isRefused))
		if m.unrecorded(t, hold) {
			writes++
		}
		if writes > 0 && writes <= maxRewrites {
			bound := t.module.noticeTime() + rewritePause + m.lossDelay() + u.stepDelay()
			// Each attempt changes the message, so the bound begins again.
			report(bound, "%s differs from its safe value after %d attempts, and is not written again", t, attempts)
		}
	}
}

// refusedSafeValuesAreRetried applies to each output, whatever its onDifference, and however long the device has refused it.
func refusedSafeValuesAreRetried(m *moment, u *unit, report suspect) {
	for _, t := range m.dueOutputs(u) {
		if !u.promised.plain || m.mayBeOutOfService(t.module) || m.hadSafeValue(t, m.present()) || m.lineFailed(t.device, m.present()) {
			continue
		}
		if writes := m.holdEntries(t, m.holdSpan(u, t)); len(writes) > 0 && !slices.ContainsFunc(writes, isAccepted) {
			bound := t.module.noticeTime() + rewritePause + m.lossDelay() + u.stepDelay()
			report(bound, "%s has refused its safe value %d times, and is not written again", t, len(writes))
		}
	}
}

func rewritesAreLimited(m *moment, u *unit, report suspect) {
	window := history.Span{From: m.now.Add(-rewriteWindow), To: m.now}
	for _, t := range m.dueOutputs(u) {
		// A new runtime writes all safe values again.
		if !u.promised.plain || m.contested(u, t) || !m.calm(t.device, window.From) || m.drained(m.last(rewriteWindow+aftermath)) {
			continue
		}
		// The hold, the runtime's own hold before it, and each repetition of its command allow a first write.
		allowed := 0
		for _, command := range m.Commands {
			if command.Event.Unit == u.Name && sendsStop(command.Event.Name) && command.Overlaps(m.last(rewriteWindow+aftermath)) {
				allowed++
			}
		}
		if u.phaseBegan.After(window.From.Add(-aftermath)) {
			allowed += u.localDecisions + 1
		}
		if t.rewritten() {
			allowed += max(allowed, 1) * maxRewrites
		}
		if period := t.refreshPeriod(); period > 0 {
			allowed += int(rewriteWindow/period) + 1
		}
		limited := slices.DeleteFunc(m.holdEntries(t, window), func(e devices.Entry) bool { return m.isRetry(t.device, e) })
		if len(limited) > allowed {
			report(0, "%s got its safe value more than %d times within %s", t, allowed, rewriteWindow)
		}
	}
}

// holdsAreConfirmed prevents a product from keeping the promise True by never reporting success.
func holdsAreConfirmed(m *moment, u *unit, report suspect) {
	if u.phase != holding || u.reportsSuccess() || u.latched() || !u.promised.plain {
		return
	}
	if m.anyDisturbed(m.present()) || m.edited(m.present()) {
		return
	}
	if slices.ContainsFunc(u.promised.modules, m.mayBeOutOfService) {
		return
	}
	bound := aftermath
	for _, t := range u.promised.outputs {
		if u.reason() == v1alpha1.ReasonSafeValuesSkipped && m.staysSkipped(u, t) {
			return
		}
		// Only a reading ends the report of a refusal.
		refused := !t.readable() && happened(m.Faults, m.since(u.holdBegan), func(f history.Fault) bool { return f.Device == t.device })
		if refused || !m.hadSafeValue(t, m.present()) || m.lineFailed(t.device, m.present()) || m.rebound(t.device) || m.contested(u, t) {
			return
		}
		bound = max(bound, aftermath+t.module.writeTime())
	}
	report(bound+u.stepDelay(), "all outputs of %s have their safe values, but it does not report success", u)
}

// removedOutputsAreHeld checks the outputs that an edit has taken from an active Unit.
func removedOutputsAreHeld(m *moment, u *unit, report suspect) {
	if u.phase == deleted && m.disturbed(m.since(u.phaseBegan), history.Probe, history.Runtime) {
		// The runtime of a deleted Unit gets no standby runtime and no new config.
		return
	}
	for _, previous := range u.plans[:len(u.plans)-1] {
		removal := history.Span{From: previous.To.Add(-m.slack), To: previous.To.Add(-1)}
		if !previous.Event.plain || previous.From.After(removal.From) || u.wasInPhase(removal, idle) || u.wasInPhase(removal, holding) {
			continue
		}
		for _, t := range previous.Event.outputs {
			after := m.since(previous.To)
			if u.removedAt(t, previous.To) && m.writable(u, t) && !m.lineFailed(t.device, after) && !m.served(t, after) {
				steps := u.sequenceTime(v1alpha1.SequenceHold, v1alpha1.SequenceAbort)
				report(graceTime+steps+t.module.writeTime()+m.lossDelay(), "%s has left %s without its safe value %v", t, u, t.hold)
			}
		}
	}
}

// removedAt reports whether all plans since a time certainly lack an output.
func (u *unit) removedAt(t *tag, at time.Time) bool {
	return !slices.ContainsFunc(u.plans, func(p history.During[*plan]) bool {
		return !p.From.Before(at) && (!p.Event.complete || p.Event.outputAt(t.devicePoint) != nil)
	})
}

// unitsGetRuntimes checks that no disturbance leaves a Unit without a runtime after its end.
func unitsGetRuntimes(m *moment, u *unit, report suspect) {
	works := u.phase != deleted && (m.Process != nil || u.promised.plain) && !m.anyDisturbed(m.present()) && !m.edited(m.present())
	// The runtime of a deleted Unit with the same name first tries to stop its equipment.
	replaced := requested(m.Edits, m.last(endLimit), func(e history.Edit) bool { return e.Method == http.MethodDelete })
	if works && !replaced && !meta.IsStatusConditionTrue(u.Status.Conditions, v1alpha1.ConditionRuntimeReady) {
		report(aftermath, "%s has no runtime", u)
	}
}
