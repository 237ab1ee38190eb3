package bench

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

const (
	// writers is the number of clients that write at the same time.
	writers = 16
	// rounds is how often each server is measured. The servers alternate, to spread other load on the machine over both.
	rounds = 4
	// roundModules is the number of IOModules that a server gets in one round.
	roundModules = 300
	// lists is the number of lists per server.
	lists = 5
)

// BenchmarkCreate creates IOModules until each has its status, and then lists them. Their Controller does not exist, so no
// probe runs. The twin has no controller. Its client writes the same status afterwards, and only the second row counts that time.
func BenchmarkCreate(b *testing.B) {
	site := keptNamespace(b, "create")
	ours, twin := sides(b, site)
	pids := serverPIDs(b)
	took := map[string]time.Duration{}
	used := map[string]time.Duration{}
	timed := func(what string, do func()) {
		before := cpuOf(b, pids)
		began := time.Now()
		do()
		took[what] += time.Since(began)
		used[what] += cpuOf(b, pids) - before
	}
	stored := 0
	round := func(n int) {
		var status v1alpha1.IOModuleStatus
		created := make([]v1alpha1.IOModule, n)
		create := func(s side) {
			require.NoError(b, inParallel(b.Context(), 0, n, func(ctx context.Context, i int) error {
				created[i] = v1alpha1.IOModule{}
				return s.create(ctx, site, "iomodules", ioModule(moduleName(stored+i), stored+i), &created[i])
			}))
		}
		timed("ours", func() {
			create(ours)
			// The controller keeps the order of the creations, so the last IOModule of each writer is enough.
			for i := n - writers; i < n; i++ {
				status = observed(b, ours, site, created[i].Name).Status
			}
		})
		timed("twin", func() { create(twin) })
		timed("twin-status", func() {
			require.NoError(b, inParallel(b.Context(), 0, n, func(ctx context.Context, i int) error {
				created[i].Status = status
				return twin.updateStatus(ctx, site, "iomodules", created[i].Name, &created[i], &v1alpha1.IOModule{})
			}))
		})
		stored += n
	}
	// The first creations open connections and fill caches.
	round(4 * writers)
	clear(took)
	clear(used)
	finish := profile(b, "create", 10*time.Second)
	for range rounds {
		round(roundModules)
	}
	finish()
	rate := func(took time.Duration) float64 { return rounds * roundModules / took.Seconds() }
	peerRow(b, "create with a controller's status", rate(took["ours"]), "/s", "CRD", rate(took["twin"]), atLeast(1.2))
	peerRow(b, "the same, if the CRD gets a status too", rate(took["ours"]), "/s",
		"CRD", rate(took["twin"]+took["twin-status"]), atLeast(1.2))
	for what, cpu := range used {
		report(b, 1e3/rate(cpu), "cpu-ms-"+what, "")
	}

	peerRow(b, fmt.Sprintf("list %d IOModules", stored), listTime(b, ours, site, stored), "ms",
		"CRD", listTime(b, twin, site, stored), atMost(0.33))
}

func moduleName(i int) string { return fmt.Sprintf("module-%05d", i) }

// observed returns an IOModule after the server has written its status.
func observed(b *testing.B, s side, site, name string) *v1alpha1.IOModule {
	b.Helper()
	module := &v1alpha1.IOModule{}
	testkit.Within(3*time.Minute).Every(10*time.Millisecond).Until(b, func() string {
		require.NoError(b, s.get(b.Context(), site, "iomodules", name, module))
		return testkit.Unless(module.Status.ObservedGeneration == module.Generation, "IOModule %s has no status", name)
	})
	return module
}

// listTime returns the median time of a list in milliseconds.
func listTime(b *testing.B, s side, site string, n int) float64 {
	b.Helper()
	var took []time.Duration
	for range lists {
		list := &v1alpha1.IOModuleList{}
		began := time.Now()
		require.NoError(b, s.typed.Get().Namespace(site).Resource("iomodules").Do(b.Context()).Into(list))
		took = append(took, time.Since(began))
		require.Len(b, list.Items, n)
	}
	return milliseconds(took, 0.5)
}

// inParallel calls do for each index i with from <= i < to, distributed over the writers. It stops at the first
// error.
func inParallel(ctx context.Context, from, to int, do func(ctx context.Context, i int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var group sync.WaitGroup
	for writer := range writers {
		group.Go(func() {
			for i := from; i < to; i++ {
				// The same writer always uses the same objects, so that writes do not conflict.
				if i%writers != writer {
					continue
				}
				if ctx.Err() != nil {
					return
				}
				if err := do(ctx, i); err != nil {
					cancel(err)
					return
				}
			}
		})
	}
	group.Wait()
	return context.Cause(ctx)
}

func (s side) create(ctx context.Context, namespace, resource string, in, out runtime.Object) error {
	return s.typed.Post().Namespace(namespace).Resource(resource).Body(in).Do(ctx).Into(out)
}

func (s side) get(ctx context.Context, namespace, resource, name string, out runtime.Object) error {
	return s.typed.Get().Namespace(namespace).Resource(resource).Name(name).Do(ctx).Into(out)
}

func (s side) updateStatus(ctx context.Context, namespace, resource, name string, in, out runtime.Object) error {
	return s.typed.Put().Namespace(namespace).Resource(resource).Name(name).SubResource("status").Body(in).Do(ctx).Into(out)
}

func ioModule(name string, i int) *v1alpha1.IOModule {
	module := &v1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"line": fmt.Sprintf("line-%d", i%20), "area": "mixing"}},
		Spec: v1alpha1.IOModuleSpec{
			Protocol:      v1alpha1.ProtocolModbus,
			ControllerRef: &v1alpha1.ControllerReference{Name: "absent"},
			Modbus: &v1alpha1.ModbusConnection{
				Endpoint: fmt.Sprintf("tcp://plc-%d.example.com:502", i/200), UnitID: new(int32(i % 200)),
				ModbusSettings: v1alpha1.ModbusSettings{WordOrder: v1alpha1.WordOrderABCD},
			},
			Channels: []v1alpha1.Channel{
				{
					Name:            "temperature",
					Address:         "holding:0",
					DataType:        v1alpha1.DataTypeFloat32,
					EngineeringUnit: "°C",
					Scaling:         &v1alpha1.Scaling{Factor: new(0.1)},
				},
				{Name: "pressure", Address: "holding:2", DataType: v1alpha1.DataTypeFloat32, EngineeringUnit: "bar"},
				{Name: "speed", Address: "input:0", DataType: v1alpha1.DataTypeUint16, EngineeringUnit: "1/min"},
				{Name: "running", Address: "coil:0", DataType: v1alpha1.DataTypeBool},
			},
		},
	}
	v1alpha1.SetObjectDefaults_IOModule(module)
	return module
}
