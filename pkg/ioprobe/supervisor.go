package ioprobe

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

// supervisor measures one IOModule. Its device is used by the supervisor's goroutine, by its discovery, and by clients through sharing.
//
// Times with the defaults (period 1 s, timeout 1 s, fault time 5 s, success threshold 2):
//   - silent → Fault: 7 s, that is up to 1 s until the next check, the fault time, and 1 s for one more check;
//   - back → Online: at most 9 s, that is up to 2 s until the next check, 1 s for the current one, 5 s of stable answers and 1 s for the
//     last check;
//   - new → Online: at most 2 s, that is up to 1 s of jitter and 1 s until the second check. A device that ignores the request for
//     its identity needs one timeout more.
type supervisor struct {
	*device.Monitor
	module        device.Module
	device        driver.Device
	clock         clock.Clock
	states        *states
	metrics       *metrics
	moduleMetrics *moduleMetrics
	log           logr.Logger
	episode       func() string
	discovery     discovery
	sharing       *sharing
	precedence    *precedence
	writes        *writeOrder
	lastAnswer    latest[driver.Answer]
	lastIdentity  latest[driver.Identity]

	// turn is a lock. Each check holds it, and so does each call that examines a lost device.
	turn chan struct{}
	// generation is that of the IOModule. It rises with edits that need no new supervisor.
	generation atomic.Int64
	// lastUnitRead is when a runtime last read the device through the probe, or nil.
	lastUnitRead atomic.Pointer[time.Time]
	// baseline is the newest baseline. Only Apply uses it.
	baseline *v1alpha1.DeviceBaseline

	state          probeapi.ModuleState
	identification identification
}

// inherit copies the state from an ended supervisor of the same device.
func (s *supervisor) inherit(old *supervisor) {
	s.Inherit(old.Monitor)
	s.state = old.state
	s.identification = old.identification
	s.moduleMetrics = old.moduleMetrics
	if s.State().Connected {
		// Discover again, because the new specification may declare other channels.
		s.discovery.request()
	}
}

// publish stores the current state for clients.
func (s *supervisor) publish() {
	s.state.Generation = s.generation.Load()
	s.states.set(s.state, s.StaleAfter())
}

// unmeasuredState returns the state of an IOModule before its first checks are complete: Unknown.
func unmeasuredState(m device.Module, now time.Time) probeapi.ModuleState {
	return probeapi.ModuleState{
		Name:       m.Name,
		UID:        m.UID,
		Generation: m.Generation,
		Reason:     probeapi.ReasonMeasuring,
		Message:    "not enough checks yet",
		Since:      now,
	}
}

// run checks the device periodically. The end of measuring prevents further checks, but lets the current one finish. The end of ctx also
// cancels the current check.
func (s *supervisor) run(ctx, measuring context.Context) {
	defer s.discovery.end()
	for measuring.Err() == nil && s.wait(measuring, max(0, s.Due().Sub(s.clock.Now()))) {
		// Ignore the error. It means that measuring has ended, which the loop checks.
		_ = s.exclusively(measuring, func(context.Context) error {
			started := s.clock.Now()
			s.step(ctx, started)
			s.CheckAfter(started)
			return nil
		})
	}
}

// followHeartbeat reads the device's heartbeat until ctx ends. It only informs users, so it has no priority over the reads of Units.
func (s *supervisor) followHeartbeat(ctx context.Context) {
	ctx = driver.WithRead(ctx, driver.ReadOptions{Purpose: driver.ForUser, WithoutWaiting: true})
	s.FollowHeartbeat(ctx, func(ctx context.Context, c []driver.Channel) ([]driver.Sample, error) {
		return asReader(ctx, s, readOf(c))
	})
}

// wait waits for the next check. It comes at once if a reader got no response, or if the heartbeat shows another state. Meanwhile wait
// records discoveries. It returns false when the supervisor ends.
func (s *supervisor) wait(ctx context.Context, d time.Duration) bool {
	timer := s.clock.NewTimer(d)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return false
		case o := <-s.discovery.results:
			s.recordDiscovery(s.clock.Now(), o)
		case <-s.precedence.checkNow:
			return true
		case <-timer.C():
			return true
		}
	}
}

// step runs one check and handles its result.
func (s *supervisor) step(ctx context.Context, started time.Time) {
	var answer driver.Answer
	err := s.Call(ctx, 0, func(ctx context.Context) (err error) {
		s.precedence.beginCheck(ctx, s.clock, s.module.Spec.Probe.Timeout.Duration)
		answer, err = s.device.Check(ctx)
		return err
	})
	if err == nil {
		s.lastAnswer.set(answer, s.clock.Now())
	}
	s.precedence.endCheck(err, s.State().Lost())
	if ctx.Err() != nil {
		return
	}
	now := s.clock.Now()
	s.metrics.observe(err, now.Sub(started))
	s.moduleMetrics.observe(err, now.Sub(started))
	s.updateState(started, answer, err)

	if err == nil && s.State().Connected {
		s.identifyIfDue(ctx, now)
		s.discoverIfDue(ctx, now)
	}
}

// updateState updates the state after a check.
func (s *supervisor) updateState(started time.Time, answer driver.Answer, err error) {
	change := s.Record(started, err)
	current := s.State()
	now := s.clock.Now()
	if !change.Measured {
		return
	}
	s.state.MeasuredAt = now
	if certificate := driver.CertificateOf(s.device); certificate != nil {
		s.state.Certificate = certificate
	}
	// Update the reason only if this check agrees with the state. One failure of a connected device, or one answer of a lost one,
	// changes nothing that users see.
	switch {
	case current.Connected && err == nil:
		if answer.Mode == driver.ModeRun || answer.Mode == driver.ModeStop {
			s.state.ReportsMode = true
		}
		// Add what the device's heartbeat shows about its program.
		answer = s.Program().Apply(answer)
		s.state.Reason = cmp.Or(string(answer.Reason), probeapi.ReasonConnected)
		s.state.Message = printable(answer.Message)
		s.state.Health = cmp.Or(answer.Health, driver.HealthNormal)
	case current.Lost() && err != nil:
		s.state.Reason = current.Reason
		s.state.Message = printable(current.Message)
		s.state.Health = driver.HealthFailure
	}
	// Handle the transitions: the device has become connected, has become lost, or answers again after a short interruption.
	switch {
	case change.Connectivity && current.Connected:
		s.state.Found = true
		s.state.Connected = true
		s.state.Since = now
		s.state.Episode = ""
		// Read the identity and the channels again, because the device may have been replaced or reprogrammed.
		s.identification = identification{asked: s.identification.asked}
		s.discovery.request()
		s.moduleMetrics.connected()
	case change.Connectivity:
		s.state.Episode = s.episode()
		s.state.Found = true
		s.state.Connected = false
		s.state.ReportsMode = false
		s.state.Since = now
		s.discovery.abandon()
	case change.Returned && s.state.Identity != nil:
		// Read the identity again, because the device may have been replaced in an interruption too short for a Fault.
		s.identification.due = now
	}
	// The first report of a connected device waits for its identity, so that an IOModule has its baseline when it becomes Online.
	if s.identification.asked || !current.Connected {
		s.publish()
	}
}
