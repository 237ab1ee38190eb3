package values

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

const (
	// identityPeriod is how often the reader asks a device for its identity.
	identityPeriod = 5 * time.Second
	// recentIdentity is how long VerifyRecent trusts an identity.
	recentIdentity = 500 * time.Millisecond
)

// identity is what the runtime knows about a device's vendor, product and serial number. A device counts as replaced if another one
// responds at its address. Its registers may then mean something else, so the runtime must not use it.
type identity struct {
	// reported is the last identity that could be read.
	reported driver.Identity
	// requestedAt is the end of the last request for the identity.
	requestedAt time.Time
	// unresponsive is true if that request got no response. Some devices ignore such requests, but respond to all others.
	unresponsive bool
}

// allowedIdentities returns the identities that the IOModule accepts, by its spec and by the first identity that the server has stored.
func (d *Device) allowedIdentities() plantconfig.Identities {
	m := d.Module()
	return plantconfig.IdentitiesOf(&m.Spec, m.Baseline)
}

func (d *Device) currentIdentity() identity {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.identity
}

// Replaced returns an error if the last identity that could be read is not allowed.
func (d *Device) Replaced() error {
	reported := d.currentIdentity().reported
	if d.allowedIdentities().Allow(v1alpha1.DeviceIdentity(reported)) {
		return nil
	}
	name := strings.Join(strings.Fields(reported.Vendor+" "+reported.Product+" "+reported.Serial), " ")
	return &driver.Error{
		Reason: driver.Reason(runtimeapi.DeviceReplaced), Err: fmt.Errorf("another device responds: %q", physicalrules.Cut(name)),
	}
}

// identify asks the device for its identity, and records the result. path is the connection: direct, or through the probe pod. identify
// returns false if there is no response. It asks nothing if there is no allowed identity to compare with.
func (d *Device) identify(ctx context.Context, path driver.Device) bool {
	if len(d.allowedIdentities()) == 0 {
		return true
	}
	var reported driver.Identity
	err := d.Try(d.forSupervision(ctx), noChannels, func(ctx context.Context) (err error) {
		reported, err = path.Identify(ctx)
		return err
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	d.identity.requestedAt = d.options.Clock.Now()
	d.identity.unresponsive = !Responded(err)
	if err == nil {
		known := &d.identity.reported
		// Keep the previous value of a field that could not be read this time.
		known.Vendor = cmp.Or(reported.Vendor, known.Vendor)
		known.Product = cmp.Or(reported.Product, known.Product)
		known.Serial = cmp.Or(reported.Serial, known.Serial)
	}
	return !d.identity.unresponsive
}

// Verify reads the identity before a write, and returns an error if the write might reach a replaced device. If the device responds to
// checks but does not give its identity, the last known identity applies.
func (d *Device) Verify(ctx context.Context, path driver.Device) error {
	if !d.identify(ctx, path) {
		// The device may be unresponsive because it is just being replaced. If it responds to a check, ask for its identity once more.
		if err := d.CheckNow(ctx, path); err != nil {
			return err
		}
		d.identify(ctx, path)
	}
	return d.Replaced()
}

// VerifyRecent is a cheaper Verify for frequent writes. While the device works, it trusts a recent identity, and does not ask a device
// again that has ignored the identity request.
func (d *Device) VerifyRecent(ctx context.Context) error {
	known := d.currentIdentity()
	worthAsking := !known.unresponsive && d.options.Clock.Since(known.requestedAt) >= recentIdentity
	if !d.State().Failing && !worthAsking {
		return d.Replaced()
	}
	return d.Verify(ctx, d.Driver)
}

// Responded reports whether the result of a call shows no connection problem: the call has succeeded, the device has refused it, or
// the request itself was invalid. It is false for a timeout, for example.
func Responded(err error) bool {
	e, typed := errors.AsType[*driver.Error](err)
	if !typed {
		return err == nil
	}
	invalidRequest := e.Reason == driver.ReasonConfigurationError || e.Reason == driver.ReasonNotSupported
	return e.Responded || invalidRequest
}
