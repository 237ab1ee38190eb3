package bench

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

const (
	// podMemoryMiB is the memory limit of the server's pod in artifacts/deploy.
	podMemoryMiB = 2048
	// floodModules ControlModules with floodTags tags each almost fill the storage budget of a namespace.
	floodModules = 241
	floodTags    = 1000
	floodClients = 200
	// floodName names the namespace of a flood, and the ServiceAccounts.
	floodName = "flood"
	// floodHoldGoal is in milliseconds. A HOLD that takes longer than maxFloodHold counts with that time.
	floodHoldGoal = 2000
	maxFloodHold  = 10 * time.Second
)

// flood is a request for ControlModules that several clients repeat without a pause, whatever the response.
type flood struct {
	clients int
	method  string
	// In path and body, CLIENT is the number of the client, and COUNT that of the request.
	path, body          string
	contentType, accept string
}

// annotate returns a flood of patches that change one annotation.
func annotate(path string) flood {
	return flood{
		clients: floodClients, method: http.MethodPatch, path: path,
		body: `{"metadata":{"annotations":{"note":"COUNT"}}}`, contentType: string(types.MergePatchType),
	}
}

// BenchmarkFloodOfPatches measures HOLD while 200 clients each patch an annotation of a large ControlModule.
//
// Req: I-08
func BenchmarkFloodOfPatches(b *testing.B) {
	site := startFloodSite(b)
	slowest := site.slowestHold(b, annotate("/large-CLIENT"))
	limitRow(b, "200 clients patch large objects: slowest HOLD", slowest, "ms", atMost(floodHoldGoal))
	report(b, site.peakMiB(), "MiB-of-server", "")
}

// BenchmarkFloodOfYAMLLists measures the memory of the server while two clients list large ControlModules as YAML.
//
// Req: I-08
func BenchmarkFloodOfYAMLLists(b *testing.B) {
	site := startFloodSite(b)
	report(b, site.slowestHold(b, flood{clients: 2, method: http.MethodGet, accept: "application/yaml"}), "ms-of-slowest-hold", "")
	limitRow(b, "2 clients list large objects as YAML: memory of the server", site.peakMiB(), "MiB", atMost(podMemoryMiB))
}

// BenchmarkFloodOfOtherRequests measures HOLD and memory with further requests that are small, but cause much work.
//
// Req: I-08
func BenchmarkFloodOfOtherRequests(b *testing.B) {
	site := startFloodSite(b)
	modules := env.Admin(b).PhysicalV1alpha1().ControlModules(floodName)
	require.NoError(b, inParallel(b.Context(), 0, floodClients, func(ctx context.Context, i int) error {
		_, err := modules.Create(ctx, floodModule(fmt.Sprint("small-", i), 1), metav1.CreateOptions{})
		return err
	}))
	read := func(path, accept string) flood {
		return flood{clients: floodClients, method: http.MethodGet, path: path, accept: accept}
	}
	var slowest float64
	for _, each := range []struct {
		name string
		flood
	}{
		{"small-patches", annotate("/small-CLIENT")},
		{"impatient-patches", annotate("/large-CLIENT?timeout=2s")},
		{"dry-applies", flood{
			clients: floodClients, method: http.MethodPatch, path: "/large-CLIENT?fieldManager=flood&force=true&dryRun=All",
			body: fmt.Sprintf(`{"apiVersion":%q,"kind":"ControlModule","metadata":{"name":"large-CLIENT","labels":{"count":"COUNT"}}}`,
				v1alpha1.SchemeGroupVersion),
			contentType: string(types.ApplyYAMLPatchType),
		}},
		{"gets", read("/large-CLIENT", "")},
		{"lists", read("", "")},
		{"tables", read("?includeObject=Object", "application/json;as=Table;v=v1;g=meta.k8s.io")},
		{"watches", read("?watch=true&timeoutSeconds=10", "")},
		{"dry-deletions", flood{clients: floodClients, method: http.MethodDelete, path: "?dryRun=All"}},
	} {
		took := site.slowestHold(b, each.flood)
		// A benchmark that fails later prints its log, but not its metrics.
		b.Logf("%s: slowest HOLD %.0f ms, peak memory so far %.0f MiB", each.name, took, site.peakMiB())
		slowest = max(slowest, took)
	}
	limitRow(b, "other floods on large objects: slowest HOLD", slowest, "ms", atMost(floodHoldGoal))
	limitRow(b, "other floods on large objects: memory of the server", site.peakMiB(), "MiB", atMost(podMemoryMiB))
}

// floodSite is a running Unit with a real runtime. Another namespace has large ControlModules, and a ServiceAccount that may edit them.
type floodSite struct {
	*liveSite
	// client is that of the ServiceAccount, and url that of its ControlModules.
	client  *http.Client
	url     string
	peakMiB func() float64
}

func startFloodSite(b *testing.B) *floodSite {
	b.Helper()
	keptNamespace(b, floodName)
	config := accountWith(b, floodName, "fieldplane-edit", "fieldplane-view")
	client, err := rest.HTTPClientFor(config)
	require.NoError(b, err)

	// The write budget would let the API store these ControlModules only in several minutes.
	waitForAdmission(b, floodName)
	template, err := env.Admin(b).PhysicalV1alpha1().ControlModules(floodName).Create(b.Context(), floodModule("large-0", floodTags),
		metav1.CreateOptions{})
	require.NoError(b, err)
	var copies []*v1alpha1.ControlModule
	for i := 1; i < floodModules; i++ {
		module := template.DeepCopy()
		module.Name = fmt.Sprint("large-", i)
		module.Spec.UnitRef.Name = module.Name
		copies = append(copies, module)
	}
	env.Installation.Stop(b.Context())
	fillStore(b, "ControlModule", copies)
	// The server would derive this value from the limit of its pod.
	b.Setenv("GOMEMLIMIT", fmt.Sprint(podMemoryMiB/8*7, "MiB"))
	startServer(b)
	peakMiB := limitMemory(b, serverPID(b))
	waitForAdmission(b, floodName)
	waitUntilIdle(b)

	site := startSite(b, siteSize{units: 1, devices: 1, tagsPerDevice: 100}, v1alpha1.UnitSpec{})
	site.command(b, v1alpha1.CommandStart, v1alpha1.UnitRunning)
	// An administrator would be exempt from API Priority and Fairness.
	operator := accountWith(b, site.namespace, "fieldplane-unit-operator", "fieldplane-view")
	site.units = versioned.NewForConfigOrDie(operator).PhysicalV1alpha1().Units(site.namespace)
	url := fmt.Sprintf("%s/apis/%s/namespaces/%s/controlmodules", config.Host, v1alpha1.SchemeGroupVersion, floodName)
	return &floodSite{liveSite: site, client: client, url: url, peakMiB: peakMiB}
}

// floodModule returns a ControlModule whose Unit and IOModule do not exist.
func floodModule(name string, tags int) *v1alpha1.ControlModule {
	module := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Name: name}}
	module.Spec.UnitRef.Name = name
	for i := range tags {
		module.Spec.Tags = append(module.Spec.Tags, v1alpha1.Tag{
			Name: fmt.Sprint("tag-", i), IOModuleRef: v1alpha1.IOModuleReference{Name: "absent"},
			Address: fmt.Sprint("holding:", i), DataType: v1alpha1.DataTypeUint16, Description: strings.Repeat("x", 200),
		})
	}
	return module
}

// accountWith creates a ServiceAccount with some roles. ServiceAccounts have more seats of API Priority and Fairness than other users.
func accountWith(b *testing.B, namespace string, roles ...string) *rest.Config {
	b.Helper()
	account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: floodName}}
	_, err := env.Host().CoreV1().ServiceAccounts(namespace).Create(b.Context(), account, metav1.CreateOptions{})
	require.NoError(b, err)
	for _, role := range roles {
		_, err := env.Host().RbacV1().RoleBindings(namespace).Create(b.Context(), &rbacv1.RoleBinding{
			ObjectMeta: metav1.ObjectMeta{Name: role},
			RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: role},
			Subjects:   []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Namespace: namespace, Name: floodName}},
		}, metav1.CreateOptions{})
		require.NoError(b, err)
	}
	config, err := env.Cluster.ServiceAccountConfig(b.Context(), namespace, floodName)
	require.NoError(b, err)
	client, err := versioned.NewForConfig(config)
	require.NoError(b, err)
	harness.Within(time.Minute).NoError(b, func() error {
		_, err := client.PhysicalV1alpha1().ControlModules(namespace).List(b.Context(), metav1.ListOptions{})
		return err
	})
	return config
}

// limitMemory kills a process that exceeds the memory of the server's pod, as the kernel would. Mapped files do not count, because the
// kernel can evict them. It returns a function that reports the highest usage so far.
func limitMemory(b *testing.B, pid int) (peakMiB func() float64) {
	var peak atomic.Int64
	var watching sync.WaitGroup
	b.Cleanup(watching.Wait)
	watching.Go(func() {
		for ; b.Context().Err() == nil; time.Sleep(50 * time.Millisecond) {
			used := int64(procValue(b, pid, "status", "RssAnon") / 1024)
			peak.Store(max(peak.Load(), used))
			if used > podMemoryMiB {
				b.Errorf("the server is killed: it uses %d MiB, and its pod has %d", used, podMemoryMiB)
				assert.NoError(b, syscall.Kill(pid, syscall.SIGKILL))
				return
			}
		}
	})
	return func() float64 { return float64(peak.Load()) }
}

// slowestHold holds and restarts the Unit several times during a flood. It returns the longest time in milliseconds from the command to the
// write at the device.
func (s *floodSite) slowestHold(b *testing.B, f flood) float64 {
	b.Helper()
	const (
		holds = 7
		// API Priority and Fairness lends idle seats every 10 s.
		warmUp = 12 * time.Second
		pause  = 700 * time.Millisecond
	)
	waitUntilIdle(b)
	require.True(b, s.resume(b, time.Minute), "the Unit does not run")
	defer s.start(b, f)()
	time.Sleep(warmUp)
	var slowest time.Duration
	for range holds {
		slowest = max(slowest, s.timeHold(b))
		// An overloaded server lets commands expire. The result is then known.
		if slowest >= maxFloodHold || !s.resume(b, 2*maxFloodHold) {
			b.Log("the Unit is not held or restarted in time. The slowest HOLD so far took", slowest)
			slowest = maxFloodHold
			break
		}
		time.Sleep(pause)
	}
	require.False(b, b.Failed(), "the flood has no result")
	return slowest.Seconds() * 1e3
}

// timeHold is like hold, but returns maxFloodHold if the device gets no write in that time.
func (s *floodSite) timeHold(b *testing.B) time.Duration {
	began := time.Now()
	ctx, cancel := context.WithTimeout(b.Context(), maxFloodHold)
	defer cancel()
	if _, err := harness.Command(ctx, s.units, s.names[0], v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandHold}); err != nil {
		b.Log("HOLD:", err)
	}
	isNew := func(write modbustest.Write) bool { return write.Address == 0 && write.At.After(began) }
	for ; ; time.Sleep(20 * time.Millisecond) {
		writes := s.devices[0].Unit(1).Writes()
		if first := slices.IndexFunc(writes, isNew); first >= 0 {
			return writes[first].At.Sub(began)
		}
		if ctx.Err() != nil {
			return maxFloodHold
		}
	}
}

// resume restarts the Unit when it is Held, and reports whether it runs within a time.
func (s *floodSite) resume(b *testing.B, limit time.Duration) bool {
	ctx, cancel := context.WithTimeout(b.Context(), limit)
	defer cancel()
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		unit, err := s.units.Get(ctx, s.names[0], metav1.GetOptions{})
		if err == nil && unit.Status.State == v1alpha1.UnitRunning {
			return true
		}
		if err == nil && unit.Status.State == v1alpha1.UnitHeld {
			_, _ = harness.Command(ctx, s.units, s.names[0], v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandRestart})
		}
	}
	return false
}

// start starts the clients of a flood. stop fails the benchmark if the server has found their request invalid, or has served none.
func (s *floodSite) start(b *testing.B, f flood) (stop func()) {
	ctx, cancel := context.WithCancel(b.Context())
	var clients sync.WaitGroup
	var sent, served, invalid atomic.Int64
	// A refused format and an expired timeout are regular responses to some floods.
	regular := []int{http.StatusOK, http.StatusNotAcceptable, http.StatusGatewayTimeout}
	mistakes := []int{
		http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed,
		http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity,
	}
	for client := range f.clients {
		clients.Go(func() {
			for ctx.Err() == nil {
				numbers := strings.NewReplacer("CLIENT", fmt.Sprint(client), "COUNT", fmt.Sprint(sent.Add(1)))
				if code := s.send(ctx, f, numbers); slices.Contains(mistakes, code) {
					invalid.Store(int64(code))
				} else if slices.Contains(regular, code) {
					served.Add(1)
				}
			}
		})
	}
	return func() {
		cancel()
		clients.Wait()
		assert.Zero(b, invalid.Load(), "status code of %+v", f)
		assert.NotZero(b, served.Load(), "regular responses to %+v", f)
	}
}

// send returns the status code of one request, or 0. It neither decompresses nor decodes the response, which would take the server's cores.
func (s *floodSite) send(ctx context.Context, f flood, numbers *strings.Replacer) int {
	request, err := http.NewRequestWithContext(ctx, f.method, s.url+numbers.Replace(f.path), strings.NewReader(numbers.Replace(f.body)))
	if err != nil {
		return http.StatusBadRequest
	}
	request.Header.Set("Content-Type", f.contentType)
	request.Header.Set("Accept", f.accept)
	request.Header.Set("User-Agent", numbers.Replace("client-CLIENT"))
	request.Header.Set("Accept-Encoding", "gzip")
	response, err := s.client.Do(request)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body)
	return response.StatusCode
}
