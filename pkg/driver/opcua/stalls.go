package opcua

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

const (
	// A trial is a read of a stalled node in the background. trialPause is the time after a failed one. A gateway may handle only few
	// requests at once, and each trial blocks one of them.
	trialPause = 4 * time.Second
	// A node is no longer tried if no read has wanted it for stallKept. A slow response is expected again for slowestKept.
	stallKept   = time.Hour
	slowestKept = time.Minute
)

var errNoResponse = &driver.Error{
	Reason: driver.ReasonTimeout,
	Err:    errors.New("the server responds, but not for this node: check the device behind it, or run device doctor"),
}

// stalls has the nodes that hold up each request that includes them, such as those of a dead PLC behind a gateway. Reads leave them out.
type stalls struct {
	// queueFilled is true if single reads have filled the server's queue. Trials then end with the first node that has no response.
	queueFilled atomic.Bool

	mu sync.Mutex
	// nodes is nil unless retryStalled runs.
	nodes map[nodeID]*stall
	// slowest is the longest time of a usable response since about slowestAt.
	slowest   time.Duration
	slowestAt time.Time
}

// stall is a node without a usable response. Nodes that have stalled together are probably those of one PLC. They form a group with the
// same badAt and turnAt.
type stall struct {
	attribute
	// badAt is when the samples change from pending to Bad. Until then, the node may only be slow.
	badAt time.Time
	// wantedAt is when a read last asked for the node.
	wantedAt time.Time
	// turnAt is the time of the last trial of the group, and triedAt that of this node.
	turnAt, triedAt time.Time
}

// unanswered returns the sample of a node without a response.
func unanswered(badAt time.Time) sample {
	if time.Now().Before(badAt) {
		return sample{status: ua.StatusBadWaitingForInitialData, unanswered: driver.ErrPending}
	}
	return sample{status: ua.StatusBadNoCommunication, unanswered: errNoResponse}
}

// leaveOut sets the samples of stalled nodes, and returns the other attributes with their indexes.
func (r *nodeReader) leaveOut(all []attribute, samples []sample) ([]attribute, []int) {
	r.stalls.mu.Lock()
	defer r.stalls.mu.Unlock()
	others := make([]attribute, 0, len(all))
	indexes := make([]int, 0, len(all))
	for i, a := range all {
		if stalled := r.stalls.nodes[a.node]; stalled != nil && !r.trial {
			stalled.wantedAt = time.Now()
			samples[i] = unanswered(stalled.badAt)
		} else {
			others = append(others, a)
			indexes = append(indexes, i)
		}
	}
	return others, indexes
}

func (s *stalls) end(node nodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.nodes, node)
}

// recordDuration records the time of a usable response, and returns the longest recent one.
func (s *stalls) recordDuration(took time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.slowestAt) > slowestKept {
		s.slowest = 0
	}
	if took > s.slowest/2 {
		s.slowest = max(s.slowest, took)
		s.slowestAt = time.Now()
	}
	return s.slowest
}

// inTurn returns the stalled nodes sorted by name, and the index of the next one to try. The groups take turns, and so do the nodes within
// a group. If no node is left, it resets the state, and retryStalled ends.
func (s *stalls) inTurn() (attributes []attribute, next int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.nodes, func(_ nodeID, n *stall) bool { return time.Since(n.wantedAt) > stallKept })
	if len(s.nodes) == 0 {
		s.nodes = nil
		s.queueFilled.Store(false)
		return nil, 0
	}
	all := slices.Collect(maps.Values(s.nodes))
	oldest := slices.MinFunc(all, func(a, b *stall) int { return cmp.Or(a.turnAt.Compare(b.turnAt), a.triedAt.Compare(b.triedAt)) })
	oldest.triedAt = time.Now()
	for _, n := range all {
		attributes = append(attributes, n.attribute)
		if n.badAt.Equal(oldest.badAt) {
			n.turnAt = oldest.triedAt
		}
	}
	slices.SortFunc(attributes, func(a, b attribute) int {
		return cmp.Or(cmp.Compare(a.node.Namespace, b.node.Namespace), cmp.Compare(a.node.Text, b.node.Text),
			cmp.Compare(a.node.Number, b.node.Number))
	})
	return attributes, slices.Index(attributes, oldest.attribute)
}

// stall leaves a node out of later reads. The server's own nodes always stay.
func (r *nodeReader) stall(a attribute, badAt time.Time) {
	if a.node.Namespace == 0 || r.trial {
		return
	}
	s := &r.stalls
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.nodes == nil {
		s.nodes = map[nodeID]*stall{}
		r.workers.Go(func() { r.retryStalled(r.timeout) })
	}
	if s.nodes[a.node] == nil {
		s.nodes[a.node] = &stall{attribute: a, badAt: badAt, wantedAt: time.Now()}
	}
}

// retryStalled tries one stalled node at a time, until none is left.
func (c *connection) retryStalled(timeout time.Duration) {
	for {
		select {
		case <-c.ctx.Done():
			return
		case <-time.After(trialPause):
		}
		all, next := c.stalls.inTurn()
		if len(all) == 0 {
			return
		}
		// Ignore errors of the link here, because the device's regular checks report them.
		_ = c.do(c.ctx, timeout, onlyOnce, func(_ context.Context, s *session) error {
			r := &nodeReader{connection: c, session: s, timeout: timeout, patience: timeout}
			if r.retry(all[next:][:1]) {
				r.retryOthers(all, next)
			}
			return nil
		})
	}
}

// retryOthers tries more nodes after one was answered. The nodes of one PLC usually have similar names.
func (r *nodeReader) retryOthers(all []attribute, answered int) {
	if !r.stalls.queueFilled.Load() {
		r.retry(slices.Delete(all, answered, answered+1))
		return
	}
	// Try the neighbours in both directions, each up to the first node without a response.
	for _, step := range []int{1, -1} {
		for i := answered + step; i >= 0 && i < len(all); i += step {
			if !r.retry(all[i:][:1]) {
				break
			}
		}
	}
}

// retry reads stalled nodes, and reports whether one was answered.
func (r *nodeReader) retry(attributes []attribute) bool {
	return r.endStalls(r.readSingly(r.ctx, attributes), attributes)
}

// endStalls ends the stall of each node as soon as its single read is answered. It reports whether one was.
func (r *nodeReader) endStalls(singles []*flight, attributes []attribute) bool {
	var answered atomic.Bool
	var waiting sync.WaitGroup
	for i, f := range singles {
		if f == nil {
			continue
		}
		waiting.Go(func() {
			f.end(r.timeout)
			if f.err == nil && !r.lateAndBad(f, 0) {
				r.stalls.recordDuration(f.took)
				r.stalls.end(attributes[i].node)
				answered.Store(true)
			}
		})
	}
	waiting.Wait()
	return answered.Load()
}
