//go:build extended

package chain

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeclient"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/localcluster/child"
)

// Req: P-07, P-11
func TestLostProbeIsReplacedWithoutFault(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*testing.T, site, *corev1.Pod){
		"its process is killed": func(t *testing.T, _ site, pod *corev1.Pod) {
			require.NoError(t, syscall.Kill(pidOf(t, pod), syscall.SIGKILL))
		},
		"its pod is deleted": func(t *testing.T, s site, pod *corev1.Pod) {
			require.NoError(t, env.Host().CoreV1().Pods(s.name).Delete(t.Context(), pod.Name, metav1.DeleteOptions{}))
		},
		"its process hangs": func(t *testing.T, s site, pod *corev1.Pod) {
			require.NoError(t, syscall.Kill(pidOf(t, pod), syscall.SIGSTOP))
			// The server notices this after three missed heartbeats.
			s.waitForState(t, faultLimit, "mixer", v1alpha1.ModuleUnknown, "ProbeUnavailable")
			// The kubelet notices this with the liveness probe and restarts the container.
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			d := newDevice(t, 1)
			s.addModule(t, "mixer", d, 1)
			s.waitForOnline(t, firstLimit, "mixer")
			pod := s.waitForProbe(t, probeName)
			states := s.recordStates(t, "mixer")
			connections := d.Accepted()

			lose(t, s, pod)
			harness.Within(time.Minute).Until(t, func() string {
				if d.Accepted() == connections {
					return "no other process measures the device"
				}
				return ""
			})
			s.waitForOnline(t, firstLimit, "mixer")
			assert.Equal(t, 1, d.Open())
			states.expectNoFault(t)
		})
	}
}

// Req: P-11
func TestProbeOfLostNodeMovesWithinOneMinute(t *testing.T) {
	testkit.Nightly(t, "TestOutputsAreHeldWhateverIsLost")
	// The probe has its own node, because the node will be lost. No other pod may start there.
	pool := map[string]string{"pool": "spare"}
	require.NoError(t, env.Cluster.AddNode(t.Context(), "spare-1", pool))
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "mixer", d, 1, func(spec *v1alpha1.IOModuleSpec) {
		spec.ProbePlacement = &v1alpha1.ProbePlacement{NodeSelector: pool}
	})
	name := s.waitForOnline(t, firstLimit, "mixer").Status.ProbePodName
	env.MustKubectl(t, "", "taint", "node", "spare-1", "example.com/spare=1:NoSchedule")
	require.NoError(t, env.Cluster.AddNode(t.Context(), "spare-2", pool))
	before := s.waitForProbe(t, name)
	require.Equal(t, "spare-1", before.Spec.NodeName)
	t.Parallel()

	states := s.recordStates(t, "mixer")
	connections := d.Accepted()
	lost := time.Now()
	require.NoError(t, env.Cluster.LoseNode("spare-1"))
	// The node is down, not only disconnected. Its probe must not measure or restart.
	keepFrozen(t, before)
	s.waitForState(t, faultLimit, "mixer", v1alpha1.ModuleUnknown, "ProbeUnavailable")

	s.waitForOnline(t, time.Minute-time.Since(lost), "mixer")
	after := podOf(t, s.name, name)
	assert.NotEqual(t, before.UID, after.UID)
	assert.Equal(t, "spare-2", after.Spec.NodeName)
	assert.NotEqual(t, connections, d.Accepted(), "no client has connected to the device since")
	states.expectNoFault(t)
	events := harness.WithReason(env.Events(t, s.name, "Pod", name), corev1.EventTypeWarning, "ProbeNodeLost")
	require.Len(t, events, 1)
	assert.True(t, containsAll(events[0], "spare-1"), "the loss is reported %d times: %q", len(events), events)
}

// Req: P-11, P-12
func TestProbeAcceptsOnlyClientsOfItsNamespace(t *testing.T) {
	t.Parallel()
	own := newSite(t)
	otherSite := newSite(t)
	d := newDevice(t, 1, 2)
	own.addModule(t, "mixer", d, 1)
	otherSite.addModule(t, "tank", d, 2)
	own.waitForOnline(t, firstLimit, "mixer")
	otherSite.waitForOnline(t, firstLimit, "tank")
	address := net.JoinHostPort(podOf(t, own.name, probeName).Status.PodIP, strconv.Itoa(podspec.APIPort))

	credentials := func(namespace string) wire.Credentials {
		secret, err := env.Host().CoreV1().Secrets(namespace).Get(t.Context(), podspec.TLSSecret, metav1.GetOptions{})
		require.NoError(t, err)
		c, err := wire.StaticCredentials(secret.Data["ca.crt"], secret.Data["tls.crt"], secret.Data["tls.key"])
		require.NoError(t, err)
		return c
	}
	dial := (&net.Dialer{Timeout: 2 * time.Second}).DialContext

	list, err := probeclient.New(address, own.name, credentials(own.name), dial, clock.RealClock{}).List(t.Context())
	require.NoError(t, err)
	require.Len(t, list.Modules, 1)
	require.Equal(t, "mixer", list.Modules[0].Name)
	var alert tls.AlertError
	list, err = probeclient.New(address, own.name, credentials(otherSite.name), dial, clock.RealClock{}).List(t.Context())
	assert.True(t, refusedByPeer(err, &alert), "a peer of another namespace sees %+v, %v", list, err)
	// A client must not accept a probe of another namespace either.
	var wrongName x509.HostnameError
	list, err = probeclient.New(address, otherSite.name, credentials(otherSite.name), dial, clock.RealClock{}).List(t.Context())
	assert.ErrorAs(t, err, &wrongName, "a probe is taken for one of another namespace: %+v", list)
	_, roots, err := credentials(own.name)()
	require.NoError(t, err)
	noCertificate := func() (*tls.Certificate, *x509.CertPool, error) { return &tls.Certificate{}, roots, nil }
	list, err = probeclient.New(address, own.name, noCertificate, dial, clock.RealClock{}).List(t.Context())
	assert.True(t, refusedByPeer(err, &alert), "a peer without a certificate sees %+v, %v", list, err)
}

// refusedByPeer reports whether the other side ended the handshake with an alert.
func refusedByPeer(err error, alert *tls.AlertError) bool {
	var remote *net.OpError
	return errors.As(err, alert) || (errors.As(err, &remote) && fmt.Sprint(remote.Op) == "remote error")
}

// freeze stops the process of a pod whose kubelet is lost. resume continues it.
func freeze(t *testing.T, pod *corev1.Pod) (resume func()) {
	t.Helper()
	pid := pidOf(t, pod)
	require.NoError(t, syscall.Kill(pid, syscall.SIGSTOP))
	resume = func() { _ = syscall.Kill(pid, syscall.SIGCONT) }
	t.Cleanup(resume)
	return resume
}

// keepFrozen stops a pod's process, and each process that replaces it, until the test ends.
func keepFrozen(t *testing.T, pod *corev1.Pod) {
	t.Helper()
	pidFile := filepath.Join(env.Dir, "cluster", "run", fmt.Sprintf("pod-%s-%s.pid", pod.UID, podspec.ContainerName))
	pid := child.Alive(pidFile)
	require.Equal(t, pidOf(t, pod), pid, "%s names process %d, not the pod's", pidFile, pid)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		ticker := time.NewTicker(20 * time.Millisecond)
		defer ticker.Stop()
		for ctx.Err() == nil {
			if pid := child.Alive(pidFile); pid > 0 {
				_ = syscall.Kill(pid, syscall.SIGSTOP)
			}
			select {
			case <-ctx.Done():
			case <-ticker.C:
			}
		}
	}()
	t.Cleanup(func() {
		cancel()
		<-ended
		if pid := child.Alive(pidFile); pid > 0 {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	})
}
