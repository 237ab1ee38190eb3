package runtimelink

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Contact is what the server knows about one runtime pod of a Unit. Pods whose containers have ended have no Contact.
type Contact struct {
	Pod     string
	UID     types.UID
	Created time.Time
	// Terminating is true while the pod is being deleted.
	Terminating bool
	// Gone is true if the pod no longer exists. Its runtime may still run, so the contact stays until its lease has ended.
	Gone bool
	// Reported is the last reported state, or the zero value. Its slice Alarms is shared, so do not change it. The slice is empty while
	// AlarmsKnown is false. If AlarmCount exceeds its length, it has only the most urgent alarms.
	Reported runtimeapi.ReportedState
	// InContact is true while the runtime reports, and accepts the desired state.
	InContact bool
	// UnresponsiveFor is the time since the runtime last reported, not counting times in which the server itself was stalled. The reports
	// of a runtime that accepts no desired state do not count, because the server cannot control such a runtime.
	UnresponsiveFor time.Duration
	// Renewing is true while the desired state grants the runtime a lease.
	Renewing bool
	// LeaseLeft is how long the runtime may still move equipment under the last lease that this server has granted.
	LeaseLeft time.Duration
}

// Compare sorts contacts by the age of their pods, oldest first.
func (c Contact) Compare(other Contact) int {
	return cmp.Or(c.Created.Compare(other.Created), strings.Compare(c.Pod, other.Pod))
}

// SendDesired sends a desired state to the runtime, at once and then every runtimeapi.KeepAlive, until the next one.
// It ignores desired states with an old revision.
func (c *Controller) SendDesired(unit types.NamespacedName, desired runtimeapi.DesiredState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before, ok := c.desiredStates[unit]
	sameUnit := ok && before.UID == desired.UID
	nothingNew := desired.Revision < before.Revision || reflect.DeepEqual(desired, before)
	if sameUnit && nothingNew {
		return
	}
	c.desiredStates[unit] = desired
	for _, s := range c.sessionsOf(unit) {
		s.setDesired(desired)
	}
}

// Forget stops sending the desired state.
func (c *Controller) Forget(unit types.NamespacedName) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.desiredStates, unit)
	for _, s := range c.sessionsOf(unit) {
		s.forget()
	}
}

// End makes the runtime of a deleted Unit write its safe values. It reports whether the pod may be deleted. Call it again until it returns
// true.
func (c *Controller) End(unit types.NamespacedName, pod types.UID) bool {
	c.mu.Lock()
	s := c.sessions[unit][pod]
	c.mu.Unlock()
	// Without a session, the pod must stay for now. The next reconcile creates the session.
	return s != nil && s.end()
}

// Contacts returns the contacts with the runtimes of a Unit, oldest pod first.
func (c *Controller) Contacts(unit types.NamespacedName) []Contact {
	c.mu.Lock()
	sessions := c.sessionsOf(unit)
	// sessionsOf puts the sessions of pods that no longer exist first, so their number identifies them below.
	gone := len(c.gone[unit])
	c.mu.Unlock()
	contacts := make([]Contact, len(sessions))
	for i, s := range sessions {
		contacts[i] = s.state()
		contacts[i].Gone = i < gone
	}
	slices.SortFunc(contacts, Contact.Compare)
	return contacts
}

// sessionsOf returns the sessions of a Unit, those in gone first. The caller holds mu.
func (c *Controller) sessionsOf(unit types.NamespacedName) []*session {
	return slices.AppendSeq(slices.Clone(c.gone[unit]), maps.Values(c.sessions[unit]))
}

// checkContacts does the periodic work until ctx ends: it detects runtimes that have stopped responding, and frees the data of deleted pods
// and Units.
func (c *Controller) checkContacts(ctx context.Context) {
	work.Every(ctx, c.Clock, contactCheck, func() {
		// Advance the listening clock, which treats a long time between two readings as a server stall.
		c.listening.now()
		for _, s := range c.all() {
			s.check()
		}
		c.forgetGone()
		c.closeCoverages()
		c.progresses.forgetOld()
	})
}

func (c *Controller) all() []*session {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make([]*session, 0, len(c.sessions))
	for _, sessions := range c.sessions {
		all = slices.AppendSeq(all, maps.Values(sessions))
	}
	return all
}

// forgetGone removes the sessions of deleted pods after their leases have ended.
func (c *Controller) forgetGone() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for unit, sessions := range c.gone {
		sessions = slices.DeleteFunc(sessions, func(s *session) bool {
			contact := s.state()
			return !contact.Renewing && contact.LeaseLeft == 0
		})
		c.gone[unit] = sessions
		if len(sessions) == 0 {
			delete(c.gone, unit)
		}
	}
}

// stop stops all sessions.
func (c *Controller) stop() {
	all := c.all()
	for _, s := range all {
		s.cancel()
	}
	for _, s := range all {
		s.stop()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.sessions)
}
