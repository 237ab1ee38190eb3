// Package permit decides what a runtime may write: whether it is active and has a lease, which desired states and users' values it accepts,
// and when it must end a run.
package permit

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Role is what the server has assigned to this runtime, and what the runtime has decided itself.
//
// During a failover a Unit has two runtime pods, but only one is active. These predicates describe the role of this pod:
//
//	IsNamed        the desired state names this pod as active; that state may come from the state file
//	NamedByServer  IsNamed, and the server has sent that state since the process started
//	IsActive       IsNamed, and this pod has not stepped down for another
//	Operates       IsActive and NamedByServer
type Role struct {
	// Pod is the UID of the runtime's own pod.
	Pod string
	// Desired is the current desired state, or nil.
	Desired *runtimeapi.DesiredState
	// FromServer is true if Desired came from the server. It is false if Desired was only loaded from the state file after a restart.
	FromServer bool
	// Decision is the local decision, or nil.
	Decision *runtimeapi.LocalDecision
	// SteppedDown is true once this pod has given way to another runtime. It then only ends its open pulses.
	SteppedDown bool
	// LastContact is when the server sent the last desired state.
	// LeaseEnd is when the lease expires, unless another desired state renews it.
	LastContact, LeaseEnd time.Time
	// Ending is true once the process was asked to end, and can no longer wait for a standby runtime.
	Ending bool
}

// IsNamed reports whether the desired state names this pod as the active runtime.
func (r *Role) IsNamed() bool { return r.Desired != nil && r.Desired.ActiveRuntime == r.Pod }

// NamedByServer reports whether a desired state since the start of the process names this pod.
func (r *Role) NamedByServer() bool { return r.FromServer && r.IsNamed() }

// IsActive reports whether this pod has the active runtime, as far as it knows.
func (r *Role) IsActive() bool { return r.IsNamed() && !r.SteppedDown }

// Operates reports whether this pod is active, and the server has confirmed that since the start of the process.
func (r *Role) Operates() bool { return r.FromServer && r.IsActive() }

// LeaseLeft returns how long the runtime may still send writes that can start something.
func (r *Role) LeaseLeft(now time.Time) time.Duration {
	if !r.Operates() || !r.Desired.Phase.GrantsLease() {
		return 0
	}
	return max(r.LeaseEnd.Sub(now), 0)
}

// Unsupervised reports whether the runtime cannot count on the server: the server has been unresponsive for too long, or has not moved the
// Unit to another runtime in time after this pod was asked to terminate.
func (r *Role) Unsupervised(now time.Time) bool {
	return now.Sub(r.LastContact) > runtimeapi.ContactTimeout || r.Ending
}

// Authority is what this runtime may write. A Unit can have two runtime pods during a failover, and the server names one of them as active.
// Each value allows all that the lower values allow.
type Authority uint8

// The authorities, in ascending order.
const (
	// Standby: another runtime is active. This one writes only safe values and the ends of pulses.
	Standby Authority = iota
	// Restored: the process has restarted, and knows only from its state file that it was active. It also sends stop commands, and
	// refreshes safe values.
	Restored
	// Fenced: the server has named this runtime as active, but the runtime has no valid lease. It also feeds watchdogs.
	Fenced
	// Leased: the runtime has a lease, the server's permission for the next few seconds. It may also start equipment.
	Leased
)

// Authority returns what the runtime may write at the given time.
func (r *Role) Authority(now time.Time) Authority {
	switch {
	case !r.IsActive():
		return Standby
	case !r.FromServer: // The desired state is from the state file, and not from the server.
		return Restored
	case r.LeaseLeft(now) == 0:
		return Fenced
	default:
		return Leased
	}
}
