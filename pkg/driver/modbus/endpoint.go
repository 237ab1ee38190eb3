package modbus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/goburrow/modbus"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/line"
)

// An endpoint is one host and port. It is either a single Modbus device, or a gateway with many devices on a serial bus. This file decides
// when each request may use the endpoint, and for how long. exchange is the entry point. The terms are:
//   - A unit is one physical device behind the endpoint, addressed by its Modbus unit ID.
//   - The type device is one IOModule. Several IOModules can describe the same unit.
//   - The line is the lock that lets one request use the connection at a time.
//   - A slot is the time for which a request may wait for its response. It is the timeout of the IOModule, unless slot changes it.
//   - A hold writes the values that bring equipment into its safe state.
//   - A check is the periodic read that shows whether a device is alive.

const (
	// maxStale is how many replies to older requests are ignored before the connection fails.
	maxStale = 8
	// maxRemembered is how many unanswered requests are remembered to recognize late replies.
	maxRemembered = 16
	// minSlot is the shortest slot when many silent units share one timeout.
	minSlot = 50 * time.Millisecond
	// listenPeriod is how often a Modbus RTU request tries again while it must wait for the late reply to an older request.
	listenPeriod = 100 * time.Millisecond
)

// Dial opens a connection; network is always "tcp".
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// unit is the state of one unit ID. endpoint.mu guards it.
//
// A new unit is neither responsive nor suspect. A response makes it responsive, and clears the records of earlier failures. A timeout makes
// it suspect and not responsive. The two flags have different uses: suspect lowers the priority of the unit's requests and shortens their
// slots, whereas a unit that is not responsive must not take the line between the requests of a hold.
type unit struct {
	id byte
	// devices counts the IOModules that use this unit ID.
	devices int
	// suspect is true if the last request has timed out, or the gateway has reported that it cannot reach the unit.
	suspect bool
	// excusable is true if a suspect unit has missed only shortened slots. If the gateway turns out to have been busy with another unit,
	// the suspicion ends.
	excusable bool
	// slow becomes true when a reply arrives after its slot. The unit then gets its full timeout, until it misses the full timeout too.
	slow bool
	// blockingTime is how long the gateway waited for this unit when the unit last failed to respond.
	blockingTime time.Duration
	// responsive is true if the unit has responded to its last request. responsiveToHolds is the same, except that it stays true if the
	// unit misses a timeout below the default. A hold waits longer, so such a unit may still respond to the hold.
	responsive, responsiveToHolds bool
	// misses is the number of unanswered requests since the last response.
	misses int
	// askedAt is when the last request to the unit ended.
	askedAt time.Time
	// ambiguousSince is when keepsMissing first saw a check that could not be used because Modbus RTU replies were missing, or zero.
	ambiguousSince time.Time
	// gatewayCode is the exception (10 or 11) with which the gateway has last reported that it cannot reach the unit, or 0.
	gatewayCode byte
	// gatewayMisses is the value of misses at the time of that exception. It shows how old the exception is.
	gatewayMisses int
	// models caches where the unit has its SunSpec models. It has its own lock.
	models models
}

// endpoint is the connection to a host and port, which all units behind that address share.
//
// A request to a dead unit blocks the line until its timeout. These rules keep the other units working, and still detect in time that the
// whole endpoint is dead:
//   - Holds go first and always get their full timeout.
//   - Units that responded last time go next.
//   - Suspect units divide one timeout among themselves. While the whole endpoint may be dead (liveness.inDoubt), all units do.
//   - A late reply is recognized by its transaction ID and ignored. Its unit then gets the full timeout. For RTU, see serialLine.
//   - If a request does not get the line, that counts against its device only if no unit has responded meanwhile.
//
// While a gateway waits for a missing unit, no other unit can respond. So the slot of a request starts only when the gateway has finished
// the earlier requests, and silent units are asked less often (load.go).
//
// The kernel enforces the deadlines of sockets, so this code uses the real time instead of an injected clock.
type endpoint struct {
	address string
	framing Framing
	// serial keeps the unanswered requests for Modbus RTU. It is nil for Modbus TCP.
	serial *serialLine
	// order shows which of two endpoints was opened first.
	order uint64
	line  line.Line

	// Only the holder of the line may use these fields.
	dialer      line.Dialer
	dialFailure dialFailure
	framer      framer
	conn        connection
	lastTraffic time.Time
	// hasHarmlessNoise becomes true when a valid frame follows bytes that form no frame, such as the banner of a serial server. From then
	// on, such bytes are no evidence that the peer speaks another protocol.
	hasHarmlessNoise bool
	// handedOver is true from Shutdown to the next request. Another program may use the line meanwhile.
	handedOver bool

	mu      sync.Mutex
	units   map[byte]*unit
	devices map[*device]struct{}
	load    load
	backlog backlog
	// gatewayWait is how long the gateway waits for a missing unit before it sends exception 10 or 11, or zero if that is unknown.
	gatewayWait time.Duration
	// exceptionAt is the time of the last such exception. gatewayWait is forgotten when exceptionAt is older than slowFor.
	exceptionAt time.Time
	liveness    liveness
}

// newEndpoint returns an endpoint without a connection. serial is nil for Modbus TCP, whose transaction IDs follow lastID.
func newEndpoint(at peer, serial *serialLine, lastID uint16, order uint64, dial Dial, connects *driver.ConnectLimit) *endpoint {
	e := &endpoint{
		address: at.address,
		framing: at.framing,
		serial:  serial,
		order:   order,
		dialer:  line.Dialer{Address: at.address, Dial: dial, Limit: connects},
		framer:  &tcpFramer{lastID: lastID},
		units:   map[byte]*unit{},
		devices: map[*device]struct{}{},
	}
	if serial != nil {
		e.framer = rtuFramer{asked: serial.asked}
	}
	return e
}

// attach adds a device with a unit ID.
func (e *endpoint) attach(d *device, id byte) {
	e.mu.Lock()
	defer e.mu.Unlock()
	u := e.units[id]
	if u == nil {
		u = &unit{id: id}
		e.units[id] = u
	}
	u.devices++
	e.devices[d] = struct{}{}
	d.unit = u
}

// detach removes a device with a unit ID.
func (e *endpoint) detach(d *device, u *unit) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.devices, d)
	if u.devices--; u.devices == 0 {
		delete(e.units, u.id)
	}
}

// Shutdown waits for the line and closes the connection.
func (e *endpoint) Shutdown() {
	_ = e.line.Acquire(context.Background(), line.Request{Class: line.Healthy})
	defer e.line.Release()
	e.drop()
	e.handedOver = true
}

// query is a request with its options.
type query struct {
	function byte
	// size is the number of data bytes in the reply to a read.
	size int
	// writes is true for a write. It is not sent twice, because a lost request may have been executed.
	writes bool
	// do sends the request and parses the reply. A malformed reply closes the connection.
	do func(modbus.ClientHandler) error
	purpose
}

// purpose describes why a request is sent.
type purpose struct {
	// trial is zero for an ordinary request. A trial is a read of addresses that the device may ignore, and the value is its timeout. A
	// trial is always optional.
	trial time.Duration
	// optional is true if a working device may ignore the request, such as a request for its identity. A timeout is then no fault.
	optional bool
	// proven is true if the device has answered this optional request last time, so the request is unlikely to block the line.
	proven bool
	// more is true if other requests follow at once. The connection then stays open even with closeAfterPoll.
	more bool
	// precaution is true for a read that only safeguards the write that follows. A hold skips such a read rather than wait long.
	precaution bool
}

// exchange sends a query and parses its reply. d's timeout starts when it gets the line.
//
// With Modbus RTU, an attempt returns errMustWait while the reply could be confused with the late reply to an older request. exchange then
// tries again, as long as the caller has time.
func (e *endpoint) exchange(ctx context.Context, d *device, q query) error {
	if d.otherFraming() {
		return driver.ConfigurationError(
			"spec.modbus.framing is %s, but other IOModules at %s use another one. All IOModules of one endpoint need the same framing",
			e.framing, e.address)
	}
	q.optional = q.optional || q.trial > 0
	started := time.Now()
	for {
		// Other requests can use the line while this one waits for a late reply.
		err := e.attempt(ctx, d, q)
		if !errors.Is(err, errMustWait) || !d.mayWaitLonger(ctx, q, started) {
			return err
		}
		if sleep(ctx, listenPeriod) != nil {
			return err
		}
	}
}

// mayWaitLonger reports whether a query has the time to wait one more listenPeriod for the late reply to an older request.
func (d *device) mayWaitLonger(ctx context.Context, q query, started time.Time) bool {
	deadline, limited := ctx.Deadline()
	timeForRequest := min(d.timeout, defaultTimeout) / 2
	if limited && time.Until(deadline) < listenPeriod+timeForRequest {
		return false
	}
	if q.precaution && driver.OptionsOf(ctx).Hold {
		// The write of the hold is waiting, and can do without this read.
		return time.Since(started)+2*listenPeriod <= driver.RequestTimeout(ctx, d.timeout)
	}
	return true
}

// attempt waits for the line, sends a query, and releases the line.
func (e *endpoint) attempt(ctx context.Context, d *device, q query) error {
	ctx, interrupt := context.WithCancelCause(ctx)
	defer interrupt(nil)
	waitingSince := time.Now()
	if err := e.acquireLine(ctx, d, q, interrupt); err != nil {
		return err
	}
	defer e.line.Release()
	if d.closed.Load() {
		return &driver.Error{Reason: driver.ReasonNotMeasured, Err: net.ErrClosed}
	}
	if err := e.recentDialFailure(ctx, d, waitingSince); err != nil {
		return err
	}

	err := e.send(ctx, d, q)
	if errors.Is(err, errMustWait) {
		return err
	}
	e.recordResponsiveness(ctx, d, q, err)
	if interruption := line.Interruption(ctx, q.writes, err); interruption != nil {
		err = interruption
	}
	// closeAfterPoll frees the only connection of a device for other clients. Keep the connection while more requests are coming.
	pollEnded := d.closeAfterPoll && !q.more
	if pollEnded && !e.line.HasWaiters() {
		e.drop()
	}
	return err
}

// acquireLine waits for the line, as long as ctx leaves time for the request. Waiting does not count against the device, unless the whole
// endpoint is silent meanwhile.
func (e *endpoint) acquireLine(ctx context.Context, d *device, q query, interrupt context.CancelCauseFunc) error {
	waitingSince := time.Now()
	hold := driver.OptionsOf(ctx).Hold
	waitCtx := ctx
	cancel := context.CancelFunc(func() {})
	if deadline, ok := ctx.Deadline(); ok {
		// Stop waiting early enough to leave time for the request. Otherwise it could time out although the device works.
		timeForRequest := min(driver.RequestTimeout(ctx, d.timeout), time.Until(deadline)/2)
		waitCtx, cancel = context.WithDeadline(ctx, deadline.Add(-timeForRequest))
	}
	defer cancel()
	// hopeless reports whether the whole endpoint has been silent for so long that the unit counts as silent without being asked.
	hopeless := func() bool {
		if hold {
			return false
		}
		// Keep waiting if holds have used the line and this unit is not suspect. The holds may have asked only dead units, so the silence
		// shows nothing about this unit.
		if e.line.UsedByHoldSince(waitingSince) && !e.isSuspect(d.unit) {
			return false
		}
		waitedLongEnough := time.Since(e.listeningSince(waitingSince)) >= d.timeout*3/2
		return waitedLongEnough && e.nothingAnsweredSince(waitingSince, d.unit)
	}
	var err error
	for {
		// Before asking a silent unit, let the gateway finish the requests that have timed out. Otherwise they would pile up there.
		if !hold && !e.awaitGateway(waitCtx, d.unit, hopeless) {
			err = line.ErrHopeless
			break
		}
		request := e.lineRequest(ctx, d, q)
		request.Hopeless = hopeless
		request.Interrupt = interrupt
		if err = e.line.Acquire(waitCtx, request); err != nil || hold {
			break
		}
		// We have the line. But if the unit has become suspect during the wait, give the line back and queue again with the lower priority.
		// Otherwise the working units would wait one timeout for each queued request of the dead unit.
		failedMeanwhile := request.Class != line.Suspect && e.isSuspect(d.unit)
		if !failedMeanwhile && !e.mustAwaitGateway(d.unit) {
			break
		}
		e.line.Release()
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(ctx.Err(), context.Canceled):
		return driver.LinkError(ctx.Err(), "unit %d at %s", d.unit.id, e.address)
	case hopeless():
		return e.silenceOf(d.unit)
	}
	return &driver.Error{Reason: driver.ReasonNotMeasured, Err: fmt.Errorf("the line to %s stayed busy", e.address)}
}

// mustAwaitGateway reports whether u is suspect and the gateway probably still works on requests that have timed out.
func (e *endpoint) mustAwaitGateway(u *unit) bool { return e.busyFor() > 0 && e.isSuspect(u) }

// awaitGateway waits while mustAwaitGateway is true. It returns false if ctx ends or waiting is hopeless.
func (e *endpoint) awaitGateway(ctx context.Context, u *unit, hopeless func() bool) bool {
	for e.mustAwaitGateway(u) {
		if hopeless() || !sleepUntil(ctx, time.Now().Add(min(e.busyFor(), line.PollPeriod))) {
			return false
		}
	}
	return true
}

// sleepUntil waits until a time. It returns false if ctx ends first.
func sleepUntil(ctx context.Context, t time.Time) bool {
	remaining := time.Until(t)
	return remaining <= 0 || sleep(ctx, remaining) == nil
}

// disconnectAfterPoll closes the connection if the device uses closeAfterPoll, unless another request uses it.
func (e *endpoint) disconnectAfterPoll(d *device) {
	if !d.closeAfterPoll {
		return
	}
	// With a canceled context, Acquire succeeds only if the line is free now.
	withoutWaiting, cancel := context.WithCancel(context.Background())
	cancel()
	if e.line.Acquire(withoutWaiting, line.Request{Class: line.Healthy}) == nil {
		e.drop()
		e.line.Release()
	}
}

// keepsMissing reports whether a check without a result should count as a timeout, because the unit has missed its last three requests. err
// is why the check has no result, for example a busy line.
func (e *endpoint) keepsMissing(d *device, err error) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	u := d.unit
	missing := u.misses >= 3
	if missing && errors.Is(err, errMustWait) {
		// Report the fault only after the longest tolerated delay. After a network outage, a healthy unit also waits that long for the
		// replies to the lost requests.
		if u.ambiguousSince.IsZero() {
			u.ambiguousSince = time.Now()
		}
		return time.Since(u.ambiguousSince) > toleratedDelay(d.timeout)
	}
	return missing
}

func (e *endpoint) isSuspect(u *unit) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return u.suspect
}

// lineRequest describes a query for the line.
func (e *endpoint) lineRequest(ctx context.Context, d *device, q query) line.Request {
	e.mu.Lock()
	defer e.mu.Unlock()
	suspect := d.unit.suspect
	if driver.OptionsOf(ctx).Hold {
		suspect = !d.unit.responsiveToHolds
	}
	mayBeIgnored := q.optional && !q.proven
	risky := !d.unit.responsive || mayBeIgnored
	// d.cost is the measured time of one request, including the pause between requests.
	respondsSlowly := d.cost-e.pause() > d.timeout/4
	return line.Request{
		Class:   line.ClassOf(ctx, q.writes, suspect),
		Timeout: driver.RequestTimeout(ctx, d.timeout) + e.pause(),
		Usual:   d.cost,
		Misses:  d.unit.misses,
		AskedAt: d.unit.askedAt,
		Risky:   risky,
		Slow:    risky || respondsSlowly,
	}
}

// slot returns how long d may use the line for one request. trial is purpose.trial, which is zero for an ordinary request.
func (e *endpoint) slot(ctx context.Context, d *device, trial time.Duration) time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.framing == FramingRTU {
		// Never shorten the slot for Modbus RTU, because a missed reply delays the next requests to its unit.
		return driver.RequestTimeout(ctx, d.timeout)
	}
	if d.unit.slow || driver.OptionsOf(ctx).Hold {
		return cmp.Or(trial, driver.RequestTimeout(ctx, d.timeout))
	}
	timeout := e.tolerableTimeout(d)
	if !d.unit.suspect && !e.liveness.inDoubt {
		return cmp.Or(trial, timeout)
	}
	// All devices that may be silent share one timeout. For example, four such devices with a timeout of 1 s get 250 ms each.
	sharers := 0
	for _, u := range e.units {
		if u.suspect || e.liveness.inDoubt {
			sharers += u.devices
		}
	}
	return min(timeout, max(minSlot, timeout/time.Duration(max(1, sharers))))
}

// tolerableTimeout returns the timeout of d, but limits it if the unit is not responsive. The limit is the shortest timeout among the
// responsive devices, and at least the default. Otherwise an absent unit with a timeout of 10 s would block the line for so long that its
// working neighbours with a timeout of 1 s would fail. The caller holds mu.
func (e *endpoint) tolerableTimeout(d *device) time.Duration {
	timeout := d.timeout
	for other := range e.devices {
		if !d.unit.responsive && other.unit.responsive {
			timeout = min(timeout, max(other.timeout, defaultTimeout))
		}
	}
	return timeout
}
