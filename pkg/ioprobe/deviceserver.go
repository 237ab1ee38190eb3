package ioprobe

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// Many devices accept only one connection, which the probe needs for its checks. This file lets clients, mainly Unit runtimes, use
// that connection over HTTP. The connection belongs to the device's supervisor, which is replaced when an edit changes the IOModule's
// settings. A request has one of three priorities:
//
//	hold        brings the equipment of a Unit into its safe state, for example by writing safe values
//	condition   reads the tags of a condition, such as an interlock
//	ordinary    any other request

const (
	// maxRequests is the capacity of each semaphore in slots. Reads and writes have separate slots.
	maxRequests = 64
	// bodyTimeout is how long the body of a request may take.
	bodyTimeout = 5 * time.Second
)

// slots are semaphores that limit the concurrent requests. Each priority has its own, so that ordinary requests cannot keep out the
// requests of holds and conditions.
type slots struct{ ordinary, condition, hold chan struct{} }

func newSlots() slots {
	return slots{make(chan struct{}, maxRequests), make(chan struct{}, maxRequests), make(chan struct{}, maxRequests)}
}

// withPriority adds the priority that a request's header asks for to ctx. It also returns the semaphore of that priority.
func (s slots) withPriority(ctx context.Context, header http.Header) (context.Context, chan struct{}) {
	switch {
	case header.Get(probeapi.HoldHeader) == "true":
		return driver.With(ctx, driver.Options{Hold: true}), s.hold
	case header.Get(probeapi.ConditionHeader) == "true":
		return driver.With(ctx, driver.Options{Condition: true}), s.condition
	default:
		return ctx, s.ordinary
	}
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
	result, err := callAsReader(ctx, p, to, func(ctx context.Context, s *supervisor) (driver.CheckResult, error) {
		return s.lastCheckResult.getOrAsk(arrived, s.clock.Now, func() (driver.CheckResult, error) { return s.device.Check(ctx) })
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
	samples, err := p.readForClient(ctx, to, r.Channels)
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
	err = p.writeForClient(ctx, to, r, value)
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
		ctx, slots := limit.withPriority(ctx, r.Header)
		decode := json.Unmarshal
		if verb == "write" && !driver.OptionsOf(ctx).Hold {
			// Reject unknown fields, because a newer client may use one to restrict the write. The write of a safe value is exempt,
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
