package protocol

import (
	"context"
	"net"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// scanTimeout limits a connect and each request of a scan.
const scanTimeout = time.Second

// ScanTarget is a host and port that a scan tries.
type ScanTarget struct {
	HostPort string
	// UnitIDs are the unit ids to try, such as "1-32".
	UnitIDs string
	Dial    Dial
	// ReportSlow is called if a gateway waits for missing units.
	ReportSlow func()
}

// connect is Dial with the time limit of a scan.
func (t ScanTarget) connect(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, scanTimeout)
	defer cancel()
	return t.Dial(ctx, network, address)
}

// identityOf returns nil for an empty identity.
func identityOf(identity driver.Identity) *v1alpha1.DeviceIdentity {
	if identity == (driver.Identity{}) {
		return nil
	}
	return &v1alpha1.DeviceIdentity{
		Vendor: identity.Vendor, Product: identity.Product, Serial: identity.Serial, Revision: identity.Revision,
	}
}
