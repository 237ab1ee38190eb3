//go:build extended

package server

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clientrest "k8s.io/client-go/rest"
	"k8s.io/utils/ptr"

	physicalv1alpha1 "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/apiserver"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

// chainLimit is the time from the loss of a device to the hold while the leader is also lost.
const chainLimit = 20 * time.Second

// The test freezes the leader before it notices the failed device, and stores the Fault in its name. Then it kills the leader. The other
// replica must hold the Unit.
//
// Req: P-16, A-06
func TestNewLeaderHoldsAfterFault(t *testing.T) {
	ensureRunning(t)
	namespace := env.Namespace(t)
	ensureStopped(t)
	leases := env.Host().CoordinationV1().Leases(installation.Namespace)
	if err := leases.Delete(t.Context(), apiserver.LeaseName, metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
		t.Fatal(err)
	}
	etcd := externalEtcd(t)
	journal := journalFlag(t)
	replicas := map[string]*process{}
	for _, name := range []string{"a", "b"} {
		replicas[name] = startServer(t, freePort(t), "--etcd-servers="+etcd, journal, "--leader-election-identity="+name)
	}
	for _, replica := range replicas {
		replica.waitReady(t)
	}
	name := holder(t, leaderLimit, "")
	leader := replicas[name]
	follower := replicas[map[string]string{"a": "b", "b": "a"}[name]]

	const (
		register  = 2
		safeValue = 5
	)
	p, err := plant.Start(plant.Spec{Modbus: []plant.ModbusSpec{{Name: "pump", Address: "127.0.93.1:5020", Units: []plant.ModbusUnit{
		{ID: 1, Registers: []plant.ModbusRegisters{{Table: "holding", Values: []uint16{215, 1480, safeValue, 0}}}},
	}}, {Name: "valve", Address: "127.0.93.2:5020", Units: []plant.ModbusUnit{
		{ID: 1, Registers: []plant.ModbusRegisters{{Table: "holding", Values: []uint16{215, 1480, safeValue, 0}}}},
	}}}}, nil)
	require.NoError(t, err)
	t.Cleanup(p.Close)
	client := directClient(t, follower.address).PhysicalV1alpha1()
	ctx := t.Context()
	create := metav1.CreateOptions{}
	for _, name := range []string{"pump", "valve"} {
		_, err := client.IOModules(namespace).Create(ctx, &physicalv1alpha1.IOModule{
			ObjectMeta: metav1.ObjectMeta{Name: name},
			Spec: physicalv1alpha1.IOModuleSpec{
				Protocol: physicalv1alpha1.ProtocolModbus,
				Modbus:   &physicalv1alpha1.ModbusConnection{Endpoint: p.Modbus(name).Endpoint(), UnitID: ptr.To[int32](1)},
			},
		}, create)
		require.NoError(t, err)
	}
	units := client.Units(namespace)
	_, err = units.Create(ctx, &physicalv1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: "mixing"}}, create)
	require.NoError(t, err)
	drive := &physicalv1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Name: "drive"}}
	drive.Spec.UnitRef.Name = "mixing"
	for _, name := range []string{"pump", "valve"} {
		drive.Spec.Tags = append(drive.Spec.Tags, physicalv1alpha1.Tag{
			Name:        name,
			IOModuleRef: physicalv1alpha1.IOModuleReference{Name: name},
			Address:     "holding:2",
			DataType:    physicalv1alpha1.DataTypeUint16,
			Access:      physicalv1alpha1.AccessReadWrite,
			SafeValue:   new("5"),
		})
	}
	_, err = client.ControlModules(namespace).Create(ctx, drive, create)
	require.NoError(t, err)
	harness.Within(2*time.Minute).NoError(t, func() error {
		_, err := units.Command(ctx, "mixing",
			&physicalv1alpha1.UnitCommand{Spec: physicalv1alpha1.UnitCommandSpec{Command: physicalv1alpha1.CommandStart}}, create)
		return err
	})

	// The other replica serves requests while the leader is frozen.
	leader.Signal(syscall.SIGSTOP)
	began := time.Now()
	require.NoError(t, p.Fault("pump", "silent"))
	config := clientrest.CopyConfig(directConfig(t, follower.address))
	config.Impersonate = env.ServerConfig().Impersonate
	asServer, err := versioned.NewForConfig(config)
	require.NoError(t, err)
	harness.Within(20*time.Second).NoError(t, func() error {
		m, err := client.IOModules(namespace).Get(ctx, "pump", metav1.GetOptions{})
		if err != nil {
			return err
		}
		now := metav1.Now()
		m.Status.State = physicalv1alpha1.ModuleFault
		m.Status.Reason = "Timeout"
		m.Status.LastTransitionTime = &now
		_, err = asServer.PhysicalV1alpha1().IOModules(namespace).UpdateStatus(ctx, m, metav1.UpdateOptions{})
		return err
	})
	fault := time.Now()
	unit, err := units.Get(ctx, "mixing", metav1.GetOptions{})
	require.NoError(t, err)
	require.Equal(t, physicalv1alpha1.UnitRunning, unit.Status.State)
	leader.Signal(syscall.SIGKILL)

	state := func(want physicalv1alpha1.UnitState) func() error {
		return func() error {
			if unit, err = units.Get(ctx, "mixing", metav1.GetOptions{}); err != nil {
				return err
			}
			if unit.Status.State != want && unit.Status.State != physicalv1alpha1.UnitHeld {
				return fmt.Errorf("the Unit is %s", unit.Status.State)
			}
			return nil
		}
	}
	harness.Within(2*chainLimit).NoError(t, state(physicalv1alpha1.UnitHolding))
	holding := time.Now()
	t.Logf("leader gone with a stored Fault -> Holding %v; the device was cut %v before",
		holding.Sub(fault).Round(time.Millisecond), fault.Sub(began).Round(time.Millisecond))
	assert.LessOrEqual(t, holding.Sub(began), chainLimit)
	harness.Within(chainLimit).NoError(t, state(physicalv1alpha1.UnitHeld))
	assert.NoError(t, leads(follower))
	hold := unit.Status.Hold
	assert.Equal(t, physicalv1alpha1.UnitRunning, hold.PreviousState)
	assert.Equal(t, []string{"pump"}, hold.Modules())
	assert.True(t, slices.ContainsFunc(hold.Causes, func(c physicalv1alpha1.UnitHoldCause) bool {
		return c.Cause == physicalv1alpha1.HoldCauseDevice && c.Object == "pump"
	}), hold)
	assert.NotEmpty(t, p.Modbus("valve").Unit(1).Writes())
	assert.EqualValues(t, safeValue, p.Modbus("valve").Unit(1).Holding(register))
	harness.Within(chainLimit).NoError(t, func() error {
		list, err := env.Host().CoreV1().Events(namespace).List(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(list.Items, func(e corev1.Event) bool {
			return e.InvolvedObject.Kind == "Unit" && e.Reason == "Held" && e.Type == corev1.EventTypeWarning
		}) {
			return fmt.Errorf("the hold is not reported")
		}
		return nil
	})
}
