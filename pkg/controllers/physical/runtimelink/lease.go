package runtimelink

import (
	"sync"
	"time"

	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

const (
	// FenceTime is how long a lease can have an effect after its reported state. A write at the end of the lease needs time to arrive.
	FenceTime = runtimeapi.Lease + 2*time.Second
	// stall is the gap between two checks of the contacts that shows a pause of the server.
	stall = time.Second
)

// lease is the server's record of a runtime's lease: the time in which the runtime may start equipment.
//
// The server grants a lease by sending back the uptime from the runtime's newest reported state. The lease lasts for runtimeapi.Lease from
// that uptime. So the two clocks need not agree, and a delayed message cannot extend a lease.
type lease struct {
	// heard is from the newest reported state, which arrived at heardAt.
	heard   runtimeapi.RuntimeInfo
	heardAt time.Time
	// endsAt is the time at which the last granted lease no longer has an effect.
	endsAt time.Time
}

// hear records a reported state, and reports whether it makes a lease possible again. It ignores an older one: reported states arrive
// both in the stream and in responses, in any order.
func (l *lease) hear(info runtimeapi.RuntimeInfo, now time.Time) bool {
	if info.BootID == l.heard.BootID && info.Uptime <= l.heard.Uptime {
		return false
	}
	wasOld := l.isOld(now)
	l.heard = info
	l.heardAt = now
	return wasOld
}

func (l *lease) isOld(now time.Time) bool { return now.Sub(l.heardAt) >= runtimeapi.Lease }

// renew returns the uptime to send back, and records the end of the lease if the desired state grants one. Instead of an old uptime it
// returns 0, because a restarted program could take that uptime for its own.
func (l *lease) renew(granted bool, now time.Time) time.Duration {
	if l.isOld(now) {
		return 0
	}
	if granted {
		l.endsAt = l.heardAt.Add(FenceTime)
	}
	return l.heard.Uptime
}

// listeningClock measures the time in which the server could have received reported states. It leaves out the server's own stalls.
type listeningClock struct {
	clock clock.PassiveClock

	mu      sync.Mutex
	readAt  time.Time
	elapsed time.Duration
}

// now returns the time so far. Call it at least every contactCheck.
func (l *listeningClock) now() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.clock.Now()
	if gap := now.Sub(l.readAt); gap <= stall {
		l.elapsed += gap
	}
	l.readAt = now
	return l.elapsed
}
