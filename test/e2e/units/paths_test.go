//go:build extended

package units

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

const networkProbe = "network-io-probe"

// loseProbe deletes the pod of the namespace's probe. No new pod can start until the test calls back.
func (s site) loseProbe(t *testing.T) (back func()) {
	t.Helper()
	quotas := env.Host().CoreV1().ResourceQuotas(s.name)
	_, err := quotas.Create(t.Context(), &corev1.ResourceQuota{
		ObjectMeta: metav1.ObjectMeta{Name: "no-more-pods"},
		Spec:       corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{corev1.ResourcePods: resource.MustParse("0")}},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	harness.GetUntil(t, contactLimit, "no-more-pods", quotas.Get, func(q *corev1.ResourceQuota) string {
		if _, ok := q.Status.Hard[corev1.ResourcePods]; !ok {
			return "is not in force"
		}
		return ""
	})
	pod := s.pod(t, networkProbe)
	require.NoError(t, env.Host().CoreV1().Pods(s.name).Delete(t.Context(), networkProbe, metav1.DeleteOptions{
		GracePeriodSeconds: ptr.To[int64](1),
	}))
	harness.Within(settleLimit).Until(t, func() string {
		now, err := env.Host().CoreV1().Pods(s.name).Get(t.Context(), networkProbe, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			return ""
		}
		return fmt.Sprintf("the probe's pod is there: %s, was %s; %v", now.UID, pod.UID, err)
	})
	return func() { require.NoError(t, quotas.Delete(t.Context(), "no-more-pods", metav1.DeleteOptions{})) }
}

// The device allows one connection, and the probe uses it. An operator holds the Unit after the probe is gone.
//
// Req: S-02
func TestSafeValuesAreWrittenWithoutProbe(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	d.MaxClients(1)
	s.addModule(t, "pump", d, 1, func(spec *v1alpha1.IOModuleSpec) { spec.Modbus.MaxConnections = ptr.To[int32](1) })
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{}, outputTag("speed", "pump", speed, "5"))
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)
	s.set(t, "mixing", "speed", "1200")

	back := s.loseProbe(t)
	units := harness.RecordObject[*v1alpha1.Unit](t, "mixing", s.units().Watch)
	s.runPlugin(t, 0, []string{"hold", "mixing", "--timeout", "90s"}, "Held")
	held := units.First(t, settleLimit, "Held", func(u *v1alpha1.Unit) bool { return u.Status.State == v1alpha1.UnitHeld })
	writes := d.Unit(1).Writes()
	last := writes[len(writes)-1]
	require.Equal(t, []uint16{5}, last.Values)
	require.False(t, last.At.After(held.At), "%s, %s", held.At, last.At)
	s.waitForConditions(t, settleLimit, "mixing", atSafeValues)
	harness.Within(settleLimit).Until(t, func() string {
		if open := d.Open(); open > 0 {
			return fmt.Sprintf("%d connections to the device are open", open)
		}
		return ""
	})

	// Now the device is unreachable, and the command names it.
	d.cut(t, "closed")
	d.Unit(1).SetHolding(speedRegister, 900)
	s.runPlugin(t, 2, []string{"stop", "mixing", "--timeout", "90s"}, "Stopped", "mixing/speed of pump")
	s.waitForConditions(t, settleLimit, "mixing", "SafeState False SafeValuesUnreachable")
	d.heal(t)
	harness.Within(contactLimit).Until(t, func() string {
		if value := d.Unit(1).Holding(speedRegister); value != 5 {
			return fmt.Sprintf("the device is back, and has %d", value)
		}
		return ""
	})
	s.waitForConditions(t, settleLimit, "mixing", atSafeValues)

	// The next probe gets the connection.
	back()
	s.waitForModule(t, contactLimit, "pump", v1alpha1.ModuleOnline)
	s.ready(t, "mixing")
	have := d.written(1)
	assert.Equal(t, "2=1200", have[0])
	assert.False(t, slices.ContainsFunc(have[1:], func(line string) bool { return line != "2=5" }), "%q", have)
}

// Req: S-04, S-02
func TestUnitIsHeldWhenOnlyRuntimeLosesDevice(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "pump", d, 1)
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{}, outputTag("speed", "pump", speed, "5"))
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)
	s.set(t, "mixing", "speed", "1200")
	modules := harness.RecordObject[*v1alpha1.IOModule](t, "pump", s.modules().Watch)

	runtime := pidOf(t, s.runtimePod(t, "mixing"))
	cut := time.Now()
	d.Refuse(func(client net.Addr) bool { return ownsSocket(runtime, client) })
	unit := s.waitForState(t, contactLimit, "mixing", v1alpha1.UnitHeld)
	t.Logf("refused -> Held %v", time.Since(cut).Round(time.Millisecond))
	hold := unit.Status.Hold
	expectDeviceHold(t, hold, "pump", "could not reach")
	assert.Equal(t, v1alpha1.UnitRunning, hold.PreviousState)
	waitForEvents(t, s.name, "mixing", corev1.EventTypeWarning, "Held")
	// The probe still reaches the device, so the safe values arrive.
	assert.EqualValues(t, 5, d.Unit(1).Holding(speedRegister))
	s.waitForConditions(t, settleLimit, "mixing", atSafeValues, "EquipmentHealthy False DeviceLost")
	expectConflict(t, "RESTART", s.command(t, "mixing", v1alpha1.CommandRestart), "the runtime could not reach pump")
	for _, m := range modules.All() {
		assert.Equal(t, v1alpha1.ModuleOnline, m.Object.Status.State)
	}

	d.Refuse(nil)
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandRestart)
	s.set(t, "mixing", "speed", "1300")
}

// ownsSocket reports whether a process has the socket with this local address.
func ownsSocket(pid int, local net.Addr) bool {
	sockets, err := os.ReadFile("/proc/net/tcp")
	if err != nil {
		return false
	}
	port := fmt.Sprintf(":%04X", local.(*net.TCPAddr).Port)
	for line := range strings.SplitSeq(string(sockets), "\n") {
		fields := strings.Fields(line)
		if len(fields) < 10 || !strings.HasSuffix(fields[1], port) {
			continue
		}
		files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
		for _, file := range files {
			if target, err := os.Readlink(file); err == nil && target == "socket:["+fields[9]+"]" {
				return true
			}
		}
	}
	return false
}
