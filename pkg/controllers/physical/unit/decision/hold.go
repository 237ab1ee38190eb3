package decision

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// This file begins a hold, and keeps its causes in status.hold.
//
// The causes include those of the runtime's local decision.

const (
	// maxOverridden is the number of blockers that one override can ignore. It keeps the status small: etcd refuses large objects, and a
	// hold that is not stored has no effect.
	maxOverridden = 256
	// defaultUnknownHoldAfter is the default of v1alpha1, for Units that were stored without it.
	defaultUnknownHoldAfter = time.Minute
	// transientTimeout is how long a transient state may last, in addition to its sequence and the time that the equipment needs to stop.
	transientTimeout = 30 * time.Second
)

// checkHold holds the Unit if there is a cause, or adds new causes to its hold. It looks at current facts, not at changes, so a missed
// change does no harm.
func (b *statusBuilder) checkHold() {
	b.dropOverridden()
	causes := b.collectCauses()
	state := b.state()
	switch {
	case b.canBeHeldByFault() && !b.stateChanged:
		if len(causes) > 0 {
			b.beginHold(causes, corev1.EventTypeWarning)
		}
	case state == isa88.Holding || state == isa88.Held:
		for _, cause := range causes {
			added := b.addCause(cause)
			if added {
				b.event(corev1.EventTypeWarning, v1alpha1.ReasonHoldCauseAdded, "%s; episode %s", cause.Message, b.status.Hold.Episode)
			}
		}
	}
}

// beginHold changes the state to Holding. The hold gets a new episode, by which Events and the journal refer to it.
func (b *statusBuilder) beginHold(causes []v1alpha1.UnitHoldCause, eventType string) {
	b.status.Hold = &v1alpha1.UnitHold{StartedAt: new(b.Now), PreviousState: v1alpha1.UnitState(b.state()), Episode: b.NewEpisode()}
	if localDecision := b.Runtime.localDecision(b.Unit); localDecision.Holds() {
		// The runtime has held the Unit by itself, maybe while the server was unavailable.
		// Use its time if that is plausible: after the last state change, and before now.
		if at := reportedTime(localDecision.At); at.Before(&b.Now) && b.status.LastTransitionTime.Before(at) {
			b.status.Hold.StartedAt = at
		}
	}
	var why []string
	for _, cause := range causes {
		added := b.addCause(cause)
		// The Event leaves out duplicates, but includes the causes that do not fit into the status.
		listFull := len(b.status.Hold.Causes) >= v1alpha1.MaxHoldCauses
		if added || listFull {
			why = append(why, cause.Message)
		}
	}
	b.event(eventType, v1alpha1.ReasonHeld, "%s → Holding: %s; episode %s", b.state(), joinSome(why), b.status.Hold.Episode)
	b.setState(isa88.Holding)
}

// addCause adds a cause to the hold, and reports whether the list of causes has grown. A full list takes no further cause.
func (b *statusBuilder) addCause(cause v1alpha1.UnitHoldCause) bool {
	if b.status.Hold == nil {
		// Another client stored the state without a hold.
		b.status.Hold = &v1alpha1.UnitHold{StartedAt: new(b.Now), Episode: b.NewEpisode()}
	}
	hold := b.status.Hold
	if hold.Episode == "" {
		hold.Episode = b.NewEpisode()
	}
	if i := slices.IndexFunc(hold.Causes, cause.SameAs); i >= 0 {
		updateRepeatedCause(hold, i, cause)
		return false
	}
	if len(hold.Causes) >= v1alpha1.MaxHoldCauses {
		return false
	}
	if cause.DetectedAt == nil {
		cause.DetectedAt = new(b.Now)
	}
	hold.Causes = append(slices.Clone(hold.Causes), cause)
	return true
}

// updateRepeatedCause gives hold.Causes[i] the time of a later occurrence of the same cause.
func updateRepeatedCause(hold *v1alpha1.UnitHold, i int, repeated v1alpha1.UnitHoldCause) {
	if repeated.Cause == v1alpha1.HoldCauseInterlock {
		return // An interlock keeps the time of its first trip.
	}
	if !hold.Causes[i].DetectedAt.Before(repeated.DetectedAt) {
		return
	}
	hold.Causes = slices.Clone(hold.Causes)
	hold.Causes[i].DetectedAt = repeated.DetectedAt
	// Only a user's repeated HOLD replaces the message. Other causes keep the first one, which explains why the hold began.
	if repeated.Cause == v1alpha1.HoldCauseOperator {
		hold.Causes[i].Message = repeated.Message
	}
}

// elapsed reports whether a situation has lasted for limit. If not, it asks for another decision when the limit will be reached.
//
// It uses the longer of two measurements, because each can be too short. seen is how long this process has observed the situation, and
// begins again at 0 when the server restarts. since is the stored beginning, or nil. It survives a restart, but users can set the wall
// clock back.
func (b *statusBuilder) elapsed(limit, seen time.Duration, since *metav1.Time) bool {
	passed := seen
	if since != nil {
		passed = max(passed, b.Now.Sub(since.Time))
	}
	if passed >= limit {
		return true
	}
	b.recheckIn(limit - passed)
	return false
}

// storedTime returns the time as the store returns it: without fractions of a second.
func storedTime(t *metav1.Time) *metav1.Time {
	if t == nil {
		return nil
	}
	return new(t.Rfc3339Copy())
}

// reportedTime returns a time that a runtime reported, or nil for years that the store refuses.
func reportedTime(t time.Time) *metav1.Time {
	if year := t.UTC().Year(); year < 1970 || year >= 9999 {
		return nil
	}
	return storedTime(&metav1.Time{Time: t.UTC()})
}

// joinSome joins the first eight strings, and counts the others.
func joinSome(texts []string) string {
	return shortlist.Join(texts, 8)
}
