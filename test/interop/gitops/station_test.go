//go:build extended

package gitops

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	typed "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// station is artifacts/station with its own devices. Tests operate only the first pump.
type station struct {
	*testing.T

	namespace string
	admin     typed.PhysicalV1alpha1Interface
	manifests commit
	devices   map[string]*modbustest.Device
	// jammed keeps the flow up after the pump is switched off.
	jammed atomic.Bool
}

func newStation(t *testing.T, namespace string) *station {
	t.Helper()
	s := &station{T: t, namespace: namespace, admin: env.Admin(t).PhysicalV1alpha1(), devices: map[string]*modbustest.Device{}}
	s.manifests = parse(t, namespace, env.MustKubectl(t, "", "kustomize", repo+"/artifacts/station"))
	for _, name := range []string{"well", "pump-1", "pump-2"} {
		device := modbustest.New("127.0.0.1:0")
		device.Unit(1).SetInput(0, 0, 0).SetCoil(0, false).SetDiscrete(0, false).SetHolding(0, 0).SetHolding(100, 0)
		require.NoError(t, device.Start())
		t.Cleanup(device.Stop)
		s.devices[name] = device
		s.manifests = s.manifests.with("IOModule/"+name, "spec.modbus.endpoint", device.Endpoint())
	}
	// The station's own address is the broker of the demo.
	for _, unit := range []string{"Unit/pump-1", "Unit/pump-2"} {
		s.manifests = s.manifests.with(unit, "spec.publish.broker", "mqtt://127.0.0.2:1")
	}
	s.setLevel(3)
	var simulation sync.WaitGroup
	simulation.Go(s.simulate)
	t.Cleanup(simulation.Wait)
	return s
}

func (s *station) simulate() {
	for beat := uint16(0); s.Context().Err() == nil; beat++ {
		for _, device := range s.devices {
			device.Unit(1).SetInput(1, beat)
		}
		var flow uint16
		if s.pumpIsOn() || s.jammed.Load() {
			flow = 400
		}
		s.devices["pump-1"].Unit(1).SetInput(0, flow)
		time.Sleep(100 * time.Millisecond)
	}
}

func (s *station) setLevel(meters float64) { s.devices["well"].Unit(1).SetInput(0, uint16(100*meters)) }

func (s *station) pumpIsOn() bool { return s.devices["pump-1"].Unit(1).Coil(0) }

// switchedSince reports whether the device has received a write of the pump's switch.
func (s *station) switchedSince(since time.Time, value uint16) bool {
	return slices.ContainsFunc(s.devices["pump-1"].Unit(1).Writes(), func(write modbustest.Write) bool {
		return write.Coils && write.At.After(since) && write.Values[0] == value
	})
}

// withLimit returns the manifests with another limit of the interlock dry-run.
func (s *station) withLimit(meters float64) commit {
	interlocks, _, _ := unstructured.NestedSlice(s.manifests.find("Unit/pump-1").Object, "spec", "interlocks")
	interlocks[0].(map[string]any)["below"] = meters
	return s.manifests.with("Unit/pump-1", "spec.interlocks", interlocks)
}

func (s *station) limit() float64 { return *s.unit("pump-1").Spec.Interlocks[0].Below }

func (s *station) unit(name string) *v1alpha1.Unit {
	s.Helper()
	unit, err := s.admin.Units(s.namespace).Get(s.Context(), name, metav1.GetOptions{})
	require.NoError(s, err)
	return unit
}

func (s *station) waitFor(state v1alpha1.UnitState) {
	s.Helper()
	harness.GetUntil(s, waitLimit, "pump-1", s.admin.Units(s.namespace).Get, func(unit *v1alpha1.Unit) string {
		safe := meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionSafeState)
		settled := safe == nil || safe.Status == metav1.ConditionTrue
		return testkit.Unless(unit.Status.State == state && settled, "is not %s and safe", state)
	})
}

// send repeats a command until the server accepts it.
func (s *station) send(command v1alpha1.UnitCommandName) {
	s.Helper()
	harness.Within(waitLimit).NoError(s, func() error {
		_, err := harness.Command(s.Context(), s.admin.Units(s.namespace), "pump-1", v1alpha1.UnitCommandSpec{Command: command})
		return err
	})
}

// start returns the time from which the pump must stay on.
func (s *station) start() time.Time {
	s.Helper()
	s.send(v1alpha1.CommandStart)
	s.waitFor(v1alpha1.UnitRunning)
	return time.Now()
}

func (s *station) bringToRest() {
	s.Helper()
	s.send(v1alpha1.CommandStop)
	s.waitFor(v1alpha1.UnitStopped)
	s.send(v1alpha1.CommandReset)
	s.waitFor(v1alpha1.UnitIdle)
}

func (s *station) expectRunningSince(since time.Time) {
	s.Helper()
	require.Equal(s, v1alpha1.UnitRunning, s.unit("pump-1").Status.State)
	require.True(s, s.pumpIsOn(), "the pump is on")
	require.False(s, s.switchedSince(since, 0), "the pump was switched off")
}
