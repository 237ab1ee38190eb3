package bench

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

// BenchmarkSmallPlant measures the fixed costs: 20 running Units publish 100 changing tags each by MQTT, and nothing else happens.
// Then it measures the time from HOLD to the write at the device.
func BenchmarkSmallPlant(b *testing.B) {
	const (
		what = "20 Units of 100 changing tags"
		// window has one run of the garbage collector of an idle server.
		window = 2 * time.Minute
	)
	settledAt := time.Now().Add(time.Minute)
	size := siteSize{units: 20, devices: 20, tagsPerDevice: 100}
	consumer := startSubscriber(b, v1alpha1.PublishJSON)
	site := startSite(b, size, v1alpha1.UnitSpec{Publish: consumer.settings})
	for _, name := range site.names {
		site.commandTo(b, name, v1alpha1.CommandStart, v1alpha1.UnitRunning)
	}
	pods := append(site.probes(b), site.runtimes...)
	time.Sleep(time.Until(settledAt))

	finishProfile := profile(b, "small-plant", window)
	first := consumer.counts()
	ofPods := countCores(b, pods...)
	ofServer := countCores(b, site.server)
	// The store has compacted the history of the start after two minutes. Each regular write then repeats within one minute.
	time.Sleep(window - time.Minute)
	hostWrites := countHostWrites(b, site.namespace, installation.Namespace, "fieldplane.dev")
	serverWrites := countDiskWrites(b, site.server)
	podWrites := countDiskWrites(b, pods...)
	time.Sleep(time.Minute)
	limitRow(b, what+": CPU of runtimes and probe", ofPods(), "cores", atMost(0.1))
	limitRow(b, what+": CPU of the server", ofServer(), "cores", atMost(0.0175))
	limitRow(b, what+": memory of the server", serverPeak(b), "MiB", atMost(400))
	limitRow(b, what+": disk writes of all pods", serverWrites()+podWrites(), "MiB/day", atMost(300))
	report(b, serverWrites(), "MiB/day-of-server", "")
	assert.Zero(b, hostWrites(), "writes to the host's etcd")
	last := consumer.counts()
	finishProfile()
	assert.Equal(b, first.lost, last.lost, "lost values")
	assert.GreaterOrEqual(b, last.arrived-first.arrived, size.devices*size.tagsPerDevice*int(window/time.Second-1), "values")

	limitRow(b, what+": HOLD at the device, median", milliseconds(site.holds(b, 21), 0.5), "ms", atMost(25))
}

// BenchmarkSmallPlantInOneUnit measures the same devices in one Unit, which then does the work of a data collector.
func BenchmarkSmallPlantInOneUnit(b *testing.B) {
	const (
		// settling is the time in which the probe verifies the channels.
		settling = 15 * time.Second
		seconds  = 30
	)
	size := siteSize{units: 1, devices: 20, tagsPerDevice: 100}
	consumer := startSubscriber(b, v1alpha1.PublishJSON)
	site := startSite(b, size, v1alpha1.UnitSpec{Publish: consumer.settings})
	site.command(b, v1alpha1.CommandStart, v1alpha1.UnitRunning)
	time.Sleep(settling)

	first := consumer.counts()
	ofProbe := countCores(b, site.probes(b)...)
	ofRuntime := countCores(b, site.runtimes...)
	time.Sleep(seconds * time.Second)
	limitRow(b, "1 Unit of 2,000 changing tags: CPU of runtime and probe", ofRuntime()+ofProbe(), "cores", atMost(0.016))
	report(b, ofProbe(), "cores-of-probe", "")
	last := consumer.counts()
	assert.Equal(b, first.lost, last.lost, "lost values")
	assert.GreaterOrEqual(b, last.arrived-first.arrived, size.devices*size.tagsPerDevice*(seconds-1), "values")
}

// countDiskWrites returns a function that returns the MiB a day that the processes have since sent to the disk. They include the logs,
// which are files here.
func countDiskWrites(b *testing.B, pids ...int) func() float64 {
	b.Helper()
	writtenMiB := func() (sum float64) {
		for _, pid := range pids {
			sum += procValue(b, pid, "io", "write_bytes") / (1 << 20)
		}
		return sum
	}
	before := writtenMiB()
	require.Positive(b, before, "%s is not on a disk: set TMPDIR", env.Dir)
	began := time.Now()
	return func() float64 { return (writtenMiB() - before) / time.Since(began).Hours() * 24 }
}

// countHostWrites returns a function that returns how often the host's etcd has since changed keys that contain one of some names.
func countHostWrites(b *testing.B, names ...string) func() float64 {
	b.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{env.Cluster.EtcdEndpoint()}})
	require.NoError(b, err)
	b.Cleanup(func() { client.Close() })
	changes := client.Watch(b.Context(), "/", clientv3.WithPrefix())
	return func() (writes float64) {
		// The response to this request follows all earlier changes.
		require.NoError(b, client.RequestProgress(b.Context()))
		for response := range changes {
			require.NoError(b, response.Err())
			if response.IsProgressNotify() {
				break
			}
			for _, event := range response.Events {
				key := string(event.Kv.Key)
				if slices.ContainsFunc(names, func(name string) bool { return strings.Contains(key, name) }) {
					b.Log("the host has stored", key)
					writes++
				}
			}
		}
		return writes
	}
}
