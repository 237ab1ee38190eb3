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
	"github.com/fieldplane/fieldplane/test/harness"
)

// Req: I-08. The test does not run in parallel, because it reads counters of the whole server.
func TestCostOfWritesIsSmallAndConstant(t *testing.T) {
	const (
		// The allocations of a measurement are exact to about 15,000, because reading the counters allocates too.
		batch  = 120
		others = 600
		// One allocation for each stored module exceeds maxGrowth.
		maxGrowth = others * 2 / 3
	)
	namespace := env.Namespace(t)
	env.MustKubectl(t, "", "-n", namespace, "create", "rolebinding", "override", "--clusterrole=fieldplane-unit-override",
		"--group=system:authenticated")
	// Otherwise each module would get an alarm after 10 s, in whichever measurement runs then.
	outOfService := &v1alpha1.OutOfService{Reason: "not installed", Until: metav1.NewTime(time.Now().Add(time.Hour))}
	modules := env.Editor(t, namespace).PhysicalV1alpha1().IOModules(namespace)
	versions := harness.Record[*v1alpha1.IOModule](t, modules.Watch)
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
				Modbus:       &v1alpha1.ModbusConnection{Endpoint: "tcp://" + name + ".example.com:502"},
				Channels:     []v1alpha1.Channel{{Name: "power", Address: "holding:0"}},
				OutOfService: outOfService,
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
	rounds := 0
	// Each round has new modules, because the review of an update is cached with the name of the object.
	measure := func() cost {
		rounds++
		used := cost{}
		for _, write := range []struct {
			verb string
			send func(name string) (*v1alpha1.IOModule, error)
		}{{"create", create}, {"update", update}} {
			for name, value := range meter.measure(batch, func() {
				for i := range batch {
					written, err := write.send(fmt.Sprint("round-", rounds, "-", i))
					require.NoError(t, err)
					waitForStatus(written.Name, written.Generation)
				}
			}) {
				used[write.verb+" "+name] = value
			}
		}
		return used
	}

	// A write includes its records, and the status that a controller writes afterwards. It needs about 5,000 or 6,500 allocations.
	// The meter adds about 200. The host reviews the right to update a module, and the right to take it out of service.
	limits := cost{
		"create store": 2 + few, "create host": 1 + few, "create " + allocations: 6500,
		"update store": 2 + few, "update host": 1 + few, "update " + allocations: 8000,
	}
	atFirst := requireCost(t, "a write beside few modules", limits, measure)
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
	for _, name := range []string{"create " + allocations, "update " + allocations} {
		limits[name] = atFirst[name] + maxGrowth
	}
	requireCost(t, "a write beside many modules", limits, measure)
}
