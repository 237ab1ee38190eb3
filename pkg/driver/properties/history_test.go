package properties

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// point is an address of one of the devices behind an endpoint.
type point struct{ device, index int }

func (p point) String() string { return fmt.Sprintf("point %d of device %d", p.index, p.device) }

// event is a value that a device has measured, or has taken from a write.
type event struct {
	point point
	value uint16
	at    time.Duration
}

// call is the result of a read or a write for one point.
type call struct {
	point      point
	start, end time.Duration
	value      uint16
	// age is the Age of a sample.
	age time.Duration
	// err is nil for a Good value and for an acknowledged write.
	err error
}

// history is what the devices and the driver's callers have seen. Every value is used once, so it identifies its point and its time.
type history struct {
	began time.Time

	mu            sync.Mutex
	last          uint16
	measured      map[uint16]event
	executed      []event
	reads, writes []call
	// changes are the Changes of samples.
	changes []call
	// disconnects are the times at which an address has closed the connection.
	disconnects []time.Duration
}

func newHistory() *history { return &history{began: time.Now(), measured: map[uint16]event{}} }

func (h *history) now() time.Duration { return time.Since(h.began) }

// newValue returns a value that was not used yet. The step is odd, so all 65536 values come before the first comes again.
func (h *history) newValue() uint16 {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.last += 40503
	return h.last
}

// measure returns the current value of a point.
func (h *history) measure(p point) uint16 {
	value := h.newValue()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.measured[value] = event{p, value, h.now()}
	return value
}

// execute records that a device has taken a value.
func (h *history) execute(p point, value uint16) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.executed = append(h.executed, event{p, value, h.now()})
}

func (h *history) recordDisconnect() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.disconnects = append(h.disconnects, h.now())
}

func (h *history) disconnectedDuring(c call) bool {
	return slices.ContainsFunc(h.disconnects, func(at time.Duration) bool { return at >= c.start && at <= c.end })
}

// record adds a call that has just ended to a list.
func (h *history) record(calls *[]call, c call) {
	c.end = h.now()
	h.mu.Lock()
	defer h.mu.Unlock()
	*calls = append(*calls, c)
}

// wrongValues checks that each Good value is the value of its point. It must not be older than the call, or than its Age before that.
func (h *history) wrongValues() (violations []string) {
	for _, read := range slices.Concat(h.reads, h.changes) {
		source, known := h.measured[read.value]
		switch {
		case read.err != nil:
		case !known:
			violations = append(violations, fmt.Sprintf("%s: %s is Good with a value that no device has sent", read.end, read.point))
		case source.point != read.point:
			violations = append(violations, fmt.Sprintf("%s: %s is Good with the value of %s", read.end, read.point, source.point))
		case source.at < read.start-read.age:
			violations = append(violations,
				fmt.Sprintf("%s: %s is Good with a value from %s before the read", read.end, read.point, read.start-source.at))
		}
	}
	return violations
}

// wrongWrites checks that an acknowledged write has reached its point, that a refused one has not, and that none came twice or elsewhere.
func (h *history) wrongWrites() (violations []string) {
	for _, write := range h.writes {
		executions := slices.DeleteFunc(slices.Clone(h.executed), func(e event) bool { return e.value != write.value })
		inTime := len(executions) > 0 && executions[0].at <= write.end
		refused := write.err != nil && !driver.MaybeDone(write.err)
		var problem string
		switch {
		case len(executions) > 1:
			problem = "was executed twice"
		case len(executions) == 1 && executions[0].point != write.point:
			problem = "has reached " + executions[0].point.String()
		case write.err == nil && !inTime:
			problem = "is acknowledged, but has not reached the device"
		case refused && len(executions) > 0:
			problem = fmt.Sprintf("was executed, but is reported as not done (%v)", write.err)
		default:
			continue
		}
		violations = append(violations, fmt.Sprintf("%s: the write to %s %s", write.end, write.point, problem))
	}
	return violations
}

// affected checks the calls that began in a span of time. Each point must have some, most must succeed, and each failure needs an excuse.
func (h *history) affected(points []point, from, to time.Duration, excused func(call) bool) (violations []string) {
	all := slices.Concat(h.reads, h.writes)
	for _, p := range points {
		var count int
		var failures []call
		for _, c := range all {
			if c.point != p || c.start < from || c.start > to {
				continue
			}
			count++
			if c.err != nil {
				failures = append(failures, c)
			}
		}
		if count == 0 {
			violations = append(violations, fmt.Sprintf("%s: %s has no call since %s", to, p, from))
		}
		for _, c := range failures {
			if !excused(c) || len(failures) > count/2 {
				violations = append(violations, fmt.Sprintf("%s to %s: %s is healthy, but failed: %v", c.start, c.end, p, c.err))
			}
		}
	}
	return violations
}
