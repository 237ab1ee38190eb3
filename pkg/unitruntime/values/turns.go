package values

import (
	"context"
	"math"
	"sync"
	"time"
)

const (
	// minTurn is the shortest time for which a connection takes new calls. If connecting has taken longer, that time applies.
	minTurn = 250 * time.Millisecond
	// minLinger is the shortest time for which an unused connection waits for the next call.
	minLinger = 5 * time.Millisecond
	// After a refusal, a runtime that has just had its turn pauses for maxRedial. The pause shrinks to minRedial while it waits.
	minRedial = 20 * time.Millisecond
	maxRedial = 300 * time.Millisecond
	// turnRest follows a turn that has used all its time. The runtimes that wait try to connect meanwhile.
	turnRest = 200 * time.Millisecond
)

// turns limits how long this runtime keeps its own connection to one host and port. Other runtimes and the next probe need it too.
// They cannot talk to each other, so the device decides: it accepts one, and the others try again.
//
//	runtime A   |check read write|                     |check read|
//	runtime B         x    x   x  |check read write|       x   x   |check write|
//
// Like the drivers, it uses the real time.
type turns struct {
	mu sync.Mutex
	// current is nil between two turns.
	current *turn
	// servedAt is the end of the last turn that the device has accepted.
	servedAt time.Time
	// connectTime is how long the beginning of that turn has taken.
	connectTime time.Duration
}

// turn is the life of one connection. turns.mu guards it.
type turn struct {
	// began is when the last attempt to connect began.
	began time.Time
	// endsAt is zero until the device has accepted the connection. After that time, only the calls of a hold join.
	endsAt time.Time
	// linger is how long the connection stays open without a call. calls counts the calls in progress.
	linger time.Duration
	calls  int
	// users are the devices that have connected in this turn.
	users map[*sharedPath]bool
	// idle ends the turn after linger.
	idle    *time.Timer
	closing bool
	// ended is closed when the next turn may begin.
	ended chan struct{}
}

func (t *turn) overdue() bool { return !t.endsAt.IsZero() && time.Now().After(t.endsAt) }

// join waits until a call may use the connection. The caller must call leave, unless the result is nil because ctx has ended.
func (all *turns) join(ctx context.Context, user *sharedPath, forHold bool) *turn {
	for {
		t, joined := all.tryJoin(user, forHold)
		if joined {
			return t
		}
		select {
		case <-t.ended:
		case <-ctx.Done():
			return nil
		}
	}
}

func (all *turns) tryJoin(user *sharedPath, forHold bool) (t *turn, joined bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.current == nil {
		all.current = &turn{began: time.Now(), users: map[*sharedPath]bool{}, ended: make(chan struct{})}
	}
	t = all.current
	tooLate := t.overdue() && !forHold
	if t.closing || tooLate {
		return t, false
	}
	if t.idle != nil {
		t.idle.Stop()
	}
	t.calls++
	t.users[user] = true
	return t, true
}

// accepted reports whether accept was called for a turn.
func (all *turns) accepted(t *turn) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	return !t.endsAt.IsZero()
}

// accept records that the device has not refused the connection. The longer that has taken, the longer the connection stays.
func (all *turns) accept(t *turn) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if !t.endsAt.IsZero() {
		return
	}
	took := time.Since(t.began)
	all.connectTime = took
	t.endsAt = time.Now().Add(max(minTurn, took))
	t.linger = minLinger
	if took > minTurn {
		t.linger = took / 2
	}
}

// refuse records that the device has refused the connection. That time must not prolong the turn, or the others would wait ever longer.
func (all *turns) refuse(t *turn) {
	all.mu.Lock()
	defer all.mu.Unlock()
	t.began = time.Now()
}

// redialPause returns the mean time between two attempts to connect. A hold, or the runtime that has waited longest, most likely wins.
func (all *turns) redialPause(forHold bool) time.Duration {
	if forHold {
		return minRedial
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	// The pause halves with each halfLife since the last turn. Limit halfLife, so that the pause is short before a call gives up.
	halfLife := min(max(minTurn, all.connectTime), turnWait/4)
	halvings := float64(time.Since(all.servedAt)) / float64(halfLife)
	return max(minRedial, time.Duration(float64(maxRedial)*math.Exp2(-halvings)))
}

// expire ends the time of a turn.
func (all *turns) expire(t *turn) {
	all.mu.Lock()
	defer all.mu.Unlock()
	t.endsAt = t.began
}

// extend keeps the connection for a time after the current call.
func (all *turns) extend(d time.Duration) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.current.endsAt = time.Now().Add(d)
	all.current.linger = d
}

// leave ends a call. The turn ends if no other call follows.
func (all *turns) leave(t *turn) {
	all.mu.Lock()
	defer all.mu.Unlock()
	t.calls--
	if t.calls > 0 {
		return
	}
	if t.overdue() {
		t.linger = minLinger
	}
	t.idle = time.AfterFunc(t.linger, func() { all.end(t) })
}

// end closes the connection, unless a call has joined meanwhile.
func (all *turns) end(t *turn) {
	all.mu.Lock()
	if t.calls > 0 || t.closing {
		all.mu.Unlock()
		return
	}
	t.closing = true
	if !t.endsAt.IsZero() {
		all.servedAt = time.Now()
	}
	var rest time.Duration
	if t.overdue() {
		rest = turnRest
	}
	all.mu.Unlock()

	for user := range t.users {
		user.disconnect()
	}
	time.AfterFunc(rest, func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		all.current = nil
		close(t.ended)
	})
}
