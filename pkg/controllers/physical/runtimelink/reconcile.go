package runtimelink

import (
	"context"
	"maps"
	"net"
	"strconv"
	"time"

	"golang.org/x/time/rate"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// podFacts describes a running pod of a runtime.
type podFacts struct {
	name    string
	uid     types.UID
	address string
	created time.Time
	// unitUID is the UID of the Unit that owns the pod.
	unitUID types.UID
}

// reconcile keeps a session to each running pod of a Unit.
func (c *Controller) reconcile(ctx context.Context, unit types.NamespacedName) (work.Again, error) {
	pods, deleting, ended := c.podsOf(unit)
	c.mu.Lock()
	before := maps.Clone(c.sessions[unit])
	c.mu.Unlock()
	changed := false
	for uid, s := range before {
		if pod, runs := pods[uid]; runs && pod == s.pod {
			if deleting[uid] && s.setTerminating() {
				changed = true
			}
			continue
		}
		s.stop()
		changed = true
		c.mu.Lock()
		delete(c.sessions[unit], uid)
		// Unless its containers are known to have ended, the runtime may still run and use its lease.
		if !ended[uid] {
			c.gone[unit] = append(c.gone[unit], s)
		}
		c.mu.Unlock()
	}
	if c.startSessions(ctx, unit, pods, deleting) || changed {
		c.Changed(unit)
	}
	// Return a timeout as an error, so that a retry starts the sessions that are still missing.
	return work.Again{}, ctx.Err()
}

// startSessions starts a session to each pod that has none, and reports whether it started any.
func (c *Controller) startSessions(
	ctx context.Context, unit types.NamespacedName, pods map[types.UID]podFacts, deleting map[types.UID]bool,
) (started bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for uid, pod := range pods {
		if c.sessions[unit][uid] != nil || ctx.Err() != nil {
			continue
		}
		if c.coverages[pod.unitUID] == nil {
			c.coverages[pod.unitUID] = &coverage{unit: unit}
		}
		s := &session{
			unit:        unit,
			pod:         pod,
			clock:       c.Clock,
			listening:   c.listening,
			respondedAt: c.listening.now(),
			terminating: deleting[uid],
			progresses:  c.progresses,
			changed:     c.Changed,
			changeLimit: rate.NewLimiter(rate.Every(changeInterval), changeBurst),
			untrusted:   c.Untrusted,
			yields:      work.Yield(c.UrgentWaits, longestYield, c.Clock),
			runtime:     c.Connect(unit.Namespace, net.JoinHostPort(pod.address, strconv.Itoa(runtimeapi.Port))),
			wakeups:     make(chan struct{}, 1),

			probeAddress: c.ProbeAddress,
			storedAlarms: c.StoredAlarms,
			alarmWakeups: make(chan struct{}, 1),

			journal:      c.Journal,
			coverage:     c.coverages[pod.unitUID],
			unitOf:       c.unitOf,
			eventWakeups: make(chan struct{}, 1),
		}
		var desired *runtimeapi.DesiredState
		if known, ok := c.desiredStates[unit]; ok {
			desired = &known
		}
		if c.sessions[unit] == nil {
			c.sessions[unit] = map[types.UID]*session{}
		}
		c.sessions[unit][uid] = s
		// The session outlives the reconcile. Run stops it.
		s.start(context.WithoutCancel(ctx), desired)
		started = true
	}
	if len(c.sessions[unit]) == 0 {
		delete(c.sessions, unit)
	}
	return started
}

// podsOf returns the running pods of a Unit's runtimes, those that are being deleted, and those whose containers have ended.
func (c *Controller) podsOf(unit types.NamespacedName) (pods map[types.UID]podFacts, deleting, ended map[types.UID]bool) {
	pods = map[types.UID]podFacts{}
	deleting = map[types.UID]bool{}
	ended = map[types.UID]bool{}
	for _, pod := range c.podsByUnit(unit) {
		switch {
		case pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed:
			ended[pod.UID] = true
		case pod.Status.Phase == corev1.PodRunning && pod.Status.PodIP != "":
			// Use UTC, because podFacts are compared with ==, which also compares the time zone.
			facts := podFacts{name: pod.Name, uid: pod.UID, address: pod.Status.PodIP, created: pod.CreationTimestamp.UTC()}
			if owner := metav1.GetControllerOf(pod); owner != nil {
				facts.unitUID = owner.UID
			}
			pods[pod.UID] = facts
			deleting[pod.UID] = pod.DeletionTimestamp != nil
		}
	}
	return pods, deleting, ended
}
