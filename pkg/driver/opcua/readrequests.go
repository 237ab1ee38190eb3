package opcua

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// This file divides a read into Read requests. readAttributes is the entry point. It handles three ways in which a request can fail:
//   - The server refuses the request as too large. The request is repeated with fewer attributes (readBatch.record).
//   - The request is "stuck": the server responds to other requests, but not to this one. Typically the server is a gateway, and one PLC
//     behind it is dead. Each node is then read with its own request (readStuck). The nodes without a response "stall", which means that
//     later reads leave them out until they respond again (stalls.go).
//   - The request is "lost": the server closes the connection, or stops responding altogether. If that happens twice in a row, the request
//     is probably the cause, so later reads use smaller requests or leave its nodes out (avoidNextLoss).

const (
	// minReadLimit is the size below which avoidNextLoss does not shrink requests. The loss of a small request is no evidence against its
	// size, because a large request may have closed the connection that both use.
	minReadLimit = 25
	// Reads of single nodes are sent in waves of 2, 4, 8 and so on, up to maxWave. After each wave, a request for the server's state tests
	// whether the server still responds. That request is delayed by up to waveGap, so that it does not overtake the wave.
	maxWave = 256
	waveGap = 2 * time.Millisecond
)

// timedOut reports whether we or the server have given up waiting.
func timedOut(err error) bool { return linkError(err, noHost, noStep).Reason == driver.ReasonTimeout }

// nodeReader sends the requests of one read.
type nodeReader struct {
	*connection
	session *session
	// A request fails after timeout. It is overdue after waitLimit, which is usually shorter: the search for stalled nodes then begins.
	timeout, waitLimit time.Duration
	began              time.Time
	// diagnosing is true for a read of "device doctor". It also asks for stalled nodes, and does not make any node stall.
	diagnosing bool
}

// flight is a Read request that runs in the background. When it ends, it sets samples, err and took, then sets ended, and closes done.
type flight struct {
	ended   atomic.Bool
	done    chan struct{}
	cancel  context.CancelFunc
	samples []sample
	err     error
	started time.Time
	took    time.Duration
}

func (r *nodeReader) start(ctx context.Context, attributes []attribute) *flight {
	ctx, cancel := context.WithCancel(ctx)
	f := &flight{done: make(chan struct{}), cancel: cancel, started: time.Now()}
	go func() {
		defer close(f.done)
		defer f.ended.Store(true)
		f.samples, f.err = r.session.read(ctx, attributes, r.timeout)
		f.took = time.Since(f.started)
		// A gateway that runs out of time may report all remaining nodes as Bad. This shows in a request that ends with the namespace
		// array, which belongs to the gateway itself. If that array was readable before and is Bad now, treat the whole request as failed.
		last := len(f.samples) - 1
		if last < 1 || attributes[last] != namespaceArray() {
			return
		}
		if f.samples[last].bad() && len(r.session.namespaces()) > 0 {
			f.err = f.samples[last].status
		}
	}()
	return f
}

// awaitSuccess waits until the request ends or the time has passed, and reports whether the request has succeeded.
func (f *flight) awaitSuccess(within time.Duration) bool {
	select {
	case <-f.done:
	case <-time.After(within):
	}
	return f.ended.Load() && f.err == nil
}

// end waits for the response at most for a time, and then gives the request up.
func (f *flight) end(within time.Duration) {
	f.awaitSuccess(within)
	f.cancel()
	<-f.done
}

// lateAndBad reports whether a response was slow and its i-th sample is Bad. A gateway has then probably waited for that node until its own
// timeout. A configuration error, such as an unknown node, does not count.
func (r *nodeReader) lateAndBad(f *flight, i int) bool {
	late := f.took > quick+r.session.latency
	if !late || !f.samples[i].bad() {
		return false
	}
	return meaningOf(f.samples[i].status).reason != driver.ReasonConfigurationError
}

// responds reports whether the server responds to a request for its state within a time.
func (r *nodeReader) responds(ctx context.Context, within time.Duration) bool {
	f := r.start(ctx, []attribute{{node: numeric(nodeServerState), id: ua.AttributeIDValue}})
	f.end(within)
	return f.err == nil
}

// readSingly sends one request for each attribute, without waiting for the responses. Each dead node occupies a position in the server's
// queue. So the requests go out in growing waves, and readSingly stops if the server no longer responds.
//
// The result has one flight for each attribute, or nil if its request was not sent. The caller must pass the flights to endStalls, because
// they are still running.
func (r *nodeReader) readSingly(ctx context.Context, attributes []attribute) []*flight {
	flights := make([]*flight, len(attributes))
	// The nodes of a dead PLC are usually neighbours in the list. Shuffle them, so that one wave does not suddenly bring many more dead
	// nodes than the server has coped with so far.
	order := rand.New(rand.NewPCG(0, 0)).Perm(len(attributes)) //nolint:gosec // The order is no secret, and must be repeatable.
	for wave := 2; len(order) > 0; wave = min(2*wave, maxWave) {
		n := min(wave, len(order))
		for _, i := range order[:n] {
			// Use the connection's context, so that the request can still get its response after this read has ended.
			flights[i] = r.start(r.ctx, attributes[i:i+1])
		}
		// This call is only a short wait, so that the test below does not overtake the wave.
		flights[order[n-1]].awaitSuccess(waveGap)
		order = order[n:]
		if len(order) > 0 && !r.responds(ctx, r.timeout) {
			if ctx.Err() == nil {
				r.stalls.queueFilled.Store(true)
			}
			break
		}
	}
	return flights
}

// readStuck reads each attribute with its own request, and stores the result for attributes[i] in samples[indexes[i]]. Nodes without a
// response stall. If a node is only slow, its late response ends the stall.
//
// The samples of a stalled node are pending until badAt, and Bad after that.
func (r *nodeReader) readStuck(ctx context.Context, attributes []attribute, indexes []int, samples []sample, badAt time.Time) {
	singles := r.readSingly(ctx, attributes)
	end := time.Now().Add(r.waitLimit)
	for i, f := range singles {
		if f != nil && f.awaitSuccess(time.Until(end)) {
			r.store(f, attributes[i:], indexes[i:], samples)
		} else {
			samples[indexes[i]] = unanswered(badAt)
			r.stall(attributes[i], badAt)
		}
	}
	r.workers.Go(func() { r.endStalls(singles, attributes) })
}

// readAttributes reads attributes in as few requests as the server allows. ordered is false if the server may have read them in any order.
//
// One dead PLC behind a gateway holds up a whole request, and only the gateway knows which nodes are its own. So if a request is overdue
// while the server responds to others, its nodes are read singly. Those without a response stall.
func (d *device) readAttributes(ctx context.Context, s *session, all []attribute) (samples []sample, ordered bool, err error) {
	options := driver.ReadOptionsOf(ctx)
	r := &nodeReader{connection: d.connection, session: s, timeout: driver.RequestTimeout(ctx, d.timeout), began: time.Now()}
	r.diagnosing = options.Purpose == driver.ForDiagnosis
	r.waitLimit = r.waitLimitFor(options.Schedule.Period)
	samples = make([]sample, len(all))
	attributes, indexes := r.leaveOut(all, samples)
	for len(attributes) > 0 {
		// readLimit is 0 until avoidNextLoss sets it.
		limit := cmp.Or(int(r.readLimit.Load()), maxBatch)
		n, err := s.readSize(ctx, min(len(attributes), limit), r.timeout)
		if err != nil {
			return nil, false, err
		}
		respondedBefore := s.unresponsiveFor() == 0
		// If nodes stall, their samples become Bad when this request would time out.
		badAt := time.Now().Add(r.timeout)
		whole := r.start(ctx, attributes[:n])
		if r.detectStuck(ctx, whole, n, badAt) {
			// Read all remaining attributes singly, also those that were meant for later requests.
			r.readStuck(ctx, attributes, indexes, samples, badAt)
			// Give up the stuck request without waiting, but use its response if that has arrived meanwhile.
			whole.end(0)
			if whole.err == nil {
				r.store(whole, attributes, indexes, samples)
			}
			return samples, false, cmp.Or(ctx.Err(), s.failure())
		}
		whole.end(r.timeout)
		if ctx.Err() != nil {
			return nil, false, ctx.Err()
		}
		if s.failure() == nil {
			if repeat := s.reads.record(n, whole); repeat {
				// The request was too large, and the batch has shrunk. Read the same attributes again in smaller requests.
				continue
			}
		}
		if whole.err != nil {
			// A request counts as lost if a server that responded until now has not even returned an error status for it.
			var repeated bool
			lost := respondedBefore && !isStatus(whole.err)
			if lost && !r.diagnosing {
				repeated = d.recordLostRead(whole)
			}
			r.avoidNextLoss(attributes[:n], repeated, errors.Is(whole.err, ua.StatusBadTCPMessageTooLarge))
			return nil, false, whole.err
		}
		r.store(whole, attributes, indexes, samples)
		attributes = attributes[n:]
		indexes = indexes[n:]
	}
	// The read has succeeded, so the next loss is no repetition.
	d.lostAt.Store(nil)
	return samples, true, nil
}

// waitLimitFor returns the time after which a request is overdue. period is 0 for a read that is not repeated.
// For example, with a period of 1 s and a timeout of 5 s it is 0.5 s, or 1.6 s if a recent response took 0.8 s.
func (r *nodeReader) waitLimitFor(period time.Duration) time.Duration {
	// Wait only half of the period or the timeout, whichever is shorter. The reads of single nodes that follow need time too, and must
	// deliver new values before the previous values are three periods old.
	usual := r.timeout / 2
	if period != 0 {
		usual = min(r.timeout, period) / 2
	}
	forSlowServer := 2 * r.stalls.slowestRecent()
	return min(r.timeout, max(usual, forSlowServer))
}

// recordLostRead records a lost read, and reports whether it was sent after the previous one was lost. Reads that ran at the same time do
// not count as a repetition, because a single network outage explains the loss of all of them.
func (d *device) recordLostRead(f *flight) bool {
	previous := d.lostAt.Swap(new(time.Now()))
	return previous != nil && !f.started.Before(*previous)
}

// avoidNextLoss changes later reads after a failed request, so that the same request does not break the connection in each period. repeated
// is true if the previous read was lost too. oversized is true if the server has reported a message that is too large.
//
// If a large request has closed the connection, later requests get half its size. If the size is no explanation, a repeated loss makes all
// nodes of the request stall. A single loss without such a report changes nothing, because the network may be the cause.
func (r *nodeReader) avoidNextLoss(attributes []attribute, repeated, oversized bool) {
	mayBeTooLarge := len(attributes) > minReadLimit && r.session.failure() != nil
	sizeIsSuspect := repeated || oversized
	if mayBeTooLarge && sizeIsSuspect {
		r.readLimit.Store(int32(max(len(attributes)/2, minReadLimit)))
	} else if repeated {
		for _, a := range attributes {
			// r.began is in the past, so the samples of the node are Bad at once, not pending.
			r.stall(a, r.began)
		}
	}
}

// detectStuck waits for the request f, which has n attributes. It reports whether f is overdue or has failed although the server responds
// to a request for its state. deadline is when f times out.
func (r *nodeReader) detectStuck(ctx context.Context, f *flight, n int, deadline time.Time) bool {
	if f.awaitSuccess(r.waitLimit) {
		return false
	}
	serverResponds := r.responds(ctx, max(time.Until(deadline), r.timeout/4))
	// If the server is unresponsive altogether, no single node is at fault. If it responds, give f a last moment, because f may only be
	// slow.
	if !serverResponds || f.awaitSuccess(waveGap) {
		return false
	}
	if !f.ended.Load() {
		return true
	}
	// The request has ended. If the server has only refused its size, no node is at fault, and the caller repeats it with fewer nodes.
	refusedForSize := tooLarge(f.err) && !timedOut(f.err)
	mayShrink := n > 1 && refusedForSize
	return f.err != nil && !mayShrink
}

// store copies f.samples[i], which is the value of attributes[i], to samples[indexes[i]]. Both slices may be longer than the response.
// Nodes that are Bad in an overdue response stall, because a gateway has probably waited for them until its own timeout.
func (r *nodeReader) store(f *flight, attributes []attribute, indexes []int, samples []sample) {
	noneStalled := true
	responseNumber := r.responses.Add(1)
	for i := range f.samples {
		samples[indexes[i]] = f.samples[i]
		samples[indexes[i]].request = responseNumber
		samples[indexes[i]].delay = f.started.Sub(r.began)
		if f.took > r.waitLimit && r.lateAndBad(f, i) {
			// r.began is in the past, so later samples of the node are Bad at once, not pending.
			r.stall(attributes[i], r.began)
			noneStalled = false
		}
	}
	// Only a response that has waited for no dead node shows how fast the server is.
	if noneStalled {
		r.stalls.recordDuration(f.took)
	}
}
