package app

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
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
	"github.com/fieldplane/fieldplane/pkg/ioprobe"
	"github.com/fieldplane/fieldplane/pkg/ioprobe/probetest"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/pod"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

const namespace = "site-a"

// program is the real binary on loopback.
type program struct {
	ca                         *probetest.Authority
	dir, address, health       string
	controllers, sameNamespace *http.Client
	kill                       func()
	ended                      chan error
}

func freeAddress(t *testing.T) string {
	t.Helper()
	address, release, err := testnet.Reserve()
	require.NoError(t, err)
	t.Cleanup(release)
	return address
}

func start(t *testing.T, config string) *program {
	t.Helper()
	return startAs(t, probetest.NewAuthority(t), config)
}

func startAs(t *testing.T, ca *probetest.Authority, config string) *program {
	t.Helper()
	p := &program{ca: ca, dir: t.TempDir()}
	pair := p.ca.Namespace(t, namespace)
	p.ca.Write(t, p.dir, pair)
	p.configure(t, config)
	p.controllers = wire.HTTPClient(namespace, p.ca.Controllers(t), (&net.Dialer{}).DialContext, wire.HTTPOptions{})
	p.sameNamespace = wire.HTTPClient(namespace, p.ca.Credentials(t, pair), (&net.Dialer{}).DialContext, wire.HTTPOptions{})
	p.run(t)
	t.Cleanup(func() { p.stop(t) })
	return p
}

func (p *program) run(t *testing.T) {
	t.Helper()
	p.address = freeAddress(t)
	p.health = freeAddress(t)
	p.ended = make(chan error, 1)
	ctx, cancel := context.WithCancel(context.Background())
	p.kill = cancel
	o := &Options{
		Flags: pod.Flags{
			Config: filepath.Join(p.dir, "config.json"), TLSDir: p.dir, Namespace: namespace, Listen: p.address, HealthListen: p.health,
		},
		StateFile: filepath.Join(p.dir, "state.json"),
	}
	require.NoError(t, o.Validate())
	go func(ended chan error) { ended <- Run(ctx, o, logr.Discard()) }(p.ended)
	p.waitForStart(t)
}

// waitForStart waits until the program accepts desired states.
func (p *program) waitForStart(t *testing.T) {
	t.Helper()
	patiently.For(t, "alive", func() bool {
		response, err := http.Get("http://" + p.health + "/livez")
		if err != nil {
			return false
		}
		_ = response.Body.Close()
		return response.StatusCode == http.StatusOK
	})
	patiently.For(t, "configured", func() bool { return p.reportedState(t).Runtime.UID != "" })
}

func (p *program) stop(t *testing.T) {
	t.Helper()
	p.kill()
	assert.NoError(t, testkit.Receive(t, time.Minute, p.ended, "the end of the program"))
	p.ended <- nil
}

var patiently = testkit.Within(time.Minute).Every(10 * time.Millisecond)

// configure replaces the config file atomically, as the kubelet does.
func (p *program) configure(t *testing.T, config string) {
	t.Helper()
	path := filepath.Join(p.dir, "config.json")
	require.NoError(t, os.WriteFile(path+".new", []byte(config), 0o600))
	require.NoError(t, os.Rename(path+".new", path))
}

// do sends a request, decodes the response and returns its status.
func (p *program) do(t *testing.T, client *http.Client, method, path string, body, into any) int {
	t.Helper()
	data, err := json.Marshal(body)
	require.NoError(t, err)
	request, err := http.NewRequestWithContext(t.Context(), method, "https://"+p.address+path, bytes.NewReader(data))
	require.NoError(t, err)
	response, err := client.Do(request)
	require.NoError(t, err)
	defer func() { _ = response.Body.Close() }()
	answer, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	if into != nil {
		require.NoError(t, json.Unmarshal(answer, into), "%s", answer)
	}
	return response.StatusCode
}

func (p *program) tags(t *testing.T) map[string]runtimeapi.TagValue {
	t.Helper()
	var list runtimeapi.TagList
	require.Equal(t, http.StatusOK, p.do(t, p.sameNamespace, "GET", runtimeapi.TagsPath, nil, &list), "tags")
	tags := map[string]runtimeapi.TagValue{}
	for _, v := range list.Tags {
		tags[v.ControlModule+"/"+v.Name] = v
	}
	return tags
}

func (p *program) putDesired(t *testing.T, d runtimeapi.DesiredState) (reported runtimeapi.ReportedState) {
	t.Helper()
	d.UID = "unit-1"
	d.LeaseStart = p.reportedState(t).Runtime.Uptime
	require.Equal(t, http.StatusOK, p.do(t, p.controllers, "PUT", runtimeapi.UnitPath, d, &reported), "desired state")
	return reported
}

func text(v runtimeapi.TagValue) string {
	if v.Value == nil {
		return "nothing"
	}
	return *v.Value
}

func newDevice(t *testing.T) *modbustest.Device {
	t.Helper()
	d := modbustest.New("127.0.0.1:0")
	d.Unit(1).SetHolding(0, 215).SetHolding(1, 7).SetCoil(0, true)
	require.NoError(t, d.Start())
	t.Cleanup(func() { _ = d.Close() })
	return d
}

// runningAsFound returns the first desired state of a run that has written the outputs of newDevice.
func runningAsFound() runtimeapi.DesiredState {
	return runtimeapi.DesiredState{Revision: 1, State: isa88.Running, Written: []runtimeapi.WrittenValue{
		{TagWrite: runtimeapi.TagWrite{TagKey: runtimeapi.ParseTagKey("stirrer/speed"), Value: "7"}},
		{TagWrite: runtimeapi.TagWrite{TagKey: runtimeapi.ParseTagKey("tank/valve"), Value: "true"}},
	}}
}

func configFile(endpoint string, tags ...string) string {
	return fmt.Sprintf(`{"unit":{"name":"mixer","uid":"unit-1","generation":1},"modules":[{"name":"io","uid":"io-1","generation":1,
		"spec":{"protocol":"modbus","probe":{"timeout":"10s"},"modbus":{"endpoint":%q}}}],"tags":[%s]}`, endpoint, strings.Join(tags, ","))
}

const (
	temperature = `{"controlModule":"tank","name":"temperature","ioModule":"io","address":"holding:0","dataType":"int16",` +
		`"period":"100ms","scaling":{"factor":0.1},"unit":"°C"}`
	speed = `{"controlModule":"stirrer","name":"speed","ioModule":"io","address":"holding:1","dataType":"uint16",` +
		`"access":"ReadWrite","period":"100ms","safeValue":"0"}`
	valve = `{"controlModule":"tank","name":"valve","ioModule":"io","address":"coil:0","dataType":"bool","access":"ReadWrite",` +
		`"period":"100ms","safeValue":"false"}`
)

// Req: P-14, P-15, P-16b
func TestRuntimeReadsWritesAndHolds(t *testing.T) {
	t.Parallel()
	plc := newDevice(t)
	p := start(t, configFile(plc.Endpoint(), temperature, speed, valve))
	patiently.For(t, "read", func() bool { v := p.tags(t)["tank/temperature"]; return v.Status.Good() && text(v) == "21.5" })
	v := p.tags(t)["tank/valve"]
	assert.Equal(t, "true", text(v))

	write := func(value string) (runtimeapi.WriteResponse, int) {
		var response runtimeapi.WriteResponse
		code := p.do(t, p.controllers, "PUT", runtimeapi.TagsPath, runtimeapi.WriteRequest{UID: "unit-1", Writes: []runtimeapi.TagWrite{
			{TagKey: runtimeapi.TagKey{ControlModule: "stirrer", Name: "speed"}, Value: value},
		}}, &response)
		return response, code
	}
	_, code := write("40")
	assert.Equal(t, http.StatusConflict, code, "write before the first desired state")
	assert.True(t, p.putDesired(t, runningAsFound()).Applied, "desired state Running")
	response, code := write("40")
	assert.Equal(t, http.StatusOK, code, "write")
	assert.True(t, response.Results[0].Done, "write")
	assert.EqualValues(t, 40, plc.Unit(1).Holding(1), "write")
	response, code = write("70000")
	assert.Equal(t, http.StatusOK, code, "write of a value that is too large")
	assert.False(t, response.Results[0].Done, "write of a value that is too large")
	assert.Equal(t, "InvalidValue", response.Results[0].Reason, "write of a value that is too large")

	p.putDesired(t, runtimeapi.DesiredState{Revision: 2, State: isa88.Holding, Episode: "e1"})
	patiently.For(t, "held", func() bool {
		var reported runtimeapi.ReportedState
		p.do(t, p.sameNamespace, "GET", runtimeapi.UnitPath, nil, &reported)
		return reported.Applied && reported.Desired.Revision == 2
	})
	assert.Zero(t, plc.Unit(1).Holding(1), "after the hold")
	assert.False(t, plc.Unit(1).Coil(0), "after the hold")
	_, code = write("40")
	assert.Equal(t, http.StatusConflict, code, "write to a held Unit")
	running := runtimeapi.DesiredState{UID: "unit-1", Revision: 3, State: isa88.Running}
	code = p.do(t, p.sameNamespace, "PUT", runtimeapi.UnitPath, running, nil)
	assert.Equal(t, http.StatusForbidden, code, "desired state from a pod of the namespace")
}

// Req: F-02, P-16b
func TestHoldWritesSingleBitsOfRegisters(t *testing.T) {
	t.Parallel()
	plc := newDevice(t)
	plc.Unit(1).SetHolding(1, 0xFFFF)
	bit := `{"controlModule":"stirrer","name":"run","ioModule":"io","address":"holding:1.3","dataType":"bool","access":"ReadWrite",` +
		`"period":"100ms","safeValue":"false"}`
	p := start(t, configFile(plc.Endpoint(), bit))
	hold := func(revision int64, condition func(runtimeapi.ReportedState) bool) {
		t.Helper()
		p.putDesired(t, runtimeapi.DesiredState{Revision: revision, State: isa88.Holding, Episode: fmt.Sprint(revision)})
		var reported runtimeapi.ReportedState
		patiently.For(t, "held", func() bool {
			reported = runtimeapi.ReportedState{}
			p.do(t, p.sameNamespace, "GET", runtimeapi.UnitPath, nil, &reported)
			return condition(reported)
		})
	}
	hold(1, func(r runtimeapi.ReportedState) bool { return r.Applied && len(r.Outstanding) == 0 })
	assert.EqualValues(t, 0xFFF7, plc.Unit(1).Holding(1))

	p.putDesired(t, runtimeapi.DesiredState{Revision: 2, State: isa88.Idle})
	plc.Unit(1).SetHolding(1, 0xFFFF).FailFunction(22, 1)
	hold(3, func(r runtimeapi.ReportedState) bool {
		return len(r.Outstanding) == 1 && r.Outstanding[0].Reason == "NotSupported" &&
			strings.Contains(r.Outstanding[0].Message, "bitWrite")
	})
	assert.EqualValues(t, 0xFFFF, plc.Unit(1).Holding(1), "want 0xffff because the device refuses to write a bit")
	p.putDesired(t, runtimeapi.DesiredState{Revision: 4, State: isa88.Idle})
}

// Req: P-15 (the watch), P-16b (a restart)
func TestWatchFollowsAndDesiredStateSurvivesRestart(t *testing.T) {
	t.Parallel()
	plc := newDevice(t)
	p := start(t, configFile(plc.Endpoint(), speed))
	p.putDesired(t, runtimeapi.DesiredState{Revision: 5, State: isa88.Holding, Episode: "e1"})

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, "POST", "https://"+p.address+runtimeapi.TagWatchPath, strings.NewReader("{}"))
	require.NoError(t, err)
	response, err := p.sameNamespace.Do(request)
	require.NoError(t, err)
	defer func() { _ = response.Body.Close() }()
	lines := bufio.NewScanner(response.Body)
	next := func(condition func(runtimeapi.TagEvent) bool) {
		t.Helper()
		for lines.Scan() {
			var event runtimeapi.TagEvent
			require.NoError(t, json.Unmarshal(lines.Bytes(), &event))
			if condition(event) {
				return
			}
		}
		t.Fatalf("the stream ended: %v", lines.Err())
	}
	next(func(e runtimeapi.TagEvent) bool {
		return len(e.Tags) == 1 && text(e.Tags[0]) == "0" && e.Tags[0].Status.Good()
	})
	plc.Stop()
	next(func(e runtimeapi.TagEvent) bool {
		return len(e.Tags) == 1 && e.Tags[0].Status.Bad() && text(e.Tags[0]) == "0"
	})
	require.NoError(t, plc.Start())
	next(func(e runtimeapi.TagEvent) bool { return len(e.Tags) == 1 && e.Tags[0].Status.Good() })
	p.configure(t, configFile(plc.Endpoint(), temperature))
	next(func(e runtimeapi.TagEvent) bool {
		return e.Type == runtimeapi.TagSnapshot && len(e.Tags) == 1 && e.Tags[0].Name == "temperature"
	})

	p.stop(t)
	p.configure(t, configFile(plc.Endpoint(), speed))
	plc.Unit(1).SetHolding(1, 99)
	p.run(t)
	patiently.For(t, "written again", func() bool { return plc.Unit(1).Holding(1) == 0 })
	outdated := runtimeapi.DesiredState{UID: "unit-1", Revision: 4, State: isa88.Running}
	code := p.do(t, p.controllers, "PUT", runtimeapi.UnitPath, outdated, nil)
	assert.Equal(t, http.StatusConflict, code, "desired state of a previous leader")
}

// Req: P-13, P-14, P-15, S-02 (one connection, one probe, two Units)
//
//test:extended
func TestUnitsShareDeviceThroughItsProbe(t *testing.T) {
	t.Parallel()
	plc := newDevice(t)
	plc.MaxClients(1)
	ca := probetest.NewAuthority(t)
	shared := ioprobe.New(ioprobe.Options{
		Open:  device.NewDrivers(device.DialAll((&net.Dialer{}).DialContext), driver.NewConnectLimit(4), "", 1).Open,
		Clock: clock.RealClock{}, Seed: 1, BootID: "boot", Log: logr.Discard(), Registry: prometheus.NewRegistry(),
	})
	t.Cleanup(shared.Stop)
	spec := fmt.Sprintf(`"name":"io","uid":"io-1","generation":1,"spec":{"protocol":"modbus","modbus":{"endpoint":%q,"maxConnections":1}}`,
		plc.Endpoint())
	supervised, err := ioprobe.ParseConfig([]byte(`{"modules":[{` + spec + `}]}`))
	require.NoError(t, err)
	shared.Apply(supervised)
	server := httptest.NewUnstartedServer(shared.Handler())
	server.Listener = tls.NewListener(server.Listener, wire.ServerConfig(namespace, ca.Credentials(t, ca.Namespace(t, namespace))))
	server.Start()
	t.Cleanup(server.Close)

	var units [2]*program
	// Both write the same register, which must not hold the other.
	sharedSpeed := strings.Replace(speed, `"safeValue"`, `"onDifference":"Report","safeValue"`, 1)
	for i := range units {
		units[i] = startAs(t, ca,
			fmt.Sprintf(`{"unit":{"name":"mixer","uid":"unit-1","generation":1},"modules":[{%s,"via":{"address":%q}}],"tags":[%s,%s]}`,
				spec, server.Listener.Addr().String(), temperature, sharedSpeed))
	}
	for _, p := range units {
		patiently.For(t, "read", func() bool { v := p.tags(t)["tank/temperature"]; return v.Status.Good() && text(v) == "21.5" })
		p.putDesired(t, runningAsFound())
	}
	for i, p := range units {
		var response runtimeapi.WriteResponse
		p.do(t, p.controllers, "PUT", runtimeapi.TagsPath, runtimeapi.WriteRequest{UID: "unit-1", Writes: []runtimeapi.TagWrite{
			{TagKey: runtimeapi.TagKey{ControlModule: "stirrer", Name: "speed"}, Value: fmt.Sprint(40 + i)},
		}}, &response)
		require.Len(t, response.Results, 1, "Unit %d", i)
		assert.True(t, response.Results[0].Done, "Unit %d", i)
		assert.Equal(t, uint16(40+i), plc.Unit(1).Holding(1), "Unit %d", i)
	}
	assert.Equal(t, 1, plc.Accepted())
	plc.Blackhole(true)
	for _, p := range units {
		patiently.For(t, "bad", func() bool { return p.tags(t)["tank/temperature"].Status.Bad() })
		patiently.For(t, "lost", func() bool {
			m := p.reportedState(t).Modules
			return len(m) == 1 && m[0].Known && !m[0].Connected && m[0].Via == "probe"
		})
	}
	plc.Blackhole(false)
	patiently.For(t, "read by the probe's new connection", func() bool { return units[0].tags(t)["tank/temperature"].Status.Good() })

	// The probe is gone, but the device still counts its connection (S-02).
	server.CloseClientConnections()
	server.Close()
	for _, p := range units {
		p.putDesired(t, runtimeapi.DesiredState{Revision: 2, State: isa88.Holding, Episode: "e"})
	}
	for _, p := range units {
		patiently.For(t, "unreachable", func() bool {
			reported := p.reportedState(t)
			return reported.Applied && len(reported.Outstanding) == 1 && reported.Outstanding[0].Unreachable
		})
	}
	// The device has closed the connection. The two runtimes take turns.
	shared.Stop()
	for _, p := range units {
		patiently.For(t, "held", func() bool { return p.reportedState(t).Applied && len(p.reportedState(t).Outstanding) == 0 })
	}
	assert.Zero(t, plc.Unit(1).Holding(1))
	patiently.For(t, "disconnected", func() bool { return plc.Open() == 0 })
}

func (p *program) reportedState(t *testing.T) (reported runtimeapi.ReportedState) {
	t.Helper()
	p.do(t, p.sameNamespace, "GET", runtimeapi.UnitPath, nil, &reported)
	return reported
}

// Req: S-05
func TestStoppingRuntimeAppliesDesiredStates(t *testing.T) {
	t.Parallel()
	plc := newDevice(t)
	p := start(t, configFile(plc.Endpoint(), speed))
	patiently.For(t, "read", func() bool { return p.tags(t)["stirrer/speed"].Status.Good() })
	p.putDesired(t, runningAsFound())
	p.kill()
	p.putDesired(t, runtimeapi.DesiredState{Revision: 2, State: isa88.Aborting})
	p.stop(t)
	assert.Zero(t, plc.Unit(1).Holding(1))
}
