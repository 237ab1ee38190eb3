package runtimelink

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/fieldpod"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// Contact is the state of a pod with a runtime of a Unit. Pods whose containers have ended have none.
type Contact struct {
	Pod     string
	UID     types.UID
	Created time.Time
	// Terminating is true while the pod is being deleted.
	Terminating bool
	// Gone is true if the pod no longer exists, but its runtime may have written hold values: it was deleted by force, it reported a latch,
	// or it was silent for runtimeapi.Lease.
	Gone bool
	// Reported is the last reported state, or the zero value. Its Alarms are all active alarms, and must not be changed. If AlarmCount is
	// higher, they are only the most urgent ones: a flood has just begun, or cannot be fetched whole. Without AlarmsKnown there are none.
	Reported  runtimeapi.ReportedState
	InContact bool
	// Silent is the time since the runtime last reported.
	Silent time.Duration
}

// leavesDoubt reports whether a runtime may have written hold values before its pod was deleted or ended.
func (c Contact) leavesDoubt(ended bool) bool {
	mayStillRun := !ended && !c.Terminating
	return c.Silent > runtimeapi.Lease || c.Reported.Latch != nil || mayStillRun
}

// goneFor is the time until the controller forgets a deleted runtime. The next one reads its first values earlier.
const goneFor = 10 * time.Minute

// Tell sends a desired state to the runtime, at once and then every runtimeapi.KeepAlive, until the next one.
// It ignores desired states with an old revision.
func (c *Controller) Tell(unit types.NamespacedName, desired runtimeapi.DesiredState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before, ok := c.desiredStates[unit]
	if ok && before.UID == desired.UID && (desired.Revision < before.Revision || reflect.DeepEqual(desired, before)) {
		return
	}
	c.desiredStates[unit] = desired
	for _, s := range c.sessions[unit] {
		s.setDesired(desired)
	}
}

// Forget stops sending the desired state.
func (c *Controller) Forget(unit types.NamespacedName) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.desiredStates, unit)
	for _, s := range c.sessions[unit] {
		s.forget()
	}
}

// End makes the runtime of a deleted Unit write its hold values. It reports whether the pod may be deleted. Call it again until it returns
// true.
func (c *Controller) End(unit types.NamespacedName, pod types.UID) bool {
	c.mu.Lock()
	s := c.sessions[unit][pod]
	c.mu.Unlock()
	// The next reconcile creates the session.
	return s != nil && s.end()
}

// Contacts returns the contacts with the runtimes of a Unit, oldest pod first.
func (c *Controller) Contacts(unit types.NamespacedName) []Contact {
	c.mu.Lock()
	sessions := slices.AppendSeq(slices.Clone(c.gone[unit]), maps.Values(c.sessions[unit]))
	gone := len(c.gone[unit])
	c.mu.Unlock()
	contacts := make([]Contact, len(sessions))
	for i, s := range sessions {
		contacts[i] = s.state()
		contacts[i].Gone = i < gone
	}
	slices.SortFunc(contacts, func(a, b Contact) int {
		return cmp.Or(a.Created.Compare(b.Created), strings.Compare(string(a.UID), string(b.UID)))
	})
	return contacts
}

// Silence returns the time since a runtime last reported, or since this controller started.
func (c *Controller) Silence(pod *corev1.Pod) time.Duration {
	unit, _ := fieldpod.UnitOf(pod)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.startedAt.IsZero() {
		return 0
	}
	if s := c.sessions[types.NamespacedName{Namespace: pod.Namespace, Name: unit}][pod.UID]; s != nil {
		return s.silence()
	}
	return c.Clock.Since(c.startedAt)
}

// checkContacts reports runtimes that fell silent or accept no desired state.
func (c *Controller) checkContacts(ctx context.Context) {
	work.Every(ctx, c.Clock, contactCheck, func() {
		for _, s := range c.all() {
			s.check()
		}
		c.forgetGone()
		c.delays.forgetOld()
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

func (c *Controller) forgetGone() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for unit, sessions := range c.gone {
		sessions = slices.DeleteFunc(sessions, func(s *session) bool { return s.silence() > goneFor })
		if c.gone[unit] = sessions; len(sessions) == 0 {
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
