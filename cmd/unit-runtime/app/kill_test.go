package app

import (
	"bytes"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/ioprobe/probetest"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// childVariable makes the test binary run the program.
const childVariable = "UNIT_RUNTIME_TEST_CHILD"

func TestMain(m *testing.M) {
	if os.Getenv(childVariable) == "" {
		os.Exit(m.Run())
	}
	if err := NewCommand().Execute(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// child is the program in its own process, which can be killed.
type child struct {
	program
	process *exec.Cmd
	log     bytes.Buffer
}

func startChild(t *testing.T, config string) *child {
	t.Helper()
	c := &child{program: program{ca: probetest.NewAuthority(t), dir: t.TempDir()}}
	pair := c.ca.Namespace(t, namespace)
	c.ca.Write(t, c.dir, pair)
	c.configure(t, config)
	c.controllers = wire.HTTPClient(namespace, c.ca.Controllers(t), (&net.Dialer{}).DialContext, wire.HTTPOptions{})
	c.sameNamespace = wire.HTTPClient(namespace, c.ca.Credentials(t, pair), (&net.Dialer{}).DialContext, wire.HTTPOptions{})
	c.boot(t)
	t.Cleanup(func() {
		c.kill9(t)
		if t.Failed() {
			t.Log(c.log.String())
		}
	})
	return c
}

func (c *child) boot(t *testing.T) {
	t.Helper()
	c.address = freeAddress(t)
	c.health = freeAddress(t)
	c.process = exec.Command(os.Args[0], "--config="+filepath.Join(c.dir, "config.json"), "--tls-dir="+c.dir, "--namespace="+namespace,
		"--listen="+c.address, "--health-listen="+c.health, "--state-file="+filepath.Join(c.dir, "state.json"))
	c.process.Env = append(os.Environ(), childVariable+"=1")
	c.process.Stderr = &c.log
	require.NoError(t, c.process.Start())
	c.waitForStart(t)
}

func (c *child) kill9(t *testing.T) {
	t.Helper()
	if c.process == nil {
		return
	}
	_ = c.process.Process.Kill()
	_ = c.process.Wait()
	c.process = nil
}

// Req: P-16b (kill -9 after the desired state is stored and before the device is written: the runtime holds again, without a server)
func TestHoldSurvivesKill(t *testing.T) {
	t.Parallel()
	plc := newDevice(t)
	c := startChild(t, configFile(plc.Endpoint(), speed))
	c.putDesired(t, runningAsFound())
	patiently.For(t, "read", func() bool { return c.tags(t)["stirrer/speed"].Status.Good() })

	// The device is unresponsive, so nothing is written before the kill.
	plc.Blackhole(true)
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		data := strings.NewReader(`{"uid":"unit-1","revision":2,"state":"Holding","episode":"e"}`)
		request, _ := http.NewRequest("PUT", "https://"+c.address+runtimeapi.UnitPath, data)
		if response, err := c.controllers.Do(request); err == nil {
			_ = response.Body.Close()
		}
	}()
	patiently.For(t, "stored", func() bool {
		state, _ := os.ReadFile(filepath.Join(c.dir, "state.json"))
		return strings.Contains(string(state), "Holding")
	})
	c.kill9(t)
	<-sent
	plc.Blackhole(false)
	plc.Unit(1).SetHolding(1, 99)

	c.boot(t)
	patiently.For(t, "written", func() bool { return plc.Unit(1).Holding(1) == 0 })
	reported := c.reportedState(t)
	require.NotNil(t, reported.Desired, "before a new desired state")
	assert.EqualValues(t, 2, reported.Desired.Revision, "before a new desired state")
	assert.False(t, reported.Applied, "before a new desired state")
	assert.True(t, c.putDesired(t, runtimeapi.DesiredState{Revision: 2, State: isa88.Holding, Episode: "e"}).Applied)
}

// Req: P-16b (the runtime holds the Unit after it lost the server and the device, also after a kill)
func TestLocalDecisionSurvivesKill(t *testing.T) {
	t.Parallel()
	plc := newDevice(t)
	other := newDevice(t)
	both := strings.Replace(configFile(plc.Endpoint(), temperature, strings.Replace(speed, `"ioModule":"io"`, `"ioModule":"drive"`, 1)),
		`"modules":[`,
		fmt.Sprintf(`"modules":[{"name":"drive","uid":"drive-1","generation":1,"spec":{"protocol":"modbus","modbus":{"endpoint":%q}}},`,
			other.Endpoint()), 1)
	c := startChild(t, both)
	sentAt := time.Now()
	c.putDesired(t, runningAsFound())
	patiently.For(t, "read", func() bool { return c.tags(t)["tank/temperature"].Status.Good() })
	plc.Stop()
	patiently.For(t, "lost", func() bool {
		for _, m := range c.reportedState(t).Modules {
			if m.Name == "io" && m.Known && !m.Connected {
				return true
			}
		}
		return false
	})
	if held := c.reportedState(t).LocalDecision != nil || other.Unit(1).Holding(1) != 7; held {
		require.GreaterOrEqual(t, time.Since(sentAt), runtimeapi.ContactTimeout,
			"the Unit is held, want no hold after only some seconds without the server")
	}
	patiently.For(t, "held", func() bool { return c.reportedState(t).LocalDecision != nil && other.Unit(1).Holding(1) == 0 })
	decision := c.reportedState(t).LocalDecision

	c.kill9(t)
	other.Unit(1).SetHolding(1, 99)
	c.boot(t)
	patiently.For(t, "held again", func() bool { return other.Unit(1).Holding(1) == 0 })
	now := c.reportedState(t).LocalDecision
	require.NotNil(t, now)
	assert.Equal(t, decision.ID, now.ID)
	require.Len(t, now.Causes, 1)
	assert.Equal(t, "io", now.Causes[0].Object)
	reported := c.putDesired(t, runtimeapi.DesiredState{Revision: 2, State: isa88.Holding, Episode: "e", AcknowledgedDecision: decision.ID})
	assert.Nil(t, reported.LocalDecision, "want none after the acknowledgement")
}

// Req: P-14
func TestReloadsAndLossesLeakNoGoroutinesOrConnections(t *testing.T) {
	plc := newDevice(t)
	configs := []string{
		configFile(plc.Endpoint(), temperature, speed),
		strings.Replace(configFile(plc.Endpoint(), valve), `"endpoint"`, `"unitID":1,"closeAfterPoll":true,"endpoint"`, 1),
		strings.Replace(configFile(plc.Endpoint(), valve, speed), `"uid":"io-1"`, `"uid":"io-2"`, 1),
		configFile(plc.Endpoint()),
	}
	p := start(t, configs[0])
	patiently.For(t, "read", func() bool { return p.tags(t)["tank/temperature"].Status.Good() })
	before := runtime.NumGoroutine()
	for i := range 40 {
		p.configure(t, configs[i%len(configs)])
		if i%5 == 0 {
			plc.Reset()
		}
		time.Sleep(20 * time.Millisecond)
	}
	p.configure(t, configs[0])
	patiently.For(t, "read", func() bool { return p.tags(t)["tank/temperature"].Status.Good() })
	patiently.For(t, "without extra goroutines", func() bool { return runtime.NumGoroutine() <= before+3 })
	assert.LessOrEqual(t, plc.Open(), 1, "want at most 1")
	p.stop(t)
	patiently.For(t, "without connections", func() bool { return plc.Open() == 0 })
}
