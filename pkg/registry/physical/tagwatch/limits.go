package tagwatch

import (
	"fmt"
	"runtime"
	"sync"
	"time"

	"golang.org/x/time/rate"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

const (
	// maxWatchesOfUnit is how many watches of one Unit a user can have: half of those that its runtime accepts.
	maxWatchesOfUnit = wire.MaxWatches / 2
	// retryAfterSeconds is how long a client waits after a 429.
	retryAfterSeconds = 5
)

// Limits keep a client that floods the API from exhausting the server, and from locking out other users.
type Limits struct {
	// Memory is for all watches, in bytes. One user can have half of it. Beyond that, a watch gets 429.
	Memory int
	// ValuesPerSecond is for the watches of one user. Beyond that, the user gets fewer events, each with the latest values.
	ValuesPerSecond int
}

// DefaultLimits let one user occupy about half of the CPUs. The rest remains for holds and other requests.
func DefaultLimits() Limits {
	return Limits{Memory: 384 << 20, ValuesPerSecond: 125_000 * runtime.GOMAXPROCS(0)}
}

// limiter counts what the open watches use, and enforces the Limits.
type limiter struct {
	limits Limits

	mu     sync.Mutex
	memory int
	users  map[string]*userUsage
}

// userUsage is what the watches of one user use.
type userUsage struct {
	name          string
	memory        int
	watchesByUnit map[types.UID]int
	valueRate     *rate.Limiter
}

// reservation is what one watch uses.
type reservation struct {
	limiter *limiter
	user    *userUsage
	unit    types.UID
	memory  int
}

// reserve counts a new watch, or returns a 429. The caller must release the reservation.
func (l *limiter) reserve(userName string, unit *physical.Unit) (*reservation, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	user := l.users[userName]
	if user == nil {
		// The burst allows the values of a quarter of a second.
		valueRate := rate.NewLimiter(rate.Limit(l.limits.ValuesPerSecond), l.limits.ValuesPerSecond/4)
		user = &userUsage{name: userName, watchesByUnit: map[types.UID]int{}, valueRate: valueRate}
		l.users[userName] = user
	}
	if user.watchesByUnit[unit.UID] == maxWatchesOfUnit {
		return nil, tooMany("user %s has %d tag watches on Unit %s, which is the limit: close some",
			userName, maxWatchesOfUnit, unit.Name)
	}
	user.watchesByUnit[unit.UID]++
	return &reservation{limiter: l, user: user, unit: unit.UID}, nil
}

// setMemory changes the memory of the watch, in bytes. It returns a 429 if the user or the server has no capacity.
func (r *reservation) setMemory(memory int) error {
	const advice = "close some, select fewer tags, or use spec.publish"
	l := r.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	growth := memory - r.memory
	if r.user.memory+growth > l.limits.Memory/2 {
		return tooMany("user %s has no capacity for more tag watches: %s", r.user.name, advice)
	}
	if l.memory+growth > l.limits.Memory {
		return tooMany("the server has no capacity for more tag watches: %s", advice)
	}
	r.memory = memory
	r.user.memory += growth
	l.memory += growth
	return nil
}

// countValues counts values against the rate of the user, and returns how long the watch must pause.
func (r *reservation) countValues(values int, now time.Time) time.Duration {
	valueRate := r.user.valueRate
	// Count at most one burst, because ReserveN refuses more.
	return valueRate.ReserveN(now, min(values, valueRate.Burst())).DelayFrom(now)
}

// release frees all that the watch has used.
func (r *reservation) release() {
	l := r.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	l.memory -= r.memory
	r.user.memory -= r.memory
	r.user.watchesByUnit[r.unit]--
	if r.user.watchesByUnit[r.unit] == 0 {
		delete(r.user.watchesByUnit, r.unit)
	}
	if len(r.user.watchesByUnit) == 0 {
		delete(l.users, r.user.name)
	}
}

func tooMany(format string, args ...any) error {
	return apierrors.NewTooManyRequests(fmt.Sprintf(format, args...), retryAfterSeconds)
}
