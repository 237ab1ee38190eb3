package runtimelink

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

const (
	// FenceTime is how long after a reported state the lease that counts from it can still move equipment. It is longer than the lease,
	// because a write that the runtime sends at the last moment needs time to reach the device.
	FenceTime = runtimeapi.Lease + 2*time.Second
)

// lease is the server's record of a runtime's lease: the time in which the runtime may start equipment.
//
// The server grants a lease by sending back the uptime from the runtime's newest reported state. The lease lasts for runtimeapi.Lease from
// that uptime. So the two clocks need not agree, and a delayed message cannot extend a lease.
//
// Two runtimes of a Unit must never have a lease at the same time. For example:
//
//	10:00:00  a reported state with the uptime 70 s arrives (observed, observedAt)
//	10:00:01  the server sends 70 s back, so the runtime may start equipment until its uptime is 73 s
//	10:00:05  endsAt: unless the lease was renewed, another runtime can safely take over
type lease struct {
	// observed has the uptime in the newest reported state, and the BootID, which changes when the runtime's process restarts.
	observed runtimeapi.RuntimeInfo
	// observedAt is when that reported state arrived, by the server's clock.
	observedAt time.Time
	// endsAt is the time at which the last granted lease no longer has an effect.
	endsAt time.Time
}

// observe records the uptime in a reported state. It returns true if the previous uptime was too old for a lease, so that the caller can
// now renew the lease at once. It ignores an uptime that is not newer, because reported states arrive both in the stream and in responses,
// in any order.
func (l *lease) observe(info runtimeapi.RuntimeInfo, now time.Time) bool {
	if info.BootID == l.observed.BootID && info.Uptime <= l.observed.Uptime {
		return false
	}
	wasOld := l.isOld(now)
	l.observed = info
	l.observedAt = now
	return wasOld
}

// isOld reports whether a lease that counts from the last observed uptime would already have expired.
func (l *lease) isOld(now time.Time) bool { return now.Sub(l.observedAt) >= runtimeapi.Lease }

// renew returns the uptime to send back in a desired state. granted is true if that state gives this runtime the lease. If the uptime is
// old, renew returns 0, which means "no lease": the process may have restarted meanwhile, and would compare the old uptime with its new
// clock.
func (l *lease) renew(granted bool, now time.Time) time.Duration {
	if l.isOld(now) {
		return 0
	}
	if granted {
		l.endsAt = l.observedAt.Add(FenceTime)
	}
	return l.observed.Uptime
}
