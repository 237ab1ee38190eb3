package iomodule

import (
	"sync"
	"time"

	"golang.org/x/time/rate"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// The rate limits for the status of one IOModule: a burst of writes, then one in each interval. Otherwise a device with changing errors
// would cause a write every second, and a compromised probe could overload the store.
const (
	// Chatter is a change within one state, such as a new message.
	chatterBurst    = 5
	chatterInterval = 10 * time.Second
	// A return is a change of the state to Online.
	returnBurst    = 10
	returnInterval = time.Second
)

// writeLimits delays the writes of IOModules that change too often.
type writeLimits struct {
	clock clock.PassiveClock

	mu      sync.Mutex
	modules map[types.NamespacedName]*writeLimit
}

// writeLimit is the remaining allowance of an IOModule.
type writeLimit struct{ chatter, returns *rate.Limiter }

func newWriteLimits(c clock.PassiveClock) *writeLimits {
	return &writeLimits{clock: c, modules: map[types.NamespacedName]*writeLimit{}}
}

// reserve counts a write of the status against its limit and returns 0. If the limit is reached, reserve counts nothing, and returns the
// time until the caller may try again. These writes are never delayed or counted:
//
//   - a change to Fault, because Units must be brought to their safe state at once;
//   - the first result after an edit of the spec;
//   - the states Unknown and Offline, because the server derives them itself.
func (p *writeLimits) reserve(key types.NamespacedName, before, after *v1alpha1.IOModuleStatus) time.Duration {
	measured := after.State == v1alpha1.ModuleOnline || after.State == v1alpha1.ModuleFault
	newFault := before.State != after.State && after.State == v1alpha1.ModuleFault
	urgent := newFault || before.ObservedGeneration != after.ObservedGeneration
	if !measured || urgent {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	allowance := p.modules[key]
	if allowance == nil {
		allowance = &writeLimit{
			chatter: rate.NewLimiter(rate.Every(chatterInterval), chatterBurst),
			returns: rate.NewLimiter(rate.Every(returnInterval), returnBurst),
		}
		p.modules[key] = allowance
	}
	limiter := allowance.returns
	if before.State == after.State {
		limiter = allowance.chatter
	}
	now := p.clock.Now()
	reservation := limiter.ReserveN(now, 1)
	wait := reservation.DelayFrom(now)
	if wait > 0 {
		reservation.CancelAt(now)
	}
	return wait
}

// forget removes a deleted IOModule.
func (p *writeLimits) forget(key types.NamespacedName) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.modules, key)
}
