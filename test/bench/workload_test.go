package bench

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/s7test"
	"github.com/fieldplane/fieldplane/pkg/ioprobe/probetest"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/configfile"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeclient"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeclient"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/localcluster/child"
)

// workload is the work of one probe or runtime.
type workload struct {
	protocol v1alpha1.Protocol
	devices  int
	// channels is the number of channels of each device. A runtime has a tag for each.
	channels int
	period   time.Duration
	// explicit declares each tag, with an alarm and so with a trend. Otherwise the tags come from a profile.
	explicit bool
}

// loadedProgram is a probe or a runtime with a workload.
type loadedProgram struct {
	*child.Process
	workload
	dir, health string
	modules     []configfile.Module
	profile     v1alpha1.DeviceProfileSpec
	// configured has the tags of a runtime.
	configured plantconfig.Config
	// text is the size of the config file in bytes.
	text    int
	runtime *runtimeclient.Client
	probe   *probeclient.Client
}

// newLoadedProgram starts the devices of a workload. Each Modbus device also has an output with a safe value.
func newLoadedProgram(b *testing.B, w workload) *loadedProgram {
	p := &loadedProgram{workload: w, dir: b.TempDir(), profile: v1alpha1.DeviceProfileSpec{Protocol: w.protocol}}
	for i := range w.channels {
		name := fmt.Sprint("value", i)
		addresses := map[v1alpha1.Protocol]string{
			v1alpha1.ProtocolModbus:     fmt.Sprint("holding:", i),
			v1alpha1.ProtocolOPCUA:      opcuatest.NodeID(name),
			v1alpha1.ProtocolEtherNetIP: name,
			v1alpha1.ProtocolS7:         fmt.Sprint("DB1.DBW", 2*i),
		}
		channel := v1alpha1.Channel{Name: name, Address: addresses[w.protocol], DataType: v1alpha1.DataTypeInt16}
		p.profile.Channels = append(p.profile.Channels, channel)
	}
	for i := range w.devices {
		name := fmt.Sprint("device-", i)
		spec := p.startDevice(b)
		p.modules = append(p.modules, configfile.Module{Name: name, UID: name, Generation: 1, Spec: spec})
		p.addTags(name, spec)
	}
	return p
}

func (p *loadedProgram) startDevice(b *testing.B) *v1alpha1.IOModuleSpec {
	const address = "127.0.0.1:0"
	spec := &v1alpha1.IOModuleSpec{Protocol: p.protocol}
	switch p.protocol {
	case v1alpha1.ProtocolOPCUA:
		options := opcuatest.Options{Address: address, Name: "Press", NodesPerRead: 1000}
		for _, channel := range p.profile.Channels {
			options.Variables = append(options.Variables, opcuatest.Variable{Path: channel.Name, Value: int16(1)})
		}
		server, err := opcuatest.New(options)
		require.NoError(b, err)
		require.NoError(b, server.Start())
		b.Cleanup(server.Stop)
		spec.OPCUA = &v1alpha1.OPCUAConnection{
			Endpoint: server.Endpoint(), SecurityPolicy: v1alpha1.OPCUASecurityPolicyNone, SecurityMode: v1alpha1.OPCUASecurityModeNone,
		}
	case v1alpha1.ProtocolEtherNetIP:
		device := ethernetiptest.New(address)
		for _, channel := range p.profile.Channels {
			device.Add(channel.Name, ethernetiptest.INT)
		}
		require.NoError(b, device.Start())
		b.Cleanup(func() { device.Close() })
		spec.Ethernetip = &v1alpha1.EtherNetIPConnection{Endpoint: device.Endpoint()}
	case v1alpha1.ProtocolS7:
		device := s7test.New(address, s7test.S71200).Resize(s7test.DB(1), 2*p.channels)
		require.NoError(b, device.Start())
		b.Cleanup(func() { device.Close() })
		spec.S7 = &v1alpha1.S7Connection{Endpoint: device.Endpoint()}
	default:
		device := modbustest.New(address)
		device.Unit(1).SetHolding(0, append(make([]uint16, p.channels), 1)...)
		require.NoError(b, device.Start())
		b.Cleanup(func() { device.Close() })
		spec.Modbus = &v1alpha1.ModbusConnection{Endpoint: device.Endpoint()}
	}
	return spec
}

func (p *loadedProgram) addTags(module string, spec *v1alpha1.IOModuleSpec) {
	period := &scalar.Duration{Duration: p.period}
	tag := func(name, address string) plantconfig.Tag {
		return plantconfig.Tag{
			TagKey:   runtimeapi.TagKey{ControlModule: module, Name: name},
			IOModule: module, Address: address, DataType: v1alpha1.DataTypeInt16, Period: period,
		}
	}
	if spec.Modbus != nil {
		output := tag("output", fmt.Sprint("holding:", p.channels))
		output.Access = v1alpha1.AccessReadWrite
		output.SafeValue = new("1")
		p.configured.Tags = append(p.configured.Tags, output)
	}
	if !p.explicit {
		spec.ProfileRef = &v1alpha1.DeviceProfileReference{Name: "model"}
		source := plantconfig.Source{ControlModule: module, IOModule: module, Channels: []string{"*"}, Period: period}
		p.configured.Sources = append(p.configured.Sources, source)
		return
	}
	for _, channel := range p.profile.Channels {
		input := tag(channel.Name, channel.Address)
		input.Alarm = &v1alpha1.TagAlarm{High: new(100.0)}
		p.configured.Tags = append(p.configured.Tags, input)
	}
}

// start runs unit-runtime or io-probe until the benchmark ends.
func (p *loadedProgram) start(b *testing.B, path string) {
	const namespace = "bench"
	authority := probetest.NewAuthority(b)
	authority.Write(b, p.dir, authority.Namespace(b, namespace))
	listen := reservedAddress(b)
	p.health = reservedAddress(b)
	args := []string{
		"--config=" + filepath.Join(p.dir, "config.json"), "--tls-dir=" + p.dir, "--namespace=" + namespace,
		"--listen=" + listen, "--health-listen=" + p.health,
	}
	dial := (&net.Dialer{}).DialContext
	if filepath.Base(path) == "unit-runtime" {
		args = append(args, "--state-file="+filepath.Join(p.dir, "state.json"))
		p.runtime = runtimeclient.New(listen, namespace, authority.Controllers(b), dial, clock.RealClock{})
		b.Cleanup(p.runtime.Close)
	} else {
		p.probe = probeclient.New(listen, namespace, authority.Controllers(b), dial, clock.RealClock{})
	}
	p.writeConfig(b, 1)
	log, err := os.Create(filepath.Join(p.dir, "log"))
	require.NoError(b, err)
	defer log.Close()
	p.Process, err = child.Start(child.Spec{Name: filepath.Base(path), Path: path, Args: args, Output: log})
	require.NoError(b, err)
	b.Cleanup(p.Kill)
}

// reservedAddress returns an address that no connection of another program takes.
func reservedAddress(b *testing.B) string {
	port, err := env.Cluster.ReservePort()
	require.NoError(b, err)
	return fmt.Sprint("127.0.0.1:", port)
}

// writeConfig writes a config in which all IOModules have a generation.
func (p *loadedProgram) writeConfig(b *testing.B, generation int64) {
	for i := range p.modules {
		p.modules[i].Generation = generation
	}
	file := map[string]any{"modules": p.modules}
	if !p.explicit {
		file["profiles"] = map[string]any{"model": p.profile}
	}
	if p.runtime != nil {
		file["unit"] = configfile.Unit{Name: "mixer", UID: "mixer", Generation: generation}
		file["tags"] = append([]plantconfig.Tag{}, p.configured.Tags...)
		file["tagsFrom"] = p.configured.Sources
	}
	text, err := json.Marshal(file)
	require.NoError(b, err)
	p.text = len(text)
	next := filepath.Join(p.dir, "next.json")
	require.NoError(b, os.WriteFile(next, text, 0o600))
	require.NoError(b, os.Rename(next, filepath.Join(p.dir, "config.json")))
}

// awaitConfig waits until the program has reached all devices with the config of a generation.
func (p *loadedProgram) awaitConfig(b *testing.B, generation int64) {
	harness.Within(2*time.Minute).Until(b, func() string {
		if p.runtime != nil {
			return p.runtimeProblem(b)
		}
		list, err := p.probe.List(b.Context())
		if err != nil {
			return err.Error()
		}
		for _, module := range list.Modules {
			if !module.Connected || module.Generation != generation {
				return fmt.Sprintf("module %s has generation %d: %s", module.Name, module.Generation, module.Message)
			}
		}
		if len(list.Modules) < p.devices {
			return "the probe lacks modules"
		}
		return ""
	})
}

// runtimeProblem returns "" if the runtime has the newest config, and all its tags are Good.
func (p *loadedProgram) runtimeProblem(b *testing.B) string {
	file, err := os.ReadFile(filepath.Join(p.dir, "config.json"))
	require.NoError(b, err)
	reported, err := p.runtime.ReportedState(b.Context())
	if err != nil {
		return err.Error()
	}
	if reported.Runtime.ConfigHash != fmt.Sprintf("%x", sha256.Sum256(file)) {
		return "the runtime has another config: " + reported.Runtime.ConfigError
	}
	response, err := http.Get("http://" + p.health + "/metrics")
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	metrics, err := io.ReadAll(response.Body)
	if err != nil {
		return err.Error()
	}
	tags := len(p.configured.Tags) + len(p.configured.Sources)*p.channels
	if !bytes.Contains(metrics, fmt.Appendf(nil, "fieldplane_runtime_tags{quality=\"Good\"} %d\n", tags)) {
		return fmt.Sprintf("not all %d tags are Good", tags)
	}
	return ""
}
