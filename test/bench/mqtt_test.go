package bench

import (
	"encoding/json"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/field/configfile"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/publish/mqtttest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/harness"
)

const (
	mqttNet = 131
	// delivering is the duration of each measurement.
	delivering = 6 * time.Second
)

// BenchmarkMQTT compares a unit-runtime that only reads 100,000 changing tags with one that also publishes them.
//
// Req: R-02
func BenchmarkMQTT(b *testing.B) {
	devices := startChangingDevices(b, mqttNet, readDevices)
	runtime := startRuntime(b, devices)
	runtime.keepRunning(b)
	harness.Within(time.Minute).Until(b, runtime.allGood)
	used := countCores(b, runtime.process.Pid())
	time.Sleep(delivering)
	reading := used()
	runtime.process.Kill()

	lost := 0
	for _, format := range []v1alpha1.PublishFormat{v1alpha1.PublishSparkplugB, v1alpha1.PublishJSON} {
		cores, got := deliver(b, devices, format)
		peerRow(b, fmt.Sprintf("read and deliver them by MQTT, %s: CPU", format), cores, "cores", "only read", reading, atMost(1.5))
		lost += got.lost
	}
	limitRow(b, "deliver them by MQTT: lost", float64(lost), "values", atMost(0))
}

// deliver returns the cores of a runtime that publishes all tags, and what a consumer got.
func deliver(b *testing.B, devices []*modbustest.Device, format v1alpha1.PublishFormat) (cores float64, got arrivals) {
	b.Helper()
	places := map[string]int{}
	for i := range readTags {
		// The setpoint is not scaled.
		if name := fmt.Sprint("tag-", i%tagsPerDevice); name != setpoint {
			places[fmt.Sprintf("module-%d/%s", i/tagsPerDevice, name)] = i
		}
	}
	var mu sync.Mutex
	counted := newArrivals(readTags)
	count := func() arrivals {
		mu.Lock()
		defer mu.Unlock()
		return *counted
	}
	consumer := mqtttest.NewConsumer(b, func(v mqtttest.Value) {
		number, isNumber := v.Value.(float64)
		if text, ok := v.Value.(json.Number); ok {
			number, _ = text.Float64()
			isNumber = true
		}
		if place, isTag := places[v.Tag]; isTag && isNumber && !v.Historical {
			mu.Lock()
			defer mu.Unlock()
			counted.add(place, number)
		}
	})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b, err)
	mqtttest.Serve(b, listener, mqtttest.Options{Receive: consumer.Receive})
	settings, err := json.Marshal(v1alpha1.UnitPublish{Broker: "mqtt://" + listener.Addr().String(), Format: format, Tags: []string{"*"}})
	require.NoError(b, err)

	runtime := startRuntime(b, devices, func(u *configfile.Unit) { u.Publish = settings })
	defer runtime.process.Kill()
	// A runtime queues nothing before its first desired state, so the measurement has no replay.
	harness.Within(time.Minute).Until(b, runtime.allGood)
	runtime.keepRunning(b)
	awaitArrivals := func(n int) {
		harness.Within(time.Minute).Until(b, func() string {
			return testkit.Unless(count().arrived >= n, "%d of %d values have arrived", count().arrived, n)
		})
	}
	awaitArrivals(len(places))
	before := count().arrived
	used := countCores(b, runtime.process.Pid())
	awaitArrivals(before + len(places)*int(delivering/time.Second))
	cores = used()
	report(b, rss(b, runtime.process.Pid())/(1<<20), "MiB-"+string(format), "")
	return cores, count()
}
