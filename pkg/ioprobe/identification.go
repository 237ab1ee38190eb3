package ioprobe

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

const (
	// identifyPeriod is how often a device is asked for its identity. It may have been replaced between two checks.
	identifyPeriod = 10 * time.Second
	// checksPerIdentity is the least number of check periods between two requests for the identity. If an overloaded connection allows a
	// check only every 2 s, the identity is requested every 40 s.
	checksPerIdentity = 20
	// Many devices never report an identity. So each failure multiplies the delay by identifyBackoff, up to maxIdentifyDelay.
	identifyBackoff  = 4
	maxIdentifyDelay = time.Hour
)

// identification is the schedule of the requests for a device's identity. Only the supervisor's goroutine uses it.
type identification struct {
	// asked is true after the first request.
	asked bool
	// stayedConnected is true if the device has been connected ever since the last result. After a loss another device may respond, so the
	// fields of the previous identity must not be carried over.
	stayedConnected bool
	// due is the time of the next request, and delay its distance from the last one.
	due   time.Time
	delay time.Duration
	// namespaces is the OPC UA server's table of namespace URIs at the last request. A change makes the next request due at once.
	namespaces []string
}

// identifyIfDue reads the identity and the namespaces of a connected device, and publishes them.
func (s *supervisor) identifyIfDue(ctx context.Context, now time.Time) {
	schedule := &s.identification
	if now.Before(schedule.due) && slices.Equal(schedule.namespaces, device.Namespaces(s.device)) {
		return
	}
	var identity driver.Identity
	err := s.Call(ctx, noChannels, func(ctx context.Context) (err error) {
		identity, err = s.device.Identify(ctx)
		return err
	})
	if ctx.Err() != nil {
		return
	}
	if !schedule.asked {
		// The supervisor publishes its first state only after this request. Refresh the time, so that the state is not stale on arrival.
		s.state.MeasuredAt = s.clock.Now()
	}
	schedule.asked = true
	s.recordNamespaces()
	// NotMeasured means that the call shows nothing about the device, so the known identity stays. Any other error is a result: the device
	// has reported no identity.
	measured := err == nil || driver.ReasonOf(err) != driver.ReasonNotMeasured
	if measured {
		s.recordIdentity(identity)
	}
	failed := err != nil && measured
	s.scheduleIdentification(now, failed)
	s.publish()
}

// scheduleIdentification sets the time of the next request.
func (s *supervisor) scheduleIdentification(now time.Time, failed bool) {
	schedule := &s.identification
	delay := max(identifyPeriod, checksPerIdentity*s.Pace().Period)
	// Ask a device without a known identity less and less often: after 10 s, 40 s, 160 s and so on.
	if failed && s.state.Identity == nil {
		delay = max(delay, identifyBackoff*schedule.delay)
	}
	schedule.delay = min(delay, maxIdentifyDelay)
	schedule.due = now.Add(schedule.delay)
}

// recordNamespaces stores a changed table of namespaces. It also requests a new discovery of the channels, because their addresses refer
// to that table.
func (s *supervisor) recordNamespaces() {
	namespaces := device.Namespaces(s.device)
	if !slices.Equal(namespaces, s.identification.namespaces) {
		s.identification.namespaces = namespaces
		s.state.Namespaces = new(plantconfig.StorableNamespaces(namespaces))
		s.discovery.request()
	}
}

// recordIdentity records the result of a request, which is empty after a failure.
func (s *supervisor) recordIdentity(identity driver.Identity) {
	if previous := s.state.Identity; previous != nil && s.identification.stayedConnected {
		if commonFieldsAgree(identity, *previous) {
			// This is still the same device, so keep the known fields that it has left out this time.
			identity = fillIdentity(identity, *previous)
		} else {
			s.log.Info("The identity of the device has changed", "module", s.module.Name, "before", *previous, "now", identity)
			s.discovery.request()
		}
	}
	s.identification.stayedConnected = true
	s.state.Identity = nil
	if identity != (driver.Identity{}) {
		s.state.Identity = &identity
	}
}

// commonFieldsAgree compares only the fields that both identities have.
func commonFieldsAgree(a, b driver.Identity) bool {
	return fillIdentity(a, b) == fillIdentity(b, a)
}

// fillIdentity fills the empty fields of an identity from another one.
func fillIdentity(identity, from driver.Identity) driver.Identity {
	return driver.Identity{
		Vendor:   cmp.Or(identity.Vendor, from.Vendor),
		Product:  cmp.Or(identity.Product, from.Product),
		Serial:   cmp.Or(identity.Serial, from.Serial),
		Revision: cmp.Or(identity.Revision, from.Revision),
	}
}
