package modbus

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/goburrow/modbus"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/call"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/line"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/silence"
)

const (
	// maxStale is how many replies to older requests are ignored before the connection fails.
	maxStale = 8
	// maxRemembered is how many unanswered requests are remembered to recognize late replies.
	maxRemembered = 16
	// minSlot is the minimum time for a request when many silent units share a line.
	minSlot = 50 * time.Millisecond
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
	// answers is true if the unit responded to the last request. answersHolds ignores requests with less than the default timeout.
	answers, answersHolds bool
	// misses is the number of unanswered requests since the last response.
	misses int
	// missed has the last unanswered request of each function. Only Modbus RTU needs it, because its replies have no number.
	missed map[byte]missedRequest
	// models has its own lock.
	models models
}

// missedRequest is a request whose reply may still come.
type missedRequest struct {
	sent    time.Time
	timeout time.Duration
}

// endpoint is the connection to a host:port and the line behind it.
//
// A silent unit blocks the line for its timeout. These rules keep the other units connected, and still detect in time that the whole
// endpoint is silent:
//   - Holds go first, and always get their full timeout. Units that responded last time go next.
//   - After a unit has failed, all silent or doubtful units share one timeout.
//   - A late reply is recognized by its transaction ID and ignored. Its unit then gets the full timeout.
//   - If a request gets no turn, that counts against the device only if nothing behind the endpoint responded meanwhile.
//
// A gateway handles one request at a time. While it waits for a missing unit, no other unit can respond. So the time of a request starts
// when the gateway has finished the earlier ones, and silent units are asked less often (load.go).
//
// Deadlines are enforced by the kernel, so this code uses the real time.
type endpoint struct {
	address string
	framing Framing
	// order shows which of two endpoints was opened first.
	order    uint64
	dial     Dial
	connects *driver.ConnectLimit
	// turnToConnect is the endpoint's position among all that wait for a place to connect.
	turnToConnect driver.Turn
	line          line.Line

	// Only the holder of the line may use these fields.
	framer      framer
	conn        net.Conn
	readyAt     time.Time // when the device takes requests on conn
	silentSince time.Time // first unanswered request on conn since its last reply
	unanswered  [maxRemembered]struct {
		transaction uint16
		unit        *unit
		sent        time.Time
	}
	nextUnanswered int

	mu      sync.Mutex
	units   map[byte]*unit
	devices map[*device]struct{}
	load    load
	// blocker is the unit of the first unanswered request since the last reply. blockedSince is when that request was sent. busyUntil is
	// when the gateway should have finished it.
	blocker                 *unit
	blockedSince, busyUntil time.Time
	// gatewayWait is how long the gateway waits for a missing unit, measured by its exceptions 0x0A and 0x0B.
	gatewayWait time.Duration
	// warmUntil is readyAt for waiting requests.
	warmUntil time.Time
	// inDoubt is true if a unit has stopped responding, and nothing has responded since.
	inDoubt   bool
	lastReply time.Time
	// unreachable is true if the last dial failed, or the connection was closed because of silence.
	unreachable bool
	dialFailure struct {
		by   *device
		at   time.Time
		err  *driver.Error
		hold bool
	}
}

func newEndpoint(address string, framing Framing, order uint64, dial Dial, connects *driver.ConnectLimit) *endpoint {
	return &endpoint{
		address:  address,
		framing:  framing,
		order:    order,
		dial:     dial,
		connects: connects,
		framer:   newFramer(framing, address),
		units:    map[byte]*unit{},
		devices:  map[*device]struct{}{},
	}
}

// attach adds a device with a unit ID.
func (e *endpoint) attach(d *device, id byte) {
	e.mu.Lock()
	defer e.mu.Unlock()
	u := e.units[id]
	if u == nil {
		u = &unit{id: id, missed: map[byte]missedRequest{}}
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
}

// query is a request with its options.
type query struct {
	pdu modbus.ProtocolDataUnit
	// writes is true for a write. It is not sent twice, because a lost request may have been executed.
	writes bool
	// parse parses the data of the reply. Its error closes the connection like any other malformed reply.
	parse func(data []byte) error
	// optional is true if a timeout does not count, because many devices do not know the function.
	optional bool
	// more is true if other requests follow at once. The connection then stays open even with closeAfterPoll.
	more bool
}

// exchange sends a query and parses its reply. d's timeout starts when it is its turn on the line.
func (e *endpoint) exchange(ctx context.Context, d *device, q query) error {
	if d.otherFraming() {
		return driver.ConfigurationError("spec.modbus.framing is %s, but other modules at %s use another one. All modules of one endpoint need the same framing", e.framing, e.address)
	}
	if err := e.awaitQuiet(ctx, d, q); err != nil {
		return err
	}
	q.optional = q.optional || silence.IsTrial(ctx)
	ctx, interrupt := context.WithCancelCause(ctx)
	defer interrupt(nil)
	waiting := time.Now()
	if err := e.takeTurn(ctx, d, q, interrupt); err != nil {
		return err
	}
	defer e.line.Release()
	if err := e.recentDialFailure(ctx, d, waiting); err != nil {
		return err
	}
	// The unit may have missed another request meanwhile.
	if err := e.awaitQuiet(ctx, d, q); err != nil {
		return err
	}

	err := e.send(ctx, d, q)
	e.recordAnswer(ctx, d, q, err)
	if interruption := line.Interruption(ctx, q.writes, err); interruption != nil {
		err = interruption
	}
	if d.closeAfterPoll && !q.more && !e.line.HasWaiters() {
		e.drop()
	}
	return err
}

// takeTurn waits for the line, as long as ctx leaves time for the request. Waiting does not count against the device, unless the whole
// endpoint is silent meanwhile.
func (e *endpoint) takeTurn(ctx context.Context, d *device, q query, interrupt context.CancelCauseFunc) error {
	waiting := time.Now()
	hold := driver.IsForHold(ctx)
	waitCtx, cancel := ctx, context.CancelFunc(func() {})
	if deadline, ok := ctx.Deadline(); ok {
		// With less than its full time, the request could time out although the device works.
		waitCtx, cancel = context.WithDeadline(ctx, deadline.Add(-min(call.Timeout(ctx, d.timeout), time.Until(deadline)/2)))
	}
	defer cancel()
	hopeless := func() bool {
		// The holds of dead units keep the line silent for long. That says nothing about a unit that answered last time.
		if hold || e.line.UsedByHoldSince(waiting) && !e.isSuspect(d.unit) {
			return false
		}
		return time.Since(e.listeningSince(waiting)) >= d.timeout*3/2 && e.nothingAnsweredSince(waiting)
	}
	var err error
	for {
		// A gateway still works on requests that have timed out, so requests to silent units would pile up.
		if !hold && !e.awaitGateway(waitCtx, d.unit, hopeless) {
			err = line.ErrHopeless
			break
		}
		request := e.lineRequest(ctx, d, q)
		request.Hopeless = hopeless
		request.Interrupt = interrupt
		if err = e.line.Acquire(waitCtx, request); err != nil || hold || !e.mustAwaitGateway(d.unit) {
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
		return &driver.Error{Reason: driver.ReasonTimeout, Err: fmt.Errorf("no unit at %s responds", e.address)}
	}
	return &driver.Error{Reason: driver.ReasonNotMeasured, Err: fmt.Errorf("no turn on the line to %s", e.address)}
}

// mustAwaitGateway reports whether u is silent and the gateway still works on older requests. A late reply can change this at any time.
func (e *endpoint) mustAwaitGateway(u *unit) bool { return e.busyFor() > 0 && e.isSuspect(u) }

// awaitGateway waits while mustAwaitGateway is true. It returns false if ctx ends or waiting is hopeless.
func (e *endpoint) awaitGateway(ctx context.Context, u *unit, hopeless func() bool) bool {
	for e.mustAwaitGateway(u) {
		if hopeless() || !sleepUntil(ctx, time.Now().Add(min(e.busyFor(), line.LookPeriod))) {
			return false
		}
	}
	return true
}

// awaitQuiet waits until late replies of the unit can no longer come.
func (e *endpoint) awaitQuiet(ctx context.Context, d *device, q query) error {
	u := d.unit
	var quietAt time.Time
	e.mu.Lock()
	for function, missed := range u.missed {
		if driver.IsForHold(ctx) {
			// A hold waits only for replies that look like its own. The timeout of the missed request may be far too short or too long.
			if function != q.pdu.FunctionCode {
				continue
			}
			missed.timeout = min(max(missed.timeout, defaultTimeout), call.Timeout(ctx, d.timeout))
		}
		if at := missed.sent.Add(missed.timeout * 3 / 2); at.After(quietAt) {
			quietAt = at
		}
	}
	e.mu.Unlock()
	if !sleepUntil(ctx, quietAt) {
		return &driver.Error{Reason: driver.ReasonNotMeasured, Err: fmt.Errorf("unit %d at %s may still respond to an older request", u.id, e.address)}
	}
	return nil
}

// sleepUntil waits until a time. It returns false if ctx ends first.
func sleepUntil(ctx context.Context, t time.Time) bool {
	left := time.Until(t)
	if t.IsZero() || left <= 0 {
		return true
	}
	timer := time.NewTimer(left)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// disconnectAfterPoll closes the connection if the device uses closeAfterPoll.
func (e *endpoint) disconnectAfterPoll(d *device) {
	ctx, cancel := context.WithTimeout(context.Background(), d.timeout)
	defer cancel()
	if d.closeAfterPoll && e.line.Acquire(ctx, line.Request{Class: line.Healthy}) == nil {
		e.drop()
		e.line.Release()
	}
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
	if driver.IsForHold(ctx) {
		suspect = !d.unit.answersHolds
	}
	return line.Request{
		Class:   line.ClassOf(ctx, q.writes, suspect),
		Timeout: call.Timeout(ctx, d.timeout),
		Usual:   d.cost,
		Misses:  d.unit.misses,
		Risky:   !d.unit.answers || q.optional,
	}
}

// recordAnswer records whether the unit responded, also if its request was interrupted.
func (e *endpoint) recordAnswer(ctx context.Context, d *device, q query, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case answered(err):
		d.unit.answers = true
		d.unit.misses = 0
		d.unit.answersHolds = true
	case silence.Is(err) && !q.optional:
		d.unit.answers = false
		d.unit.misses++
		d.unit.answersHolds = d.unit.answersHolds && call.Timeout(ctx, d.timeout) < defaultTimeout
	}
}

// slot returns how long d may use the line.
func (e *endpoint) slot(ctx context.Context, d *device) time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.framing == FramingRTU {
		// In Modbus RTU, late replies have no number, so they cannot show that a unit is slow.
		return call.Timeout(ctx, d.timeout)
	}
	if d.unit.slow || driver.IsForHold(ctx) {
		return silence.Wait(ctx, d.timeout)
	}
	timeout := e.tolerableTimeout(d)
	if !d.unit.suspect && !e.inDoubt {
		return silence.Wait(ctx, timeout)
	}
	sharers := 0
	for _, u := range e.units {
		if u.suspect || e.inDoubt {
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
		if !d.unit.answers && other.unit.answers {
			timeout = min(timeout, max(other.timeout, defaultTimeout))
		}
	}
	return timeout
}

// nothingAnsweredSince reports whether the whole endpoint is silent. After a connect, a device may need time before it responds.
func (e *endpoint) nothingAnsweredSince(t time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.inDoubt && e.lastReply.Before(t) && e.warmUntil.Before(t)
}

// listeningSince returns the time from which a request that waits since t could get a response. While the gateway is busy with a silent
// unit, it cannot.
func (e *endpoint) listeningSince(t time.Time) time.Time {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.busyUntil.After(t) {
		return e.busyUntil
	}
	return t
}

// recentDialFailure returns the dial failure of another device while d waited, or just before. It is valid for all devices of the endpoint,
// so that they do not each wait for a timeout. A device never counts its own failure twice.
func (e *endpoint) recentDialFailure(ctx context.Context, d *device, waiting time.Time) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	f := e.dialFailure
	if !e.unreachable || f.err == nil || f.by == d {
		return nil
	}
	if driver.IsForHold(ctx) && (!f.hold || f.at.Before(waiting) || f.by.timeout < d.timeout) {
		return nil
	}
	if f.at.Before(waiting) && time.Since(f.at) > d.timeout/10 {
		return nil
	}
	return f.err
}

// recordResult updates the state after a request.
func (e *endpoint) recordResult(d *device, slot, took time.Duration, failure *driver.Error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if failure == nil || failure.Answered {
		d.measure(took)
	}
	switch {
	case failure == nil || failure.Answered:
		d.unit.suspect, d.unit.excusable, d.unit.blockingTime = false, false, 0
	case failure.Reason == driver.ReasonUnitNotResponding:
		d.unit.suspect, d.unit.blockingTime, e.gatewayWait = true, took, took
	case failure.Reason == driver.ReasonTimeout:
		if slot == d.timeout {
			// A known silent unit says nothing about the others.
			e.inDoubt = e.inDoubt || !d.unit.suspect
			d.unit.slow = false
		}
		d.unit.excusable = slot < d.timeout && (d.unit.excusable || !d.unit.suspect)
		d.unit.suspect = true
	}
}

// maxBlocked limits how long a gateway is expected to wait for a missing unit.
const maxBlocked = 5 * time.Second

// recordReply records that something behind the endpoint responded, so the gateway has finished the earlier requests. waited means that it
// was busy until now, which excuses units that were silent meanwhile.
func (e *endpoint) recordReply(waited bool) {
	e.silentSince = time.Time{}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.inDoubt && waited {
		for _, u := range e.units {
			if u.excusable {
				u.suspect, u.excusable = false, false
			}
		}
	}
	e.inDoubt = false
	e.lastReply = time.Now()
	if e.blocker != nil {
		blocked := min(maxBlocked, e.lastReply.Sub(e.blockedSince))
		if !waited {
			// The gateway had already finished before this request.
			blocked = min(blocked, e.blocker.blockingTime)
		}
		e.blocker.blockingTime = blocked
		e.blocker, e.busyUntil = nil, time.Time{}
	}
}

// recordSilence records that a unit did not respond in time.
func (e *endpoint) recordSilence(u *unit, sent time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	expected := time.Duration(0)
	if u.suspect {
		expected = u.blockingTime
	}
	if e.blocker == nil {
		e.blocker, e.blockedSince = u, sent
		expected = max(expected, e.gatewayWait)
	}
	if expected > 0 {
		e.busyUntil = sent.Add(expected * 5 / 4)
	}
}

// busyFor returns how much longer the gateway should be busy with older requests.
func (e *endpoint) busyFor() time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.busyUntil.IsZero() {
		return 0
	}
	return max(0, time.Until(e.busyUntil))
}

// send connects if necessary, and sends one request. A device may have closed an unused connection. Only then the request is sent again.
func (e *endpoint) send(ctx context.Context, d *device, q query) error {
	slot := e.slot(ctx, d)
	busy := e.busyFor()
	deadline := time.Now().Add(slot + busy)
	for {
		used := e.conn != nil
		if used && q.writes && endedByPeer(e.conn) {
			e.drop()
			used = false
		}
		if !used {
			left, err := e.connect(ctx, d)
			if err != nil {
				return err
			}
			deadline = time.Now().Add(slot)
			if left.Before(deadline) {
				deadline = left
			}
			deadline = deadline.Add(busy)
		}
		if time.Now().Before(e.readyAt) {
			if !sleepUntil(ctx, e.readyAt) {
				return &driver.Error{Reason: driver.ReasonNotMeasured, Err: fmt.Errorf("%s was just connected and accepts no request yet (spec.modbus.connectDelay)", e.address)}
			}
			deadline = time.Now().Add(slot)
		}
		if q.writes {
			if err := call.MayWrite(ctx); err != nil {
				return err
			}
		}
		sent := time.Now()
		untouched, err := e.roundTrip(ctx, d, q, deadline, slot)
		if err != nil && used && untouched && !q.writes && driver.LinkReason(err) == driver.ReasonConnectionLost {
			e.drop()
			continue
		}
		if err == nil {
			e.recordResult(d, slot, time.Since(sent), nil)
			return nil
		}
		if !q.writes && errors.Is(ctx.Err(), context.DeadlineExceeded) && time.Since(sent) < slot*9/10 {
			e.afterFailure(call.Timeout(ctx, d.timeout), untouched, err)
			return &driver.Error{Reason: driver.ReasonNotMeasured, Err: fmt.Errorf("no time for a response: the line to %s was busy", e.address)}
		}
		failure := driver.LinkError(err, "unit %d at %s", d.unit.id, e.address)
		if exception, ok := errors.AsType[*modbus.ModbusError](err); ok {
			failure = exceptionError(exception)
		} else {
			e.afterFailure(call.Timeout(ctx, d.timeout), untouched, err)
		}
		if !q.optional && !errors.Is(ctx.Err(), context.Canceled) {
			e.recordResult(d, slot, time.Since(sent), failure)
		}
		return failure
	}
}

// afterFailure closes the connection, except after a clean timeout: late replies are recognized by their transaction ID, and other units
// keep their connection. After two timeouts without any reply, it closes the connection too, because the peer may have lost it.
func (e *endpoint) afterFailure(timeout time.Duration, untouched bool, err error) {
	silent := untouched && driver.LinkReason(err) == driver.ReasonTimeout
	if silent && e.framing == FramingRTU {
		// A late reply could be taken for the reply to a newer request.
		e.drop()
		return
	}
	if silent && time.Since(e.silentSince)-e.busyFor() < timeout*19/10 {
		return
	}
	e.drop()
	if silent {
		e.mu.Lock()
		e.unreachable = true
		e.mu.Unlock()
	}
}

// connect dials and returns the deadline for the request.
func (e *endpoint) connect(ctx context.Context, d *device) (deadline time.Time, err error) {
	e.mu.Lock()
	unreachable := e.unreachable && !driver.IsForHold(ctx)
	e.mu.Unlock()

	deadline = time.Now().Add(call.Timeout(ctx, d.timeout))
	waitCtx, cancel := context.WithDeadline(ctx, deadline)
	place, err := e.connects.Acquire(waitCtx, e.address, unreachable, &e.turnToConnect)
	cancel()
	if err != nil {
		return deadline, err
	}
	defer place.Release()
	if !unreachable {
		deadline = time.Now().Add(call.Timeout(ctx, d.timeout))
	}

	dialCtx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	conn, err := place.Dial(dialCtx, e.dial, "tcp", e.address)

	e.mu.Lock()
	defer e.mu.Unlock()
	if err != nil {
		failure := driver.LinkError(err, "connecting to %s", e.address)
		if ctx.Err() == nil {
			e.unreachable = true
			e.dialFailure.by, e.dialFailure.at, e.dialFailure.err = d, time.Now(), failure
			e.dialFailure.hold = driver.IsForHold(ctx)
		}
		return deadline, failure
	}
	e.conn = conn
	e.silentSince = time.Time{}
	e.readyAt = e.connectedUntilReady(time.Now())
	e.warmUntil = e.readyAt
	e.unreachable = false
	e.dialFailure.err = nil
	return deadline, nil
}

// connectedUntilReady returns when a new connection accepts requests, after the longest delay of its devices. The caller holds mu.
func (e *endpoint) connectedUntilReady(now time.Time) time.Time {
	var delay time.Duration
	for d := range e.devices {
		delay = max(delay, d.connectDelay)
	}
	if delay == 0 {
		return time.Time{}
	}
	return now.Add(delay)
}

// drop closes the connection.
func (e *endpoint) drop() {
	if e.conn == nil {
		return
	}
	_ = e.conn.Close()
	e.conn = nil
	e.silentSince = time.Time{}
	clear(e.unanswered[:])
}

// roundTrip sends one request and reads its reply. untouched is true if no byte of a reply came.
func (e *endpoint) roundTrip(ctx context.Context, d *device, q query, deadline time.Time, slot time.Duration) (untouched bool, err error) {
	request, err := e.framer.encode(d.unit.id, &q.pdu)
	if err != nil {
		return true, err
	}
	transport := transporter{endpoint: e, ctx: ctx, deadline: deadline, slot: slot, timeout: call.Timeout(ctx, d.timeout), unit: d.unit}
	adu, err := transport.Send(request)
	if err != nil {
		return transport.read == 0, err
	}
	reply, err := e.framer.decode(request, adu)
	if err != nil {
		return false, err
	}
	return false, q.parse(reply.Data)
}

// transporter sends one request over the endpoint's connection. It is a modbus.Transporter with a context and a deadline.
type transporter struct {
	endpoint *endpoint
	ctx      context.Context
	deadline time.Time
	// slot is the time for a response. It starts again when the gateway has finished an older request. timeout is the device's timeout.
	slot, timeout time.Duration
	unit          *unit
	// read is the number of bytes of an incomplete frame.
	read int
}

var _ modbus.Transporter = &transporter{}

// Send writes the request and returns the frame with the same transaction ID.
func (t *transporter) Send(request []byte) ([]byte, error) {
	e, conn := t.endpoint, t.endpoint.conn
	if err := conn.SetDeadline(t.deadline); err != nil {
		return nil, err
	}
	interrupted := make(chan struct{})
	stop := context.AfterFunc(t.ctx, func() {
		defer close(interrupted)
		_ = conn.SetDeadline(time.Unix(1, 0))
	})
	defer func() {
		if !stop() {
			// Wait, so that the interruption does not affect the next request.
			<-interrupted
		}
	}()

	sent := time.Now()
	if _, err := conn.Write(request); err != nil {
		return nil, err
	}
	for range maxStale {
		reply, n, err := e.framer.read(conn)
		if err != nil {
			t.read = n
			if n == 0 && driver.LinkReason(err) == driver.ReasonTimeout {
				t.noReply(request, sent)
			}
			return nil, err
		}
		answers := e.framer.answers(request, reply)
		e.recordReply(!answers || time.Since(sent) > minSlot)
		if answers {
			return reply, nil
		}
		e.recordLateReply(reply)
		if t.ctx.Err() == nil {
			// The gateway starts to work on this request now.
			_ = conn.SetReadDeadline(time.Now().Add(t.slot))
		}
	}
	t.read = 1
	return nil, errTooManyStale
}

// noReply records that no reply came.
func (t *transporter) noReply(request []byte, sent time.Time) {
	e := t.endpoint
	e.recordSilence(t.unit, sent)
	if e.silentSince.IsZero() {
		e.silentSince = sent
	}
	if e.framing == FramingRTU {
		e.mu.Lock()
		t.unit.missed[request[1]] = missedRequest{sent, t.timeout}
		e.mu.Unlock()
		return
	}
	e.remember(transactionID(request), t.unit, sent)
}

// remember records an unanswered request.
func (e *endpoint) remember(transaction uint16, u *unit, sent time.Time) {
	r := &e.unanswered[e.nextUnanswered%maxRemembered]
	r.transaction, r.unit, r.sent = transaction, u, sent
	e.nextUnanswered++
}

// recordLateReply records a reply to an older request.
func (e *endpoint) recordLateReply(reply []byte) {
	if e.framing == FramingRTU {
		return
	}
	transaction := transactionID(reply)
	for i := range e.unanswered {
		if r := &e.unanswered[i]; r.unit != nil && r.transaction == transaction {
			e.mu.Lock()
			r.unit.slow = true
			if function, code := reply[headerSize], reply[len(reply)-1]; function&functionException != 0 && exceptions[code].reason == driver.ReasonUnitNotResponding {
				e.gatewayWait = min(maxBlocked, time.Since(r.sent))
			}
			e.mu.Unlock()
			r.unit = nil
			return
		}
	}
}
