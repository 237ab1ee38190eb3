package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/bench/result"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

const (
	// siteModules is the number of stored IOModules in each namespace.
	siteModules = 500
	growthNet   = 98
)

// BenchmarkGrowth measures the curves up to 1,000 Units and 20,000 devices: the server's memory, and the time from a detected fault
// until all Units are Holding.
//
// Only the device that fails is simulated, because all others would need more cores than the server. They are stored IOModules, and no
// node takes the pods of their probes.
func BenchmarkGrowth(b *testing.B) {
	const (
		devicesPerUnit = 20
		axis           = "Units without runtimes, 20 IOModules each"
		sharedModule   = "shared"
	)
	template := unscheduledModule(b, keptNamespace(b, "template"))
	stored := 0
	for _, units := range []int{50, 200, 1000} {
		storeModules(b, template, stored, units*devicesPerUnit)
		stored = units * devicesPerUnit
		// Units without runtimes stay Holding. So each size has new Units, which are deleted with their namespace.
		b.Run(fmt.Sprint(units), func(b *testing.B) {
			hideTotalTime(b)
			site := env.Namespace(b)
			device := startDevices(b, growthNet, 1)[0]
			createModules(b, site, 1, func(int) *v1alpha1.IOModule {
				return &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Name: sharedModule}, Spec: modbusSpec(device)}
			})
			runUnits(b, site, units, func(int) []string { return []string{sharedModule} })
			took := timeUntilAllHolding(b, site, sharedModule, device, units)
			addPoint(b, result.Plot{File: "one-fault", X: axis, Y: "ms from detection to Holding"}, "one fault", float64(units), took)
			addPoint(b, result.Plot{File: "server-memory", X: axis, Y: "MiB"}, "server", float64(units), serverPeak(b))
		})
	}
}

// storeModules adds copies of a template with the numbers from <= i < to. It restarts the server, which also resets its peak memory.
func storeModules(b *testing.B, template *v1alpha1.IOModule, from, to int) {
	b.Helper()
	var modules []*v1alpha1.IOModule
	for i := from; i < to; i++ {
		module := template.DeepCopy()
		module.Namespace = fmt.Sprintf("plant-%03d", i/siteModules)
		module.Name = moduleName(i)
		module.Spec.Modbus.Endpoint = fmt.Sprintf("tcp://plc-%d.example.com:502", i)
		modules = append(modules, module)
		if i%siteModules == 0 {
			keptNamespace(b, module.Namespace)
		}
	}
	env.Installation.Stop(b.Context())
	fillStore(b, "IOModule", modules)
	// Until its probe has a pod, the controller iomodule would write the status of each IOModule twice more.
	startServer(b, "--controllers=networkprobe")
	// The template has a probe too.
	waitForPods(b, podspec.KindLabel, to/siteModules+1)
	env.Installation.Stop(b.Context())
	startServer(b)
	waitForAdmission(b, template.Namespace)
}

// unscheduledModule returns a stored IOModule whose probe no node takes.
func unscheduledModule(b *testing.B, site string) *v1alpha1.IOModule {
	b.Helper()
	modules := env.Admin(b).PhysicalV1alpha1().IOModules(site)
	module := ioModule("template", 0)
	module.Spec.ControllerRef = nil
	module.Spec.ProbePlacement = &v1alpha1.ProbePlacement{NodeSelector: map[string]string{"zone": "none"}}
	_, err := modules.Create(b.Context(), module, metav1.CreateOptions{})
	require.NoError(b, err)
	return harness.GetUntil(b, time.Minute, module.Name, modules.Get, func(module *v1alpha1.IOModule) string {
		return testkit.Unless(module.Status.Reason == v1alpha1.ReasonProbeUnschedulable, "the reason is %s", module.Status.Reason)
	})
}

func startServer(b *testing.B, args ...string) {
	b.Helper()
	require.NoError(b, env.Installation.StartServer(b.Context(), args...))
	require.NoError(b, env.Installation.WaitAvailable(b.Context()))
}

// waitForAdmission waits until admission has read all objects, and accepts new ones.
func waitForAdmission(b *testing.B, site string) {
	b.Helper()
	modules := env.Admin(b).PhysicalV1alpha1().IOModules(site)
	harness.Within(2*time.Minute).NoError(b, func() error {
		_, err := modules.Create(b.Context(), ioModule("trial", 1), metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		return err
	})
}

// waitForPods waits until the scheduler has seen n pods with a label.
func waitForPods(b *testing.B, label string, n int) {
	b.Helper()
	testkit.Within(5*time.Minute).Every(time.Second).Until(b, func() string {
		seen := countPods(b, label)
		return testkit.Unless(seen == n, "the scheduler has seen %d of %d pods", seen, n)
	})
}

// countPods returns the number of pods with a label that the scheduler has placed or refused.
func countPods(b *testing.B, label string) (seen int) {
	b.Helper()
	pods, err := env.Host().CoreV1().Pods("").List(b.Context(), metav1.ListOptions{LabelSelector: label})
	require.NoError(b, err)
	for i := range pods.Items {
		if len(pods.Items[i].Status.Conditions) > 0 {
			seen++
		}
	}
	return seen
}
