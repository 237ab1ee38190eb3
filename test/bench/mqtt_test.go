package bench

import (
	"encoding/json"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtttest"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// BenchmarkMQTT measures what a user gets: the pods of a Unit with default settings that publishes 100,000 changing tags as JSON. The
// measurement begins with the first values, so it includes what the probe still does after its start. Then the Unit publishes
// Sparkplug B, and at last it only reads.
//
// Req: R-02
func BenchmarkMQTT(b *testing.B) {
	const (
		what = "deliver 100,000 changing tags as JSON"
		// long and short are the seconds of the measurements.
		long  = 15
		short = 6
	)
	asJSON := startSubscriber(b, v1alpha1.PublishJSON)
	site := startSite(b, largeUnit(), v1alpha1.UnitSpec{Publish: asJSON.settings})
	site.command(b, v1alpha1.CommandStart, v1alpha1.UnitRunning)
	runtime := site.runtimes[0]
	probes := site.probes(b)
	require.Len(b, probes, 1)
	probe := probes[0]
	cores := asJSON.measure(b, readTags, long, runtime, probe)
	runtimeMiB := peakMiB(b, runtime)
	probeMiB := peakMiB(b, probe)
	report(b, runtimeMiB, "MiB-of-runtime", "")
	report(b, probeMiB, "MiB-of-probe", "")
	limitRow(b, what+": CPU of both pods", cores[0]+cores[1], "cores", atMost(0.23))
	limitRow(b, what+": memory of both pods", runtimeMiB+probeMiB, "MiB", atMost(124))
	report(b, cores[1], "cores-of-probe", "")

	asSparkplug := startSubscriber(b, v1alpha1.PublishSparkplugB)
	site.publish(b, asSparkplug.settings)
	sparkplugCores := asSparkplug.measure(b, readTags, short, runtime)[0]

	site.publish(b, nil)
	// The runtime needs the new config first.
	asSparkplug.awaitEnd(b)
	used := countCores(b, runtime)
	time.Sleep(short * time.Second)
	reading := used()
	baselineRow(b, "CPU of that runtime with JSON", cores[0], "cores", "without MQTT", reading, atMost(1.5))
	baselineRow(b, "CPU of that runtime with SparkplugB", sparkplugCores, "cores", "without MQTT", reading, atMost(1.5))
	limitRow(b, "deliver them by MQTT: lost", float64(asJSON.counts().lost+asSparkplug.counts().lost), "values", atMost(0))
}

// publish sets spec.publish of the first Unit. settings may be nil.
func (s *liveSite) publish(b *testing.B, settings *v1alpha1.UnitPublish) {
	b.Helper()
	patch, err := json.Marshal(map[string]any{"spec": map[string]any{"publish": settings}})
	require.NoError(b, err)
	env.Unlock(b, s.namespace, s.names[0], "")
	_, err = s.units.Patch(b.Context(), s.names[0], types.MergePatchType, patch, metav1.PatchOptions{})
	require.NoError(b, err)
}

// subscriber checks each value of the changing tags.
type subscriber struct {
	// settings make a Unit publish all tags to the broker.
	settings *v1alpha1.UnitPublish
	// indexes has the index in arrivals for each CONTROLMODULE/TAG.
	indexes map[string]int

	mu       sync.Mutex
	arrivals *arrivals
}

func newSubscriber(broker string, format v1alpha1.PublishFormat) *subscriber {
	s := &subscriber{
		settings: &v1alpha1.UnitPublish{Broker: "mqtt://" + broker, Format: format, Tags: []string{"*"}},
		indexes:  map[string]int{},
		arrivals: newArrivals(readTags),
	}
	for i := range readTags {
		s.indexes[fmt.Sprintf("module-%d/tag-%d", i/tagsPerDevice, i%tagsPerDevice)] = i
	}
	return s
}

// startSubscriber returns a subscriber that has its own simulated broker.
func startSubscriber(b *testing.B, format v1alpha1.PublishFormat) *subscriber {
	b.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b, err)
	s := newSubscriber(listener.Addr().String(), format)
	mqtttest.Serve(b, listener, mqtttest.Options{Receive: mqtttest.NewConsumer(b, s.add).Receive})
	return s
}

func (s *subscriber) add(v mqtttest.Value) {
	number, isNumber := v.Value.(float64)
	if text, ok := v.Value.(json.Number); ok {
		number, _ = text.Float64()
		isNumber = true
	}
	if index, isTag := s.indexes[v.Tag]; isTag && isNumber && !v.Historical {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.arrivals.add(index, number)
	}
}

func (s *subscriber) counts() arrivals {
	s.mu.Lock()
	defer s.mu.Unlock()
	return *s.arrivals
}

// measure returns the CPU seconds of each process for one new value of all tags. Those are its cores, but a runtime that reads less often
// gains nothing.
func (s *subscriber) measure(b *testing.B, tags, seconds int, pids ...int) []float64 {
	b.Helper()
	s.await(b, tags)
	first := s.counts().arrived
	before := make([]time.Duration, len(pids))
	for i, pid := range pids {
		before[i] = cpu(b, pid)
	}
	s.await(b, first+seconds*tags)
	rounds := float64(s.counts().arrived-first) / float64(tags)
	cores := make([]float64, len(pids))
	for i, pid := range pids {
		cores[i] = (cpu(b, pid) - before[i]).Seconds() / rounds
	}
	return cores
}

func (s *subscriber) await(b *testing.B, values int) {
	b.Helper()
	harness.Within(time.Minute).Until(b, func() string {
		arrived := s.counts().arrived
		return testkit.Unless(arrived >= values, "%d of %d values have arrived", arrived, values)
	})
}

// awaitEnd waits until no value has arrived for a period of the tags.
func (s *subscriber) awaitEnd(b *testing.B) {
	b.Helper()
	harness.Within(time.Minute).Until(b, func() string {
		before := s.counts().arrived
		time.Sleep(time.Second)
		return testkit.Unless(s.counts().arrived == before, "values still arrive")
	})
}
