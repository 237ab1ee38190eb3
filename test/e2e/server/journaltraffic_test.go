//go:build extended

package server

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	typed "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

const (
	// writtenUnit runs and gets values. commandedUnit is held and restarted all the time. Only the test commands heldUnit.
	writtenUnit   = "written"
	commandedUnit = "commanded"
	heldUnit      = "held"

	// editors and writers each send a request in each requestPeriod. With the commands, that makes more than 100 in a second.
	editors       = 3
	writers       = 2
	requestPeriod = 50 * time.Millisecond
)

// acknowledgement is a request that the server has confirmed. Its reason is unique.
type acknowledgement struct {
	kind           v1alpha1.RecordType
	reason         string
	sent, answered time.Time
}

// traffic sends commands, writes and edits to servers in turn.
type traffic struct {
	namespace string
	servers   []typed.PhysicalV1alpha1Interface
	requests  atomic.Int64

	mu           sync.Mutex
	acknowledged []acknowledgement
}

// startTraffic creates a plant with one device, and sends requests until the test ends.
func startTraffic(t *testing.T, namespace string, addresses ...string) *traffic {
	t.Helper()
	r := &traffic{namespace: namespace}
	for _, address := range addresses {
		config := directConfig(t, address)
		config.QPS = -1
		client, err := versioned.NewForConfig(config)
		require.NoError(t, err)
		r.servers = append(r.servers, client.PhysicalV1alpha1())
	}
	r.createPlant(t)

	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	t.Cleanup(stop)
	repeat := func(kind v1alpha1.RecordType, send sender) {
		running.Go(func() {
			ticker := time.NewTicker(requestPeriod)
			defer ticker.Stop()
			for ctx.Err() == nil {
				r.send(ctx, kind, send)
				<-ticker.C
			}
		})
	}
	for i := range editors {
		repeat(v1alpha1.RecordEdit, r.edit(fmt.Sprint("edited-", i)))
	}
	for range writers {
		repeat(v1alpha1.RecordWrite, r.write)
	}
	repeat(v1alpha1.RecordCommand, r.operate(writtenUnit, ""))
	repeat(v1alpha1.RecordCommand, r.operate(commandedUnit, v1alpha1.CommandHold))
	r.flow(t)
	return r
}

func (r *traffic) createPlant(t *testing.T) {
	t.Helper()
	devices, err := plant.Start(plant.Spec{Modbus: []plant.ModbusSpec{{Name: "pump", Address: "127.0.93.3:5020", Units: []plant.ModbusUnit{
		{ID: 1, Registers: []plant.ModbusRegisters{{Table: "holding", Values: make([]uint16, 4)}}},
	}}}}, nil)
	require.NoError(t, err)
	t.Cleanup(devices.Close)
	client := r.servers[0]
	create := metav1.CreateOptions{}
	_, err = client.IOModules(r.namespace).Create(t.Context(), &v1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Name: "pump"},
		Spec: v1alpha1.IOModuleSpec{
			Protocol: v1alpha1.ProtocolModbus,
			Modbus:   &v1alpha1.ModbusConnection{Endpoint: devices.Modbus("pump").Endpoint(), UnitID: ptr.To[int32](1)},
		},
	}, create)
	require.NoError(t, err)
	for i, name := range []string{writtenUnit, commandedUnit, heldUnit} {
		_, err = client.Units(r.namespace).Create(t.Context(), &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: name}}, create)
		require.NoError(t, err)
		_, err = client.ControlModules(r.namespace).Create(t.Context(), &v1alpha1.ControlModule{
			ObjectMeta: metav1.ObjectMeta{Name: name},
			Spec: v1alpha1.ControlModuleSpec{UnitRef: v1alpha1.UnitReference{Name: name}, Tags: []v1alpha1.Tag{{
				Name: "speed", IOModuleRef: v1alpha1.IOModuleReference{Name: "pump"}, Address: fmt.Sprint("holding:", i),
				DataType: v1alpha1.DataTypeUint16, Access: v1alpha1.AccessReadWrite, SafeValue: new("0"),
			}}},
		}, create)
		require.NoError(t, err)
	}
	for i := range editors {
		_, err = client.ControlModules(r.namespace).Create(t.Context(), controlModule(metav1.ObjectMeta{Name: fmt.Sprint("edited-", i)}),
			create)
		require.NoError(t, err)
	}
}

// sender sends one request with a reason, and reports whether the server has confirmed it.
type sender func(ctx context.Context, server typed.PhysicalV1alpha1Interface, reason string) bool

func (r *traffic) send(ctx context.Context, kind v1alpha1.RecordType, send sender) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	number := r.requests.Add(1)
	request := acknowledgement{kind: kind, reason: fmt.Sprint("request-", number), sent: time.Now()}
	if !send(ctx, r.servers[int(number)%len(r.servers)], request.reason) {
		return
	}
	request.answered = time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.acknowledged = append(r.acknowledged, request)
}

func (r *traffic) edit(name string) sender {
	return func(ctx context.Context, server typed.PhysicalV1alpha1Interface, reason string) bool {
		patch := fmt.Appendf(nil, `{"metadata":{"labels":{"edit":%q},"annotations":{"kubernetes.io/change-cause":%[1]q}}}`, reason)
		_, err := server.ControlModules(r.namespace).Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{})
		return err == nil
	}
}

func (r *traffic) write(ctx context.Context, server typed.PhysicalV1alpha1Interface, reason string) bool {
	_, err := server.Units(r.namespace).WriteTags(ctx, writtenUnit, &v1alpha1.UnitTags{
		ObjectMeta: metav1.ObjectMeta{Name: writtenUnit}, Reason: reason,
		Writes: []v1alpha1.TagWrite{{Tag: writtenUnit + "/speed", Value: "100"}},
	}, metav1.UpdateOptions{})
	return err == nil
}

// operate returns a sender that makes a Unit run. It sends whileRunning to a Unit that runs, unless that is empty.
func (r *traffic) operate(name string, whileRunning v1alpha1.UnitCommandName) sender {
	return func(ctx context.Context, server typed.PhysicalV1alpha1Interface, reason string) bool {
		units := server.Units(r.namespace)
		unit, err := units.Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return false
		}
		command := map[v1alpha1.UnitState]v1alpha1.UnitCommandName{
			v1alpha1.UnitIdle: v1alpha1.CommandStart, v1alpha1.UnitHeld: v1alpha1.CommandRestart, v1alpha1.UnitRunning: whileRunning,
		}[unit.Status.State]
		if command == "" {
			return false
		}
		response, err := harness.Command(ctx, units, name, v1alpha1.UnitCommandSpec{Command: command, Reason: reason})
		return err == nil && response.Status.Record.Outcome == v1alpha1.CommandDone
	}
}

// since returns the confirmed requests that were sent after a time.
func (r *traffic) since(began time.Time) []acknowledgement {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.acknowledged), func(a acknowledgement) bool { return a.sent.Before(began) })
}

// flow waits until the servers have confirmed more requests of each kind.
func (r *traffic) flow(t *testing.T) {
	t.Helper()
	began := time.Now()
	harness.Within(4*time.Minute).Until(t, func() string {
		counts := map[v1alpha1.RecordType]int{}
		for _, request := range r.since(began) {
			counts[request.kind]++
		}
		enough := counts[v1alpha1.RecordEdit] >= 100 && counts[v1alpha1.RecordWrite] >= 50 && counts[v1alpha1.RecordCommand] >= 2
		return testkit.Unless(enough, "the servers have confirmed only %v", counts)
	})
}

// hold starts a Unit, and checks that one HOLD holds it.
func (r *traffic) hold(t *testing.T, server typed.PhysicalV1alpha1Interface) {
	t.Helper()
	units := server.Units(r.namespace)
	harness.Within(time.Minute).For(t, "the start of the Unit", func() bool {
		r.send(t.Context(), v1alpha1.RecordCommand, r.operate(heldUnit, ""))
		unit, err := units.Get(t.Context(), heldUnit, metav1.GetOptions{})
		return err == nil && unit.Status.State == v1alpha1.UnitRunning
	})
	_, err := harness.Command(t.Context(), units, heldUnit, v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandHold})
	require.NoError(t, err)
	harness.GetUntil(t, time.Minute, heldUnit, units.Get, func(unit *v1alpha1.Unit) string {
		return testkit.Unless(unit.Status.State == v1alpha1.UnitHeld, "is not Held")
	})
}
