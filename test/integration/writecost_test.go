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

func (c cost) within(limit cost) bool { return c.least(limit) == c }

func (c cost) least(other cost) cost {
	return cost{min(c.storeRequests, other.storeRequests), min(c.hostRequests, other.hostRequests), min(c.allocations, other.allocations)}
}

// Req: I-08. The test does not run in parallel, because it reads counters of the whole server.
func TestCostOfWritesIsSmallAndConstant(t *testing.T) {
	const (
		batch     = 10
		others    = 600
		maxRounds = 15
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
	measure := func(prefix string, write func(name string) (*v1alpha1.IOModule, error)) cost {
		first := counters()
		second := counters()
		before := counters()
		for i := range batch {
			written, err := write(fmt.Sprint(prefix, "-", i))
			require.NoError(t, err)
			waitForStatus(written.Name, written.Generation)
		}
		after := counters()
		// Reading the counters allocates too.
		reading := min(second.allocations-first.allocations, before.allocations-second.allocations)
		return cost{
			(after.storeRequests - before.storeRequests) / batch,
			(after.hostRequests - before.hostRequests) / batch,
			(after.allocations - before.allocations - reading) / batch,
		}
	}
	// The counters also have the work that the server does by itself. That only adds, so the least of several batches is the true cost.
	check := func(prefix string, createLimit, updateLimit cost) (created, updated cost) {
		created = measure(prefix, create)
		updated = measure(prefix, update)
		for round := 0; round < maxRounds && !(created.within(createLimit) && updated.within(updateLimit)); round++ {
			created = created.least(measure(fmt.Sprint(prefix, round), create))
			updated = updated.least(measure(fmt.Sprint(prefix, round), update))
		}
		assert.True(t, created.within(createLimit), "create with %s modules: have %+v, want at most %+v", prefix, created, createLimit)
		assert.True(t, updated.within(updateLimit), "update with %s modules: have %+v, want at most %+v", prefix, updated, updateLimit)
		return created, updated
	}

	// The review of a creation is cached. That of an update has the name of the object.
	createLimit := cost{2.5, 0.5, 5000}
	updateLimit := cost{2.5, 1.5, 5500}
	created, updated := check("few", createLimit, updateLimit)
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
	// One allocation for each stored module exceeds these limits.
	createLimit.allocations = created.allocations + others - 1
	updateLimit.allocations = updated.allocations + others - 1
	check("many", createLimit, updateLimit)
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
