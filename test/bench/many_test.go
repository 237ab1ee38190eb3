package bench

import (
	"context"
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/bench/result"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

const (
	// siteModules is the number of IOModules in each namespace.
	siteModules = 500
	// livesPerSize is the number of IOModules that are created, read, changed and deleted at each size of the store.
	livesPerSize = 1000
)

// BenchmarkManyModules measures the server's memory, and its CPU time per request, with 1,000 to 100,000 stored IOModules. Each IOModule
// has its own address, and the status and managed fields that the server gave to a template.
//
// All controllers run, and each namespace has the ConfigMap and the pod of a probe. No node takes these pods, because the devices would
// need more cores than the server.
func BenchmarkManyModules(b *testing.B) {
	useNewCluster(b)
	site := keptNamespace(b, "requests")
	user, _ := sides(b, site)
	template := unscheduledModule(b, keptNamespace(b, "template"))

	stored := 0
	var costs []float64
	for _, size := range []int{1000, 10_000, 100_000} {
		var modules []*v1alpha1.IOModule
		for ; stored < size; stored++ {
			module := template.DeepCopy()
			module.Namespace = fmt.Sprintf("plant-%03d", stored/siteModules)
			module.Name = moduleName(stored)
			module.Spec.Modbus.Endpoint = fmt.Sprintf("tcp://plc-%d.example.com:502", stored)
			modules = append(modules, module)
			if stored%siteModules == 0 {
				keptNamespace(b, module.Namespace)
			}
		}
		env.Installation.Stop(b.Context())
		fillStore(b, modules)
		// Until its probe has a pod, the controller iomodule would write the status of each IOModule twice more.
		startServer(b, "--controllers=networkprobe")
		waitForPods(b, podspec.KindLabel, size/siteModules+1)
		env.Installation.Stop(b.Context())

		began := time.Now()
		startServer(b)
		waitForControllers(b, user, site)
		report(b, time.Since(began).Seconds(), fmt.Sprintf("s-to-start-%d", size), "")
		waitForGarbageCollector(b)
		waitUntilIdle(b)
		finish := profile(b, fmt.Sprintf("requests-%d", size), 15*time.Second)
		costs = append(costs, requestCost(b, user, site, livesPerSize))
		finish()
		addPoint(b, result.Plot{File: "server-memory", X: "IOModules", Y: "MiB"}, "server", float64(size), serverPeak(b))
	}
	limitRow(b, "peak memory of a server with 100,000 IOModules", serverPeak(b), "MiB", atMost(1536))
	peerRow(b, "its CPU time for a request", costs[len(costs)-1], "ms", "with 1,000", costs[0], atMost(1.2))
}

// BenchmarkLongManyUnits measures the server's memory with 100 to 1,000 Units. Each has a ControlModule, and the ConfigMap and the pod of a
// runtime. No node takes these pods.
func BenchmarkLongManyUnits(b *testing.B) {
	useNewCluster(b)
	site := keptNamespace(b, "units")
	module := unscheduledModule(b, site)
	client := env.Admin(b).PhysicalV1alpha1()
	stored := 0
	for _, size := range []int{100, 300, 1000} {
		require.NoError(b, inParallel(b.Context(), stored, size, func(ctx context.Context, i int) error {
			return createUnit(ctx, client, site, fmt.Sprintf("unit-%04d", i), module.Name)
		}))
		stored = size
		waitForPods(b, podspec.RuntimeLabel, size)
		waitUntilIdle(b)
		report(b, serverPeak(b), fmt.Sprintf("MiB-with-%d", size), "")
	}
	hideTotalTime(b)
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

// waitForControllers waits until admission and controllers have read all objects. Then a new IOModule gets its status.
func waitForControllers(b *testing.B, user side, site string) {
	b.Helper()
	testkit.Within(5*time.Minute).Every(time.Second).Until(b, func() string {
		err := user.create(b.Context(), site, "iomodules", ioModule("first", 0), &v1alpha1.IOModule{})
		return testkit.Unless(err == nil, "%v", err)
	})
	observed(b, user, site, "first")
	require.NoError(b, user.typed.Delete().Namespace(site).Resource("iomodules").Name("first").Do(b.Context()).Error())
}

// waitForGarbageCollector waits until the kube-controller-manager watches IOModules again. It reads all of them up to a minute after a
// start of the server, and that is no cost of a request.
func waitForGarbageCollector(b *testing.B) {
	b.Helper()
	watching := regexp.MustCompile(`apiserver_longrunning_requests\{.*resource="iomodules",scope="cluster".*verb="WATCH".*\} [1-9]`)
	server := env.DirectClient(b)
	testkit.Within(3*time.Minute).Every(time.Second).Until(b, func() string {
		metrics, err := server.Get().AbsPath("/metrics").DoRaw(b.Context())
		require.NoError(b, err)
		return testkit.Unless(watching.Match(metrics), "no client watches all IOModules")
	})
}

// waitForPods waits until the scheduler has refused n pods with a label.
func waitForPods(b *testing.B, label string, n int) {
	b.Helper()
	testkit.Within(5*time.Minute).Every(time.Second).Until(b, func() string {
		pods, err := env.Host().CoreV1().Pods("").List(b.Context(), metav1.ListOptions{LabelSelector: label})
		require.NoError(b, err)
		refused := 0
		for i := range pods.Items {
			if len(pods.Items[i].Status.Conditions) > 0 {
				refused++
			}
		}
		return testkit.Unless(refused == n, "the scheduler has seen %d of %d pods", refused, n)
	})
}

// requestCost creates, reads, labels and deletes n IOModules. It returns the server's CPU time for each request in milliseconds, including
// the work of its controllers.
func requestCost(b *testing.B, user side, site string, n int) float64 {
	b.Helper()
	const requests = 4
	pids := serverPIDs(b)
	server := pids[len(pids)-1]
	before := cpu(b, server)
	require.NoError(b, inParallel(b.Context(), 0, n, func(ctx context.Context, i int) error {
		return user.create(ctx, site, "iomodules", ioModule(moduleName(i), i), &v1alpha1.IOModule{})
	}))
	observed(b, user, site, moduleName(n-1))
	require.NoError(b, inParallel(b.Context(), 0, n, func(ctx context.Context, i int) error {
		if err := user.get(ctx, site, "iomodules", moduleName(i), &v1alpha1.IOModule{}); err != nil {
			return err
		}
		label := []byte(`{"metadata":{"labels":{"area":"filling"}}}`)
		err := user.typed.Patch(types.MergePatchType).Namespace(site).Resource("iomodules").Name(moduleName(i)).Body(label).Do(ctx).Error()
		if err != nil {
			return err
		}
		return user.typed.Delete().Namespace(site).Resource("iomodules").Name(moduleName(i)).Do(ctx).Error()
	}))
	return (cpu(b, server) - before).Seconds() * 1e3 / float64(requests*n)
}
