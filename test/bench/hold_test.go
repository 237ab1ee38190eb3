package bench

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeclient"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// timeUntilAllHolding stops the device of an IOModule that n running Units require. It returns the milliseconds from the probe's
// timestamp of the loss until a watch through the kube-apiserver shows the last Unit as Holding.
func timeUntilAllHolding(b *testing.B, site, module string, device *modbustest.Device, n int) float64 {
	b.Helper()
	await := followHolds(b, site, 1, n, func(name string) bool { return name == module })
	defer profile(b, fmt.Sprint("one-fault-", n), 8*time.Second)()
	device.Stop()
	verdicts, _, holds := await()
	var delays []time.Duration
	for _, at := range holds {
		delays = append(delays, at.Sub(verdicts[module]))
	}
	return milliseconds(delays, 1)
}

// runUnits creates and starts n Units without runtimes. modulesOf returns the IOModules that a Unit requires.
func runUnits(b *testing.B, site string, n int, modulesOf func(unit int) []string) {
	b.Helper()
	nameOf := func(i int) string { return fmt.Sprintf("unit-%04d", i) }
	client := env.Admin(b).PhysicalV1alpha1()
	podsBefore := countPods(b, podspec.RuntimeLabel)
	require.NoError(b, inParallel(b.Context(), 0, n, func(ctx context.Context, i int) error {
		return createUnit(ctx, client, site, nameOf(i), modulesOf(i)...)
	}))
	waitForPods(b, podspec.RuntimeLabel, podsBefore+n)
	waitUntilIdle(b)
	require.NoError(b, inParallel(b.Context(), 0, n, func(ctx context.Context, i int) error {
		return start(ctx, client, site, nameOf(i))
	}))
	waitUntilIdle(b)
}

// createModules creates n IOModules, and waits until all IOModules of the namespace are Online.
func createModules(b *testing.B, site string, n int, moduleOf func(i int) *v1alpha1.IOModule) {
	b.Helper()
	modules := env.Admin(b).PhysicalV1alpha1().IOModules(site)
	require.NoError(b, inParallel(b.Context(), 0, n, func(ctx context.Context, i int) error {
		_, err := modules.Create(ctx, moduleOf(i), metav1.CreateOptions{})
		return err
	}))
	env.WaitForProbeSizes(b, 2*time.Minute, site)
	harness.Within(2*time.Minute).Until(b, func() string {
		list, err := modules.List(b.Context(), metav1.ListOptions{})
		if err != nil {
			return err.Error()
		}
		for _, module := range list.Items {
			if module.Status.State != v1alpha1.ModuleOnline {
				return fmt.Sprintf("module %s is %q %q", module.Name, module.Status.State, module.Status.Reason)
			}
		}
		return ""
	})
}

// createUnit creates a Unit with one ControlModule that has a tag at each IOModule. No node accepts the Unit's pod.
func createUnit(ctx context.Context, client physicalclient.PhysicalV1alpha1Interface, site, name string, modules ...string) error {
	if _, err := client.Units(site).Create(ctx, &v1alpha1.Unit{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		// The Unit runs without a runtime. Zero prevents a hold for that reason.
		Spec: v1alpha1.UnitSpec{NodeSelector: map[string]string{"zone": "nowhere"}, UnknownHoldAfter: &scalar.Duration{}},
	}, metav1.CreateOptions{}); err != nil {
		return err
	}
	var tags []v1alpha1.Tag
	for i, module := range modules {
		tags = append(tags, v1alpha1.Tag{
			Name: fmt.Sprint("level-", i), IOModuleRef: v1alpha1.IOModuleReference{Name: module},
			Address: "holding:0", DataType: v1alpha1.DataTypeUint16,
		})
	}
	_, err := client.ControlModules(site).Create(ctx, &v1alpha1.ControlModule{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       v1alpha1.ControlModuleSpec{UnitRef: v1alpha1.UnitReference{Name: name}, Tags: tags},
	}, metav1.CreateOptions{})
	return err
}

// start starts a Unit without a runtime. If the server reports that the command has not completed in time, start sends
// it again.
func start(ctx context.Context, client physicalclient.PhysicalV1alpha1Interface, site, name string) error {
	const (
		limit = time.Minute
		pause = 100 * time.Millisecond
	)
	command := &v1alpha1.UnitCommand{Spec: v1alpha1.UnitCommandSpec{
		ID: "start", Command: v1alpha1.CommandStart, Override: true, Reason: "a benchmark, without runtimes",
	}}
	for end := time.Now().Add(limit); ; {
		answer, err := client.Units(site).Command(ctx, name, command, metav1.CreateOptions{})
		if err != nil || answer.Status.State == v1alpha1.UnitRunning {
			return err
		}
		if time.Now().After(end) {
			return fmt.Errorf("unit %s: %+v", name, answer.Status)
		}
		time.Sleep(pause)
	}
}

// followHolds starts to watch the IOModules and the Units of a namespace. The matching IOModules must have the same probe.
// await waits for the expected numbers of faults and holds, and returns their first times: the probe's loss of each matching
// IOModule, its stored Fault, and each Unit's stored Holding.
func followHolds(
	b *testing.B, site string, faults, holds int, matches func(module string) bool,
) (await func() (verdicts, stored, holding map[string]time.Time)) {
	client := env.Admin(b).PhysicalV1alpha1()
	ctx, cancel := context.WithTimeout(b.Context(), 2*time.Minute)
	var following sync.WaitGroup
	b.Cleanup(func() { cancel(); following.Wait() })
	verdicts := newMoments(faults)
	stored := newMoments(faults)
	holding := newMoments(holds)

	list, err := client.IOModules(site).List(ctx, metav1.ListOptions{})
	require.NoError(b, err)
	first := slices.IndexFunc(list.Items, func(module v1alpha1.IOModule) bool { return matches(module.Name) })
	probe := probeOf(b, site, list.Items[first].Status.ProbePodName)
	following.Go(func() {
		_ = probe.Watch(ctx, func(update probeclient.Update) {
			for _, name := range update.Changed {
				if module := update.Modules[name]; module.Found && !module.Connected && matches(name) {
					verdicts.recordFirst(name, module.Since)
				}
			}
		})
	})
	modules, err := client.IOModules(site).Watch(ctx, metav1.ListOptions{ResourceVersion: list.ResourceVersion})
	require.NoError(b, err)
	following.Go(func() {
		for event := range modules.ResultChan() {
			module, ok := event.Object.(*v1alpha1.IOModule)
			if ok && module.Status.State == v1alpha1.ModuleFault && matches(module.Name) {
				stored.recordFirst(module.Name, time.Now())
			}
		}
	})
	running, err := client.Units(site).List(ctx, metav1.ListOptions{})
	require.NoError(b, err)
	before := map[string]bool{}
	for _, unit := range running.Items {
		before[unit.Name] = unit.Status.State == v1alpha1.UnitRunning
	}
	units, err := client.Units(site).Watch(ctx, metav1.ListOptions{ResourceVersion: running.ResourceVersion})
	require.NoError(b, err)
	following.Go(func() {
		version := running.ResourceVersion
		// The server closes a watch that is too slow for a thousand changes. An informer then continues at once, and so does this
		// loop. The RetryWatcher of client-go would pause for up to a second.
		for err == nil {
			for event := range units.ResultChan() {
				unit, ok := event.Object.(*v1alpha1.Unit)
				if !ok {
					continue
				}
				version = unit.ResourceVersion
				if unit.Status.State == v1alpha1.UnitHolding && before[unit.Name] {
					holding.recordFirst(unit.Name, time.Now())
				}
			}
			units, err = client.Units(site).Watch(ctx, metav1.ListOptions{ResourceVersion: version})
		}
	})
	return func() (_, _, _ map[string]time.Time) {
		defer cancel()
		for _, wanted := range []*moments{verdicts, stored, holding} {
			select {
			case <-wanted.all:
			case <-ctx.Done():
				b.Fatalf("%d verdicts and %d stored faults of %d, %d Units Holding of %d",
					len(verdicts.copy()), len(stored.copy()), faults, len(holding.copy()), holds)
			}
		}
		return verdicts.copy(), stored.copy(), holding.copy()
	}
}

// waitUntilIdle waits until the servers have finished their work, at most for a minute.
func waitUntilIdle(b *testing.B) {
	b.Helper()
	const (
		look  = 3 * time.Second
		quiet = 0.25
		limit = time.Minute
	)
	pids := serverPIDs(b)
	for end := time.Now().Add(limit); ; {
		before := cpuOf(b, pids)
		began := time.Now()
		time.Sleep(look)
		cores := (cpuOf(b, pids) - before).Seconds() / time.Since(began).Seconds()
		if cores < quiet || time.Now().After(end) {
			return
		}
	}
}

// milliseconds returns a quantile of the delays. share is between 0 and 1.
func milliseconds(delays []time.Duration, share float64) float64 {
	sorted := slices.Sorted(slices.Values(delays))
	return sorted[min(int(share*float64(len(sorted))), len(sorted)-1)].Seconds() * 1e3
}
