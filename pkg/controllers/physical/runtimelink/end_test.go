package runtimelink

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Req: S-05
func TestRuntimeWithoutUnitHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeRuntime("uid-of-mixer")
		s := newSite(t, clock.RealClock{}, map[string]*fakeRuntime{at("192.0.2.1"): f})
		s.create(podOf("mixer", "192.0.2.1", "p1"))
		s.c.SendDesired(mixer(), desiredState(5, isa88.Running))
		s.await("runtime in Running", func() bool {
			reported, _, contact := s.reportedState()
			return contact && reported.Desired != nil && reported.Desired.State == isa88.Running
		})
		f.say(func(r *runtimeapi.ReportedState) { r.Outstanding = []runtimeapi.HoldWrite{{Name: "speed"}} })
		s.await("outstanding safe value", func() bool {
			reported, _, _ := s.reportedState()
			return len(reported.Outstanding) == 1
		})
		require.False(t, s.c.End(mixer(), "another pod"), "runtime may end immediately, want it to hold first")
		require.False(t, s.c.End(mixer(), "p1"))
		// Controllers that do not know about the end continue to send desired states.
		s.c.Forget(mixer())
		s.c.SendDesired(mixer(), desiredState(9, isa88.Running))
		s.await("desired state Aborting", func() bool {
			reported, _, _ := s.reportedState()
			return reported.Desired.State == isa88.Aborting && reported.Desired.Revision > 5
		})
		assert.False(t, s.c.End(mixer(), "p1"), "runtime may end with an outstanding safe value")
		f.say(func(r *runtimeapi.ReportedState) { r.Outstanding = nil })
		s.await("permission to end", func() bool { return s.c.End(mixer(), "p1") })
	})
}

// Req: S-05
func TestRuntimeAtRestMayEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeRuntime("uid-of-mixer")
		s := newSite(t, clock.RealClock{}, map[string]*fakeRuntime{at("192.0.2.1"): f})
		s.create(podOf("mixer", "192.0.2.1", "p1"))
		s.c.SendDesired(mixer(), desiredState(5, isa88.Idle))
		s.await("runtime in contact", func() bool {
			reported, _, contact := s.reportedState()
			return contact && reported.Desired != nil
		})
		assert.True(t, s.c.End(mixer(), "p1"), "idle runtime may not end")
		desiredStates := f.taken()
		assert.Equal(t, isa88.Idle, desiredStates[len(desiredStates)-1].State)
	})
}

// Req: S-05
func TestNewUnitDoesNotAbortStoppedPredecessor(t *testing.T) {
	s := newSession(clocktesting.NewFakeClock(time.Unix(1e9, 0)))
	stopped := desiredState(5, isa88.Stopped)
	s.setDesired(stopped)
	reported := reportedAt(time.Minute)
	reported.Desired = &stopped
	s.receive(reported)
	s.setDesired(runtimeapi.DesiredState{UID: "created-again", Revision: 9, State: isa88.Stopping})
	assert.True(t, s.end())
}

// Req: S-05
func TestWaitForUnresponsiveRuntimeIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fakeClock := clocktesting.NewFakeClock(time.Unix(1e9, 0))
		f := newFakeRuntime("uid-of-mixer")
		f.hang = true
		s := newSite(t, fakeClock, map[string]*fakeRuntime{at("192.0.2.1"): f})
		s.create(podOf("mixer", "192.0.2.1", "p1"))
		s.await("link to the runtime", func() bool { _, pod, _ := s.reportedState(); return pod != "" })
		assert.False(t, s.c.End(mixer(), "p1"), "silent runtime may end before the time limit")
		fakeClock.Step(runtimeapi.EndLimit)
		assert.True(t, s.c.End(mixer(), "p1"), "silent runtime may not end after the time limit")
	})
}

// Req: S-13
func TestLastDesiredStateKeepsWhatTheAbortNeeds(t *testing.T) {
	for _, state := range []isa88.State{isa88.Stopping, isa88.Aborting} {
		before := &runtimeapi.DesiredState{
			State: state, ActiveRuntime: "p1", Phase: runtimeapi.PhaseFencing, Skipped: []runtimeapi.TagKey{{Name: "speed"}},
			Run: &v1alpha1.UnitRun{ID: "run"}, FailedStop: &v1alpha1.FailedStop{ID: "stop"},
		}
		for _, l := range []*session{{reported: runtimeapi.ReportedState{Desired: before}}, {lastDesired: before}} {
			l.abortingSince = time.Unix(1e9, 0)
			want := *before
			want.State = isa88.Aborting
			want.Deleted = true
			want.Revision = l.current().Revision
			assert.Equal(t, &want, l.current(), state)
		}
	}
}

// Req: S-05
func TestUnresponsiveRuntimeIsAbortedUnlessIdle(t *testing.T) {
	for _, tc := range []struct {
		name string
		// An empty state means that none was sent or reported.
		desired, reported isa88.State
		ends, aborts      bool
	}{
		{"idle", isa88.Idle, isa88.Idle, true, false},
		{"idle without a reported state", isa88.Idle, "", true, false},
		{"state not known yet", "", "", false, false},
		{"started after the last reported state", isa88.Running, isa88.Idle, false, true},
		{"running without a reported state", isa88.Running, "", false, true},
		{"running without a desired state", "", isa88.Running, false, true},
		{"runtime missed the stop", isa88.Idle, isa88.Running, false, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			now := clocktesting.NewFakeClock(time.Unix(1e9, 0))
			l := newSession(now)
			if tc.reported != "" {
				l.storeReported(runtimeapi.ReportedState{
					Runtime: runtimeapi.RuntimeInfo{UID: "uid-of-mixer"}, Desired: new(desiredState(4, tc.reported)),
				})
			}
			if tc.desired != "" {
				l.setDesired(desiredState(5, tc.desired))
			}
			now.Step(2 * runtimeapi.EndLimit)
			l.forget()

			assert.Equal(t, tc.ends, l.end())
			assert.Equal(t, tc.aborts, l.current() != nil)
			now.Step(runtimeapi.EndLimit)
			assert.True(t, l.end())
		})
	}
}
