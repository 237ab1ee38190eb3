package unitruntime

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/statefile"
)

// Req: P-16b
func TestLocalDecisionNeedsLostServerAndLostDevice(t *testing.T) {
	for _, c := range []struct {
		name                     string
		state                    isa88.State
		serverDown, deviceLost   bool
		unrequired, beforeTheEnd bool
		heldLocally              bool
	}{
		{name: "nothing lost", state: isa88.Running},
		{name: "only the server lost", state: isa88.Running, serverDown: true},
		{name: "only a device lost", state: isa88.Running, deviceLost: true},
		{name: "both, in Running", state: isa88.Running, serverDown: true, deviceLost: true, heldLocally: true},
		{name: "both, in Restarting", state: isa88.Restarting, serverDown: true, deviceLost: true, heldLocally: true},
		{name: "both, in Idle", state: isa88.Idle, serverDown: true, deviceLost: true},
		{name: "both, in Held", state: isa88.Held, serverDown: true, deviceLost: true},
		{name: "both, in Completing", state: isa88.Completing, serverDown: true, deviceLost: true},
		{name: "both, in Stopped", state: isa88.Stopped, serverDown: true, deviceLost: true},
		{name: "server lost, and a device without tags", state: isa88.Running, serverDown: true, deviceLost: true, unrequired: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				stop := s.keepAlive()
				io, drive := plant(s)
				if c.unrequired {
					s.apply(
						configFile([]string{moduleEntry("io", 1), moduleEntry("drive", 1)}, tagEntry("m/set", "io", `"dataType":"int16"`)))
				}
				s.putState(1, c.state, "")
				after(10 * time.Second)
				_ = io.writes()
				_ = drive.writes()
				if !c.serverDown {
					defer stop()
				} else {
					stop()
				}
				if c.deviceLost {
					drive.cut()
				}
				after(time.Minute)
				reported := s.ReportedState()
				require.Equal(t, c.heldLocally, reported.LocalDecision != nil)
				want := ""
				if c.heldLocally {
					want = ioHolds
					assert.Equal(t, "Device drive", s.heldFor())
					assert.Equal(t, "decision-1", reported.LocalDecision.ID)
					assert.False(t, reported.Applied)
				}
				assert.Equal(t, want, io.writes())
			})
		})
	}
}

// Req: P-16b (runtimeapi.ContactTimeout after the last desired state, even if the device was lost long before)
func TestLocalDecisionComesAfterContactTime(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		stop := s.keepAlive()
		_, drive := plant(s)
		s.putState(1, isa88.Running, "")
		after(10 * time.Second)
		drive.cut()
		after(30 * time.Second)
		stop()
		s.putState(1, isa88.Running, "")
		after(runtimeapi.ContactTimeout - time.Millisecond)
		assert.Nil(t, s.ReportedState().LocalDecision)
		after(watchPeriod + 2*time.Millisecond)
		assert.NotNil(t, s.ReportedState().LocalDecision)
	})
}

// Req: P-16b (decided, acknowledged, released)
func TestLocalDecisionStaysUntilAcknowledged(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		io, drive := plant(s)
		s.putState(1, isa88.Running, "")
		drive.cut()
		after(time.Minute)
		decision := s.ReportedState().LocalDecision
		require.NotNil(t, decision)
		require.Equal(t, ioHolds, io.writes())
		drive.restore()
		after(10 * time.Second)
		assert.Equal(t, driveHolds, drive.writes(), "after recovery: want the safe values and a local decision")
		assert.NotNil(t, s.ReportedState().LocalDecision, "after recovery")

		// The local decision survives a restart.
		s.stop()
		s.boot()
		s.apply(plantConfig())
		after(10 * time.Second)
		got := s.ReportedState().LocalDecision
		require.NotNil(t, got, "after a restart")
		assert.Equal(t, decision.ID, got.ID, "after a restart")
		assert.Equal(t, ioHolds, io.writes(), "after a restart")
		assert.Equal(t, driveHolds, drive.writes(), "after a restart")

		// The server is back, but does not know the local decision yet.
		reported := s.putState(2, isa88.Running, "")
		assert.False(t, reported.Applied)
		assert.NotNil(t, reported.LocalDecision)
		_, failure := s.write("m/set", "10")
		require.NotNil(t, failure, "write during a local decision")
		assert.Contains(t, failure.Message, "the runtime holds the Unit", "write during a local decision")
		// The acknowledgement of another local decision, or in a state that the local decision can hold, releases nothing.
		for revision, d := range []runtimeapi.DesiredState{
			{State: isa88.Holding, Episode: "e", AcknowledgedDecision: "decision-0"},
			{State: isa88.Running, AcknowledgedDecision: decision.ID},
			{State: isa88.Restarting, AcknowledgedDecision: decision.ID},
		} {
			d.Revision = int64(revision + 3)
			assert.NotNil(t, s.putDesired(d).LocalDecision, "%+v: want the same local decision", d)
		}
		after(time.Second)
		_ = io.writes()
		_ = drive.writes()
		reported = s.putDesired(runtimeapi.DesiredState{Revision: 6, State: isa88.Holding, Episode: "e2", AcknowledgedDecision: decision.ID})
		assert.Nil(t, reported.LocalDecision, "%s", inJSON(reported))
		after(time.Second)
		assert.Empty(t, io.writes()+drive.writes(), "it is the same hold")
		assert.True(t, s.ReportedState().Applied, "the hold by the server")
		s.putState(7, isa88.Held, "e2")
		s.putState(8, isa88.Restarting, "")
		reported = s.putState(9, isa88.Running, "")
		assert.True(t, reported.Applied, "%s", inJSON(reported))
		result, failure := s.write("m/set", "10")
		require.Nil(t, failure)
		assert.True(t, result.Done)
	})
}

// Req: P-16b (killed after the local decision is stored and before the devices are written)
func TestLocalDecisionWritesSafeValuesAgainAfterRestart(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.stop()
		require.NoError(t, statefile.New(s.state, s.options.Clock).Save(statefile.State{
			Desired:       &runtimeapi.DesiredState{UID: "unit-1", Revision: 2, State: isa88.Running},
			LocalDecision: &runtimeapi.LocalDecision{ID: "l", Causes: []runtimeapi.HoldCause{{Cause: "Device", Object: "drive"}}},
		}))
		s.boot()
		io, drive := plant(s)
		after(2 * time.Second)
		assert.Equal(t, ioHolds+" "+driveHolds, io.writes()+" "+drive.writes())
	})
}

// Req: P-16b (the start counts as a contact, and the stored desired state as the state)
func TestLocalDecisionAfterRestartWithoutServer(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		io, drive := plant(s)
		s.putState(1, isa88.Running, "")
		after(5 * time.Second)
		s.stop()
		drive.cut()
		s.boot()
		s.apply(plantConfig())
		after(9 * time.Second)
		assert.Nil(t, s.ReportedState().LocalDecision)
		after(2 * time.Second)
		assert.NotNil(t, s.ReportedState().LocalDecision)
		assert.Equal(t, ioHolds, io.writes())
	})
}

// Req: P-16b
func TestHangingDriverCountsAsLostDevice(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		io, drive := plant(s)
		s.putState(1, isa88.Running, "")
		after(5 * time.Second)
		hangs := make(chan struct{})
		drive.with(func(d *fakeDevice) { d.hangs = hangs })
		after(time.Minute)
		reported := s.ReportedState()
		assert.NotNil(t, reported.LocalDecision)
		assert.Equal(t, ioHolds, io.writes())
		o := reported.Outstanding
		require.Len(t, o, 1)
		assert.True(t, o[0].Unreachable)
		drive.with(func(d *fakeDevice) { d.hangs = nil })
		close(hangs)
		after(3 * time.Second)
		assert.Equal(t, driveHolds, drive.writes(), "after recovery")
	})
}
