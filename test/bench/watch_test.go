package bench

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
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
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/bench/result"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/localcluster/child"
)

const (
	watchedNet = 119
	// watchCores is a quarter of the 1.8 cores that such a watch took when it sent each tag as JSON.
	watchCores = 0.45
	// watchMiB is how much the server may grow for a watch of all tags.
	watchMiB = 150
)

// BenchmarkWatchFourUnits watches one, two and four Units of 25,000 changing tags through the kube-apiserver. Then the values stay
// constant.
//
// Req: R-01
func BenchmarkWatchFourUnits(b *testing.B) {
	site := startWatchedSite(b, 4)
	before := rss(b, site.server)
	plot := result.Plot{File: "watch-cpu", X: "watched tags that change each second", Y: "Cores for a watch"}
	consumer := newConsumer(b, site.units)
	var measured delivery
	watched := 0
	for _, step := range []struct{ units, seconds int }{{1, 5}, {2, 5}, {4, 15}} {
		for ; watched < step.units; watched++ {
			require.NoError(b, consumer.watch(site.names[watched]))
		}
		tags := watched * readTags / 4
		measured = site.measure(b, consumer, site.runtimes[:watched], tags, step.seconds)
		addPoint(b, plot, "runtimes", float64(tags), measured.runtimes)
		addPoint(b, plot, "server", float64(tags), measured.server)
		addPoint(b, plot, "kube-apiserver", float64(tags), measured.host)
	}
	measured.addRows(b, "watch 4 Units of 25,000 changing tags", before)

	for _, device := range site.devices {
		device.Unit(1).Intercept(func(_ []byte, execute func() []byte) []byte { return execute() })
	}
	const (
		lastChange = 4 * time.Second
		constant   = 6 * time.Second
	)
	time.Sleep(lastChange)
	first := consumer.counts()
	time.Sleep(constant)
	limitRow(b, "watch them while constant: tags sent again", float64(consumer.counts().items-first.items)/constant.Seconds(), "/s",
		atMost(0))
}

// BenchmarkWatchOneUnit opens 200 watches of 10 tags of a Unit with 100,000 changing tags, and measures the time from the command HOLD
// to the write at the device. Then one client watches all tags.
//
// Req: R-01
func BenchmarkWatchOneUnit(b *testing.B) {
	const (
		watches = 200
		each    = 10
		small   = "200 watches of 10 tags"
		whole   = "watch 1 Unit of 100,000 changing tags"
	)
	site := startWatchedSite(b, 1)
	unit := site.names[0]
	site.command(b, v1alpha1.CommandStart, v1alpha1.UnitRunning)
	without := site.holds(b)
	before := rss(b, site.server)

	consumer := newConsumer(b, site.units)
	for i := range watches {
		var patterns []string
		for n := range each {
			patterns = append(patterns, fmt.Sprintf("module-%d/tag-%d", i%readDevices, i/readDevices*each+n))
		}
		err := consumer.watch(unit, patterns...)
		if err != nil && measuresPrevious() {
			b.Log(err)
			impossibleRow(b, small)
			impossibleRow(b, whole)
			return
		}
		require.NoError(b, err)
	}
	measured := site.measure(b, consumer, site.runtimes, watches*each, 8)
	require.Greater(b, measured.share, 0.99, "the small watches must deliver")
	report(b, measured.server, "cores-of-server-with-small-watches", "")
	with := site.holds(b)
	limitRow(b, small+": growth of the server", (max(measured.memory, rss(b, site.server))-before)/(1<<20), "MiB", atMost(50))
	consumer.stop()
	// Holds before and after the watches spread other load on the machine over both figures.
	without = append(without, site.holds(b)...)
	peerRow(b, small+": HOLD at the device, median", milliseconds(with, 0.5), "ms", "without", milliseconds(without, 0.5), atMost(1.2))

	consumer = newConsumer(b, site.units)
	require.NoError(b, consumer.watch(unit))
	site.measure(b, consumer, site.runtimes, readTags, 15).addRows(b, whole, before)
}

// siteSize is the size of a watchedSite. Its Units share the devices evenly.
type siteSize struct{ units, devices, tagsPerDevice int }

// largeSite has 100,000 tags.
func largeSite(units int) siteSize { return siteSize{units, readDevices, tagsPerDevice} }

// watchedSite has changing tags in Units with real runtimes. The first Unit also has an output.
type watchedSite struct {
	namespace string
	devices   []*modbustest.Device
	units     physicalclient.UnitInterface
	names     []string
	// The processes.
	runtimes     []int
	server, host int
}

func startWatchedSite(b *testing.B, units int) *watchedSite {
	b.Helper()
	site := startSite(b, largeSite(units), v1alpha1.UnitSpec{})
	waitUntilIdle(b)
	return site
}

// startSite returns as soon as the runtimes have values. Each Unit has spec.
func startSite(b *testing.B, size siteSize, spec v1alpha1.UnitSpec) *watchedSite {
	b.Helper()
	namespace := env.Namespace(b)
	client := env.Admin(b).PhysicalV1alpha1()
	site := &watchedSite{
		namespace: namespace,
		devices:   startChangingDevices(b, watchedNet, size.devices),
		units:     client.Units(namespace),
		server:    child.Alive(filepath.Join(env.Dir, "fieldplane-apiserver.pid")),
		host:      child.Alive(filepath.Join(env.Dir, "cluster/run/kube-apiserver.pid")),
	}
	site.devices[0].Unit(1).SetCoil(0, false)
	for i := range size.units {
		site.names = append(site.names, fmt.Sprintf("line-%d", i))
	}
	profile := &v1alpha1.DeviceProfile{ObjectMeta: metav1.ObjectMeta{Name: "meter"}, Spec: meterProfile()}
	profile.Spec.Channels = profile.Spec.Channels[:size.tagsPerDevice]
	_, err := client.DeviceProfiles(namespace).Create(b.Context(), profile, metav1.CreateOptions{})
	require.NoError(b, err)
	nameOf := func(i int) string { return fmt.Sprintf("module-%d", i) }
	createModules(b, namespace, size.devices, func(i int) *v1alpha1.IOModule {
		module := &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Name: nameOf(i)}, Spec: modbusSpec(site.devices[i])}
		module.Spec.ProfileRef = &v1alpha1.DeviceProfileReference{Name: profile.Name}
		return module
	})
	require.NoError(b, inParallel(b.Context(), 0, size.devices, func(ctx context.Context, i int) error {
		device := v1alpha1.IOModuleReference{Name: nameOf(i)}
		module := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Name: nameOf(i)}, Spec: v1alpha1.ControlModuleSpec{
			UnitRef:  v1alpha1.UnitReference{Name: site.names[i%size.units]},
			TagsFrom: []v1alpha1.TagSource{{IOModuleRef: device, Channels: []string{"*"}}},
		}}
		if i == 0 {
			module.Spec.Tags = []v1alpha1.Tag{{
				Name: "valve", IOModuleRef: device, Address: "coil:0", DataType: v1alpha1.DataTypeBool,
				Access: v1alpha1.AccessReadWrite, HoldValue: ptr.To("false"),
			}}
		}
		_, err := client.ControlModules(namespace).Create(ctx, module, metav1.CreateOptions{})
		return err
	}))
	// The Units come last, so that the first config of each runtime is complete.
	for _, name := range site.names {
		unit := &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: spec}
		_, err := site.units.Create(b.Context(), unit, metav1.CreateOptions{})
		require.NoError(b, err)
	}
	for i, name := range site.names {
		harness.Within(time.Minute).Until(b, func() string {
			last := fmt.Sprintf("%s/tag-%d", nameOf(size.devices-size.units+i), size.tagsPerDevice-1)
			tags, err := site.units.ListTags(b.Context(), name, v1alpha1.TagListOptions{Tags: []string{last}})
			return testkit.Unless(err == nil && len(tags.Items) == 1 && tags.Items[0].Quality == v1alpha1.QualityGood, "%v %v", tags, err)
		})
		site.runtimes = append(site.runtimes, site.runtimeOf(b, name))
	}
	return site
}

// runtimeOf returns the process of a Unit's runtime.
func (s *watchedSite) runtimeOf(b *testing.B, name string) int {
	b.Helper()
	unit, err := s.units.Get(b.Context(), name, metav1.GetOptions{})
	require.NoError(b, err)
	return processOf(b, unit.Status.RuntimePodUID)
}

// command sends a command to the first Unit, and waits for a state.
func (s *watchedSite) command(b *testing.B, command v1alpha1.UnitCommandName, state v1alpha1.UnitState) {
	b.Helper()
	s.commandTo(b, s.names[0], command, state)
}

func (s *watchedSite) commandTo(b *testing.B, name string, command v1alpha1.UnitCommandName, state v1alpha1.UnitState) {
	b.Helper()
	_, err := harness.Command(b.Context(), s.units, name, v1alpha1.UnitCommandSpec{Command: command})
	require.NoError(b, err)
	harness.GetUntil(b, time.Minute, name, s.units.Get, func(unit *v1alpha1.Unit) string {
		return testkit.Unless(unit.Status.State == state, "is not %s", state)
	})
}

// holds holds and restarts the first Unit several times. It returns the times from the command to the write at the device.
func (s *watchedSite) holds(b *testing.B) []time.Duration {
	b.Helper()
	const (
		times = 21
		// pause lets the server finish the restart. It also spreads the holds over the period of the reads.
		pause = 170 * time.Millisecond
	)
	output := s.devices[0].Unit(1)
	var took []time.Duration
	for range times {
		time.Sleep(pause)
		previous := len(output.Writes())
		began := time.Now()
		s.command(b, v1alpha1.CommandHold, v1alpha1.UnitHeld)
		writes := output.Writes()
		require.Greater(b, len(writes), previous, "HOLD has written nothing")
		took = append(took, writes[previous].At.Sub(began))
		s.command(b, v1alpha1.CommandRestart, v1alpha1.UnitRunning)
	}
	return took
}

// delivery is the cost and the success of watches.
type delivery struct {
	// The cores of the processes. They include the reading of the tags.
	runtimes, server, host float64
	// memory is the peak of the server in bytes.
	memory float64
	// share is the part of the values that has arrived.
	share float64
}

// measure measures the open watches of a consumer. They select a number of tags of some runtimes.
func (s *watchedSite) measure(b *testing.B, c *consumer, runtimes []int, tags, seconds int) delivery {
	b.Helper()
	// The first events have all tags. They count for the memory, but not for the CPU.
	const start = 2 * time.Second
	memory := peakRSS(b, s.server, start)
	first := c.counts()
	ofRuntimes := countCores(b, runtimes...)
	ofServer := countCores(b, s.server)
	ofHost := countCores(b, s.host)
	ofClient := countCores(b, os.Getpid())
	memory = max(memory, peakRSS(b, s.server, time.Duration(seconds)*time.Second))
	last := c.counts()
	report(b, ofClient(), "cores-of-client-and-devices", "")
	arrived := last.arrived - first.arrived
	// Values that are late or never read leave no gap. Each tag must therefore also change once in each whole second.
	due := max(arrived+last.lost-first.lost, tags*(seconds-1))
	return delivery{runtimes: ofRuntimes(), server: ofServer(), host: ofHost(), memory: memory, share: float64(arrived) / float64(due)}
}

// addRows adds the rows of a watch of all tags. before is the memory of the server without watches.
func (d delivery) addRows(b *testing.B, what string, before float64) {
	b.Helper()
	report(b, d.runtimes, "cores-of-runtimes", "")
	report(b, d.server, "cores-of-server", "")
	report(b, d.host, "cores-of-kube-apiserver", "")
	limitRow(b, what+": CPU", d.runtimes+d.server+d.host, "cores", atMost(watchCores))
	limitRow(b, what+": values that arrive", 100*d.share, "%", atLeast(100))
	limitRow(b, what+": growth of the server", (d.memory-before)/(1<<20), "MiB", atMost(watchMiB))
}

// consumer watches tags with the typed client, and checks each value.
type consumer struct {
	b        *testing.B
	units    physicalclient.UnitInterface
	ctx      context.Context
	cancel   context.CancelFunc
	watching sync.WaitGroup

	mu       sync.Mutex
	arrivals *arrivals
	items    int
}

// consumed counts the tags in all events, the new values among them, and the skipped values.
type consumed struct{ items, arrived, lost int }

func newConsumer(b *testing.B, units physicalclient.UnitInterface) *consumer {
	c := &consumer{b: b, units: units, arrivals: newArrivals(readTags)}
	c.ctx, c.cancel = context.WithCancel(b.Context())
	b.Cleanup(c.stop)
	return c
}

func (c *consumer) stop() {
	c.cancel()
	c.watching.Wait()
}

func (c *consumer) counts() consumed {
	c.mu.Lock()
	defer c.mu.Unlock()
	return consumed{c.items, c.arrivals.arrived, c.arrivals.lost}
}

// watch opens a watch. The benchmark fails if it ends before stop. Previous versions end watches under this load, so they get a new one.
func (c *consumer) watch(unit string, patterns ...string) error {
	open := func() (watch.Interface, error) {
		return c.units.WatchTags(c.ctx, unit, metav1.ListOptions{AllowWatchBookmarks: true}, patterns...)
	}
	events, err := open()
	if err != nil {
		return err
	}
	c.watching.Go(func() {
		for last := c.read(events); c.ctx.Err() == nil; {
			if !measuresPrevious() {
				c.b.Errorf("the watch of %s has ended with %.500s", unit, fmt.Sprint(last))
				return
			}
			time.Sleep(100 * time.Millisecond)
			if next, err := open(); err == nil {
				c.read(next)
			}
		}
	})
	return nil
}

// read counts the tags of a watch until it ends, and returns its last event.
func (c *consumer) read(events watch.Interface) (last watch.Event) {
	defer events.Stop()
	for last = range events.ResultChan() {
		if tags, ok := last.Object.(*v1alpha1.UnitTags); ok {
			c.add(tags.Items)
		}
	}
	return last
}

// measuresPrevious reports whether the programs are those of another version.
func measuresPrevious() bool { return os.Getenv(harness.ProgramsVariable) != "" }

func (c *consumer) add(tags []v1alpha1.TagValue) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.items += len(tags)
	for i := range tags {
		tag := &tags[i]
		controlModule, name, _ := strings.Cut(tag.Tag, "/")
		register, isRegister := strings.CutPrefix(name, "tag-")
		if !isRegister || tag.Quality != v1alpha1.QualityGood {
			continue
		}
		// A text that is no number gives 0, which counts as a loss.
		device, _ := strconv.Atoi(strings.TrimPrefix(controlModule, "module-"))
		place, _ := strconv.Atoi(register)
		value, _ := strconv.ParseFloat(ptr.Deref(tag.Value, ""), 64)
		c.arrivals.add(device*tagsPerDevice+place, value)
	}
}
