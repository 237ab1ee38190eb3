package iomodule

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

// errUntrusted is the error for a probe with a certificate from another CA.
var errUntrusted = &url.Error{
	Op: "Get", URL: "https://192.0.2.100:9443", Err: errors.Join(&tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}}),
}

// refuseStreams ends all streams and refuses new ones with this error. With nil, it accepts them again.
func (f *fakeProbe) refuseStreams(why error) {
	f.mu.Lock()
	f.refuse = why
	f.mu.Unlock()
	f.breakStreams(false)
}

// passes lets time pass until done.
func (s *site) passes(c *clocktesting.FakeClock, what string, done func() bool) {
	s.t.Helper()
	s.eventually(what, func() bool {
		c.Step(responseCheck)
		return done()
	})
}

func (s *site) is(name, reason string) func() bool {
	return func() bool { return s.module(name).Status.Reason == reason }
}

// Req: P-07, P-11
func TestRefusedCertificateIsReportedAndRenewed(t *testing.T) {
	c := clocktesting.NewFakeClock(begin())
	s := online(t, c)
	s.probe.refuseStreams(errUntrusted)
	s.eventually("wait before the next stream", c.HasWaiters)
	s.eventually("refused certificate reported immediately", func() bool {
		c.Step(time.Millisecond)
		return s.untrusted.Load() > 0
	})
	got := s.module("flow").Status
	assert.Equal(t, v1alpha1.ModuleOnline, got.State, got.Reason)
	s.passes(c, "reason ProbeUntrusted", s.is("flow", v1alpha1.ReasonProbeUntrusted))
	got = s.module("flow").Status
	assert.Equal(t, v1alpha1.ModuleUnknown, got.State)
	assert.Contains(t, got.Message, "certificate")
	s.probe.refuseStreams(errors.New("connection refused"))
	s.passes(c, "reason ProbeUnavailable", s.is("flow", "ProbeUnavailable"))
	s.probe.refuseStreams(errUntrusted)
	s.passes(c, "reason ProbeUntrusted again", s.is("flow", v1alpha1.ReasonProbeUntrusted))
	s.probe.refuseStreams(nil)
	s.passes(c, "reason Connected", s.is("flow", probeapi.ReasonConnected))
}

// Req: P-07, P-11
func TestEvictedAndEndedProbesAreReported(t *testing.T) {
	s := online(t, clocktesting.NewFakeClock(begin()))
	pod := running("p1")
	pod.Spec.NodeName = "n1"
	pod.Status = corev1.PodStatus{Phase: corev1.PodFailed, Reason: "Evicted"}
	s.updatePod(pod)
	s.await("flow", v1alpha1.ModuleUnknown, v1alpha1.ReasonProbePending)
	assert.Contains(t, s.module("flow").Status.Message, "n1")
	pod.Status.Reason = ""
	s.updatePod(pod)
	s.eventually("the end is reported", func() bool { return strings.Contains(s.module("flow").Status.Message, "ended") })
}

// Req: P-07, P-11
func TestUnresponsiveProbeOnLostNodeIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := func(ready corev1.ConditionStatus) *corev1.Node {
			return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}, Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{
				{Type: corev1.NodeReady, Status: ready}}}}
		}
		pod := running("p1")
		pod.Spec.NodeName = "n1"
		c := clocktesting.NewFakeClock(begin())
		s := newSite(t, c, []runtime.Object{listing(`{"name":"flow"}`), pod, node(corev1.ConditionTrue)},
			[]runtime.Object{modbus("flow"), modbus("zz")})
		s.probe.say(says("flow", true, true, probeapi.ReasonConnected))
		s.await("flow", v1alpha1.ModuleOnline, probeapi.ReasonConnected)
		becomes := func(ready corev1.ConditionStatus) {
			t.Helper()
			_, err := s.host.CoreV1().Nodes().Update(s.ctx, node(ready), metav1.UpdateOptions{})
			require.NoError(t, err)
		}
		// The results of a probe that responds count, even if its node is not ready.
		becomes(corev1.ConditionUnknown)
		s.probe.say(says("flow", true, false, "Timeout"))
		s.await("flow", v1alpha1.ModuleFault, "Timeout")
		s.probe.breakStreams(true)
		s.passes(c, "reason ProbeNodeLost", s.is("flow", v1alpha1.ReasonProbeNodeLost))
		got := s.module("flow").Status
		assert.Equal(t, v1alpha1.ModuleUnknown, got.State)
		assert.Contains(t, got.Message, "node n1 is unreachable")
		becomes(corev1.ConditionTrue)
		s.await("flow", v1alpha1.ModuleUnknown, "ProbeUnavailable")
	})
}
