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
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// An OPC UA server can be a gateway to several PLCs. If one PLC is dead, the gateway holds up every Read request that includes a node of
// that PLC, and so the values of the working PLCs would be lost too. Such a node is called stalled. Its lifecycle is:
//   - A read finds that the node does not respond, and calls stall.
//   - Later reads leave the node out (leaveOut). Its samples are pending at first, and then Bad.
//   - A goroutine reads one stalled node at a time in the background (retryStalled). Such a read is called a trial.
//   - A usable response or a successful write ends the stall. A response is usable unless it is both slow and Bad.

const (
	// A trial is a read of a stalled node in the background. trialPause is the time after a failed one. A gateway may handle only few
	// requests at once, and each trial blocks one of them.
	trialPause = 4 * time.Second
	// stallKept is how long a stalled node is remembered after the last read that has asked for it.
	stallKept = time.Hour
	// slowestKept is how long the time of a slow response is remembered.
	slowestKept = time.Minute
)

var errNoResponse = &driver.Error{
	Reason: driver.ReasonTimeout,
	Err:    errors.New("the server responds, but not for this node: check the device behind it, or run device doctor"),
}

// stalls has the nodes that hold up each request that includes them, such as those of a dead PLC behind a gateway. Reads leave them out.
type stalls struct {
	// queueFilled is true if reads of single nodes have filled the server's queue, so that it stopped responding. To avoid that,
	// retryOthers then tries one node after another.
	queueFilled atomic.Bool

	mu sync.Mutex
	// nodes is nil while the goroutine retryStalled does not run. The first stalled node creates the map and starts the goroutine.
	nodes map[nodeID]*stall
	// slowest is the longest time that a usable response has recently taken. Reads allow twice this time before they search for stalled
	// nodes, so that the nodes of a server that is only slow do not stall.
	slowest time.Duration
	// slowestAt is when a response has last taken more than half of slowest.
	slowestAt time.Time
}

// stall is a node without a usable response. Nodes that have stalled in the same read probably belong to one PLC, and form a group. A group
// is recognized by its badAt, which is the same for all its nodes.
type stall struct {
	attribute
	// badAt is when the samples change from pending to Bad. Until then, the node may only be slow.
	badAt time.Time
	// wantedAt is when a read last asked for the node.
	wantedAt time.Time
	// groupTriedAt is the time of the last trial of the group, and triedAt that of this node.
	groupTriedAt, triedAt time.Time
}

// unanswered returns the sample of a node without a response.
func unanswered(badAt time.Time) sample {
	if time.Now().Before(badAt) {
		return sample{status: ua.StatusBadWaitingForInitialData, unanswered: driver.ErrPending}
	}
	return sample{status: ua.StatusBadNoCommunication, unanswered: errNoResponse}
}

// leaveOut sets the samples of stalled nodes, and returns the remaining attributes with their indexes in all. A read of "device doctor"
// (diagnosing) leaves nothing out.
func (r *nodeReader) leaveOut(all []attribute, samples []sample) ([]attribute, []int) {
	r.stalls.mu.Lock()
	defer r.stalls.mu.Unlock()
	others := make([]attribute, 0, len(all))
	indexes := make([]int, 0, len(all))
	for i, a := range all {
		if stalled := r.stalls.nodes[a.node]; stalled != nil && !r.diagnosing {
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

// slowestRecent returns the longest time that a usable response has recently taken.
func (s *stalls) slowestRecent() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.slowestAt) > slowestKept {
		return 0
	}
	return s.slowest
}

// recordDuration records the time of a usable response.
func (s *stalls) recordDuration(took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.slowestAt) > slowestKept {
		s.slowest = 0
	}
	// A response that takes more than half of the longest time shows that the server is still slow. So keep that time for longer.
	if took > s.slowest/2 {
		s.slowest = max(s.slowest, took)
		s.slowestAt = time.Now()
	}
}

// beginTrial returns the stalled nodes sorted by name, and the index of the next one to try. The groups take turns, and so do the nodes
// within a group. If no node is left, it resets the state, and retryStalled ends.
func (s *stalls) beginTrial() (attributes []attribute, next int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.nodes, func(_ nodeID, n *stall) bool { return time.Since(n.wantedAt) > stallKept })
	if len(s.nodes) == 0 {
		s.nodes = nil
		s.queueFilled.Store(false)
		return nil, 0
	}
	all := slices.Collect(maps.Values(s.nodes))
	// Choose the group that has waited longest for a trial, and within that group the node that has waited longest.
	oldest := slices.MinFunc(all, func(a, b *stall) int {
		return cmp.Or(a.groupTriedAt.Compare(b.groupTriedAt), a.triedAt.Compare(b.triedAt))
	})
	oldest.triedAt = time.Now()
	for _, n := range all {
		attributes = append(attributes, n.attribute)
		if sameGroup := n.badAt.Equal(oldest.badAt); sameGroup {
			n.groupTriedAt = oldest.triedAt
		}
	}
	slices.SortFunc(attributes, func(a, b attribute) int {
		return cmp.Or(cmp.Compare(a.node.Namespace, b.node.Namespace), cmp.Compare(a.node.Text, b.node.Text),
			cmp.Compare(a.node.Number, b.node.Number))
	})
	return attributes, slices.Index(attributes, oldest.attribute)
}

// stall leaves a node out of later reads. Nodes in namespace 0 never stall, because they belong to the server, not to a PLC behind it.
func (r *nodeReader) stall(a attribute, badAt time.Time) {
	if a.node.Namespace == 0 || r.diagnosing {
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
		if !wakeup.Sleep(c.ctx, trialPause) {
			return
		}
		all, next := c.stalls.beginTrial()
		if len(all) == 0 {
			return
		}
		// Ignore errors of the link here, because the device's regular checks report them.
		_ = c.do(c.ctx, timeout, onlyOnce, func(_ context.Context, s *session) error {
			r := &nodeReader{connection: c, session: s, timeout: timeout, waitLimit: timeout}
			if r.retry(all[next : next+1]) {
				r.retryOthers(all, next)
			}
			return nil
		})
	}
}

// retryOthers tries more nodes after the node all[responded] has responded, because its whole PLC has probably returned. It tries all nodes
// together, unless that has filled the server's queue before.
func (r *nodeReader) retryOthers(all []attribute, responded int) {
	if !r.stalls.queueFilled.Load() {
		r.retry(slices.Delete(all, responded, responded+1))
		return
	}
	// The nodes of one PLC usually have similar names, so they are neighbours in the sorted list. Walk through the list in both directions,
	// each time up to the first node without a response.
	for _, step := range []int{1, -1} {
		for i := responded + step; i >= 0 && i < len(all); i += step {
			if !r.retry(all[i : i+1]) {
				break
			}
		}
	}
}

// retry reads stalled nodes, and reports whether one got a response.
func (r *nodeReader) retry(attributes []attribute) bool {
	return r.endStalls(r.readSingly(r.ctx, attributes), attributes)
}

// endStalls waits for requests that run in the background: singles[i] reads only attributes[i]. It ends the stall of each node as soon as
// its usable response arrives, and reports whether any stall has ended.
func (r *nodeReader) endStalls(singles []*flight, attributes []attribute) bool {
	var responded atomic.Bool
	var waiting sync.WaitGroup
	for i, f := range singles {
		if f == nil {
			// readSingly has stopped before it sent this request.
			continue
		}
		waiting.Go(func() {
			f.end(r.timeout)
			if f.err == nil && !r.lateAndBad(f, 0) {
				r.stalls.recordDuration(f.took)
				r.stalls.end(attributes[i].node)
				responded.Store(true)
			}
		})
	}
	waiting.Wait()
	return responded.Load()
}
