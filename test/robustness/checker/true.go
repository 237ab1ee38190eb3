package checker

import (
	"regexp"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// successNeedsSafeValues checks the first report of success after a command, which is the exit code of hold.
func successNeedsSafeValues(m *moment, u *unit, report suspect) {
	if !u.reportsSuccess() || m.serverDown() {
		return
	}
	for _, t := range slices.Concat(u.promised.outputs, u.declared.outputs) {
		hold := m.holdSpan(u, t)
		reached := m.hadSafeValue(t, hold) || (!m.observable(u, t) && m.served(t, hold))
		if !reached && !m.rebound(t.device) {
			report(0, "%s reports success, but %s never got its safe value %v", u, t, t.hold)
		}
	}
}

func successEndsWithDifference(m *moment, u *unit, report suspect) {
	if !u.reportsSuccess() || m.serverDown() {
		return
	}
	for _, t := range slices.Concat(u.promised.outputs, u.declared.outputs) {
		if m.rebound(t.device) {
			continue
		}
		bound := t.module.noticeTime()
		if m.disturbed(m.last(0), history.Server) {
			bound += lossTime
		}
		if m.observable(u, t) && !m.hadSafeValue(t, m.present()) {
			report(bound, "%s reports success, but %s differs from its safe value %v", u, t, t.hold)
		}
		if t.plain && m.has(t.devicePoint, history.Replaced) {
			report(bound+identityPeriod, "%s reports success, but the device of %s is another one", u, t)
		}
	}
}

// claimedWrite matches an output whose safe value was written, according to the condition SafeState.
var claimedWrite = regexp.MustCompile(`([\w.-]+/[\w.-]+) (?:did not keep its safe value: |of \S+ \()wrote `)

func claimedWritesWereAccepted(m *moment, u *unit, report suspect) {
	if u.phase != holding || m.serverDown() {
		return
	}
	safe := meta.FindStatusCondition(u.Status.Conditions, v1alpha1.ConditionSafeState)
	if safe == nil || safe.Status != metav1.ConditionFalse {
		return
	}
	span := m.since(m.causesOf(u.phaseBegan, aftermath).From)
	for _, claim := range claimedWrite.FindAllStringSubmatch(safe.Message, -1) {
		for _, t := range u.promised.outputs {
			// An edit can change the address or the safe value, and a pending stop can be older than the hold.
			if t.name != claim[1] || m.rebound(t.device) || m.edited(span) || m.unrecorded(t, span) {
				continue
			}
			if !slices.ContainsFunc(m.holdEntries(t, span), isAccepted) {
				report(0, "%s says that it wrote the safe value of %s, but the device has accepted none", u, t)
			}
		}
	}
}

// observable reports whether success means that an output was read. A Unit may say that it has only sent a value, if reads can have failed.
func (m *moment) observable(u *unit, t *tag) bool {
	readsFailed := !t.plain || m.lineFailed(t.device, m.last(aftermath))
	return t.readable() && (u.reason() != v1alpha1.ReasonSafeValuesSent || !readsFailed)
}
