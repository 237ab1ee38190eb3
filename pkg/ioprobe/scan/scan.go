// Package scan looks once for field devices at declared addresses and ports (requirement F-08). It reads only identities and lists of
// SunSpec models. From a Modbus unit it first reads one register, because many units do not know the identity request, and some
// never respond to it.
package scan

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"sync"

	"github.com/go-logr/logr"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/util/ranges"
)

// Scan is one run through the declared addresses.
type Scan struct {
	hosts       []host
	parallelism int
	dial        protocol.Dial

	mu      sync.Mutex
	tried   int32
	message string
	// found has the devices of each host.
	found [][]v1alpha1.FoundDevice
}

// host is an address with the endpoints to try.
type host struct {
	address   netip.Addr
	protocols []v1alpha1.ScanProtocol
}

func (h host) endpoint(port v1alpha1.ScanProtocol) string {
	return net.JoinHostPort(h.address.String(), strconv.Itoa(int(*port.Port)))
}

// New returns a scan that has not begun. It will not connect to the endpoints in use (host:port). The defaults of spec must be set.
func New(spec *v1alpha1.DeviceScanSpec, inUse []string, dial protocol.Dial) (*Scan, error) {
	set, err := ranges.Parse(spec.Addresses, spec.Cidrs)
	if err != nil {
		return nil, err
	}
	excluded := sets.New(inUse...)
	var hosts []host
	for _, address := range set.Candidates() {
		h := host{address: address}
		for _, port := range spec.Protocols {
			if !excluded.Has(h.endpoint(port)) {
				h.protocols = append(h.protocols, port)
			}
		}
		if len(h.protocols) > 0 {
			hosts = append(hosts, h)
		}
	}
	return &Scan{hosts: hosts, parallelism: int(*spec.Parallelism), dial: dial, found: make([][]v1alpha1.FoundDevice, len(hosts))}, nil
}

// Run tries all addresses, until ctx ends. It tries the ports of one address one after the other.
func (s *Scan) Run(ctx context.Context) {
	next := make(chan int)
	var running sync.WaitGroup
	for range min(s.parallelism, len(s.hosts)) {
		running.Go(func() {
			for i := range next {
				s.try(ctx, i)
			}
		})
	}
	for i := range s.hosts {
		select {
		case next <- i:
		case <-ctx.Done():
		}
	}
	close(next)
	running.Wait()
}

// try tries all endpoints of a host.
func (s *Scan) try(ctx context.Context, i int) {
	for _, port := range s.hosts[i].protocols {
		network := protocol.Named(port.Protocol).Network
		if network == nil {
			continue
		}
		hostPort := s.hosts[i].endpoint(port)
		reportSlow := func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.message == "" {
				s.message = fmt.Sprintf("Each missing unit id at %s takes some seconds, because a gateway may wait for it", hostPort)
			}
		}
		found := network.Scan(ctx, protocol.ScanTarget{HostPort: hostPort, UnitIDs: port.UnitIDs, Dial: s.dial, ReportSlow: reportSlow})
		s.mu.Lock()
		s.found[i] = append(s.found[i], found...)
		s.mu.Unlock()
	}
	if ctx.Err() == nil {
		s.mu.Lock()
		s.tried++
		s.mu.Unlock()
	}
}

// State returns the progress.
func (s *Scan) State() probeapi.Scan {
	s.mu.Lock()
	defer s.mu.Unlock()
	devices := slices.Concat(s.found...)
	return probeapi.Scan{
		Tried: s.tried, Done: int(s.tried) == len(s.hosts), Message: s.message, Devices: devices[:min(len(devices), probeapi.MaxFound)],
	}
}

// Handler serves the progress. It must only be reachable over TLS with wire.ServerConfig.
func (s *Scan) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+probeapi.ScanPath, func(w http.ResponseWriter, _ *http.Request) {
		// Do not log a failed response, because the client asks again.
		wire.Respond(w, logr.Discard(), s.State(), nil)
	})
	return mux
}
