//go:build extended

package server

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	physicalv1alpha1 "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/apiserver"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/harness/traces"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

// forgetInstallation removes all traces of an installation from the host cluster, now and when the test ends. Call it before a server
// starts with its own store.
func forgetInstallation(t *testing.T) {
	t.Helper()
	require.NoError(t, removeTraces(t.Context()))
	t.Cleanup(func() { require.NoError(t, removeTraces(context.Background())) })
}

func removeTraces(ctx context.Context) error { return traces.Remove(ctx, env.Host()) }

// emptyStore returns a data directory for a server of another installation.
func emptyStore(t *testing.T) string {
	t.Helper()
	forgetInstallation(t)
	return filepath.Join(t.TempDir(), "store")
}

// podsOf returns the UIDs of the running pods in a namespace, without those that are being deleted.
func podsOf(t *testing.T, namespace string) map[string]types.UID {
	t.Helper()
	list, err := env.Host().CoreV1().Pods(namespace).List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	pods := map[string]types.UID{}
	for _, pod := range list.Items {
		if pod.DeletionTimestamp == nil && pod.Status.Phase == corev1.PodRunning {
			pods[pod.Name] = pod.UID
		}
	}
	return pods
}

// recordedID returns the ID of the installation that the host cluster belongs to.
func recordedID(t *testing.T) string {
	t.Helper()
	configMap, err := env.Host().CoreV1().ConfigMaps(installation.Namespace).Get(t.Context(), apiserver.InstallationRecord,
		metav1.GetOptions{})
	require.NoError(t, err)
	return configMap.Data["id"]
}

// expectRefusal waits until the server refuses its store, and checks what users see.
func expectRefusal(t *testing.T, server *process, says ...string) {
	t.Helper()
	client := probeClient(t)
	harness.Within(time.Minute).NoError(t, func() error {
		_, text, err := client.get(t.Context(), server.address, "/readyz/installation")
		for _, want := range says {
			if err == nil && !strings.Contains(text, want) {
				err = fmt.Errorf("/readyz/installation lacks %q: %s", want, text)
			}
		}
		return err
	})
	_, text, err := client.get(t.Context(), server.address, "/readyz")
	require.NoError(t, err)
	assert.Contains(t, text, "[-]installation failed")
	harness.Within(20*time.Second).NoError(t, func() error { return isOK(client.get(t.Context(), server.address, "/livez")) })
	for _, want := range says {
		assert.Contains(t, server.log(), want)
	}
	list, err := directClient(t, server.address).PhysicalV1alpha1().Units(metav1.NamespaceAll).List(t.Context(), metav1.ListOptions{})
	assert.True(t, apierrors.IsServiceUnavailable(err), "the server lists %v, error %v; want 503", list, err)
	// The host cluster's garbage collector uses the aggregator. It deletes pods if it does not find their owner.
	output, err := env.Kubectl(t, "", "get", "units", "--all-namespaces")
	assert.Error(t, err, "kubectl shows the wrong store: %s", output)
	assert.NotContains(t, server.log(), `"Controllers started"`, "controllers run")
}

// stop ends a server like a kubelet does.
func (p *process) stop(t *testing.T) {
	t.Helper()
	p.Signal(syscall.SIGTERM)
	testkit.Receive(t, stopLimit, p.Done(), "the server's end")
}

// Req: S-01
func TestServerWithWrongStoreChangesNothing(t *testing.T) {
	ensureRunning(t)
	namespace := env.Namespace(t)
	runUnit(t, namespace)
	pods := podsOf(t, namespace)
	id := recordedID(t)
	require.Len(t, pods, 2)
	expectSamePods := func(t *testing.T) {
		t.Helper()
		now := podsOf(t, namespace)
		assert.Equal(t, pods, now)
	}
	expectUnitRuns := func(t *testing.T) {
		t.Helper()
		ensureRunning(t)
		unit, err := env.Admin(t).PhysicalV1alpha1().Units(namespace).Get(t.Context(), "mixing", metav1.GetOptions{})
		require.NoError(t, err)
		assert.Equal(t, physicalv1alpha1.UnitRunning, unit.Status.State, "the Unit is %s, hold %+v", unit.Status.State, unit.Status.Hold)
		expectSamePods(t)
	}
	replaceFlag := "--replace-installation=" + id

	t.Run("empty data directory", func(t *testing.T) {
		ensureStopped(t)
		empty := filepath.Join(t.TempDir(), "store")
		server := startServer(t, 0, "--data-dir="+empty)
		expectRefusal(t, server, "the store is empty", "Mount the right volume, restore a snapshot, or", replaceFlag)
		server.stop(t)
		server = startServer(t, 0, "--data-dir="+empty, "--replace-installation=wrong")
		expectRefusal(t, server, "the store is empty", "(not wrong)", replaceFlag)
		server.stop(t)
		expectSamePods(t)
	})
	t.Run("right data directory again", expectUnitRuns)
	t.Run("older copy of the data directory", func(t *testing.T) {
		ensureStopped(t)
		older := filepath.Join(t.TempDir(), "store")
		require.NoError(t, os.CopyFS(filepath.Join(older, "member"), os.DirFS(filepath.Join(env.Installation.DataDir(), "member"))))
		ensureRunning(t)
		_, err := env.Admin(t).PhysicalV1alpha1().ControlModules(namespace).Create(t.Context(),
			controlModule(metav1.ObjectMeta{Name: "later"}), metav1.CreateOptions{})
		require.NoError(t, err)
		// Each start updates the record.
		ensureStopped(t)
		ensureRunning(t)
		ensureStopped(t)
		server := startServer(t, 0, "--data-dir="+older)
		expectRefusal(t, server, "the store is an old copy", replaceFlag)
		server.stop(t)
		expectUnitRuns(t)
	})
	t.Run("a new installation on purpose", func(t *testing.T) {
		ensureStopped(t)
		t.Cleanup(func() { require.NoError(t, removeTraces(context.Background())) })
		server := startServer(t, 0, "--data-dir="+filepath.Join(t.TempDir(), "store"), replaceFlag)
		server.waitReady(t)
		harness.Within(2*time.Minute).NoError(t, func() error {
			if left := podsOf(t, namespace); len(left) > 0 {
				return fmt.Errorf("the previous installation left %v", slices.Collect(maps.Keys(left)))
			}
			return nil
		})
		server.stop(t)
		replaced := recordedID(t)
		assert.NotEqual(t, id, replaced)
		server = startServer(t, 0, "--data-dir="+filepath.Join(t.TempDir(), "store"), replaceFlag)
		expectRefusal(t, server, "the store is empty", "--replace-installation="+replaced)
	})
}

func runUnit(t *testing.T, namespace string) {
	t.Helper()
	devices, err := plant.Start(plant.Spec{Modbus: []plant.ModbusSpec{{Name: "pump", Address: "127.0.94.1:5020", Units: []plant.ModbusUnit{
		{ID: 1, Registers: []plant.ModbusRegisters{{Table: "holding", Values: []uint16{0, 0, 0, 0}}}},
	}}}}, nil)
	require.NoError(t, err)
	t.Cleanup(devices.Close)
	client := env.Admin(t).PhysicalV1alpha1()
	ctx := t.Context()
	create := metav1.CreateOptions{}
	_, err = client.IOModules(namespace).Create(ctx, &physicalv1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Name: "pump"},
		Spec: physicalv1alpha1.IOModuleSpec{
			Protocol: physicalv1alpha1.ProtocolModbus,
			Modbus:   &physicalv1alpha1.ModbusConnection{Endpoint: devices.Modbus("pump").Endpoint(), UnitID: ptr.To[int32](1)},
		},
	}, create)
	require.NoError(t, err)
	_, err = client.Units(namespace).Create(ctx, &physicalv1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: "mixing"}}, create)
	require.NoError(t, err)
	drive := &physicalv1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Name: "drive"}}
	drive.Spec.UnitRef.Name = "mixing"
	drive.Spec.Tags = []physicalv1alpha1.Tag{{
		Name:        "speed",
		IOModuleRef: physicalv1alpha1.IOModuleReference{Name: "pump"},
		Address:     "holding:2",
		DataType:    physicalv1alpha1.DataTypeUint16,
		Access:      physicalv1alpha1.AccessReadWrite,
		SafeValue:   new("0"),
	}}
	_, err = client.ControlModules(namespace).Create(ctx, drive, create)
	require.NoError(t, err)
	commandMixing(t, namespace, physicalv1alpha1.CommandStart, physicalv1alpha1.UnitRunning)
}
