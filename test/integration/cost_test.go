package integration

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/test/harness"
)

// TestHoldCostsOneWriteAndOneEvent counts the work of the servers while one module holds many Units. It does not run in parallel,
// because the counters are those of the whole servers.
//
// Req: P-16
func TestHoldCostsOneWriteAndOneEvent(t *testing.T) {
	const (
		units = 40
		// maxAllocations is the limit for one hold with its Event. An optimized server needs about 1,900.
		maxAllocations = 3500
	)
	namespace := env.Namespace(t)
	runUnitsWithoutRuntimes(t, namespace, units)
	server := kubernetes.NewForConfigOrDie(directConfig(t, env.Cluster.AdminConfig()))
	hostBefore := readCounters(t, env.Host())
	// A read of the counters allocates too.
	first := readCounters(t, server)
	before := readCounters(t, server)

	// The guard lets only the server delete a Controller that running Units need.
	controllers := versioned.NewForConfigOrDie(env.ServerConfig()).PhysicalV1alpha1().Controllers(namespace)
	require.NoError(t, controllers.Delete(t.Context(), "sim", metav1.DeleteOptions{}))
	waitForEvents(t, namespace, v1alpha1.ReasonHeldByUnknown, units)
	after := readCounters(t, server)
	hostAfter := readCounters(t, env.Host())

	grown := func(name string, labels ...string) float64 {
		return after.sum(name, labels...) - before.sum(name, labels...)
	}
	assert.EqualValues(t, units, grown("etcd_requests_total", `resource="units"`, `operation="update"`), "writes to the store")
	assert.Zero(t, grown("etcd_requests_total", `resource="units"`, `operation="get"`), "reads from the store")
	assert.Zero(t, grown("apiserver_request_total", `resource="units"`, `subresource="status"`), "requests over HTTP")
	assert.Zero(t, grown("apiserver_request_total", `resource="controlmodules"`), "requests for ControlModules")
	assert.LessOrEqual(t, grown("workqueue_adds_total", `name="unit"`), float64(3*units), "decisions")
	assert.Less(t, grown("workqueue_adds_total", `name="unitruntime"`), float64(units), "checks of runtimes")

	onHost := func(labels ...string) float64 {
		return hostAfter.sum("apiserver_request_total", labels...) - hostBefore.sum("apiserver_request_total", labels...)
	}
	// Timers and other components of the host cluster cause a few requests. A request for each Unit exceeds this limit.
	const few = units / 2
	assert.Less(t, onHost(`resource="events"`, `group=""`, `verb="POST"`), float64(units+few), "Events")
	for _, resource := range []string{"pods", "configmaps", "secrets", "poddisruptionbudgets", "subjectaccessreviews"} {
		assert.Less(t, onHost(`resource="`+resource+`"`, `subresource=""`), float64(few), "requests for %s", resource)
	}

	const mallocs = "go_memstats_mallocs_total"
	allocations := (grown(mallocs) - (before.sum(mallocs) - first.sum(mallocs))) / units
	t.Logf("%.0f allocations for each hold", allocations)
	assert.Less(t, allocations, float64(maxAllocations), "allocations for each hold")

	list, err := env.Admin(t).PhysicalV1alpha1().Units(namespace).List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	for _, unit := range list.Items {
		assert.Equal(t, v1alpha1.UnitHolding, unit.Status.State, unit.Name)
		assert.Len(t, unit.ManagedFields, 1, "%s has only the entry of its creator", unit.Name)
	}
}

// runUnitsWithoutRuntimes starts Units that require one module of the Controller sim. No node accepts their pods.
// It returns when all Units are Running and have their Events.
func runUnitsWithoutRuntimes(t *testing.T, namespace string, count int) {
	t.Helper()
	client := env.Admin(t).PhysicalV1alpha1()
	_, err := client.Controllers(namespace).Create(t.Context(), &v1alpha1.Controller{
		ObjectMeta: metav1.ObjectMeta{Name: "sim"}, Spec: v1alpha1.ControllerSpec{Simulation: true},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	_, err = client.IOModules(namespace).Create(t.Context(), &v1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Name: "tank"},
		Spec:       v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolSimulation, ControllerRef: &v1alpha1.ControllerReference{Name: "sim"}},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	nameOf := func(i int) string { return fmt.Sprint("unit-", i) }
	for i := range count {
		_, err := client.Units(namespace).Create(t.Context(), &v1alpha1.Unit{
			ObjectMeta: metav1.ObjectMeta{Name: nameOf(i)},
			Spec: v1alpha1.UnitSpec{
				NodeSelector: map[string]string{"zone": "nowhere"},
				HoldOn:       []v1alpha1.ModuleState{v1alpha1.ModuleFault, v1alpha1.ModuleUnknown},
				// No timer may change the status during the test.
				UnknownHoldAfter: &metav1.Duration{}, HoldTimeout: &metav1.Duration{Duration: 10 * time.Minute},
			},
		}, metav1.CreateOptions{})
		require.NoError(t, err)
		_, err = client.ControlModules(namespace).Create(t.Context(), &v1alpha1.ControlModule{
			ObjectMeta: metav1.ObjectMeta{Name: nameOf(i)},
			Spec: v1alpha1.ControlModuleSpec{UnitRef: v1alpha1.UnitReference{Name: nameOf(i)}, Tags: []v1alpha1.Tag{{
				Name: "level", IOModuleRef: v1alpha1.IOModuleReference{Name: "tank"},
				Address: "holding:0", DataType: v1alpha1.DataTypeUint16,
			}}},
		}, metav1.CreateOptions{})
		require.NoError(t, err)
	}
	harness.Within(time.Minute).Until(t, func() string {
		list, err := client.Units(namespace).List(t.Context(), metav1.ListOptions{})
		if err != nil {
			return err.Error()
		}
		for _, unit := range list.Items {
			ready := meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionReady)
			healthy := meta.IsStatusConditionTrue(unit.Status.Conditions, v1alpha1.ConditionEquipmentHealthy)
			if !healthy || ready.Reason != v1alpha1.ReasonRuntimeUnschedulable {
				return toJSON(unit)
			}
		}
		return ""
	})
	for i := range count {
		_, err := harness.Command(t.Context(), client.Units(namespace), nameOf(i),
			v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandStart, Override: true, Reason: "a test"})
		require.NoError(t, err)
	}
	harness.Within(time.Minute).Until(t, func() string {
		list, err := client.Units(namespace).List(t.Context(), metav1.ListOptions{FieldSelector: v1alpha1.UnitStateField + "=Running"})
		if err != nil || len(list.Items) < count {
			return fmt.Sprintf("not all Units are Running: %v", err)
		}
		return ""
	})
	waitForEvents(t, namespace, v1alpha1.ReasonStateChanged, count)
}

func waitForEvents(t *testing.T, namespace, reason string, count int) {
	t.Helper()
	harness.Within(time.Minute).Until(t, func() string {
		events, err := env.Host().CoreV1().Events(namespace).List(t.Context(), metav1.ListOptions{FieldSelector: "reason=" + reason})
		if err != nil {
			return err.Error()
		}
		if len(events.Items) < count {
			return fmt.Sprintf("%d of %d Events %s", len(events.Items), count, reason)
		}
		return ""
	})
}

// counters has the values of a server's metrics, by name with labels.
type counters map[string]float64

func readCounters(t *testing.T, server kubernetes.Interface) counters {
	t.Helper()
	text, err := server.CoreV1().RESTClient().Get().AbsPath("/metrics").DoRaw(t.Context())
	require.NoError(t, err)
	read := counters{}
	for line := range strings.Lines(string(text)) {
		end := strings.LastIndexByte(line, ' ')
		if value, err := strconv.ParseFloat(strings.TrimSpace(line[end+1:]), 64); err == nil && end > 0 {
			read[line[:end]] = value
		}
	}
	return read
}

// sum adds the values of a metric that have all the labels.
func (c counters) sum(name string, labels ...string) (sum float64) {
	for series, value := range c {
		metric, rest, _ := strings.Cut(strings.TrimSuffix(series, "}"), "{")
		if metric != name {
			continue
		}
		present := strings.Split(rest, ",")
		if !slices.ContainsFunc(labels, func(label string) bool { return !slices.Contains(present, label) }) {
			sum += value
		}
	}
	return sum
}
