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

// supervisor checks the device of one IOModule periodically, and publishes the state: Unknown at first, then Online (connected) or Fault
// (lost). The embedded Monitor counts the results and decides on the state. While the device is Online, the supervisor also reads its
// identity and discovers its channels. Clients, such as Unit runtimes, can use the same connection meanwhile.
//
// With the defaults (period 1 s, timeout 1 s, fault time 5 s, success threshold 2), the state changes after at most:
//
//	to Fault            7 s = 1 s until the next check + the fault time + 1 s for one more check
//	Fault to Online     9 s = 2 s until the next check + 1 s for the running check + 5 s of responses + 1 s for the last check
//	Unknown to Online   2 s = 1 s of jitter + 1 s until the second check
//
// A new device that ignores the identity request needs one timeout more.
type supervisor struct {
	*device.Monitor
	module        device.Module
	device        driver.Device
	clock         clock.Clock
	states        *states
	metrics       *metrics
	moduleMetrics *moduleMetrics
	log           logr.Logger
	// newFaultID returns a unique value for state.Episode, which identifies one fault.
	newFaultID func() string
	discovery  discovery
	// sharing tracks the running calls of clients, so that they end before the device is closed.
	sharing *sharing
	// precedence lets checks go before the reads of clients.
	precedence *precedence
	// writes keeps the writes of each client in order.
	writes *writeOrder
	// lastCheckResult and lastIdentity let waiting clients share one response to Check or Identify.
	lastCheckResult latest[driver.CheckResult]
	lastIdentity    latest[driver.Identity]

	// checkLock is the lock of the method exclusively. It makes checks alternate with the reads of "device doctor" on a lost device.
	checkLock chan struct{}
	// generation is the IOModule's metadata.generation. Probe.Apply raises it after an edit that needs no new supervisor.
	generation atomic.Int64
	// lastUnitRead is when a runtime last read the device through the probe, or nil.
	lastUnitRead atomic.Pointer[time.Time]
	// baseline is the IOModule's status.baseline from the newest config: what the device reported first. Only Probe.Apply uses this field.
	baseline *v1alpha1.DeviceBaseline

	// state is the supervisor's working copy. Clients see changes only after publish. state.Found is false while the state is Unknown.
	state probeapi.ModuleState
	// identification schedules the requests for the device's identity.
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

// run checks the device periodically. It has two contexts: the end of keepChecking lets the current check finish, and the end of ctx
// cancels that check.
func (s *supervisor) run(ctx, keepChecking context.Context) {
	defer s.discovery.end()
	for keepChecking.Err() == nil {
		untilDue := max(0, s.Due().Sub(s.clock.Now()))
		if !s.wait(keepChecking, untilDue) {
			return
		}
		// Ignore the error. It means that keepChecking has ended, which the loop checks.
		_ = s.exclusively(keepChecking, func(context.Context) error {
			started := s.clock.Now()
			s.step(ctx, started)
			s.CheckAfter(s.WithoutDrift(started)) // Schedule the next check.
			return nil
		})
	}
}

// followHeartbeat reads the heartbeat, a value that shows whether the device's program runs, until ctx ends. The probe's result only
// informs users, so these readings have no priority over the reads of Units.
func (s *supervisor) followHeartbeat(ctx context.Context) {
	ctx = driver.WithRead(ctx, driver.ReadOptions{Purpose: driver.ForUser, WithoutWaiting: true})
	s.FollowHeartbeat(ctx, func(ctx context.Context, c []driver.Channel) ([]driver.Sample, error) {
		return asReader(ctx, s, readOf(c))
	})
}

// wait waits for the duration d until the next check, and meanwhile records the results of discoveries. The wait ends early if a client's
// read got no response, or if the heartbeat shows another state of the program. wait returns false if ctx has ended.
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

// noChannels is the number of channels of a call that reads no values. Monitor.Call computes its time limit from that number.
const noChannels = 0

// step runs one check and handles its result.
func (s *supervisor) step(ctx context.Context, started time.Time) {
	var checkResult driver.CheckResult
	err := s.Call(ctx, noChannels, func(ctx context.Context) (err error) {
		s.precedence.beginCheck(ctx, s.clock, s.module.Spec.Probe.Timeout.Duration)
		checkResult, err = s.device.Check(ctx)
		return err
	})
	if err == nil {
		s.lastCheckResult.set(checkResult, s.clock.Now())
	}
	s.precedence.endCheck(err, s.State().Lost())
	if ctx.Err() != nil {
		return
	}
	now := s.clock.Now()
	s.metrics.observe(err, now.Sub(started))
	s.moduleMetrics.observe(err, now.Sub(started))
	s.updateState(started, checkResult, err)

	if err == nil && s.State().Connected {
		s.identifyIfDue(ctx, now)
		s.discoverIfDue(ctx, now)
	}
}

// updateState updates the state after a check.
func (s *supervisor) updateState(started time.Time, checkResult driver.CheckResult, err error) {
	change := s.Record(started, err)
	current := s.State()
	now := s.clock.Now()
	// Ignore a check that shows nothing about the device, for example because the connection was busy.
	if !change.Measured {
		return
	}
	s.state.MeasuredAt = now
	if certificate := driver.CertificateOf(s.device); certificate != nil {
		s.state.Certificate = certificate
	}
	s.updateReason(current, checkResult, err)
	// Handle the transitions: the device has become connected, has become lost, or responds again after a short interruption.
	switch {
	case change.Connectivity && current.Connected:
		s.enterOnline(now)
	case change.Connectivity:
		s.enterFault(now)
	case change.Returned && s.state.Identity != nil:
		// Read the identity again, because the device may have been replaced in an interruption too short for a Fault.
		s.identification.due = now
	}
	// Do not report a device as Online before it has been asked for its identity once. The server stores the first identity as the
	// baseline, with which a swapped device is detected later. identifyIfDue publishes the state after that request.
	if s.identification.asked || !current.Connected {
		s.publish()
	}
}

// enterOnline records that the device has become connected.
func (s *supervisor) enterOnline(now time.Time) {
	s.state.Found = true
	s.state.Connected = true
	s.state.Since = now
	s.state.Episode = ""
	// Read the identity and the channels again, because the device may have been replaced or reprogrammed. Resetting the schedule makes
	// the identity due at once. Keep asked, because only the first report waits for the identity (see updateState).
	s.identification = identification{asked: s.identification.asked}
	s.discovery.request()
	s.moduleMetrics.connected()
}

// enterFault records that the device has become lost.
func (s *supervisor) enterFault(now time.Time) {
	s.state.Episode = s.newFaultID()
	s.state.Found = true
	s.state.Connected = false
	s.state.ReportsMode = false
	s.state.Since = now
	s.discovery.abandon()
}

// updateReason shows the result of a check to users, but only if the result agrees with the current state. One failure of a connected
// device, or one response of a lost device, changes nothing that users see.
func (s *supervisor) updateReason(current device.State, checkResult driver.CheckResult, err error) {
	switch {
	case current.Connected && err == nil:
		if checkResult.Mode == driver.ModeRun || checkResult.Mode == driver.ModeStop {
			s.state.ReportsMode = true
		}
		// Add what the device's heartbeat shows about its program.
		checkResult = s.Program().Apply(checkResult)
		s.state.Reason = cmp.Or(string(checkResult.Reason), probeapi.ReasonConnected)
		s.state.Message = printable(checkResult.Message)
		s.state.Health = cmp.Or(checkResult.Health, driver.HealthNormal)
	case current.Lost() && err != nil:
		s.state.Reason = current.Reason
		if current.ConnectTimedOut {
			// An absent host needs other advice than a device that accepts the connection and ignores its requests.
			s.state.Reason = string(driver.ReasonHostUnreachable)
		}
		s.state.Message = printable(current.Message)
		s.state.Health = driver.HealthFailure
	}
}
