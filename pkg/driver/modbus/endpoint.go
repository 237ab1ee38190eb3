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

const (
	// maxStale is how many replies to older requests are ignored before the connection fails.
	maxStale = 8
	// maxRemembered is how many unanswered requests are remembered to recognize late replies.
	maxRemembered = 16
	// A slot is the time for which one request may use the line. minSlot is its minimum when many silent units share a line.
	minSlot = 50 * time.Millisecond
	// listenPeriod is how often a request looks for the late reply that it waits for.
	listenPeriod = 100 * time.Millisecond
)

// Dial opens a connection; network is always "tcp".
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// unit is the state of one unit ID. endpoint.mu guards it.
type unit struct {
	id      byte
	devices int
	// suspect is true if the unit did not respond to the last request.
	suspect bool
	// excusable is true if the unit is suspect only because it had a short slot while the whole endpoint was silent.
	excusable bool
	// slow is true if a reply came after a shortened slot. The unit then gets its full timeout.
	slow bool
	// blockingTime is how long the unit blocked the line when it last did not respond. Gateways wait for a missing unit.
	blockingTime time.Duration
	// responsive is true if the unit responded to the last request. It is not the opposite of suspect: a unit that was never asked is
	// neither. responsiveToHolds is like responsive, but stays true if the unit misses a timeout that is shorter than the default.
	responsive, responsiveToHolds bool
	// misses is the number of unanswered requests since the last response.
	misses  int
	askedAt time.Time
	// ambiguousSince is when a check first gave up its wait for the late replies to the unanswered requests, or zero.
	ambiguousSince time.Time
	// gatewayCode is the gateway's last exception 10 or 11 since the unit's last response, or 0. gatewayMisses is the value of misses at
	// that time.
	gatewayCode   byte
	gatewayMisses int
	// models has its own lock.
	models models
}

// endpoint is the connection to a host:port and the line behind it.
//
// A silent unit blocks the line for its timeout. These rules keep the other units connected, and still detect in time that the whole
// endpoint is silent:
//   - Holds, which bring equipment into its safe state, go first and always get their full timeout.
//   - Units that responded last time go next.
//   - After a unit has failed, all silent or doubtful units share one timeout.
//   - A late reply is recognized by its transaction ID and ignored. Its unit then gets the full timeout. For RTU, see serialLine.
//   - If a request does not get the line, that counts against the device only if nothing behind the endpoint responded meanwhile.
//
// A gateway handles one request at a time. While it waits for a missing unit, no other unit can respond. So the time of a request starts
// when the gateway has finished the earlier ones, and silent units are asked less often (load.go).
//
// Deadlines are enforced by the kernel, so this code uses the real time.
type endpoint struct {
	address string
	framing Framing
	// serial is nil for Modbus TCP.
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
	// hasHarmlessNoise is true if a frame has followed other bytes. Such bytes then no longer show that the peer has another protocol.
	hasHarmlessNoise bool
	// handedOver is true from Shutdown to the next request. Another program may use the line meanwhile.
	handedOver bool

	mu      sync.Mutex
	units   map[byte]*unit
	devices map[*device]struct{}
	load    load
	backlog backlog
	// gatewayWait is how long the gateway waits for a missing unit, measured by its exceptions 0x0A and 0x0B. It is valid for slowFor
	// after the last one, at exceptionAt.
	gatewayWait time.Duration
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
	// trial is how long a read waits for its response if the device may ignore it, or zero. It implies optional.
	trial time.Duration
	// optional is true if a timeout does not count, because many devices do not know the function.
	optional bool
	// proven is true if the device has answered this optional request last time. It is then as safe as any other.
	proven bool
	// more is true if other requests follow at once. The connection then stays open even with closeAfterPoll.
	more bool
	// precaution is true for a read before a write that a hold can do without.
	precaution bool
}

// exchange sends a query and parses its reply. d's timeout starts when it gets the line.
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

// attempt waits for the line, and sends a query at most once.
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
	e.recordAnswer(ctx, d, q, err)
	if interruption := line.Interruption(ctx, q.writes, err); interruption != nil {
		err = interruption
	}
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
		// Keep waiting if holds have used the line and this unit answered last time. The silence may only be that of their dead units.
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
		// If the unit has failed meanwhile, the others go first. Otherwise they would wait for one timeout for each of its requests.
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

// mustAwaitGateway reports whether u is silent and the gateway still works on older requests. A late reply can change this at any time.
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

// keepsMissing reports whether the last three requests of a unit have had no response in time. err is why its check measured nothing.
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

// tolerableTimeout limits the timeout of a unit that may be absent to that of the units that respond. Otherwise they would fail while
// they wait for the line. The caller holds mu.
func (e *endpoint) tolerableTimeout(d *device) time.Duration {
	timeout := d.timeout
	for other := range e.devices {
		if !d.unit.responsive && other.unit.responsive {
			timeout = min(timeout, max(other.timeout, defaultTimeout))
		}
	}
	return timeout
}
