package failover

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
)

// This file computes the inputs of the table in decide.

// health is the state of the contact with one runtime.
type health int

const (
	responding health = iota
	brieflyUnresponsive
	timedOut
	// hasEnded: the pod is gone, or the runtime has stepped down. It never operates again.
	hasEnded
)

func healthOf(c runtimelink.Contact) health {
	switch {
	case c.Gone || c.Reported.SteppedDown:
		return hasEnded
	case c.InContact:
		return responding
	case c.UnresponsiveFor > responseGrace:
		// A stall of the server itself cannot cause this, because c.UnresponsiveFor does not count that time.
		return timedOut
	default:
		return brieflyUnresponsive
	}
}

// evaluation has the inputs of the table in decide for the runtimes of a Unit. Its methods describe the named runtime.
type evaluation struct {
	// named is the runtime that the status names as the active one, and health is its health.
	named  runtimelink.Contact
	health health
	others []runtimelink.Contact
	// inStartGrace is true while a new leader may not have connected to the named runtime yet.
	inStartGrace bool
	// successor can take over in a failover, and readyStandby in a switchover. Each has no UID if there is none.
	successor, readyStandby runtimelink.Contact
	// anyLeaseLeft is the time until all leases have ended. otherLeaseLeft leaves out the lease of the named runtime.
	anyLeaseLeft, otherLeaseLeft time.Duration
}

func (f facts) evaluate() evaluation {
	named, others := f.split()
	return evaluation{
		named:          named,
		health:         healthOf(named),
		others:         others,
		inStartGrace:   f.uptime < StartGrace && named.UID != "",
		successor:      f.successor(named, func(runtimelink.Contact) bool { return true }),
		readyStandby:   f.successor(named, func(c runtimelink.Contact) bool { return f.canSwitchOver(named, c) }),
		anyLeaseLeft:   f.leaseLeft(f.contacts, named),
		otherLeaseLeft: f.leaseLeft(others, named),
	}
}

func (e evaluation) hasSuccessor() bool { return e.successor.UID != "" }

// lost reports whether the runtime has ended or has been unresponsive for too long. During StartGrace it is false, because the missing
// contact may be due to the server's own start.
func (e evaluation) lost() bool {
	if e.inStartGrace {
		return false
	}
	return e.health == hasEnded || e.health == timedOut
}

// mustReplace reports whether the runtime loses its role. An unresponsive one keeps it while there is no successor, because it may return.
func (e evaluation) mustReplace() bool {
	if !e.lost() {
		return false
	}
	return e.health == hasEnded || e.hasSuccessor()
}

// accepted reports whether the runtime knows that it is the active one.
func (e evaluation) accepted() bool { return knowsActive(e.named, e.named.UID) }

// operates reports whether the runtime responds, and acts as the active one.
func (e evaluation) operates() bool { return e.health == responding && e.accepted() }

// awaitsRole reports whether the runtime has loaded its configuration, but does not know yet that it is the active one.
func (e evaluation) awaitsRole() bool { return !e.accepted() && e.named.Reported.Runtime.UID != "" }

// takeoverPending reports whether the runtime still waits for its role, or for the end of another runtime's lease.
func (e evaluation) takeoverPending() bool {
	if e.health == hasEnded {
		return false
	}
	return !e.accepted() || e.otherLeaseLeft > 0
}

// predecessorRuns reports whether an older runtime still has a pod, and may act as the active one.
func (e evaluation) predecessorRuns() bool {
	return slices.ContainsFunc(e.others, func(c runtimelink.Contact) bool { return !c.Gone && isUnretiredPredecessor(c, e.named) })
}

// knowsActive reports whether a runtime has accepted a desired state that names this active runtime.
func knowsActive(c runtimelink.Contact, active types.UID) bool {
	return c.Reported.Desired != nil && c.Reported.Desired.ActiveRuntime == string(active)
}

// split returns the named runtime and all others. If the named one has no contact, it has only its name and UID, and is Gone.
func (f facts) split() (named runtimelink.Contact, others []runtimelink.Contact) {
	named = runtimelink.Contact{Pod: f.unit.Status.RuntimePodName, UID: f.unit.Status.RuntimePodUID, Gone: true}
	for _, c := range f.contacts {
		if c.UID != named.UID {
			others = append(others, c)
		} else if !c.Gone {
			named = c
		}
	}
	return named, others
}

// isUnretiredPredecessor reports whether c is older than the named runtime, and may still consider itself the active one. It retires by
// stepping down, or by learning that the named runtime has replaced it.
func isUnretiredPredecessor(c, named runtimelink.Contact) bool {
	retired := c.Reported.SteppedDown || knowsActive(c, named.UID)
	return isOlder(c, named) && !retired
}

// leaseLeft returns how long to wait, at least, until the leases of all these runtimes have ended. It returns 0 only if none of them can
// have a lease now.
func (f facts) leaseLeft(contacts []runtimelink.Contact, named runtimelink.Contact) time.Duration {
	left := time.Duration(0)
	for _, c := range contacts {
		if !c.Reported.SteppedDown {
			left = max(left, c.LeaseLeft)
		}
		// While the server renews a lease, its end is unknown, so the result must not be 0. This includes a runtime that has stepped down,
		// because its process may restart and use the lease.
		if c.Renewing {
			left = max(left, minRecheck)
		}
		if isUnretiredPredecessor(c, named) {
			// This server does not know which leases the previous leader has granted. Assume the worst case: this runtime got one just
			// before this server became the leader. Such a lease has no effect after FenceTime.
			left = max(left, runtimelink.FenceTime-f.uptime)
		}
	}
	return left
}
