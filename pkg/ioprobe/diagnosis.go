package ioprobe

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/quirk"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// maxDiagnosisBytes is the maximum size of a request for a diagnosis in bytes.
const maxDiagnosisBytes = 16 << 20

// recoveryPollInterval is how often a diagnosis checks whether a device responds to its checks again.
const recoveryPollInterval = 700 * time.Millisecond

// serveDiagnosis serves "kubectl fieldplane device doctor". A diagnosis tries reads on a device to find its quirks: the deviations
// from its protocol that need a setting. The body has the groups of channels to test.
func (p *Probe) serveDiagnosis(w http.ResponseWriter, r *http.Request) (*probeapi.ChannelPage, *wire.Error) {
	body, refusal := wire.ReadRequestUpTo(w, r, maxDiagnosisBytes)
	if refusal != nil {
		return nil, refusal
	}
	var groups []quirk.Group
	if err := json.Unmarshal(body, &groups); err != nil {
		return nil, wire.Invalid("the body: " + err.Error())
	}
	ctx, cancel := context.WithTimeout(r.Context(), probeapi.MaxDeviceTime)
	defer cancel()
	findings, err := p.diagnose(ctx, r.PathValue("uid"), groups)
	if err != nil {
		return nil, wire.Busy(err.Error())
	}
	return &probeapi.ChannelPage{Quirks: findings}, nil
}

// diagnose returns the quirks that a diagnosis finds, and those that the driver has noticed in normal operation. The diagnoser makes its
// reads through its function Turn, which waits until the connection is free: inReaderQueue normally, exclusively for a lost device.
func (p *Probe) diagnose(ctx context.Context, uid string, groups []quirk.Group) (findings []quirk.Finding, err error) {
	s, ctx, leave, err := p.joinSupervisor(ctx, probeapi.Target{UID: uid})
	if err != nil {
		return nil, err
	}
	defer leave()
	defer s.Recover(&err)
	spec := &s.module.Spec
	endpoint, _ := protocol.Connection(spec)
	if _, busy := p.diagnosedEndpoints.LoadOrStore(endpoint, true); busy {
		return nil, errors.New("a device at " + endpoint + " is being diagnosed")
	}
	defer p.diagnosedEndpoints.Delete(endpoint)

	state := s.State()
	// Failing means that the last check has failed, and Lost that checks have failed for long enough to cause a Fault. Require both,
	// because a device stays Lost for some seconds after it responds again.
	diagnoser := quirk.Diagnoser{
		Device: s.device, Lost: state.Lost() && state.Failing, HasChannels: len(spec.Channels) > 0, Turn: s.inReaderQueue,
	}
	if blocks := protocol.Of(spec).Blocks; blocks != nil {
		diagnoser.Blocks = blocks(spec)
	}
	if diagnoser.Lost {
		// Bypass the queue of readers, which rejects all reads of a lost device.
		diagnoser.Turn = s.exclusively
	}
	findings = diagnoser.Diagnose(ctx, groups)
	if observer, ok := s.device.(quirk.Observer); ok {
		// Put the driver's observations first, in their order. Skip those whose remedy is already listed.
		for _, observed := range slices.Backward(observer.Quirks()) {
			if !slices.ContainsFunc(findings, func(f quirk.Finding) bool { return f.Remedy == observed.Remedy }) {
				findings = slices.Insert(findings, 0, observed)
			}
		}
	}
	return findings, nil
}

// exclusively calls use while it holds the lock s.checkLock, which each check also holds. So the reads that diagnose a lost device
// alternate with its checks, and checks do not pile up before a read. That matters for Modbus RTU: its replies have no request number, so
// after several unanswered checks, a reply could belong to any of them.
func (s *supervisor) exclusively(ctx context.Context, use func(context.Context) error) error {
	select {
	case s.checkLock <- struct{}{}:
		defer func() { <-s.checkLock }()
		return use(ctx)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// inReaderQueue calls use in the queue of the device's readers. After a failed check, it first waits for a successful one, because further
// failures would put the IOModule into the state Fault.
func (s *supervisor) inReaderQueue(ctx context.Context, use func(context.Context) error) error {
	for {
		if !s.State().Failing {
			// ran is false if the queue has rejected the call without running it. If the cause is an unresponsive device, wait and try
			// again.
			ran, err := asReader(ctx, s, func(ctx context.Context, _ *supervisor) (bool, error) { return true, use(ctx) })
			if ran || !driver.IsNoResponse(err) {
				return err
			}
		}
		if s.State().Lost() || !wakeup.Wait(ctx, s.clock, recoveryPollInterval, nil) {
			return errors.New("the device no longer responds to checks")
		}
	}
}
