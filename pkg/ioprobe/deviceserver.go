package ioprobe

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// Many devices accept only one connection, which the probe needs for its checks. This file lets clients, mainly the runtimes of Units, use
// that connection over HTTP. The connection belongs to the device's supervisor, which is replaced when an edit changes the IOModule's
// settings. A request has one of three priorities:
//
//	hold        brings the equipment of a Unit into its safe state, for example by writing hold values
//	condition   reads the tags of a condition, such as an interlock
//	ordinary    any other request

const (
	// maxRequests is the capacity of each semaphore in slots. Reads and writes have separate slots.
	maxRequests = 64
	// bodyTimeout is how long the body of a request may take.
	bodyTimeout = 5 * time.Second
	// usedFor is how long after a runtime's last read readByUnits stays true.
	usedFor = time.Minute
)

// slots are semaphores that limit the concurrent requests. Each priority has its own, so that ordinary requests cannot keep out the
// requests of holds and conditions.
type slots struct{ ordinary, condition, hold chan struct{} }

func newSlots() slots {
	return slots{make(chan struct{}, maxRequests), make(chan struct{}, maxRequests), make(chan struct{}, maxRequests)}
}

// handleDevices adds the handlers with which clients check, identify, read and write a device.
func (p *Probe) handleDevices(mux *http.ServeMux) {
	reads := newSlots()
	const module = "POST " + probeapi.ModulesPath + "/{uid}/"
	mux.HandleFunc(module+"check", serveDevice(p, "check", reads, p.serveCheck))
	mux.HandleFunc(module+"identify", serveDevice(p, "identify", reads, p.serveIdentify))
	mux.HandleFunc(module+"read", serveDevice(p, "read", reads, p.serveRead))
	mux.HandleFunc(module+"write", serveDevice(p, "write", newSlots(), p.serveWrite))
	mux.HandleFunc("GET "+probeapi.PingPath, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
}

func (p *Probe) serveCheck(ctx context.Context, to probeapi.Target, r probeapi.CheckRequest) (any, error) {
	ctx, cancel := withTimeout(ctx, r.TimeoutMilliseconds)
	defer cancel()
	arrived := p.options.Clock.Now()
	result, err := callAsReader(ctx, p, to, func(ctx context.Context, s *supervisor) (driver.Answer, error) {
		return s.lastAnswer.getOrAsk(arrived, s.clock.Now, func() (driver.Answer, error) { return s.device.Check(ctx) })
	})
	return probeapi.CheckResponse{
		Reason: result.Reason, Message: result.Message, Health: result.Health, Readiness: result.Readiness, Mode: result.Mode,
		NeedsSubscription: result.NeedsSubscription, SubscriptionProblem: result.SubscriptionProblem, Error: probeapi.DeviceErrorOf(err),
	}, err
}

func (p *Probe) serveIdentify(ctx context.Context, to probeapi.Target, r probeapi.CheckRequest) (any, error) {
	ctx, cancel := withTimeout(ctx, r.TimeoutMilliseconds)
	defer cancel()
	arrived := p.options.Clock.Now()
	identity, err := callAsReader(ctx, p, to, func(ctx context.Context, s *supervisor) (driver.Identity, error) {
		return s.lastIdentity.getOrAsk(arrived, s.clock.Now, func() (driver.Identity, error) { return s.device.Identify(ctx) })
	})
	return probeapi.IdentifyResponse{Identity: identity, Error: probeapi.DeviceErrorOf(err)}, err
}

func (p *Probe) serveRead(ctx context.Context, to probeapi.Target, r probeapi.ReadRequest) (any, error) {
	if len(r.Channels) == 0 || len(r.Channels) > probeapi.MaxDeviceChannels {
		return nil, wire.Invalid(fmt.Sprintf("channels must be 1 to %d", probeapi.MaxDeviceChannels))
	}
	if r.Schedule != (driver.Schedule{}) {
		validPeriod := r.Schedule.Period > 0 && r.Schedule.Period <= maxPeriod
		if len(r.Schedule.Reader) > maxReaderName || !validPeriod {
			return nil, wire.Invalid(fmt.Sprintf("schedule must have a reader of at most %d characters, and a period of at most %s",
				maxReaderName, maxPeriod))
		}
	}
	ctx = driver.WithRead(ctx, driver.ReadOptions{
		Schedule: r.Schedule, WithoutSubscription: r.WithoutSubscription, WithoutWaiting: r.WithoutWaiting,
	})
	ctx, cancel := withTimeout(ctx, r.TimeoutMilliseconds)
	defer cancel()
	samples, err := p.readShared(ctx, to, r.Channels)
	return probeapi.ReadResponse{Samples: samples, Error: probeapi.DeviceErrorOf(err)}, err
}

func (p *Probe) serveWrite(ctx context.Context, to probeapi.Target, r probeapi.WriteRequest) (any, error) {
	validClient := r.Client != "" && len(r.Client) <= maxClientName
	if !validClient || r.Sequence == 0 {
		return nil, wire.Invalid(fmt.Sprintf("client must have 1 to %d characters, and sequence must be 1 or more", maxClientName))
	}
	value, err := r.Value.Raw()
	if err != nil {
		return nil, wire.Invalid("value: " + err.Error())
	}
	ctx, cancel := withTimeout(ctx, r.TimeoutMilliseconds)
	defer cancel()
	err = p.writeShared(ctx, to, r, value)
	return probeapi.WriteResponse{Error: probeapi.DeviceErrorOf(err)}, err
}

// The limits of a client's name, and of its schedules.
const (
	maxClientName = 128
	maxReaderName = 2 * maxClientName
	maxPeriod     = 24 * time.Hour
)

// serveDevice returns a handler that decodes a request, takes a slot, calls do and sends the response. If do returns a *wire.Error, the
// request is refused with that HTTP status. Any other error comes from the device, and only goes into the metrics here, because do has
// already put the error into its response.
func serveDevice[R any](p *Probe, verb string, limit slots, do func(context.Context, probeapi.Target, R) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		// A write must not be executed after its client has given up. The client gives up if the probe sends no sign of progress for 2 s,
		// for example because the probe was paused. So the guard permits the write only if the signs had no such gap. Measuring can begin
		// now, because the client sends the value only after this handler has asked for the body with "100 Continue".
		working := &progress{lastSign: time.Now()}
		ctx := driver.WithWriteGuard(r.Context(), working.awaited)
		slots := limit.ordinary
		decode := json.Unmarshal
		if r.Header.Get(probeapi.HoldHeader) == "true" {
			ctx = driver.With(ctx, driver.Options{Hold: true})
			slots = limit.hold
		} else if r.Header.Get(probeapi.ConditionHeader) == "true" {
			ctx = driver.With(ctx, driver.Options{Condition: true})
			slots = limit.condition
		}
		if verb == "write" && !driver.OptionsOf(ctx).Hold {
			// Reject unknown fields, because a newer client may use one to restrict the write. The write of a hold value is exempt,
			// because it makes the equipment safe.
			decode = device.Decode
		}
		response, err := func() (any, error) {
			request, err := readRequest[R](w, r, decode)
			if err != nil {
				return nil, err
			}
			if wire.CertificateExpired(r, p.options.Clock.Now()) {
				w.Header().Set("Connection", "close")
				return nil, &wire.Error{
					Code:    http.StatusUnauthorized,
					Reason:  wire.ErrorUnauthorized,
					Message: "the client's certificate has expired since it connected",
				}
			}
			select {
			case slots <- struct{}{}:
				defer func() { <-slots }()
				stop := working.show(w)
				defer stop()
				return do(ctx, probeapi.Target{UID: r.PathValue("uid"), Device: r.Header.Get(probeapi.DeviceHeader)}, request)
			default:
				return nil, wire.Busy("too many requests at once")
			}
		}()
		p.metrics.requested(verb, err)
		refusal, _ := errors.AsType[*wire.Error](err)
		wire.Respond(w, p.options.Log, response, refusal)
	}
}

// readRequest reads and decodes the body of a request.
func readRequest[R any](w http.ResponseWriter, r *http.Request, decode func([]byte, any) error) (request R, err error) {
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(bodyTimeout))
	body, refusal := wire.ReadRequest(w, r)
	if refusal != nil {
		return request, refusal
	}
	if err := decode(body, &request); err != nil {
		return request, wire.Invalid("the body: " + err.Error())
	}
	return request, nil
}

// withTimeout returns a context that ends when the client stops waiting, and after MaxDeviceTime at the latest.
func withTimeout(ctx context.Context, milliseconds int64) (context.Context, context.CancelFunc) {
	timeout := probeapi.MaxDeviceTime
	if milliseconds > 0 {
		// Limit the number first, so that the multiplication cannot overflow.
		timeout = min(timeout, time.Duration(min(milliseconds, 1<<32))*time.Millisecond)
	}
	return context.WithTimeout(ctx, timeout)
}

// share lets a client use the supervised device of a target, until the client calls leave. The context joined also ends when the device's
// supervisor ends. The error is a *wire.Error if the probe does not supervise that device.
func (p *Probe) share(ctx context.Context, to probeapi.Target) (s *supervisor, joined context.Context, leave func(), err error) {
	uid := to.UID
	p.mu.Lock()
	s = p.shared[uid]
	refused := p.refused[uid]
	p.mu.Unlock()
	if s != nil {
		// After an edit, the client and the probe can have different configs for a while. Never use another device than the client means.
		if to.Device != "" && to.Device != probeapi.DeviceOf(&s.module.Spec) {
			return nil, nil, nil, notSupervised("this probe has other connection settings for IOModule %s", s.module.Name)
		}
		if joined, leave, ok := s.sharing.join(ctx); ok {
			return s, joined, leave, nil
		}
	}
	switch state, known := p.states.find(uid); {
	case refused != nil:
		return nil, nil, nil, unusable(refused)
	case s != nil, known && state.UID == uid:
		// The probe knows the IOModule, but its old supervisor has ended and the new one has not started yet.
		return nil, nil, nil, replacingError()
	}
	return nil, nil, nil, notSupervised("this probe has no IOModule with UID %q", uid)
}

func unusable(cause error) *wire.Error {
	return notSupervised("this probe cannot use the IOModule: %s", driver.CauseOf(cause))
}

func notSupervised(format string, args ...any) *wire.Error {
	return &wire.Error{Code: http.StatusNotFound, Reason: wire.ErrorNotFound, Message: printable(fmt.Sprintf(format, args...))}
}

// replacingError is the error of a request whose supervisor has ended. The next request uses the new one.
func replacingError() *driver.Error {
	return &driver.Error{Reason: driver.ReasonNotMeasured, Err: errors.New("the IOModule's configuration is being updated")}
}

// replacingErrorIfEnded returns replacingError instead of err if the supervisor has ended. Its end cancels all calls, and the client must
// not take that for a failure of the device.
func replacingErrorIfEnded(s *supervisor, err error) error {
	if err != nil && s.sharing.ctx.Err() != nil {
		return replacingError()
	}
	return err
}

// callAsReader finds the supervisor of a client's target, and runs do through asReader.
func callAsReader[A any](
	ctx context.Context, p *Probe, to probeapi.Target, do func(context.Context, *supervisor) (A, error),
) (result A, err error) {
	s, ctx, leave, err := p.share(ctx, to)
	if err != nil {
		return result, err
	}
	defer leave()
	defer func() { err = replacingErrorIfEnded(s, err) }()
	if driver.ReadOptionsOf(ctx).Purpose == driver.ForUnit {
		s.lastUnitRead.Store(new(s.clock.Now()))
	}
	return asReader(ctx, s, do)
}

// asReader runs do, a call that only reads, after the supervisor's check and the earlier readers. A call for a hold does not wait.
func asReader[A any](ctx context.Context, s *supervisor, do func(context.Context, *supervisor) (A, error)) (result A, err error) {
	if !driver.OptionsOf(ctx).Hold {
		if err := s.precedence.beginRead(ctx); err != nil {
			return result, err
		}
		defer func() {
			// If this read has timed out, let the device's fault time count from this read, as it does in the client. Otherwise the
			// client's Unit could declare the device lost before the probe does. That Unit would begin a hold, whose writes have priority,
			// and would delay the very checks from which the other Units learn of the loss.
			s.RecordConcurrent(err)
			s.precedence.endRead(ctx, err)
		}()
	}
	defer s.Recover(&err)
	return do(ctx, s)
}

func (p *Probe) readShared(ctx context.Context, to probeapi.Target, channels []probeapi.Channel) ([]probeapi.Sample, error) {
	driverChannels := make([]driver.Channel, len(channels))
	for i, c := range channels {
		driverChannels[i] = c.Driver()
	}
	samples, err := p.readDevice(ctx, to, driverChannels)
	if err != nil {
		return nil, err
	}
	results := make([]probeapi.Sample, len(samples))
	for i, sample := range samples {
		results[i] = probeapi.SampleOf(sample)
	}
	return results, nil
}

// readValues reads the present values for a user who lists the channels of a device. portion is the number of channels in one read.
func (p *Probe) readValues(ctx context.Context, page *probeapi.ChannelPage) []reading.Result {
	var spec v1alpha1.IOModuleSpec
	portion := reading.Portion
	p.mu.Lock()
	if s := p.shared[page.UID]; s != nil {
		spec = s.module.Spec
		if protocol.Of(&spec).Registers != nil && s.readByUnits() {
			// Read one channel at a time, so that Units can read in between. Each register may need its own request, or a whole timeout.
			portion = 1
		}
	}
	p.mu.Unlock()
	return reading.Channels(driver.WithRead(ctx, driver.ReadOptions{Purpose: driver.ForUser}), p.options.Clock, &spec, page.Items, portion,
		func(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
			return p.readDevice(ctx, probeapi.Target{UID: page.UID}, channels)
		})
}

// readByUnits reports whether a runtime reads the device through the probe.
func (s *supervisor) readByUnits() bool {
	last := s.lastUnitRead.Load()
	return last != nil && s.clock.Since(*last) < usedFor
}

// readDevice reads channels over the probe's connection. It polls for the first values of a new subscription instead of waiting in the
// driver, so that other readers can use the connection meanwhile.
func (p *Probe) readDevice(ctx context.Context, to probeapi.Target, channels []driver.Channel) ([]driver.Sample, error) {
	return driver.ReadUntilSettled(ctx, channels, func(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
		return callAsReader(driver.WithRead(ctx, driver.ReadOptions{WithoutWaiting: true}), p, to, readOf(channels))
	})
}

func readOf(channels []driver.Channel) func(context.Context, *supervisor) ([]driver.Sample, error) {
	return func(ctx context.Context, s *supervisor) ([]driver.Sample, error) { return s.device.Read(ctx, channels) }
}

// writeShared writes a client's value over the probe's connection. While the IOModule's settings are invalid, only holds may write.
func (p *Probe) writeShared(ctx context.Context, to probeapi.Target, r probeapi.WriteRequest, value any) (err error) {
	p.mu.Lock()
	broken := p.refused[to.UID]
	p.mu.Unlock()
	if broken != nil && !driver.OptionsOf(ctx).Hold {
		return unusable(broken)
	}
	s, ctx, leave, err := p.share(ctx, to)
	if err != nil {
		return err
	}
	defer leave()
	done, refused := s.writes.enter(ctx, r.Client, r.Sequence)
	if refused != nil {
		return refused
	}
	defer done()
	// The wait for earlier writes may have been long, so check that the client still waits for this one.
	if err := driver.MayWrite(ctx); err != nil {
		return err
	}
	defer s.Recover(&err)
	return s.device.Write(ctx, r.Channel.Driver(), value)
}
