package devicescan

import (
	"net"
	"slices"
	"strconv"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/util/ranges"
)

// releaseTime is how long before its return to service a device counts as in use again. A running scan needs time to release it.
const releaseTime = 30 * time.Second

// inUse returns the endpoints (host:port) of a scan that IOModules use, sorted. A scan must not query them: the device may accept only one
// connection, and a gateway that waits for a missing unit cannot poll the others. IOModules that are out of service do not count.
func inUse(scan *v1alpha1.DeviceScanSpec, modules []*v1alpha1.IOModule, now time.Time) ([]string, error) {
	declared, err := ranges.Parse(scan.Addresses, scan.Cidrs)
	if err != nil {
		return nil, err
	}
	ports := sets.New[string]()
	for _, entry := range scan.Protocols {
		ports.Insert(strconv.Itoa(int(*entry.Port)))
	}
	var endpoints []string
	for _, module := range modules {
		hostPort, _ := protocol.Connection(&module.Spec)
		host, port, err := net.SplitHostPort(hostPort)
		if err != nil {
			continue
		}
		inScan := ports.Has(port) && declared.Contains(host)
		if inScan && module.OutOfServiceAt(now.Add(releaseTime)) == nil {
			endpoints = append(endpoints, hostPort)
		}
	}
	slices.Sort(endpoints)
	return slices.Compact(endpoints), nil
}
