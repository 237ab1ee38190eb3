package opcua

import (
	"context"
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Offer is what a server offers before anyone opens a session.
type Offer struct {
	// Application is the name of the server.
	Application string
	// Security has each security as POLICY/MODE, such as "Basic256Sha256/SignAndEncrypt". Policies may be unsupported.
	Security []string
}

// Offer asks a server for its endpoints, without a session. timeout applies to each request. A server that refuses to respond without
// security returns ReasonSecurityModeRejected or ReasonClientCertificateRejected.
func (d *Driver) Offer(ctx context.Context, endpoint string, timeout time.Duration) (offer Offer, err error) {
	config, hostPort, err := Config{Endpoint: endpoint, SecurityPolicy: PolicyNone, Timeout: timeout}.normalize()
	if err != nil {
		return offer, err
	}
	defer func() {
		if p := recover(); p != nil {
			err = &driver.Error{Reason: driver.ReasonProtocolError, Err: fmt.Errorf("asking %s for its endpoints: %v", hostPort, p)}
		}
	}()
	o := opener{driver: d, config: config, hostPort: hostPort, dial: d.dial}
	endpoints, err := o.endpoints(ctx, security{policy: PolicyNone, mode: ModeNone})
	if err != nil {
		return offer, err
	}
	if len(endpoints) > 0 {
		offer.Application = printable(textOf(endpoints[len(endpoints)-1].Server.ApplicationName.Text))
	}
	offer.Security = securities(endpoints)
	return offer, nil
}
