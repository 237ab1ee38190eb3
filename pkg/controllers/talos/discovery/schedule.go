package discovery

import (
	"context"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// schedule decides which cluster is swept next. Only one sweep runs at a time.
//
// A sweep is urgent if a user has requested it or has changed the address ranges. Otherwise it is periodic. Urgent sweeps go first. They
// cancel a running periodic sweep of the same cluster, and suspend that of another cluster.
//
// Two rules keep periodic sweeps from starving: a sweep is suspended only once, and each cluster overtakes it only once. For example, a
// request for cluster B suspends the periodic sweep of cluster A. A second request for B then waits until the sweep of A is complete.
type schedule struct {
	clock clock.Clock
	// wake makes next check again.
	wake chan struct{}

	mu sync.Mutex
	// due has at most one waiting job for each cluster.
	due     map[types.NamespacedName]job
	running *job
	// lastStart has the start of the last job of each cluster.
	lastStart map[types.NamespacedName]time.Time
}

// job is a planned or running sweep of a cluster.
type job struct {
	key    types.NamespacedName
	dueAt  time.Time
	urgent bool
	// suspendedSweep is the suspended sweep to continue, or nil.
	suspendedSweep *sweep

	// The remaining fields are used only while the job runs.

	// cancel aborts the sweep. stopped records that, so that the sweep is not continued later.
	cancel  context.CancelFunc
	stopped bool
	// Closing suspend makes the sweep finish its current requests and return. askedToSuspend is true once the channel is closed.
	suspend        chan struct{}
	askedToSuspend bool
}

func (j *job) stop() {
	j.stopped = true
	j.cancel()
}

// suspendable reports whether a running job makes way for an urgent one. Only periodic sweeps do that, and only once.
func (j *job) suspendable() bool {
	suspendedBefore := j.askedToSuspend || j.suspendedSweep != nil
	return !j.urgent && !suspendedBefore
}

// before reports whether a job is due before another one, which may be nil.
func (j *job) before(other *job) bool {
	if other == nil {
		return true
	}
	if j.dueAt.Equal(other.dueAt) {
		return j.key.String() < other.key.String() // The result must not depend on the order of a map.
	}
	return j.dueAt.Before(other.dueAt)
}

func newSchedule(clk clock.Clock) *schedule {
	return &schedule{
		clock:     clk,
		wake:      make(chan struct{}, 1),
		due:       make(map[types.NamespacedName]job),
		lastStart: make(map[types.NamespacedName]time.Time),
	}
}

// trigger is the cause of an urgent sweep.
type trigger int

const (
	rangesChanged trigger = iota
	userRequest
)

// restart makes a sweep due at once and ends the running one, whose addresses may be outdated.
func (s *schedule) restart(key types.NamespacedName) { s.addUrgent(key, rangesChanged) }

// request makes a sweep due at once. If an urgent sweep of the cluster is running, that sweep may finish first, because repeated requests
// could otherwise keep every sweep from finishing.
func (s *schedule) request(key types.NamespacedName) { s.addUrgent(key, userRequest) }

func (s *schedule) addUrgent(key types.NamespacedName, cause trigger) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := s.clock.Now()
	// A repeated request keeps its position among the waiting jobs.
	if waiting, ok := s.due[key]; ok && waiting.urgent {
		at = waiting.dueAt
	}
	s.due[key] = job{key: key, dueAt: at, urgent: true}
	switch running := s.running; {
	case running == nil:
	case running.key == key:
		if cause == rangesChanged || !running.urgent {
			running.stop()
		}
	case running.suspendable() && s.mayOvertake(key, running):
		running.askedToSuspend = true
		close(running.suspend)
	}
	wakeup.Send(s.wake)
}

// mayOvertake reports whether an urgent sweep of a cluster may run before a periodic job, which may be nil. It may not if the cluster
// has already had a sweep since that job became due.
func (s *schedule) mayOvertake(key types.NamespacedName, periodic *job) bool {
	return periodic == nil || s.lastStart[key].Before(periodic.dueAt)
}

// addPeriodic makes the periodic sweep of an existing cluster due now.
func (s *schedule) addPeriodic(key types.NamespacedName) { s.addAfter(key, 0) }

// addAfter plans a periodic sweep after the delay d, unless the cluster already has a waiting job.
func (s *schedule) addAfter(key types.NamespacedName, d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.put(job{key: key, dueAt: s.clock.Now().Add(d)})
}

// put adds a job, unless its cluster already has a waiting one. The caller holds mu.
func (s *schedule) put(j job) {
	if _, ok := s.due[j.key]; !ok {
		s.due[j.key] = j
	}
	wakeup.Send(s.wake)
}

// drop ends the jobs of a cluster that needs no sweep.
func (s *schedule) drop(key types.NamespacedName) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.due, key)
	if s.running != nil && s.running.key == key {
		s.running.stop()
	}
}

// forget removes a deleted cluster.
func (s *schedule) forget(key types.NamespacedName) {
	s.drop(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.lastStart, key)
}

// next waits for the next job and returns it with its context. The job is nil when ctx ends. Call done before the next call.
func (s *schedule) next(ctx context.Context) (context.Context, *job) {
	for ctx.Err() == nil {
		jobCtx, j, wait := s.begin(ctx)
		if j != nil {
			return jobCtx, j
		}
		var timer clock.Timer
		var elapsed <-chan time.Time
		if wait > 0 {
			timer = s.clock.NewTimer(wait)
			elapsed = timer.C()
		}
		select {
		case <-ctx.Done():
		case <-s.wake:
		case <-elapsed:
		}
		if timer != nil {
			timer.Stop()
		}
	}
	return ctx, nil
}

// begin marks the next due job as running, and returns it with its context. If no job is due, it returns nil and the time until the next
// job, which is 0 if none is planned.
func (s *schedule) begin(ctx context.Context) (context.Context, *job, time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.Now()
	j, wait := s.first(now)
	if j == nil {
		return ctx, nil, wait
	}
	delete(s.due, j.key)
	if j.suspendedSweep == nil {
		s.lastStart[j.key] = now
	}
	j.suspend = make(chan struct{})
	ctx, j.cancel = context.WithCancel(ctx)
	s.running = j
	return ctx, j, 0
}

// first selects the job to run now. If none is due, it returns nil and the time until the next one.
func (s *schedule) first(now time.Time) (*job, time.Duration) {
	periodic := s.oldest(func(j job) bool { return !j.urgent && !j.dueAt.After(now) })
	urgent := s.oldest(func(j job) bool { return j.urgent && s.mayOvertake(j.key, periodic) })
	if urgent != nil {
		return urgent, 0
	}
	if periodic != nil {
		return periodic, 0
	}
	if upcoming := s.oldest(func(j job) bool { return j.dueAt.After(now) }); upcoming != nil {
		return nil, upcoming.dueAt.Sub(now)
	}
	return nil, 0
}

// oldest returns a copy of the matching job with the earliest due time, or nil. The caller holds mu.
func (s *schedule) oldest(matches func(job) bool) *job {
	var oldest *job
	for _, j := range s.due {
		if matches(j) && j.before(oldest) {
			oldest = &j
		}
	}
	return oldest
}

// done ends a job. A suspended sweep continues at its cluster's next job.
func (s *schedule) done(j *job, unfinished *sweep) {
	s.mu.Lock()
	defer s.mu.Unlock()
	j.cancel()
	s.running = nil
	if unfinished != nil && !j.stopped {
		s.put(job{key: j.key, dueAt: j.dueAt, suspendedSweep: unfinished})
	}
}
