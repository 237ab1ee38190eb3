package bench

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/ioprobe/probetest"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/configfile"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeclient"
	"github.com/fieldplane/fieldplane/test/bench/result"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/localcluster/child"
)

const (
	readDevices   = 100
	tagsPerDevice = 1000
	readTags      = readDevices * tagsPerDevice
	readNet       = 118
	readS7Net     = 117
	// reading is the duration of each measurement.
	reading = 15 * time.Second
	// readUnit is the UID of the Unit.
	readUnit = "unit-1"
	// setpoint is the tag of each device that is written.
	setpoint = "tag-999"
)

// BenchmarkRead measures a unit-runtime that reads up to 100,000 changing tags once per second while its Unit is Running. The Modbus
// devices have one profile with 1,000 contiguous registers, and each has its own connection. Then it writes values meanwhile.
// At last, another runtime reads as many words of Siemens PLCs.
//
// Req: F-05, F-06, F-14
func BenchmarkRead(b *testing.B) {
	var devices []meter
	for _, device := range startChangingDevices(b, readNet, readDevices) {
		devices = append(devices, meter{device, modbusSpec(device)})
	}
	plot := func(tags int, cores, memory float64) {
		const x = "tags that change each second"
		addPoint(b, result.Plot{File: "read-cpu", X: x, Y: "Cores for reading"}, "runtime", float64(tags), cores)
		addPoint(b, result.Plot{File: "read-memory", X: x, Y: "MiB for reading"}, "runtime", float64(tags), memory)
	}
	for _, n := range []int{readDevices / 10, readDevices / 2} {
		runtime := startRuntime(b, meterProfile(), devices[:n])
		cores, memory := runtime.read(b, devices[:n], reading/3)
		plot(runtime.tags, cores, memory)
		runtime.process.Kill()
	}
	runtime := startRuntime(b, meterProfile(), devices)
	cores, memory := runtime.read(b, devices, reading)
	plot(runtime.tags, cores, memory)
	limitRow(b, "read 100,000 changing tags: CPU", cores, "cores", atMost(0.17))
	limitRow(b, "read 100,000 changing tags: memory", memory, "MiB", atMost(110))

	var durations []time.Duration
	for i := range 200 {
		began := time.Now()
		key := runtimeapi.TagKey{ControlModule: fmt.Sprintf("module-%d", i%readDevices), Name: setpoint}
		answer, err := runtime.client.WriteTags(b.Context(), runtimeapi.WriteRequest{
			UID: readUnit, Writes: []runtimeapi.TagWrite{{TagKey: key, Value: strconv.Itoa(i)}},
		})
		require.NoError(b, err)
		require.Len(b, answer.Results, 1)
		require.True(b, answer.Results[0].Done)
		durations = append(durations, time.Since(began))
		time.Sleep(10 * time.Millisecond)
	}
	report(b, milliseconds(durations, 0.5), "ms-p50-of-write", "")
	limitRow(b, "write a tag while reading 100,000 tags, p99", milliseconds(durations, 0.99), "ms", atMost(50))
	runtime.process.Kill()

	baselineRow(b, "read 100,000 changing S7 tags: CPU", readS7(b), "cores", "Modbus", cores, atMost(1.5))
}

// meter is a device with tagsPerDevice values.
type meter struct {
	polled
	spec v1alpha1.IOModuleSpec
}

// readS7 returns the cores with which a runtime reads readTags words.
func readS7(b *testing.B) float64 {
	var plcs []meter
	for _, plc := range startChangingPLCs(b, readS7Net, readDevices) {
		spec := v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolS7, S7: &v1alpha1.S7Connection{Endpoint: plc.Endpoint()}}
		plcs = append(plcs, meter{plc, spec})
	}
	profile := meterProfile()
	profile.Protocol = v1alpha1.ProtocolS7
	for i := range profile.Channels {
		profile.Channels[i].Address = fmt.Sprint("DB1.DBW", 2*i)
	}
	cores, memory := startRuntime(b, profile, plcs).read(b, plcs, reading)
	report(b, memory, "MiB-with-S7", "")
	return cores
}

// read runs the Unit, and returns the cores and the MiB that its runtime uses. The runtime must read each device once per second.
func (r *runtimeProcess) read(b *testing.B, devices []meter, duration time.Duration) (cores, memory float64) {
	b.Helper()
	// A Modbus request has 125 registers, and an S7 PDU of 240 bytes has fewer words.
	const requestsPerRead = tagsPerDevice / 125
	r.keepRunning(b)
	harness.Within(time.Minute).Until(b, r.allGood)
	before := requestsTo(devices)
	used := countCores(b, r.process.Pid())
	memory = peakRSS(b, r.process.Pid(), duration) / (1 << 20)
	cores = used()
	assert.GreaterOrEqual(b, requestsTo(devices)-before, len(devices)*requestsPerRead*int(duration/time.Second-1))
	assert.Empty(b, r.allGood())
	return cores, memory
}

func requestsTo(devices []meter) (n int) {
	for _, device := range devices {
		n += device.Requests()
	}
	return n
}

type runtimeProcess struct {
	process *child.Process
	client  *runtimeclient.Client
	// health is the address of its metrics.
	health string
	tags   int
}

// meterProfile returns a profile with tagsPerDevice scaled registers.
func meterProfile() v1alpha1.DeviceProfileSpec {
	profile := v1alpha1.DeviceProfileSpec{Protocol: v1alpha1.ProtocolModbus}
	for i := range tagsPerDevice {
		profile.Channels = append(profile.Channels, v1alpha1.Channel{
			Name: fmt.Sprintf("tag-%d", i), Address: fmt.Sprintf("holding:%d", i), DataType: v1alpha1.DataTypeUint16,
			Scaling: &v1alpha1.Scaling{Factor: new(valueFactor)},
		})
	}
	return profile
}

// startRuntime runs a unit-runtime until the benchmark ends. It reads tagsPerDevice tags of each device.
func startRuntime(b *testing.B, profile v1alpha1.DeviceProfileSpec, devices []meter) *runtimeProcess {
	b.Helper()
	const namespace = "bench"
	encode := func(value any) json.RawMessage {
		text, err := json.Marshal(value)
		require.NoError(b, err)
		return text
	}
	config := configfile.Runtime{
		Unit: &configfile.Unit{Name: "mixer", UID: readUnit, Generation: 1}, Profiles: configfile.Profiles{"meter": encode(profile)},
	}
	for i, device := range devices {
		name := fmt.Sprintf("module-%d", i)
		spec := device.spec
		spec.ProfileRef = &v1alpha1.DeviceProfileReference{Name: "meter"}
		config.Modules = append(config.Modules, encode(configfile.Module{Name: name, UID: name, Generation: 1, Spec: &spec}))
		// It replaces the read-only tag of the same name.
		config.Tags = append(config.Tags, encode(plantconfig.Tag{
			TagKey:   runtimeapi.TagKey{ControlModule: name, Name: setpoint},
			IOModule: name,
			Channel:  setpoint,
			Access:   v1alpha1.AccessReadWrite,
			Role:     v1alpha1.TagRoleSetpoint,
			Scaling:  &v1alpha1.Scaling{},
		}))
		config.TagsFrom = append(config.TagsFrom, encode(plantconfig.Source{ControlModule: name, IOModule: name, Channels: []string{"*"}}))
	}
	text := encode(config)
	dir := b.TempDir()
	require.NoError(b, os.WriteFile(filepath.Join(dir, "config.json"), text, 0o600))
	authority := probetest.NewAuthority(b)
	authority.Write(b, dir, authority.Namespace(b, namespace))
	log, err := os.Create(filepath.Join(dir, "unit-runtime.log"))
	require.NoError(b, err)
	defer log.Close()
	listen := reservedAddress(b)
	health := reservedAddress(b)
	process, err := child.Start(child.Spec{
		Name: "unit-runtime", Path: filepath.Join(env.BinDir, "unit-runtime"), Output: log,
		Args: []string{
			"--config=" + filepath.Join(dir, "config.json"), "--tls-dir=" + dir, "--namespace=" + namespace, "--listen=" + listen,
			"--health-listen=" + health, "--state-file=" + filepath.Join(dir, "state.json"),
		},
	})
	require.NoError(b, err)
	b.Cleanup(process.Kill)
	client := runtimeclient.New(listen, namespace, authority.Controllers(b), (&net.Dialer{}).DialContext, clock.RealClock{})
	b.Cleanup(client.Close)
	return &runtimeProcess{process, client, health, len(devices) * tagsPerDevice}
}

// keepRunning sends the desired state Running, and repeats it like the controllers until the benchmark ends.
func (r *runtimeProcess) keepRunning(b *testing.B) {
	b.Helper()
	desired := runtimeapi.DesiredState{UID: readUnit, Revision: 1, State: isa88.Running}
	put := func(ctx context.Context) error {
		reported, err := r.client.Put(ctx, desired)
		if err == nil {
			// So the next desired state is a lease.
			desired.LeaseStart = reported.Runtime.Uptime
		}
		return err
	}
	harness.Within(20*time.Second).Until(b, func() string {
		if err := put(b.Context()); err != nil {
			return err.Error()
		}
		return ""
	})
	ctx, cancel := context.WithCancel(b.Context())
	var repeating sync.WaitGroup
	b.Cleanup(func() { cancel(); repeating.Wait() })
	repeating.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(runtimeapi.KeepAlive):
				_ = put(ctx)
			}
		}
	})
}

// allGood reads the runtime's metrics. It returns "" if all tags are Good, otherwise the problem.
func (r *runtimeProcess) allGood() string {
	const good = `fieldplane_runtime_tags{quality="Good"} `
	response, err := http.Get("http://" + r.health + "/metrics")
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		if text, ok := strings.CutPrefix(lines.Text(), good); ok {
			if n, err := strconv.Atoi(text); err != nil || n != r.tags {
				return fmt.Sprintf("%s of %d tags are Good", text, r.tags)
			}
			return ""
		}
	}
	return "the status has no count of tags"
}
