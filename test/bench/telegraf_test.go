package bench

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtttest"
	"github.com/fieldplane/fieldplane/test/framework/localcluster/child"
)

// BenchmarkTelegrafSmall compares the cost of 2,000 tags. Like our small pods, Telegraf uses one core at a time, which saves CPU.
func BenchmarkTelegrafSmall(b *testing.B) {
	compareWithTelegraf(b, "2,000 tags to Mosquitto", siteSize{units: 1, devices: 20, tagsPerDevice: 100}, "GOMAXPROCS=1")
}

// BenchmarkTelegrafLarge compares the cost of 100,000 tags.
func BenchmarkTelegrafLarge(b *testing.B) {
	compareWithTelegraf(b, "100,000 tags to Mosquitto", largeUnit())
}

// compareWithTelegraf lets Telegraf and a Unit read the same changing registers once per second, and publish them to one broker as JSON
// with QoS 1. They take turns, because each read changes the registers. variables are added to Telegraf's environment.
func compareWithTelegraf(b *testing.B, what string, size siteSize, variables ...string) {
	path, err := exec.LookPath("telegraf")
	if err != nil {
		b.Skip("telegraf is not on the PATH")
	}
	version, err := exec.CommandContext(b.Context(), path, "--version").Output()
	require.NoError(b, err)
	peer := regexp.MustCompile(`Telegraf \S+`).FindString(string(version))
	require.NotEmpty(b, peer, "%s --version prints %q", path, version)
	broker := startMosquitto(b)

	var ours, theirs deliveryCost
	b.Run("Telegraf", func(b *testing.B) {
		consumer := newSubscriber(broker, v1alpha1.PublishJSON)
		subscribe(b, broker, "telegraf", func(message *packets.Publish) { assert.NoError(b, consumer.addFromTelegraf(message.Payload)) })
		theirs = consumer.steadyCost(b, size, startTelegraf(b, path, broker, size, variables))
	})
	b.Run("fieldplane", func(b *testing.B) {
		consumer := newSubscriber(broker, v1alpha1.PublishJSON)
		subscribe(b, broker, "fieldplane/+/+/values/#", mqtttest.NewConsumer(b, consumer.add).Receive)
		site := startSite(b, size, v1alpha1.UnitSpec{Publish: consumer.settings})
		site.command(b, v1alpha1.CommandStart, v1alpha1.UnitRunning)
		ours = consumer.steadyCost(b, size, append(site.probes(b), site.runtimes...)...)
	})
	if b.Failed() {
		return
	}
	peerRow(b, what+": CPU of runtime and probe", ours.cores, "cores", peer, theirs.cores, atMost(1))
	peerRow(b, what+": memory of runtime and probe", ours.mebibytes, "MiB", peer, theirs.mebibytes, atMost(1))
}

type deliveryCost struct{ cores, mebibytes float64 }

// steadyCost returns the CPU and the peak memory of processes, without their start. They must deliver each value of each tag.
func (s *subscriber) steadyCost(b *testing.B, size siteSize, pids ...int) (cost deliveryCost) {
	b.Helper()
	const (
		settling = 10 * time.Second
		seconds  = 15
		// resetPeak makes Linux forget the peak memory of a process. See proc_pid_clear_refs(5).
		resetPeak = "5"
	)
	hideTotalTime(b)
	tags := size.devices * size.tagsPerDevice
	s.await(b, tags)
	time.Sleep(settling)
	for _, pid := range pids {
		require.NoError(b, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte(resetPeak), 0o200))
	}
	first := s.counts()
	require.Equal(b, tags, first.tags, "tags that have a value")
	for i, cores := range s.measure(b, tags, seconds, pids...) {
		cost.cores += cores
		cost.mebibytes += peakMiB(b, pids[i])
	}
	require.Equal(b, first.lost, s.counts().lost, "lost values")
	return cost
}

// telegrafAgent publishes in batches, because Telegraf waits for the acknowledgement of each message. Small batches save memory.
const telegrafAgent = `[agent]
interval = "1s"
flush_interval = "1s"
metric_batch_size = 20
omit_hostname = true

[[outputs.mqtt]]
servers = ["tcp://%s"]
topic = "telegraf"
qos = 1
layout = "batch"
data_format = "json"
`

// telegrafDevice has as few metric tags as possible, because Telegraf copies them for each field.
const telegrafDevice = `[[inputs.modbus]]
name = "module-%d"
controller = %q
timeout = "1s"
configuration_type = "request"
exclude_register_type_tag = true

[[inputs.modbus.request]]
slave_id = 1
byte_order = "ABCD"
register = "holding"
fields = [
%s]
`

// startTelegraf runs Telegraf and the devices of a site until the benchmark ends, and returns Telegraf's process.
func startTelegraf(b *testing.B, path, broker string, size siteSize, variables []string) int {
	b.Helper()
	// Telegraf searches all fields of a metric before it adds one, so a single metric for each device would waste CPU.
	const fieldsPerMetric = 100
	var fields []byte
	for i := range size.tagsPerDevice {
		const field = `{address = %d, name = "tag-%d", type = "UINT16", scale = %g, measurement = "block-%d"},` + "\n"
		fields = fmt.Appendf(fields, field, i, i, valueFactor, i/fieldsPerMetric)
	}
	agent := filepath.Join(b.TempDir(), "telegraf.conf")
	require.NoError(b, os.WriteFile(agent, fmt.Appendf(nil, telegrafAgent, broker), 0o600))
	// Each device has its own file, so that the parser needs little memory.
	inputs := b.TempDir()
	for i, device := range startChangingDevices(b, liveNet, size.devices) {
		config := fmt.Appendf(nil, telegrafDevice, i, device.Endpoint(), fields)
		require.NoError(b, os.WriteFile(filepath.Join(inputs, fmt.Sprintf("module-%d.conf", i)), config, 0o600))
	}
	process, err := child.Start(child.Spec{
		Name: "telegraf", Path: path, Args: []string{"--config", agent, "--config-directory", inputs},
		Env: append(os.Environ(), variables...), Output: os.Stderr,
	})
	require.NoError(b, err)
	b.Cleanup(process.Kill)
	return process.Pid()
}

// addFromTelegraf adds the values of a batch in Telegraf's JSON format.
func (s *subscriber) addFromTelegraf(payload []byte) error {
	var batch struct {
		Metrics []struct {
			Tags   struct{ Name string }
			Fields map[string]float64
		}
	}
	if err := json.Unmarshal(payload, &batch); err != nil {
		return err
	}
	for _, metric := range batch.Metrics {
		for name, value := range metric.Fields {
			s.add(mqtttest.Value{Tag: metric.Tags.Name + "/" + name, Value: value})
		}
	}
	return nil
}

func TestSubscriberFindsGapsInTelegrafBatches(t *testing.T) {
	s := newSubscriber("", v1alpha1.PublishJSON)
	require.NoError(t, s.addFromTelegraf([]byte(`{"metrics":[
		{"fields":{"tag-0":1000.1,"tag-1":2000},"name":"block-0","tags":{"name":"module-0","slave_id":"1"},"timestamp":1},
		{"fields":{"tag-0":3000},"name":"block-0","tags":{"name":"module-1","slave_id":"1"},"timestamp":1},
		{"fields":{"tag-0":1000.2,"tag-1":2000.2},"name":"block-0","tags":{"name":"module-0","slave_id":"1"},"timestamp":2}]}`)))
	assert.Equal(t, 3, s.counts().tags)
	assert.Equal(t, 2, s.counts().arrived)
	assert.Equal(t, 1, s.counts().lost)
}
