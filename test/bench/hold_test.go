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
	"github.com/fieldplane/fieldplane/pkg/podapi/probeclient"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

const (
	// sharingUnits is the number of Units that require the same device. ownUnits is the number of Units that each
	// require their own IOModule.
	sharingUnits = 1000
	ownUnits     = 200
	heldNet      = 98
	// sharedModule is the device that all sharingUnits require.
	sharedModule = "shared"
)

// BenchmarkHold measures how long it takes after the loss of an IOModule until a watch through the aggregator shows the
// Unit as Holding. The time starts when the probe reports the loss, by its own timestamp, and includes storing the
// IOModule's Fault and the Unit's Holding.
//
// First, 200 Units each lose their own device, ten per second, while 1,000 other Units run. Then those 1,000 Units lose
// the device that they share. No runtime runs, because no node accepts the pods. The Units are therefore started with
// override, and stay Holding.
func BenchmarkHold(b *testing.B) {
	devices := startDevices(b, heldNet, ownUnits+1)
	site := namespace(b)
	moduleOf := func(i int) string { return fmt.Sprintf("module-%03d", i) }
	ownOf := func(i int) string { return fmt.Sprintf("own-%03d", i) }
	sharingOf := func(i int) string { return fmt.Sprintf("sharing-%04d", i) }

	createModules(b, site, ownUnits+1, func(i int) *v1alpha1.IOModule {
		name := sharedModule
		if i < ownUnits {
			name = moduleOf(i)
		}
		return &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: modbusSpec(devices[i])}
	})
	const all = ownUnits + sharingUnits
	client := env.Admin(b).PhysicalV1alpha1()
	require.NoError(b, inParallel(b.Context(), 0, all, func(ctx context.Context, i int) error {
		if i < ownUnits {
			return createUnit(ctx, client, site, ownOf(i), moduleOf(i))
		}
		return createUnit(ctx, client, site, sharingOf(i-ownUnits), sharedModule)
	}))
	harness.Within(3*time.Minute).Until(b, func() string {
		pods, err := env.Host().CoreV1().Pods(site).List(b.Context(), metav1.ListOptions{ResourceVersion: "0"})
		if err != nil {
			return err.Error()
		}
		if len(pods.Items) < all+1 {
			return fmt.Sprintf("%d of %d pods are made", len(pods.Items), all+1)
		}
		return ""
	})
	waitUntilIdle(b)
	began := time.Now()
	require.NoError(b, inParallel(b.Context(), 0, all, func(ctx context.Context, i int) error {
		name := sharingOf(i - ownUnits)
		if i < ownUnits {
			name = ownOf(i)
		}
		return start(ctx, client, site, name)
	}))
	started := time.Since(began)
	idle := waitUntilIdle(b)
	b.Run("started", func(b *testing.B) {
		hideTotalTime(b)
		report(b, all, "units", "")
		report(b, all/started.Seconds(), "starts/s", "")
		report(b, idle, "cores-of-servers-at-rest", "")
	})

	follow := followHolds(b, site)
	b.Run("independent-faults-at-10/s", func(b *testing.B) {
		await := follow(b, ownUnits, ownUnits, func(module string) bool { return module != sharedModule })
		for _, device := range devices[:ownUnits] {
			device.Stop()
			time.Sleep(faultGap)
		}
		verdicts, faults, holds := await()
		var ofVerdict, ofFault []time.Duration
		for i := range ownUnits {
			at := holds[ownOf(i)]
			ofVerdict = append(ofVerdict, at.Sub(verdicts[moduleOf(i)]))
			ofFault = append(ofFault, at.Sub(faults[moduleOf(i)]))
		}
		hideTotalTime(b)
		report(b, ownUnits, "faults", "")
		report(b, all, "units", "")
		report(b, milliseconds(ofVerdict, 0.5), "ms-p50", "")
		limitRow(b, "10 faults a second, 1,200 Units: verdict to Holding, p99", milliseconds(ofVerdict, 0.99), "ms", atMost(25))
		report(b, milliseconds(ofVerdict, 1), "ms-max", "")
		report(b, milliseconds(ofFault, 0.99), "ms-p99-of-fault-stored", "")
	})
	b.Run("one-fault-of-all", func(b *testing.B) {
		await := follow(b, 1, sharingUnits, func(module string) bool { return module == sharedModule })
		defer profile(b, "one-fault", 8*time.Second)()
		pids := serverPIDs(b)
		before := cpuOf(b, pids)
		devices[ownUnits].Stop()
		verdicts, faults, holds := await()
		used := cpuOf(b, pids) - before
		var ofVerdict, ofFault []time.Duration
		for i := range sharingUnits {
			at := holds[sharingOf(i)]
			ofVerdict = append(ofVerdict, at.Sub(verdicts[sharedModule]))
			ofFault = append(ofFault, at.Sub(faults[sharedModule]))
		}
		hideTotalTime(b)
		report(b, sharingUnits, "units", "")
		report(b, milliseconds(ofVerdict, 0.5), "ms-to-half", "")
		limitRow(b, "one fault under 1,000 Units, until all are Holding", milliseconds(ofVerdict, 1), "ms", atMost(500))
		report(b, milliseconds(ofFault, 1), "ms-to-all-of-fault-stored", "")
		report(b, used.Seconds()*1e3, "cpu-ms-of-servers", "")
	})
}

func createModules(b *testing.B, site string, n int, moduleOf func(i int) *v1alpha1.IOModule) {
	b.Helper()
	modules := env.Admin(b).PhysicalV1alpha1().IOModules(site)
	require.NoError(b, inParallel(b.Context(), 0, n, func(ctx context.Context, i int) error {
		_, err := modules.Create(ctx, moduleOf(i), metav1.CreateOptions{})
		return err
	}))
	env.WaitForProbeSizes(b, time.Minute, site)
	harness.Within(time.Minute).Until(b, func() string {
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

// createUnit creates a Unit with one ControlModule that has one tag. No node accepts the Unit's pod.
func createUnit(ctx context.Context, client physicalclient.PhysicalV1alpha1Interface, site, name, module string) error {
	if _, err := client.Units(site).Create(ctx, &v1alpha1.Unit{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		// The Unit runs without a runtime. Zero prevents a hold for that reason.
		Spec: v1alpha1.UnitSpec{NodeSelector: map[string]string{"zone": "nowhere"}, UnknownHoldAfter: &scalar.Duration{}},
	}, metav1.CreateOptions{}); err != nil {
		return err
	}
	_, err := client.ControlModules(site).Create(ctx, &v1alpha1.ControlModule{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: v1alpha1.ControlModuleSpec{UnitRef: v1alpha1.UnitReference{Name: name}, Tags: []v1alpha1.Tag{{
			Name: "level", IOModuleRef: v1alpha1.IOModuleReference{Name: module}, Address: "holding:0", DataType: v1alpha1.DataTypeUint16,
		}}},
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

// followHolds returns a function that starts to watch the probe, the IOModules and the Units of a namespace. The result
// of that function waits for the expected events and returns their first times: the probe's loss of each matching
// IOModule, its stored Fault, and each Unit's stored Holding.
func followHolds(
	b *testing.B, site string,
) func(b *testing.B, faults, holds int, matches func(module string) bool) func() (verdicts, stored, holding map[string]time.Time) {
	client := env.Admin(b).PhysicalV1alpha1()
	return func(b *testing.B, faults, holds int, matches func(string) bool) func() (verdicts, stored, holding map[string]time.Time) {
		ctx, cancel := context.WithTimeout(b.Context(), 2*time.Minute)
		var following sync.WaitGroup
		b.Cleanup(func() { cancel(); following.Wait() })
		verdicts := newMoments(faults)
		stored := newMoments(faults)
		holding := newMoments(holds)

		list, err := client.IOModules(site).List(ctx, metav1.ListOptions{})
		require.NoError(b, err)
		probe := probeOf(b, site, list.Items[0].Status.ProbePodName)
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
}

// waitUntilIdle waits until the servers have finished their work, and returns the number of CPU cores that they still
// use.
func waitUntilIdle(b *testing.B) float64 {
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
			return cores
		}
	}
}

// milliseconds returns a quantile of the delays. share is between 0 and 1.
func milliseconds(delays []time.Duration, share float64) float64 {
	sorted := slices.Sorted(slices.Values(delays))
	return sorted[min(int(share*float64(len(sorted))), len(sorted)-1)].Seconds() * 1e3
}
