package ioprobe

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

var gatewaySeeds = flag.Uint64("gateways", 40, "number of generated gateways with a steady fault")

// slowGateway describes a Modbus gateway whose first units have a steady fault.
type slowGateway struct {
	framing         string
	units, faulty   int
	timeout, period time.Duration
	// After delay, the gateway sends the exception for a faulty unit. With exception 0, it sends the unit's own reply.
	delay     time.Duration
	exception byte
	// startsFaulty is false if all units are Online before the fault.
	startsFaulty bool
}

func generateGateway(seed uint64) slowGateway {
	r := rand.New(rand.NewPCG(seed, 0))
	g := slowGateway{
		framing:      []string{"TCP", "RTU"}[r.IntN(2)],
		units:        []int{1, 1, 2, 4}[r.IntN(4)],
		timeout:      []time.Duration{500 * time.Millisecond, time.Second, time.Second, 2 * time.Second}[r.IntN(4)],
		period:       []time.Duration{500 * time.Millisecond, time.Second, time.Second, 5 * time.Second}[r.IntN(4)],
		exception:    []byte{0, 10, 11}[r.IntN(3)],
		delay:        time.Duration(r.IntN(5000))*time.Millisecond + time.Microsecond,
		startsFaulty: r.IntN(2) == 0,
	}
	g.faulty = 1 + r.IntN(g.units)
	if g.exception == 0 {
		g.delay = max(g.delay, g.timeout*11/10)
	}
	return g
}

// start starts the gateway and its probe. The fault lasts while active is true.
func (g slowGateway) start(t *testing.T, active *atomic.Bool) (*Probe, *modbustest.Device) {
	var network testnet.Network
	gateway := modbustest.New("127.0.0.1:0")
	if g.framing == "RTU" {
		gateway.SpeakRTU()
	}
	gateway.Bus(10*time.Millisecond, 0)
	require.NoError(t, gateway.StartIn(&network))
	var entries []string
	for i := range g.units {
		gateway.Unit(byte(i+1)).SetHolding(0, 1).Intercept(func(request []byte, execute func() []byte) []byte {
			if i >= g.faulty || !active.Load() {
				return execute()
			}
			time.Sleep(g.delay)
			if g.exception == 0 {
				return execute()
			}
			return []byte{request[0] | 0x80, g.exception}
		})
		entries = append(entries, fmt.Sprintf(`{"name":"unit-%[1]d","uid":"uid-%[1]d","spec":{"protocol":"modbus",`+
			`"modbus":{"endpoint":%[2]q,"unitID":%[1]d,"framing":%[3]q},"probe":{"timeout":%[4]q,"period":%[5]q}}}`,
			i+1, gateway.Endpoint(), g.framing, g.timeout, g.period))
	}
	drivers := device.NewDrivers(device.DialAll(network.Dial), driver.NewConnectLimit(20), "", 1)
	p := New(Options{Open: drivers.Open, Clock: clock.RealClock{}, BootID: "boot", Log: logr.Discard(), Registry: prometheus.NewRegistry()})
	config, err := ParseConfig([]byte(`{"modules":[` + strings.Join(entries, ",") + `]}`))
	require.NoError(t, err)
	p.Apply(config)
	t.Cleanup(func() {
		p.Stop()
		active.Store(false)
		time.Sleep(time.Hour)
		gateway.Stop()
	})
	return p, gateway
}

// shownState returns what users see of an IOModule.
func shownState(m probeapi.ModuleState) string {
	switch {
	case !m.Found || m.Stale:
		return "Unknown"
	case m.Connected:
		return "Online"
	}
	return fmt.Sprintf("Fault, %s: %s", m.Reason, m.Message)
}

// statesDuring returns the states that each IOModule goes through.
func statesDuring(p *Probe, duration time.Duration) map[int][]string {
	states := map[int][]string{}
	for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		for i, m := range p.List().Modules {
			if seen := states[i]; len(seen) == 0 || seen[len(seen)-1] != shownState(m) {
				states[i] = append(seen, shownState(m))
			}
		}
	}
	return states
}

// Req: F-04, F-12
//
//test:extended
func TestSteadyFaultHasOneStateAndMessage(t *testing.T) {
	var gateways []slowGateway
	for delay := 1200 * time.Millisecond; delay <= 3*time.Second; delay += 300 * time.Millisecond {
		gateways = append(gateways, slowGateway{
			framing: "TCP", units: 1, faulty: 1, timeout: time.Second, period: time.Second, delay: delay, exception: 11,
		})
	}
	for _, framing := range []string{"TCP", "RTU"} {
		for faulty := 2; faulty < 4; faulty++ {
			gateways = append(gateways, slowGateway{
				framing: framing, units: 4, faulty: faulty, timeout: time.Second, period: time.Second, delay: 3501 * time.Millisecond,
				exception: 11,
			})
		}
	}
	for seed := range *gatewaySeeds {
		gateways = append(gateways, generateGateway(seed))
	}
	for _, g := range gateways {
		t.Run(g.String(), func(t *testing.T) { synctest.Test(t, g.test) })
	}
}

func (g slowGateway) test(t *testing.T) {
	var active atomic.Bool
	active.Store(g.startsFaulty)
	p, _ := g.start(t, &active)
	time.Sleep(30 * time.Second)
	active.Store(true)
	// If the timeout is too short for the gateway, the checks during the fault time fill its queue for minutes.
	time.Sleep(10 * time.Minute)
	for i, states := range statesDuring(p, 4*time.Minute) {
		want := "^Online$"
		if i < g.faulty {
			// A gateway with a long queue may need minutes until one of its exceptions comes. That explains the timeouts.
			want = `^(Fault, Timeout: [^|]*|(Fault, Timeout: [^|]*\| )?Fault, UnitNotResponding: [^|]*)$`
		}
		assert.Regexp(t, want, strings.Join(states[:min(4, len(states))], " | "), "unit %d", i+1)
	}
	active.Store(false)
	time.Sleep(2 * time.Minute)
	for i, states := range statesDuring(p, 10*time.Second) {
		assert.Equal(t, []string{"Online"}, states, "unit %d after the repair", i+1)
	}
}

// Req: F-12
func TestEachUnitOfUnresponsiveLineIsAsked(t *testing.T) {
	for _, framing := range []string{"TCP", "RTU"} {
		for back := range 8 {
			synctest.Test(t, func(t *testing.T) {
				var active atomic.Bool
				p, gateway := slowGateway{framing: framing, units: 8, timeout: time.Second, period: time.Second}.start(t, &active)
				for i := range 8 {
					gateway.Unit(byte(i + 1)).Unresponsive(true)
				}
				time.Sleep(time.Minute)
				gateway.Unit(byte(back + 1)).Unresponsive(false)
				time.Sleep(time.Minute)
				assert.Equal(t, "Online", shownState(p.List().Modules[back]), "%s, unit %d", framing, back+1)
			})
		}
	}
}

func (g slowGateway) String() string {
	return fmt.Sprintf("%s, %d of %d faulty, exception %d after %s, timeout %s, period %s, from the start: %t",
		g.framing, g.faulty, g.units, g.exception, g.delay, g.timeout, g.period, g.startsFaulty)
}
