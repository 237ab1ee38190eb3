package integration

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// The test does not run in parallel, because the counters are those of the whole servers.
//
// Req: P-16
//
//test:extended
func TestHoldCostsOneWriteAndOneEvent(t *testing.T) {
	least := requireHoldCost(t, 20, cost{
		"writes to the store": 1 + few, "reads from the store": few, "status requests": 1 + few, "requests for ControlModules": few,
		"decisions": 3, "Events": 1 + few, "other requests to the host": few, "Alarms": 1 + few,
		"checks of runtimes": 1 + few,
	})
	assert.GreaterOrEqual(t, least["writes to the store"], 1.0, "the counter must show each hold")
}

func BenchmarkCostOfHold(b *testing.B) {
	// With its Alarm and its records, a hold needs about 6,200. The meter adds about 600.
	least := requireHoldCost(b, 40, cost{allocations: 8500})
	b.ReportMetric(least[allocations], "allocs/hold")
}

// requireHoldCost counts the work of the servers for each Unit, while one device holds many.
func requireHoldCost(t testing.TB, units int, limits cost) cost {
	meter := newMeter(t, func(own, host counters) cost {
		const store, requests, adds = "etcd_requests_total", "apiserver_request_total", "workqueue_adds_total"
		used := cost{
			"writes to the store":         own.sum(store, `resource="units"`, `operation="update"`),
			"Alarms":                      own.sum(store, `resource="alarms"`, `operation="create"`),
			"reads from the store":        own.sum(store, `resource="units"`, `operation="get"`),
			"status requests":             own.sum(requests, `resource="units"`, `subresource="status"`),
			"requests for ControlModules": own.sum(requests, `resource="controlmodules"`),
			"decisions":                   own.sum(adds, `name="unit"`),
			"checks of runtimes":          own.sum(adds, `name="unitruntime"`),
			"Events":                      host.sum(requests, `resource="events"`, `group=""`, `verb="POST"`),
		}
		for _, resource := range []string{"pods", "configmaps", "secrets", "poddisruptionbudgets", "subjectaccessreviews"} {
			used["other requests to the host"] += host.sum(requests, `resource="`+resource+`"`, `subresource=""`)
		}
		return used
	})

	return requireCost(t, "a hold", limits, func() cost {
		namespace := env.Namespace(t)
		device := runUnitsWithoutRuntimes(t, namespace, units)
		alarms := kubekit.Record[*v1alpha1.Alarm](t, env.Admin(t).PhysicalV1alpha1().Alarms(namespace).Watch)
		used := meter.measure(float64(units), func() {
			device.Stop()
			waitForEvents(t, namespace, v1alpha1.ReasonHeld, units)
			alarms.First(t, time.Minute, "the Alarm of the device has all holds", func(alarm *v1alpha1.Alarm) bool {
				return alarm.Name == "tank.not-online" && int(alarm.Status.ConsequenceCount) >= units
			})
		})
		list, err := env.Admin(t).PhysicalV1alpha1().Units(namespace).List(t.Context(), metav1.ListOptions{})
		require.NoError(t, err)
		for _, unit := range list.Items {
			assert.Equal(t, v1alpha1.UnitHolding, unit.Status.State, unit.Name)
		}
		return used
	})
}

// runUnitsWithoutRuntimes starts Units that require one device, which it returns. No node accepts their pods.
// It returns when all Units are Running and have their Events and PodDisruptionBudgets.
func runUnitsWithoutRuntimes(t testing.TB, namespace string, count int) *modbustest.Device {
	t.Helper()
	client := env.Admin(t).PhysicalV1alpha1()
	device := modbustest.New("127.0.0.1:0")
	device.Unit(1).SetHolding(0, 0)
	require.NoError(t, device.Start())
	t.Cleanup(func() { _ = device.Close() })
	_, err := client.IOModules(namespace).Create(t.Context(), &v1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Name: "tank"},
		Spec: v1alpha1.IOModuleSpec{
			Protocol: v1alpha1.ProtocolModbus, Modbus: &v1alpha1.ModbusConnection{Endpoint: device.Endpoint()},
			FaultTime: &scalar.Duration{Duration: time.Second}, Probe: &v1alpha1.ProbeSettings{SuccessThreshold: new(int32(1))},
		},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	nameOf := func(i int) string { return fmt.Sprint("unit-", i) }
	for i := range count {
		_, err := client.Units(namespace).Create(t.Context(), &v1alpha1.Unit{
			ObjectMeta: metav1.ObjectMeta{Name: nameOf(i)},
			Spec: v1alpha1.UnitSpec{
				NodeSelector: map[string]string{"zone": "nowhere"},
				// No timer may change the status during the test.
				UnknownHoldAfter: &scalar.Duration{}, SafeWithin: &scalar.Duration{Duration: 10 * time.Minute},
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
			healthy := meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionEquipmentHealthy)
			// An IOModule that is not Online would be the reason instead.
			online := healthy != nil && healthy.Reason == v1alpha1.ReasonRuntimeUnreachable
			if !online || ready.Reason != v1alpha1.ReasonRuntimeUnschedulable {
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
	harness.Within(time.Minute).For(t, "the status of each PodDisruptionBudget", func() bool {
		budgets, err := env.Host().PolicyV1().PodDisruptionBudgets(namespace).List(t.Context(), metav1.ListOptions{})
		isNew := func(budget policyv1.PodDisruptionBudget) bool { return budget.Status.ObservedGeneration == 0 }
		return err == nil && len(budgets.Items) == count && !slices.ContainsFunc(budgets.Items, isNew)
	})
	return device
}

func waitForEvents(t testing.TB, namespace, reason string, count int) {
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
