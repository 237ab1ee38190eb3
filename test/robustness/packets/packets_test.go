//go:build extended

// Package packets tests with real processes that Units ride through gaps in which the network drops all packets. The kernel doubles the
// time between its retransmissions, so a connection stalls for longer than the gap.
package packets

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/localcluster"
	"github.com/fieldplane/fieldplane/test/robustness"
	"github.com/fieldplane/fieldplane/test/robustness/checker"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/history"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

var (
	gap  = flag.Duration("gap", 4*time.Second, "the length of each gap")
	gaps = flag.Int("gaps", 2, "the number of gaps for each protocol")
)

// slack is the time for the store and the watches of a busy machine.
const slack = 10 * time.Second

var (
	env *harness.Env
	// network has the pods of the only node. The devices are outside.
	network *harness.Network
)

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	var err error
	network, err = harness.NewNetwork(0)
	defer network.Remove()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	nodes := []localcluster.Node{{Name: "node-1", Network: &network.Network}}
	return harness.Run(m, harness.Options{Nodes: nodes}, func(started *harness.Env) { env = started })
}

func TestDroppedPacketsStopNothing(t *testing.T) {
	for _, protocol := range devices.Protocols() {
		// With -count, each run needs new wires.
		wire := fmt.Sprint(protocol, time.Now().UnixNano())
		prefix, err := network.Connect(wire)
		require.NoError(t, err)
		t.Run(string(protocol), func(t *testing.T) {
			t.Parallel()
			requirePacketLoss(t, prefix, wire)
			day := scenario.Gaps(devices.Options{Protocol: protocol, Host: prefix + "1"}, *gaps, *gap)
			h, err := robustness.Run(t.Context(), form{t: t, wire: wire}, day)
			require.NoError(t, err)
			assert.Len(t, h.Commands, 1, "START")
			assert.Len(t, h.Disturbances, *gaps)
			for _, violation := range checker.CheckOrdinary(h, slack) {
				t.Error(robustness.Failure{Scenario: day, History: h, Violation: violation})
			}
		})
	}
}

// requirePacketLoss checks that a wire can drop packets. Otherwise the node would refuse a connection to a closed port.
func requirePacketLoss(t *testing.T, prefix, wire string) {
	require.NoError(t, network.Drop(wire))
	_, err := net.DialTimeout("tcp", prefix+"2:1", time.Second)
	require.True(t, os.IsTimeout(err), "%v", err)
	require.NoError(t, network.Deliver(wire))
}

// form is the part of the cluster that one device uses. It implements robustness.Form.
type form struct {
	t    *testing.T
	wire string
}

func (f form) Namespace(context.Context, string) (string, error) { return env.Namespace(f.t), nil }
func (f form) Client(history.User) versioned.Interface           { return env.Admin(f.t) }
func (f form) Network() *testnet.Network                         { return nil }

func (f form) Disturb(_ context.Context, d history.Disturbance) (end func(), err error) {
	if d.Kind != history.Unplugged {
		return nil, fmt.Errorf("this form cannot cause this: %s", d)
	}
	return func() { assert.NoError(f.t, network.Deliver(f.wire)) }, network.Drop(f.wire)
}
