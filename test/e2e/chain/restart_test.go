//go:build extended

package chain

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// These tests stop the server, so they do not run in parallel.

// Req: A-06, T-12, T-15
func TestKilledServerSendsNoSecondConfiguration(t *testing.T) {
	// The node is slow, so that the test can kill the server between two calls. It still responds within the limits.
	node, err := talosnode.Start(talosnode.Options{
		Name:     "control",
		Address:  "127.0.76.2:50000",
		Hardware: uniqueHardware(76<<8 + 1),
		Trustd:   &talosnode.Trustd{},
		Slow:     1500 * time.Millisecond,
	})
	require.NoError(t, err)
	t.Cleanup(node.Close)
	proxy := newProxy(t, "127.0.76.1:50000", node.Address())
	c := newCell(t, addresses("127.0.76.1")).withBundle(t, secretsBundle())
	name := c.waitForPending(t, node).Name

	require.NoError(t, node.Inject(talosnode.FaultSlow))
	c.approve(t, node, v1alpha1.RoleControlPlane, "--fingerprint", node.Fingerprint())
	kubekit.WatchUntil(t, configureLimit, name, c.machines.Watch, func(m *v1alpha1.TalosMachine) string {
		switch sent := m.Status.Configuration; {
		case sent == nil || sent.IntendedAt == nil:
			return "no intent is recorded"
		case sent.AppliedAt != nil:
			t.Fatal("the window was missed: the outcome is recorded")
		case m.Status.Phase != v1alpha1.MachineConfiguring:
			return fmt.Sprintf("phase is %q", m.Status.Phase)
		}
		return ""
	})
	// The machine accepts the configuration, but its response does not arrive.
	proxy.delayResponses()
	harness.Within(configureLimit).Until(t, func() string {
		if len(node.Configurations()) == 0 {
			return "nothing was sent"
		}
		return ""
	})
	env.Installation.Kill()
	require.NoError(t, node.Heal())
	proxy.release()
	require.NoError(t, env.Installation.StartServer(t.Context()))
	require.NoError(t, env.Installation.WaitAvailable(t.Context()))

	m := c.waitForConfigured(t, name, "True Applied")
	assert.NotNil(t, m.Status.Configuration.AppliedAt)
	// The machine can end its installation before the server returns.
	assert.Contains(t, []v1alpha1.MachinePhase{v1alpha1.MachineInstalling, v1alpha1.MachineRunning}, m.Status.Phase)
	waitForStage(t, node, talosnode.StageRunning)
	expectOneConfiguration(t, node, v1alpha1.RoleControlPlane)
}

// proxy forwards connections. It can hold back the responses.
type proxy struct {
	mu   sync.Mutex
	held chan struct{}
}

// newProxy forwards connections from one address to another until the test ends.
func newProxy(t *testing.T, at, to string) *proxy {
	t.Helper()
	listener, err := net.Listen("tcp4", at)
	require.NoError(t, err)
	l := &proxy{held: make(chan struct{})}
	close(l.held)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { l.connect(ctx, near, to) })
		}
	})
	t.Cleanup(func() {
		cancel()
		_ = listener.Close()
		running.Wait()
	})
	return l
}

func (l *proxy) connect(ctx context.Context, near net.Conn, to string) {
	defer near.Close()
	far, err := (&net.Dialer{}).DialContext(ctx, "tcp4", to)
	if err != nil {
		return
	}
	defer far.Close()
	defer context.AfterFunc(ctx, func() {
		_ = near.Close()
		_ = far.Close()
	})()
	var asking sync.WaitGroup
	asking.Go(func() {
		_, _ = io.Copy(far, near)
		_ = far.Close()
	})
	buffer := make([]byte, 32<<10)
	for {
		n, err := far.Read(buffer)
		if err != nil {
			break
		}
		l.mu.Lock()
		held := l.held
		l.mu.Unlock()
		select {
		case <-held:
		case <-ctx.Done():
		}
		if _, err := near.Write(buffer[:n]); err != nil {
			break
		}
	}
	_ = near.Close()
	asking.Wait()
}

func (l *proxy) delayResponses() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held = make(chan struct{})
}

func (l *proxy) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.held)
}

// Req: P-06, P-07, A-02, A-06
func TestServerRestartKeepsModuleStates(t *testing.T) {
	s := newSite(t)
	well := newDevice(t, 1)
	dead := newDevice(t, 1)
	s.addModule(t, "well", well, 1)
	s.addModule(t, "dead", dead, 1)
	s.waitForOnline(t, firstLimit, "well")
	s.waitForOnline(t, firstLimit, "dead")
	dead.fault(t, "closed")
	s.waitForState(t, faultLimit, "dead", physical.ModuleFault, "Refused")
	pod := s.waitForProbe(t, probeName)
	connections := well.Accepted()

	env.Installation.Kill()
	require.NoError(t, env.Installation.StartServer(t.Context()))
	require.NoError(t, env.Installation.WaitAvailable(t.Context()))
	wellStates := s.recordStates(t, "well")
	deadStates := s.recordStates(t, "dead")

	// A change after the restart shows that the server receives the probe's results again.
	dead.heal(t)
	s.waitForOnline(t, onlineLimit, "dead")
	well.fault(t, "closed")
	s.waitForState(t, faultLimit, "well", physical.ModuleFault, "Refused")
	wellStates.expectLines(t, "Online Connected", "Fault Refused")
	deadStates.expectLines(t, "Fault Refused", "Online Connected")
	assert.Equal(t, pod.UID, podOf(t, s.name, probeName).UID, "the probe was recreated, or connected again")
	assert.Equal(t, connections, well.Accepted(), "the probe was recreated, or connected again")
}
