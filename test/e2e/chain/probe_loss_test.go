//go:build extended

package chain

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: P-07, P-11
func TestEvictedProbeIsReplaced(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "mixer", d, 1)
	s.waitForOnline(t, firstLimit, "mixer")
	before := s.waitForProbe(t, probeName)
	states := s.recordStates(t, "mixer")
	// A kubelet leaves an evicted pod in this state.
	evicted := before.DeepCopy()
	evicted.Status.Phase = corev1.PodFailed
	evicted.Status.Reason = "Evicted"
	evicted.Status.Message = "The node was low on resource: memory."
	for {
		_, err := env.Host().CoreV1().Pods(s.name).UpdateStatus(t.Context(), evicted, metav1.UpdateOptions{})
		if err == nil {
			break
		}
		require.True(t, isConflict(err), err)
		evicted.ResourceVersion = podOf(t, s.name, probeName).ResourceVersion
	}
	harness.Within(time.Minute).Until(t, func() string {
		pod, err := env.Host().CoreV1().Pods(s.name).Get(t.Context(), probeName, metav1.GetOptions{})
		if err != nil || pod.UID == before.UID {
			return fmt.Sprintf("the probe is not recreated (%v)", err)
		}
		return ""
	})
	s.waitForOnline(t, firstLimit, "mixer")
	states.expectNoFault(t)
	assert.Contains(t, states(), "Unknown ProbePending")
}

// Req: P-07, P-11, P-12
func TestProbeWithWrongCertificateGetsNewOne(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	otherSite := newSite(t)
	d := newDevice(t, 1, 2)
	s.addModule(t, "mixer", d, 1)
	otherSite.addModule(t, "tank", d, 2)
	s.waitForOnline(t, firstLimit, "mixer")
	otherSite.waitForOnline(t, firstLimit, "tank")
	pod := s.waitForProbe(t, probeName)
	states := s.recordStates(t, "mixer")

	secret := func(namespace string) *corev1.Secret {
		secret, err := env.Host().CoreV1().Secrets(namespace).Get(t.Context(), podspec.TLSSecret, metav1.GetOptions{})
		require.NoError(t, err)
		return secret
	}
	wrong := secret(s.name)
	wrong.Data = secret(otherSite.name).Data
	_, err := env.Host().CoreV1().Secrets(s.name).Update(t.Context(), wrong, metav1.UpdateOptions{})
	require.NoError(t, err)
	connections := d.Accepted()
	// The existing connection still uses the previous certificate.
	require.NoError(t, syscall.Kill(pidOf(t, pod), syscall.SIGKILL))

	harness.Within(time.Minute).Until(t, func() string {
		if string(secret(s.name).Data[corev1.TLSCertKey]) == string(wrong.Data[corev1.TLSCertKey]) {
			return "the Secret still has the certificate of another namespace"
		}
		return ""
	})
	harness.Within(time.Minute).Until(t, func() string {
		if d.Accepted() == connections {
			return "no other process measures the device"
		}
		return ""
	})
	// Wait longer than the server tolerates a broken stream.
	time.Sleep(4 * time.Second)
	s.waitForOnline(t, firstLimit, "mixer")
	assert.Equal(t, pod.UID, podOf(t, s.name, probeName).UID, "the probe was recreated for a certificate")
	states.expectNoFault(t)
}

// A device that accepts one client must not be contacted by two probes. All three probes already run, so the new one connects without
// delay.
//
// Req: P-04, P-06, P-07, P-09
func TestSingleConnectionDeviceMovesBetweenProbesWithoutFault(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	others := newDevice(t, 1, 2, 3)
	d.MaxClients(1)
	s.addController(t, "cell-1", v1alpha1.ControllerSpec{NodeName: "node-b"})
	places := map[string]func(*v1alpha1.IOModuleSpec){
		"shared":     func(*v1alpha1.IOModuleSpec) {},
		"zone":       inZone("a"),
		"controller": boundTo("cell-1"),
	}
	probes := map[string]string{}
	unit := int32(0)
	for name, place := range places {
		unit++
		s.addModule(t, name, others, unit, place)
		probes[name] = s.waitForOnline(t, firstLimit, name).Status.ProbePodName
	}
	s.addModule(t, "pump", d, 1)
	s.waitForOnline(t, firstLimit, "pump")
	states := s.recordStates(t, "pump")
	for _, name := range []string{"controller", "zone", "shared", "controller", "shared", "zone", "controller"} {
		s.change(t, "pump", func(spec *v1alpha1.IOModuleSpec) {
			spec.ControllerRef = nil
			spec.ProbePlacement = nil
			places[name](spec)
		})
		kubekit.WatchUntil(t, firstLimit, "pump", s.modules.Watch, func(m *v1alpha1.IOModule) string {
			if m.Status.State != v1alpha1.ModuleOnline || m.Status.ProbePodName != probes[name] ||
				m.Status.ObservedGeneration != m.Generation {
				return fmt.Sprintf("is %s, measured by %s, not by %s", stateOf(m), m.Status.ProbePodName, probes[name])
			}
			return ""
		})
	}
	states.expectNoFault(t)

	// The new IOModule has the same name but no history.
	require.NoError(t, s.modules.Delete(t.Context(), "pump", metav1.DeleteOptions{}))
	s.addModule(t, "pump", d, 1)
	s.waitForOnline(t, firstLimit, "pump")
	states.expectNoFault(t)
}
