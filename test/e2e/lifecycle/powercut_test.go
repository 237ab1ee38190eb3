//go:build extended

package lifecycle

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// The server, the machines and the devices return in a random order. The host cluster's API stays up. The test is not parallel, because
// all tests share the server.
//
// Req: A-06, S-11
func TestPowerCutStartsNoUnit(t *testing.T) {
	const (
		running = "line-1"
		held    = "line-2"
		idle    = "line-3"
	)
	s := newSite(t, newTalos, "control", "worker")
	s.runUnits(s.anyNode(), s.anyNode(), s.anyNode())
	s.command(held, physical.CommandHold)
	s.command(idle, physical.CommandStop)
	s.waitForUnit(idle, physical.UnitStopped)
	s.command(idle, physical.CommandReset)
	s.waitForUnit(idle, physical.UnitIdle)
	s.waitForUnit(held, physical.UnitHeld)

	env.Installation.Kill()
	powerOn := map[string]func() error{"the server": func() error { return env.Installation.StartServer(t.Context()) }}
	for name, node := range s.nodes {
		node.PowerOff()
		powerOn[name] = node.PowerCycle
	}
	recorded := map[string]int{}
	for name, device := range s.devices {
		device.PowerOff()
		device.Set(0, 0)
		recorded[name] = len(device.Record())
		powerOn[name] = device.PowerOn
	}
	for name, on := range powerOn {
		time.Sleep(rand.N(2 * time.Second))
		s.Log(name, "returns")
		require.NoError(s, on())
	}

	require.NoError(s, env.Installation.WaitAvailable(s.Context()))
	for _, name := range s.names() {
		s.expectNewProcesses(name)
		s.waitForReady(name)
	}
	s.waitForUnit(running, physical.UnitHeld)
	s.waitForUnit(held, physical.UnitHeld)
	s.waitForUnit(idle, physical.UnitIdle)
	for name, device := range s.devices {
		for _, entry := range device.Record()[recorded[name]:] {
			assert.Zero(s, entry.Value, "the output of %s at %s", name, entry.At)
		}
	}

	for _, name := range []string{running, held} {
		s.command(name, physical.CommandRestart)
		s.waitForUnit(name, physical.UnitRunning)
	}
}
