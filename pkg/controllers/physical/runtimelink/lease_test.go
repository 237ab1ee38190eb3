package runtimelink

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/time/rate"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// newSession returns a session to the pod p1 that has no goroutines.
func newSession(c clock.WithTicker) *session {
	return &session{
		coverage: &coverage{},
		unit:     mixer(), pod: podFacts{uid: "p1", unitUID: "uid-of-mixer"}, clock: c, listening: &listeningClock{clock: c},
		progresses: &progresses{clock: c, byUnit: map[types.UID]reportedProgress{}},
		changed:    func(types.NamespacedName) {}, wakeups: make(chan struct{}, 1),
		yields: func() bool { return false }, changeLimit: rate.NewLimiter(rate.Every(changeInterval), changeBurst),
	}
}

func naming(pod string, phase runtimeapi.Phase) runtimeapi.DesiredState {
	return runtimeapi.DesiredState{UID: "uid-of-mixer", Revision: 1, State: isa88.Running, ActiveRuntime: pod, Phase: phase}
}

func reportedAt(uptime time.Duration) runtimeapi.ReportedState {
	return runtimeapi.ReportedState{Runtime: runtimeapi.RuntimeInfo{BootID: "b1", UID: "uid-of-mixer", Uptime: uptime}}
}

// Req: S-21
func TestLeaseCountsFromNewestReportedState(t *testing.T) {
	now := clocktesting.NewFakeClock(time.Unix(1e9, 0))
	s := newSession(now)
	s.setDesired(naming("p1", runtimeapi.PhaseSteady))
	<-s.wakeups
	observed := func() time.Duration {
		desired, _ := s.beginSend(nil)
		return desired.LeaseStart
	}
	assert.Zero(t, observed(), "before the first reported state")
	assert.True(t, s.state().Renewing)
	assert.Zero(t, s.state().LeaseLeft)

	s.receive(reportedAt(time.Minute))
	assert.Len(t, s.wakeups, 1, "the lease must follow at once")
	now.Step(time.Second)
	s.receive(reportedAt(time.Minute - 1))
	assert.Equal(t, time.Minute, observed(), "after an older reported state")
	assert.Equal(t, FenceTime-time.Second, s.state().LeaseLeft)

	s.setDesired(naming("p1", runtimeapi.PhaseFencing))
	s.receive(reportedAt(time.Hour))
	assert.Equal(t, time.Hour, observed())
	assert.False(t, s.state().Renewing)
	assert.Equal(t, FenceTime-time.Second, s.state().LeaseLeft, "Fencing renews no lease")

	now.Step(runtimeapi.Lease)
	assert.Zero(t, observed(), "a restarted program could take an old uptime for its own")
}

// Req: S-21
func TestDeletedRuntimeStaysUntilItsLeaseEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeRuntime("uid-of-mixer")
		s := newSite(t, clock.RealClock{}, map[string]*fakeRuntime{at("192.0.2.1"): f})
		s.c.SendDesired(mixer(), naming("p1", runtimeapi.PhaseSteady))
		s.create(podOf("mixer", "192.0.2.1", "p1"))
		time.Sleep(time.Minute)
		taken := f.taken()
		assert.Greater(t, taken[len(taken)-1].LeaseStart, 50*time.Second, "only the responses have an uptime")

		require.NoError(t, s.host.CoreV1().Pods(ns).Delete(t.Context(), "unit-runtime-mixer", metav1.DeleteOptions{}))
		synctest.Wait()
		s.c.SendDesired(mixer(), naming("p1", runtimeapi.PhaseFencing))
		time.Sleep(time.Second)
		contacts := s.c.Contacts(mixer())
		require.Len(t, contacts, 1)
		assert.True(t, contacts[0].Gone)
		assert.Positive(t, contacts[0].LeaseLeft)
		time.Sleep(FenceTime)
		assert.Empty(t, s.c.Contacts(mixer()))
	})
}

// Req: S-21
func TestUnresponsiveTimeExcludesServerStalls(t *testing.T) {
	now := clocktesting.NewFakeClock(time.Unix(1e9, 0))
	s := newSession(now)
	s.receive(reportedAt(time.Minute))
	now.Step(contactCheck)
	assert.Equal(t, contactCheck, s.state().UnresponsiveFor)
	now.Step(45 * time.Second)
	assert.Equal(t, contactCheck, s.state().UnresponsiveFor)
	assert.False(t, s.state().InContact, "the reported state is old all the same")

	s.setDesired(naming("p1", runtimeapi.PhaseSteady))
	now.Step(contactCheck)
	s.receive(reportedAt(time.Hour))
	assert.Equal(t, 2*contactCheck, s.state().UnresponsiveFor, "a runtime that accepts no desired state")
}
