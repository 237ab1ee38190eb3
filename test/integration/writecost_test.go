package integration

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/harness"
)

// cost is the work of the server for one request, including the status that a controller writes afterwards.
type cost struct{ storeRequests, hostRequests, allocations float64 }

// Req: I-08. The test does not run in parallel, because it reads counters of the whole server.
func TestCostOfWritesIsSmallAndConstant(t *testing.T) {
	const (
		batch  = 20
		others = 600
	)
	namespace := env.Namespace(t)
	modules := env.Editor(t, namespace).PhysicalV1alpha1().IOModules(namespace)
	versions := harness.Record[*v1alpha1.IOModule](t, modules.Watch)
	counters := serverCounters(t)
	create := func(name string) (*v1alpha1.IOModule, error) {
		return modules.Create(t.Context(), &v1alpha1.IOModule{
			ObjectMeta: metav1.ObjectMeta{Name: name},
			Spec: v1alpha1.IOModuleSpec{
				Protocol: v1alpha1.ProtocolModbus, ControllerRef: &v1alpha1.ControllerReference{Name: "absent"},
				Modbus:   &v1alpha1.ModbusConnection{Endpoint: "tcp://" + name + ".example.com:502"},
				Channels: []v1alpha1.Channel{{Name: "power", Address: "holding:0"}},
			},
		}, metav1.CreateOptions{})
	}
	update := func(name string) (*v1alpha1.IOModule, error) {
		return modules.Patch(t.Context(), name, types.MergePatchType, []byte(`{"spec":{"modbus":{"unitID":7}}}`), metav1.PatchOptions{})
	}
	waitForStatus := func(name string, generation int64) {
		versions.First(t, time.Minute, "the status of "+name, func(module *v1alpha1.IOModule) bool {
			return module.Name == name && module.Status.ObservedGeneration == generation
		})
	}
	// The cheaper of two batches has no work that the server does by itself from time to time.
	measure := func(prefix string, write func(name string) (*v1alpha1.IOModule, error)) cost {
		var least cost
		for round := range 2 {
			idle := counters()
			before := counters()
			for i := range batch {
				written, err := write(fmt.Sprintf("%s-%d-%d", prefix, round, i))
				require.NoError(t, err)
				waitForStatus(written.Name, written.Generation)
			}
			after := counters()
			// Reading the counters allocates too.
			allocations := after.allocations - before.allocations - (before.allocations - idle.allocations)
			used := cost{after.storeRequests - before.storeRequests, after.hostRequests - before.hostRequests, allocations}
			if round == 0 {
				least = used
			}
			least = cost{
				min(least.storeRequests, used.storeRequests), min(least.hostRequests, used.hostRequests),
				min(least.allocations, used.allocations),
			}
		}
		return cost{least.storeRequests / batch, least.hostRequests / batch, least.allocations / batch}
	}

	few := map[string]cost{"create": measure("few", create), "update": measure("few", update)}
	var filling sync.WaitGroup
	for writer := range 10 {
		filling.Go(func() {
			for i := writer; i < others; i += 10 {
				_, err := create(fmt.Sprint("other-", i))
				assert.NoError(t, err)
			}
		})
	}
	filling.Wait()
	for i := range others {
		waitForStatus(fmt.Sprint("other-", i), 1)
	}
	many := map[string]cost{"create": measure("many", create), "update": measure("many", update)}

	// The review of a creation is cached. That of an update has the name of the object.
	for verb, limit := range map[string]cost{"create": {2.5, 0.5, 5000}, "update": {2.5, 1.5, 8000}} {
		t.Logf("%s: %+v with few modules, %+v with many", verb, few[verb], many[verb])
		for _, used := range []cost{few[verb], many[verb]} {
			assert.LessOrEqual(t, used.storeRequests, limit.storeRequests, "%s: requests to the store", verb)
			assert.LessOrEqual(t, used.hostRequests, limit.hostRequests, "%s: requests to the host cluster", verb)
			assert.LessOrEqual(t, used.allocations, limit.allocations, "%s: allocations", verb)
		}
		assert.Less(t, many[verb].allocations, few[verb].allocations+others, "%s: an allocation for each stored module", verb)
	}
}

// serverCounters returns a function that reads the server's work since its start.
func serverCounters(t *testing.T) func() cost {
	t.Helper()
	server := kubernetes.NewForConfigOrDie(directConfig(t, env.Cluster.AdminConfig()))
	return func() cost {
		own := readCounters(t, server)
		used := cost{storeRequests: own.sum("etcd_requests_total"), allocations: own.sum("go_memstats_mallocs_total")}
		host := readCounters(t, env.Host())
		for _, resource := range []string{"subjectaccessreviews", "tokenreviews", "namespaces", "secrets", "configmaps", "pods", "events"} {
			used.hostRequests += host.sum("apiserver_request_total", `resource="`+resource+`"`)
		}
		return used
	}
}
