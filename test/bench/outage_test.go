package bench

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/cache"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

const (
	outageUnits = 200
	// healthyUnits keep their devices, and come first. The first heldUnits get a HOLD, and the last one must keep running.
	heldUnits    = 14
	healthyUnits = heldUnits + 1
	// outageTime is how long the devices are unresponsive.
	outageTime = 45 * time.Second
)

// BenchmarkPlantOutage runs 200 Units with their runtimes. Each has its own Modbus device, 100 changing tags, a valve, an interlock and a
// watchdog. All their devices stop responding, as after the failure of a switch.
//
// Req: S-09
func BenchmarkPlantOutage(b *testing.B) {
	site := startTankFarm(b)
	site.measureRest(b)

	one := site.devices[healthyUnits:][:1]
	oneHolding, oneFault := site.cutOff(b, one)()
	site.reconnect(b, one)
	site.awaitUnits(b, hasRecovered)
	site.restartHeld(b)

	all := site.devices[healthyUnits:]
	finishProfile := profile(b, "outage", outageTime)
	ofRuntimes := countCores(b, site.runtimes...)
	ofProbes := countCores(b, site.probes(b)...)
	ofServer := countCores(b, site.server)
	await := site.cutOff(b, all)
	began := time.Now()
	holds := site.holdDuringBurst(b, began.Add(oneHolding-1500*time.Millisecond))
	b.Logf("HOLDs, in the order in which they were sent: %v", holds)
	time.Sleep(outageTime - time.Since(began))
	report(b, ofRuntimes()*outageTime.Seconds(), "CPU-s-of-runtimes", "")
	report(b, ofProbes()*outageTime.Seconds(), "CPU-s-of-probes", "")
	report(b, ofServer()*outageTime.Seconds(), "CPU-s-of-server", "")
	allHolding, allFault := await()
	finishProfile()

	const what = "200 Units lose their devices"
	baselineRow(b, what+": all show Holding", allHolding.Seconds(), "s", "1 Unit", oneHolding.Seconds(), atMost(1.5))
	baselineRow(b, what+": all IOModules show Fault", allFault.Seconds(), "s", "1 Unit", oneFault.Seconds(), atMost(1.5))
	limitRow(b, what+": slowest HOLD of another Unit", slices.Max(holds).Seconds()*1000, "ms", atMost(1000))
	began = time.Now()
	limitRow(b, "those devices return: all have their safe values", site.reconnect(b, all).Seconds(), "s", atMost(3.3))
	site.awaitUnits(b, hasRecovered)
	report(b, time.Since(began).Seconds(), "s-to-recover", "")
	healthy, err := site.units.Get(b.Context(), site.names[heldUnits], metav1.GetOptions{})
	require.NoError(b, err)
	assert.Equal(b, v1alpha1.UnitRunning, healthy.Status.State, "the Unit with a healthy device: %+v", healthy.Status.Hold)
	for _, name := range site.names[:heldUnits] {
		site.commandTo(b, name, v1alpha1.CommandRestart, v1alpha1.UnitRunning)
	}
	began = time.Now()
	site.restartHeld(b)
	report(b, time.Since(began).Seconds(), "s-to-restart", "")
	report(b, serverPeak(b), "MiB-of-server", "")

	gaps, err := env.Admin(b).PhysicalV1alpha1().JournalRecords(site.namespace).List(b.Context(), metav1.ListOptions{
		FieldSelector: "type=" + string(v1alpha1.RecordGap),
	})
	require.NoError(b, err)
	assert.Empty(b, gaps.Items, "gaps in the journal")
}

// startTankFarm returns when all Units are Running.
func startTankFarm(b *testing.B) *liveSite {
	addOutputs := func(module *v1alpha1.ControlModule) {
		device := module.Spec.TagsFrom[0].IOModuleRef
		module.Spec.Tags = []v1alpha1.Tag{valveTag(device), {
			Name: "alive", IOModuleRef: device, Address: "holding:100", DataType: v1alpha1.DataTypeUint16,
			Access: v1alpha1.AccessReadWrite, Role: v1alpha1.TagRoleWatchdog,
		}}
	}
	withInterlock := func(unit int) v1alpha1.UnitSpec {
		neverTrue := v1alpha1.TagCondition{Tag: fmt.Sprintf("module-%d/tag-0", unit), Above: new((lowestValue + valueRange) * valueFactor)}
		return v1alpha1.UnitSpec{Interlocks: []v1alpha1.Interlock{{Name: "full", TagCondition: neverTrue}}}
	}
	n := healthyUnits + outageUnits
	site := startCustomSite(b, siteSize{units: n, devices: n, tagsPerDevice: 100}, addOutputs, withInterlock)
	site.awaitUnits(b, func(status v1alpha1.UnitStatus) bool { return len(status.Blockers) == 0 })
	for _, name := range site.names {
		// A START can expire while the cores are still busy with the new pods.
		harness.Within(time.Minute).Until(b, func() string {
			result, err := harness.Command(b.Context(), site.units, name, v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandStart})
			done := err == nil && result.Status.Record.Outcome == v1alpha1.CommandDone
			return testkit.Unless(done, "START of %s: %v %v", name, result, err)
		})
	}
	site.awaitUnits(b, isRunning)
	return site
}

// measureRest measures running Units while only their values change.
func (s *liveSite) measureRest(b *testing.B) {
	const what = "200 Units at rest"
	pods := append(s.probes(b), s.runtimes...)
	// Report the first two minutes separately, because the store still compacts the history of the start.
	serverWrites := countDiskWrites(b, s.server)
	time.Sleep(2 * time.Minute)
	report(b, serverWrites(), "MiB/day-of-server-after-start", "")

	defer profile(b, "rest", time.Minute)()
	ofPods := countCores(b, pods...)
	ofServer := countCores(b, s.server)
	serverWrites = countDiskWrites(b, s.server)
	podWrites := countDiskWrites(b, pods...)
	time.Sleep(time.Minute)
	limitRow(b, what+": CPU of all pods", ofPods()+ofServer(), "cores", atMost(1))
	report(b, ofServer(), "cores-of-server", "")
	// The proportional set size counts the shared binary of the runtimes once.
	var kibibytes float64
	for _, pid := range append(pods, s.server) {
		kibibytes += procValue(b, pid, "smaps_rollup", "Pss")
	}
	limitRow(b, what+": memory of all pods", kibibytes/1024, "MiB", atMost(2048))
	limitRow(b, what+": disk writes of the server", serverWrites(), "MiB/day", atMost(300))
	report(b, podWrites(), "MiB/day-of-other-pods", "")
}

// cutOff makes devices unresponsive. await returns the times until a client has seen all their Units as Holding, and all their
// IOModules as Fault.
func (s *liveSite) cutOff(b *testing.B, devices []*modbustest.Device) (await func() (holding, fault time.Duration)) {
	holding := watchUntil(b, s.namespace, "units", &v1alpha1.Unit{}, len(devices), func(unit *v1alpha1.Unit) bool {
		return unit.Status.Hold != nil && !slices.Contains(s.names[:healthyUnits], unit.Name)
	})
	fault := watchUntil(b, s.namespace, "iomodules", &v1alpha1.IOModule{}, len(devices), func(module *v1alpha1.IOModule) bool {
		return module.Status.State == v1alpha1.ModuleFault
	})
	began := time.Now()
	for _, device := range devices {
		device.Blackhole(true)
	}
	return func() (_, _ time.Duration) { return holding().Sub(began), fault().Sub(began) }
}

// holdDuringBurst sends one HOLD to each of the heldUnits, and returns the times from each command to the write of its valve. The gaps grow
// from 0.2 s to 1.4 s, so the commands cover a burst of 10 s, and none waits for another.
func (s *liveSite) holdDuringBurst(b *testing.B, start time.Time) []time.Duration {
	sent := make([]time.Time, heldUnits)
	var sending sync.WaitGroup
	for i, name := range s.names[:heldUnits] {
		time.Sleep(time.Until(start.Add(time.Duration(i*(i+3)) * 50 * time.Millisecond)))
		sent[i] = time.Now()
		sending.Go(func() {
			_, err := harness.Command(b.Context(), s.units, name, v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandHold})
			assert.NoError(b, err, name)
		})
	}
	sending.Wait()
	took := make([]time.Duration, heldUnits)
	for i := range took {
		took[i] = valveWrittenAfter(b, s.devices[i], sent[i]).Round(time.Millisecond)
	}
	return took
}

// reconnect lets devices respond again, with open valves. It returns the time until the last valve is closed.
func (s *liveSite) reconnect(b *testing.B, devices []*modbustest.Device) time.Duration {
	began := time.Now()
	for _, device := range devices {
		device.Unit(1).SetCoil(0, true)
		device.Blackhole(false)
	}
	require.Eventually(b, func() bool {
		return !slices.ContainsFunc(devices, func(device *modbustest.Device) bool { return device.Unit(1).Coil(0) })
	}, time.Minute, 10*time.Millisecond, "a valve is still open")
	return time.Since(began)
}

// restartHeld restarts all held Units with one command.
func (s *liveSite) restartHeld(b *testing.B) {
	output, err := env.Plugin(b.Context(), s.namespace, "restart", "--held-by-devices", "--yes").CombinedOutput()
	require.NoError(b, err, "%s", output)
	s.awaitUnits(b, isRunning)
}

func isRunning(status v1alpha1.UnitStatus) bool { return status.State == v1alpha1.UnitRunning }

// hasRecovered reports whether a Unit is running or accepts RESTART.
func hasRecovered(status v1alpha1.UnitStatus) bool {
	return isRunning(status) || (status.State == v1alpha1.UnitHeld && len(status.Blockers) == 0)
}

// awaitUnits waits until each Unit has matched.
func (s *liveSite) awaitUnits(b *testing.B, matches func(v1alpha1.UnitStatus) bool) {
	watchUntil(b, s.namespace, "units", &v1alpha1.Unit{}, len(s.names), func(unit *v1alpha1.Unit) bool { return matches(unit.Status) })()
}

// watchUntil starts an informer. await returns the time at which the last of n objects has matched.
func watchUntil[T interface {
	runtime.Object
	GetName() string
}](b *testing.B, namespace, resource string, kind T, n int, matches func(T) bool) (await func() time.Time) {
	seen := newMoments(n)
	record := func(object any) {
		if typed := object.(T); matches(typed) {
			seen.recordFirst(typed.GetName(), time.Now())
		}
	}
	_, informer := cache.NewInformerWithOptions(cache.InformerOptions{
		ListerWatcher: cache.NewListWatchFromClient(env.Admin(b).PhysicalV1alpha1().RESTClient(), resource, namespace, fields.Everything()),
		ObjectType:    kind,
		Handler:       cache.ResourceEventHandlerFuncs{AddFunc: record, UpdateFunc: func(_, object any) { record(object) }},
	})
	ctx, cancel := context.WithTimeout(b.Context(), 3*time.Minute)
	var running sync.WaitGroup
	running.Go(func() { informer.RunWithContext(ctx) })
	b.Cleanup(func() { cancel(); running.Wait() })
	require.True(b, cache.WaitForCacheSync(ctx.Done(), informer.HasSynced))
	return func() time.Time {
		defer cancel()
		select {
		case <-seen.all:
		case <-ctx.Done():
			b.Fatalf("only %d of %d %s have reached the expected state", len(seen.copy()), n, resource)
		}
		return slices.MaxFunc(slices.Collect(maps.Values(seen.copy())), time.Time.Compare)
	}
}
