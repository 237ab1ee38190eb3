package talosnode

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	timeapi "github.com/siderolabs/talos/pkg/machinery/api/time"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	timeresource "github.com/siderolabs/talos/pkg/machinery/resources/time"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// largeJump is the correction of the clock from which Talos counts a new epoch.
const largeJump = 15 * time.Minute

// clock is the synchronisation of the time in one boot.
type clock struct {
	// answered is true if a time server has responded. Talos does not notice if it stops.
	answered bool
	disabled bool
	// givesUpAt is zero unless the configuration limits the wait for a time server. gaveUp is true after that time.
	givesUpAt time.Time
	gaveUp    bool
	epoch     int
}

// synced reports whether Talos treats the time as right.
func (c clock) synced() bool { return c.answered || c.disabled || c.gaveUp }

// SetClock makes the node's clock differ from the true time. It stays so, also across boots, until the node reaches a time server.
// With an offset of years, the node and its clients refuse each other's certificates.
func (n *Node) SetClock(offset time.Duration) error {
	n.clockOffset.Store(int64(offset))

	return n.updateState()
}

// localTime returns the time on the node's clock.
func (n *Node) localTime() time.Time { return time.Now().Add(time.Duration(n.clockOffset.Load())) }

func (n *Node) advanceClockLocked() {
	c := &n.system.clock
	c.disabled = false

	var limit time.Duration

	if n.active.Provider != nil && n.active.NetworkTimeSyncConfig() != nil {
		c.disabled = n.active.NetworkTimeSyncConfig().Disabled()
		limit = n.active.NetworkTimeSyncConfig().BootTimeout()
	}

	if c.disabled {
		c.answered = false
	} else if slices.ContainsFunc(n.timeServersLocked(), n.timeServerRespondsLocked) {
		c.answered = true

		if time.Duration(n.clockOffset.Swap(0)).Abs() > largeJump {
			c.epoch++
		}
	}

	if c.synced() || limit == 0 || n.stage != StageRunning {
		return
	}

	if c.givesUpAt.IsZero() {
		c.givesUpAt = n.wakeAfterLocked(limit)
	}

	c.gaveUp = n.reachedLocked(c.givesUpAt)
}

func (n *Node) timeServersLocked() []string {
	if n.active.Provider != nil && n.active.NetworkTimeSyncConfig() != nil {
		if servers := n.active.NetworkTimeSyncConfig().Servers(); len(servers) > 0 {
			return servers
		}
	}

	return []string{constants.DefaultNTPServer}
}

// timeServerRespondsLocked reports whether a time server responds. The node itself is none.
func (n *Node) timeServerRespondsLocked(server string) bool {
	return n.fault != FaultNoTime && server != "127.0.0.1"
}

func (n *Node) clockResourcesLocked() []resource.Resource {
	c := n.system.clock

	status := timeresource.NewStatus()
	*status.TypedSpec() = timeresource.StatusSpec{Synced: c.synced(), SyncDisabled: c.disabled, Epoch: c.epoch}

	servers := network.NewTimeServerStatus(network.NamespaceName, network.TimeServerID)
	servers.TypedSpec().NTPServers = n.timeServersLocked()

	return []resource.Resource{status, servers}
}

type timeAPI struct {
	timeapi.UnimplementedTimeServiceServer

	node *Node
}

// Time asks the first time server. If that fails, it does not return the node's own time either.
func (a *timeAPI) Time(context.Context, *emptypb.Empty) (*timeapi.TimeResponse, error) {
	n := a.node

	n.mu.Lock()
	defer n.mu.Unlock()

	server := n.timeServersLocked()[0]
	if !n.timeServerRespondsLocked(server) {
		return nil, fmt.Errorf("error querying NTP server %q: i/o timeout", server)
	}

	answer := &timeapi.Time{Server: server, Localtime: timestamppb.New(n.localTime()), Remotetime: timestamppb.Now()}

	return &timeapi.TimeResponse{Messages: []*timeapi.Time{answer}}, nil
}
