package plant_test

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
	"github.com/fieldplane/fieldplane/pkg/driver/s7"
	"github.com/fieldplane/fieldplane/pkg/talos/identity"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

func start(t *testing.T, spec plant.Spec) *plant.Plant {
	t.Helper()

	p, err := plant.Start(spec, t.Logf)
	require.NoError(t, err)

	t.Cleanup(p.Close)

	return p
}

func timeoutContext(t *testing.T) context.Context {
	t.Helper()

	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	t.Cleanup(cancel)

	return ctx
}

// Req: T-04, T-05, T-07
func TestExamplePlantHasStrongWeakAndCollidingMachines(t *testing.T) {
	p := start(t, plant.ExampleAt(62))
	seen := map[string]identity.Identity{}

	for _, name := range []string{"control-1", "worker-1", "worker-2", "weak-1", "twin-a", "twin-b"} {
		session, err := maintenance.Dial(timeoutContext(t), strings.TrimSuffix(p.Node(name).Address(), ":50000"))
		require.NoError(t, err)

		hw, err := session.Identity(timeoutContext(t))
		require.NoError(t, err)

		session.Close()

		seen[name] = hw.Identity()

		assert.Equal(t, name != "weak-1", seen[name].Strong(), name)
	}

	a := seen["twin-a"]
	b := seen["twin-b"]
	assert.Equal(t, b.UUID, a.UUID, "the twins do not collide")
	assert.NotEmpty(t, identity.Compare(a, b).Explain(), "the twins do not collide")

	assert.NotEqual(t, seen["worker-1"].UUID, seen["control-1"].UUID, "two machines have one UUID")
}

func TestRemoteClientControlsPlant(t *testing.T) {
	p := start(t, plant.ExampleAt(64))

	for _, address := range []string{filepath.Join(t.TempDir(), "plant.sock"), "127.0.65.100:50080"} {
		ctx, cancel := context.WithCancel(t.Context())
		served := make(chan error, 1)

		listener, err := plant.Listen(address)
		require.NoError(t, err)

		_, err = plant.Listen(address)
		assert.Error(t, err, "two plants in one place")

		go func() { served <- p.Serve(ctx, listener) }()

		remote := plant.Connect(address)

		list, err := remote.List(timeoutContext(t))
		require.NoError(t, err, "list")
		require.Len(t, list, 17, "list")
		require.Equal(t, "control-1", list[0].Name, "list")
		require.Equal(t, "maintenance", list[0].State, "list")
		require.Equal(t, p.Node("control-1").Fingerprint(), list[0].Fingerprint, "list")

		require.NoError(t, remote.Fault(timeoutContext(t), "worker-1", "closed"))

		_, err = maintenance.Dial(timeoutContext(t), p.Node("worker-1").Address())
		assert.Equal(t, nodeerror.Unreachable, nodeerror.ClassOf(err), "a closed node")

		require.NoError(t, remote.Heal(timeoutContext(t), "worker-1"))

		if session, err := maintenance.Dial(timeoutContext(t), p.Node("worker-1").Address()); err != nil {
			t.Errorf("a healed node: %v", err)
		} else {
			session.Close()
		}

		for what, err := range map[string]error{
			"an unknown member":         remote.Fault(timeoutContext(t), "nobody", "closed"),
			"an unknown fault":          remote.Fault(timeoutContext(t), "worker-1", "tired"),
			"an unknown device's fault": remote.Fault(timeoutContext(t), "mixer", "tired"),
			"no fault":                  remote.Fault(timeoutContext(t), "mixer", ""),
			"healing nobody":            remote.Heal(timeoutContext(t), "nobody"),
			"wiping a device":           remote.Wipe(timeoutContext(t), "mixer"),
		} {
			assert.Error(t, err, "%s is accepted", what)
		}

		assert.NoError(t, remote.Wipe(timeoutContext(t), "worker-2"))

		configs, err := remote.Configurations(timeoutContext(t))
		require.NoError(t, err, "configurations")
		require.Len(t, configs, 6, "configurations")
		assert.Empty(t, configs["control-1"], "configurations")

		cancel()

		assert.NoError(t, <-served)
	}
}

// A remote client can send a Talos node all commands.
func TestRemoteClientControlsTalosNodes(t *testing.T) {
	p := start(t, plant.ExampleAt(60))
	socket := filepath.Join(t.TempDir(), "plant.sock")

	listener, err := plant.Listen(socket)
	require.NoError(t, err)

	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error, 1)

	go func() { served <- p.Serve(ctx, listener) }()

	remote := plant.Connect(socket)

	status := func(name string) plant.Status {
		list, err := remote.List(timeoutContext(t))
		require.NoError(t, err)

		for _, s := range list {
			if s.Name == name {
				return s
			}
		}

		t.Fatalf("no %s in %+v", name, list)

		return plant.Status{}
	}

	before := status("control-1")

	require.NoError(t, remote.SetUUID(timeoutContext(t), "control-1", "Press 4"))

	assert.Equal(t, "Press 4", status("control-1").UUID)

	require.NoError(t, remote.SetUUID(timeoutContext(t), "control-1", ""))
	require.NoError(t, remote.Swap(timeoutContext(t), "control-1", "worker-1"))

	assert.Equal(t, before.Address, status("worker-1").Address)

	require.NoError(t, remote.Swap(timeoutContext(t), "worker-1", "control-1"))
	require.NoError(t, remote.PowerCycle(timeoutContext(t), "control-1"))

	testkit.Within(30*time.Second).Every(10*time.Millisecond).Until(t, func() string {
		have := status("control-1")
		return testkit.Unless(have.State == "maintenance", "have %+v", have)
	})

	have := status("control-1")
	assert.NotEqual(t, before.Fingerprint, have.Fingerprint)
	assert.Equal(t, before.Address, have.Address)
	assert.Equal(t, before.UUID, have.UUID)

	for what, err := range map[string]error{
		"patching a node without configuration": remote.Patch(timeoutContext(t), "control-1", "machine: {}"),
		"patching nobody":                       remote.Patch(timeoutContext(t), "nobody", "machine: {}"),
		"swapping with a device":                remote.Swap(timeoutContext(t), "control-1", "mixer"),
		"swapping with itself":                  remote.Swap(timeoutContext(t), "control-1", "control-1"),
		"switching a device off":                remote.PowerCycle(timeoutContext(t), "mixer"),
		"another UUID of a device":              remote.SetUUID(timeoutContext(t), "mixer", "x"),
	} {
		assert.Error(t, err, "%s is accepted", what)
	}

	cancel()
	require.NoError(t, <-served)
}

func TestModbusDeviceSimulatesFaults(t *testing.T) {
	t.Parallel()

	p := start(t, plant.ExampleAt(66))
	address := p.Modbus("mixer").Addr()

	// Read holding register 0 of unit 1.
	request := []byte{0, 1, 0, 0, 0, 6, 1, 3, 0, 0, 0, 1}

	readRegister := func(timeout time.Duration) string {
		conn, err := net.DialTimeout("tcp", address, time.Minute)
		if err != nil {
			return "refused"
		}
		defer conn.Close()

		conn.SetDeadline(time.Now().Add(timeout))
		conn.Write(request)

		reply := make([]byte, 64)

		n, err := conn.Read(reply)

		switch {
		case err != nil:
			return "no answer"
		case n > 8 && reply[7] == 0x83:
			return "exception"
		case n == 11 && reply[9] == 0 && reply[10] == 215:
			return "value"
		default:
			return "nonsense"
		}
	}

	for _, step := range []struct{ fault, want string }{
		{"", "value"}, {"closed", "refused"}, {"", "value"}, {"silent", "no answer"}, {"slow", "no answer"},
		{"exception", "exception"}, {"closed", "refused"}, {"silent", "no answer"}, {"reset", "value"}, {"", "value"},
	} {
		var err error
		if step.fault == "" {
			err = p.Heal("mixer")
		} else {
			err = p.Fault("mixer", step.fault)
		}

		require.NoError(t, err)

		timeout := time.Minute
		if step.want == "no answer" {
			timeout = 300 * time.Millisecond
		}

		assert.Equal(t, step.want, readRegister(timeout), "%q", step.fault)
	}
}

// Req: P-13, P-16
func TestOPCUAAndEtherNetIPDevicesSimulateFaults(t *testing.T) {
	t.Parallel()

	p := start(t, plant.ExampleAt(56))

	var dialer net.Dialer

	limit := driver.NewConnectLimit(20)
	press, err := opcua.New(dialer.DialContext, limit, opcua.Options{}).Open(opcua.Config{
		Endpoint: p.OPCUA("press").Endpoint(), SecurityPolicy: opcua.PolicyBasic256Sha256, SecurityMode: opcua.ModeSignAndEncrypt,
		TrustedThumbprint: opcuatest.Thumbprint, Timeout: time.Second,
	})
	require.NoError(t, err)

	packer, err := ethernetip.New(dialer.DialContext, limit, 1).Open(ethernetip.Config{
		Endpoint: p.EtherNetIP("packer").Endpoint(), Path: "1,0", Timeout: time.Second,
	})
	require.NoError(t, err)

	for name, device := range map[string]driver.Device{"press": press, "packer": packer} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			defer device.Close()

			checkDevice := func() driver.Reason {
				answer, err := device.Check(t.Context())
				if err != nil {
					return driver.ReasonOf(err)
				}

				return answer.Reason
			}

			for _, step := range []struct {
				fault string
				want  driver.Reason
			}{
				{"", ""}, {"closed", driver.ReasonRefused}, {"", ""}, {"silent", driver.ReasonTimeout}, {"slow", driver.ReasonTimeout},
				{"closed", driver.ReasonRefused}, {"reset", ""}, {"", ""},
			} {
				var err error
				if step.fault == "" {
					err = p.Heal(name)
				} else {
					err = p.Fault(name, step.fault)
				}

				require.NoError(t, err)

				// The first check may still use a connection that the fault has closed.
				testkit.Within(10*time.Second).Until(t, func() string {
					have := checkDevice()
					return testkit.Unless(have == step.want, "%q: %q, want %q", step.fault, have, step.want)
				})
			}

			assert.Error(t, p.Fault(name, "exception"), "a fault of Modbus alone is accepted")

			list, err := device.Channels(t.Context(), 1000)
			require.NoError(t, err)
			assert.GreaterOrEqual(t, len(list.Items), 18)
			assert.False(t, list.Truncated)
		})
	}
}

// Req: F-14
func TestFillerRunsAndSimulatesFaults(t *testing.T) {
	t.Parallel()
	p := start(t, plant.ExampleAt(54))
	config := s7.Config{Endpoint: p.S7("filler").Endpoint(), Slot: 1, Timeout: 10 * time.Second}
	filler, err := s7.New((&net.Dialer{}).DialContext, driver.NewConnectLimit(1)).Open(config)
	require.NoError(t, err)
	defer filler.Close()
	bottles := driver.Channel{Address: "DB1.DBD4", DataType: driver.Uint32}
	require.NoError(t, filler.Write(t.Context(), driver.Channel{Address: "DB1.DBX0.0", DataType: driver.Bool}, true))
	testkit.Eventually(t, "the filler counts", func() bool {
		count, err := drivertest.ReadOne(t.Context(), filler, bottles)
		return err == nil && count != uint32(0)
	})

	original := p.S7("filler").Identity().Serial
	observe := func() string {
		answer, _ := filler.Check(t.Context())
		identity, err := filler.Identify(t.Context())
		_, refusal := drivertest.ReadOne(t.Context(), filler, bottles)
		switch {
		case err != nil:
			return err.Error()
		case identity.Serial != original:
			return "replaced"
		case refusal != nil:
			return "no-put-get"
		case answer.Halted():
			return "stop"
		default:
			return ""
		}
	}
	for _, fault := range []string{"stop", "replaced", "no-put-get"} {
		require.NoError(t, p.Fault("filler", fault))
		testkit.Eventually(t, fault, func() bool { return observe() == fault })
		require.NoError(t, p.Heal("filler"))
		testkit.Eventually(t, "the end of "+fault, func() bool { return observe() == "" })
	}
}

func TestLoadReadsPlantFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "plant.yaml")

	text := `
talos:
- name: board
  address: 127.0.68.1
  talos: v1.12.9
  noSMBIOS: true
  noSMBIOSReads: 2
  install: 1s
  boot: 300ms
  links: [{name: end0, mac: "dc:a6:32:00:00:01"}]
  disks: [{path: /dev/mmcblk0, sizeBytes: 32000000000, transport: mmc}]
modbus:
- name: pump
  address: 127.0.69.1:5020
  units:
  - id: 7
    vendor: ACME
    registers: [{table: holding, address: 100, values: [1, 2]}]
opcua:
- name: press
  address: 127.0.69.2:4840
  users: {probe: secret}
  variables: [{path: Line/Force, value: 1.5, unit: kN, high: 10}, {path: Line/On, value: true}]
ethernetip:
- name: packer
  address: 127.0.69.3:44818
  slot: 2
  tags: [{name: Rejects, type: DINT, size: 4}]
`
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))

	spec, err := plant.Load(path)
	require.NoError(t, err)

	p := start(t, spec)

	assert.Equal(t, talosnode.StageMaintenance, p.Node("board").Stage())
	assert.EqualValues(t, 2, p.Modbus("pump").Unit(7).Holding(101))

	assert.Equal(t, "127.0.69.2:4840", p.OPCUA("press").Addr())
	assert.Equal(t, "127.0.69.3:44818", p.EtherNetIP("packer").Addr())

	assert.Nil(t, p.Node("nobody"), "members that are not there")
	assert.Nil(t, p.Modbus("nobody"))
	assert.Nil(t, p.OPCUA("pump"))
	assert.Nil(t, p.EtherNetIP("press"))
}

func TestStartRefusesInvalidSpecs(t *testing.T) {
	for name, spec := range map[string]plant.Spec{
		"not loopback":    {Talos: []plant.TalosSpec{{Name: "a", Address: "192.0.2.1"}}},
		"a host name":     {Modbus: []plant.ModbusSpec{{Name: "a", Address: "localhost:5020"}}},
		"two of one name": {Talos: []plant.TalosSpec{{Name: "a", Address: "127.0.59.1"}, {Name: "a", Address: "127.0.59.2"}}},
		"no name":         {Talos: []plant.TalosSpec{{Address: "127.0.59.1"}}},
		"no version":      {Talos: []plant.TalosSpec{{Name: "a", Address: "127.0.59.1", Talos: "new"}}},
		"an unknown table": {
			Modbus: []plant.ModbusSpec{{
				Name: "a", Address: "127.0.59.1:5020", Units: []plant.ModbusUnit{{Registers: []plant.ModbusRegisters{{Table: "x"}}}},
			}},
		},
		"no variable": {OPCUA: []plant.OPCUASpec{{Name: "a", Address: "127.0.59.1:4840", Variables: []plant.OPCUAVariable{{}}}}},
		"an unknown type": {
			EtherNetIP: []plant.EtherNetIPSpec{{
				Name: "a", Address: "127.0.59.1:44818", Tags: []plant.EtherNetIPTag{{Name: "a", Type: "x"}},
			}},
		},
		"one name for two": {
			OPCUA:      []plant.OPCUASpec{{Name: "a", Address: "127.0.59.1:4840"}},
			EtherNetIP: []plant.EtherNetIPSpec{{Name: "a", Address: "127.0.59.1:44818"}},
		},
		"one address for two": {Talos: []plant.TalosSpec{{Name: "a", Address: "127.0.59.1"}, {Name: "b", Address: "127.0.59.1"}}},
	} {
		if p, err := plant.Start(spec, nil); err == nil {
			p.Close()
			t.Errorf("%s: started", name)
		}
	}
}
