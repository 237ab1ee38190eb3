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

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
)

// The test does not run in parallel, because it reads counters of the whole server.
//
// Req: I-08
//
//test:extended
func TestWriteCostsFewRequests(t *testing.T) {
	measure, _ := newWriteMeter(t, 30)
	// A write includes the status that a controller writes afterwards.
	// The host reviews the permission to update a device.
	requireCost(t, "a write", cost{"create store": 2 + few, "create host": few, "update store": 2 + few, "update host": 1 + few},
		measure)
}

// Req: I-08
func BenchmarkCostOfWrites(b *testing.B) {
	const (
		// The allocations of a measurement are exact to about 15,000, because reading the counters allocates too.
		batch  = 120
		others = 600
		// One allocation for each stored IOModule exceeds maxGrowth.
		maxGrowth = others * 2 / 3
	)
	measure, fill := newWriteMeter(b, batch)
	// With its records and its status, a write needs about 7,300 or 10,000 allocations. The meter adds about 200.
	limits := cost{"create " + allocations: 9000, "update " + allocations: 12000}
	atFirst := requireCost(b, "a write beside few modules", limits, measure)
	fill(others)
	for name := range atFirst {
		limits[name] = atFirst[name] + few
	}
	for _, verb := range []string{"create", "update"} {
		name := verb + " " + allocations
		b.ReportMetric(atFirst[name], "allocs/"+verb)
		limits[name] = atFirst[name] + maxGrowth
	}
	requireCost(b, "a write beside many modules", limits, measure)
}

// newWriteMeter returns a function that measures the creation and the update of a batch of IOModules, and one that stores further ones.
func newWriteMeter(t testing.TB, batch int) (measure func() cost, fill func(count int)) {
	namespace := env.Namespace(t)
	env.MustKubectl(t, "", "-n", namespace, "create", "rolebinding", "override", "--clusterrole=fieldplane-unit-override",
		"--group=system:authenticated")
	modules := env.Editor(t, namespace).PhysicalV1alpha1().IOModules(namespace)
	versions := kubekit.Record[*v1alpha1.IOModule](t, modules.Watch)
	meter := newMeter(t, func(own, host counters) cost {
		used := cost{"store": own.sum("etcd_requests_total")}
		for _, resource := range []string{"subjectaccessreviews", "tokenreviews", "namespaces", "secrets", "configmaps", "pods", "events"} {
			used["host"] += host.sum("apiserver_request_total", `resource="`+resource+`"`)
		}
		return used
	})
	create := func(name string) (*v1alpha1.IOModule, error) {
		return modules.Create(t.Context(), &v1alpha1.IOModule{
			ObjectMeta: metav1.ObjectMeta{Name: name},
			Spec: v1alpha1.IOModuleSpec{
				Protocol: v1alpha1.ProtocolModbus, ControllerRef: &v1alpha1.ControllerReference{Name: "absent"},
				Modbus:   &v1alpha1.ModbusConnection{Endpoint: "tcp://" + name + ".example.com:502"},
				Channels: []v1alpha1.Channel{{Name: "power", Address: "holding:0", DataType: v1alpha1.DataTypeUint16}},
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
	// Otherwise each device would get an alarm after 10 s, in whichever measurement runs then.
	takeOutOfService := func(name string) error {
		_, err := modules.Override(t.Context(), name, &v1alpha1.OverrideRequest{Spec: v1alpha1.OverrideRequestSpec{
			Type: v1alpha1.OverrideOutOfService, Reason: "not installed", Duration: &metav1.Duration{Duration: time.Hour},
		}}, metav1.CreateOptions{})
		return err
	}
	waitForFunctionCheck := func(name string) {
		versions.First(t, time.Minute, name+" out of service", func(module *v1alpha1.IOModule) bool {
			return module.Name == name && module.Status.Health == v1alpha1.HealthFunctionCheck
		})
	}
	rounds := 0
	// Each round has new IOModules, because the review of an update is cached with the name of the object.
	measure = func() cost {
		rounds++
		used := cost{}
		for _, write := range []struct {
			verb string
			send func(name string) (*v1alpha1.IOModule, error)
		}{{"create", create}, {"update", update}} {
			for name, value := range meter.measure(float64(batch), func() {
				for i := range batch {
					written, err := write.send(fmt.Sprint("round-", rounds, "-", i))
					require.NoError(t, err)
					waitForStatus(written.Name, written.Generation)
				}
			}) {
				used[write.verb+" "+name] = value
			}
			for i := 0; write.verb == "create" && i < batch; i++ {
				require.NoError(t, takeOutOfService(fmt.Sprint("round-", rounds, "-", i)))
				waitForFunctionCheck(fmt.Sprint("round-", rounds, "-", i))
			}
		}
		return used
	}
	fill = func(count int) {
		var filling sync.WaitGroup
		for writer := range 10 {
			filling.Go(func() {
				for i := writer; i < count; i += 10 {
					_, err := create(fmt.Sprint("other-", i))
					assert.NoError(t, err)
					assert.NoError(t, takeOutOfService(fmt.Sprint("other-", i)))
				}
			})
		}
		filling.Wait()
		for i := range count {
			waitForFunctionCheck(fmt.Sprint("other-", i))
		}
	}
	return measure, fill
}
