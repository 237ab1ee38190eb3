package bench

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
)

const (
	// watchCores is a quarter of the 1.8 cores that such a watch took when it sent each tag as JSON.
	watchCores = 0.45
	// watchMiB is how much the server may grow for a watch of all tags.
	watchMiB = 150
)

// BenchmarkWatch watches all tags of a running Unit with 100,000 changing tags through the kube-apiserver.
//
// Req: R-01
func BenchmarkWatch(b *testing.B) {
	const (
		what    = "watch 100,000 changing tags"
		seconds = 15
		// The first events have all tags. They count for the memory, but not for the CPU.
		firstEvents = 2 * time.Second
	)
	site := startSite(b, largeUnit(), v1alpha1.UnitSpec{})
	site.command(b, v1alpha1.CommandStart, v1alpha1.UnitRunning)
	waitUntilIdle(b)
	before := rss(b, site.server)

	consumer := startConsumer(b, site.units, site.names[0])
	peak := peakRSS(b, site.server, firstEvents)
	first := consumer.counts()
	ofAll := countCores(b, site.runtimes[0], site.server, site.host)
	ofServer := countCores(b, site.server)
	ofHost := countCores(b, site.host)
	peak = max(peak, peakRSS(b, site.server, seconds*time.Second))
	last := consumer.counts()

	arrived := last.arrived - first.arrived
	// Values that are late or never read leave no gap. Each tag must therefore also change once in each whole second.
	due := max(arrived+last.lost-first.lost, readTags*(seconds-1))
	report(b, ofServer(), "cores-of-server", "")
	report(b, ofHost(), "cores-of-kube-apiserver", "")
	limitRow(b, what+": CPU", ofAll(), "cores", atMost(watchCores))
	limitRow(b, what+": values that arrive", 100*float64(arrived)/float64(due), "%", atLeast(100))
	limitRow(b, what+": growth of the server", (peak-before)/(1<<20), "MiB", atMost(watchMiB))
}

// consumer watches tags with the typed client, and checks each value.
type consumer struct {
	mu       sync.Mutex
	arrivals *arrivals
}

// startConsumer watches all tags of a Unit. The benchmark fails if the watch ends early.
func startConsumer(b *testing.B, units physicalclient.UnitInterface, unit string) *consumer {
	b.Helper()
	ctx := b.Context()
	events, err := units.WatchTags(ctx, unit, metav1.ListOptions{AllowWatchBookmarks: true})
	require.NoError(b, err)
	c := &consumer{arrivals: newArrivals(readTags)}
	var watching sync.WaitGroup
	b.Cleanup(watching.Wait)
	watching.Go(func() {
		defer events.Stop()
		var last watch.Event
		for last = range events.ResultChan() {
			if tags, ok := last.Object.(*v1alpha1.UnitTags); ok {
				c.add(tags.Items)
			}
		}
		if ctx.Err() == nil {
			b.Errorf("the watch of %s has ended with %.500s", unit, fmt.Sprint(last))
		}
	})
	return c
}

func (c *consumer) counts() arrivals {
	c.mu.Lock()
	defer c.mu.Unlock()
	return *c.arrivals
}

func (c *consumer) add(tags []v1alpha1.TagValue) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range tags {
		tag := &tags[i]
		controlModule, name, _ := strings.Cut(tag.Tag, "/")
		register, isRegister := strings.CutPrefix(name, "tag-")
		if !isRegister || tag.Quality != v1alpha1.QualityGood {
			continue
		}
		// A text that is no number gives 0, which counts as a loss.
		device, _ := strconv.Atoi(strings.TrimPrefix(controlModule, "module-"))
		index, _ := strconv.Atoi(register)
		value, _ := strconv.ParseFloat(ptr.Deref(tag.Value, ""), 64)
		c.arrivals.add(device*tagsPerDevice+index, value)
	}
}
