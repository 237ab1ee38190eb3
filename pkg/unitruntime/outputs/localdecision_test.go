package outputs_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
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
			Bubble(t, func(t *testing.T, s *Site) {
				stop := s.KeepAlive()
				io, drive := Plant(s)
				if c.unrequired {
					s.Configure(
						ConfigFile([]string{ModuleEntry("io", 1), ModuleEntry("drive", 1)}, TagEntry("m/set", "io", `"dataType":"int16"`)))
				}
				s.PutState(1, c.state, "")
				After(10 * time.Second)
				_ = io.Writes()
				_ = drive.Writes()
				if !c.serverDown {
					defer stop()
				} else {
					stop()
				}
				if c.deviceLost {
					drive.Cut()
				}
				After(time.Minute)
				reported := s.ReportedState()
				require.Equal(t, c.heldLocally, reported.LocalDecision != nil)
				want := ""
				if c.heldLocally {
					want = IoHolds
					assert.Equal(t, "Device drive", heldFor(s))
					assert.Equal(t, "decision-1", reported.LocalDecision.ID)
					assert.False(t, reported.Applied)
				}
				assert.Equal(t, want, io.Writes())
			})
		})
	}
}

// Req: P-16b (runtimeapi.ContactTimeout after the last desired state, even if the device was lost long before)
func TestLocalDecisionComesAfterContactTime(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		stop := s.KeepAlive()
		_, drive := Plant(s)
		s.PutState(1, isa88.Running, "")
		After(10 * time.Second)
		drive.Cut()
		After(30 * time.Second)
		stop()
		s.PutState(1, isa88.Running, "")
		After(runtimeapi.ContactTimeout - time.Millisecond)
		assert.Nil(t, s.ReportedState().LocalDecision)
		After(unitruntime.WatchPeriod + 2*time.Millisecond)
		assert.NotNil(t, s.ReportedState().LocalDecision)
	})
}

// Req: P-16b (decided, acknowledged, released)
func TestLocalDecisionStaysUntilAcknowledged(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		io, drive := Plant(s)
		s.PutState(1, isa88.Running, "")
		drive.Cut()
		After(time.Minute)
		decision := s.ReportedState().LocalDecision
		require.NotNil(t, decision)
		require.Equal(t, IoHolds, io.Writes())
		drive.Restore()
		After(10 * time.Second)
		assert.Equal(t, DriveHolds, drive.Writes(), "after recovery: want the safe values and a local decision")
		assert.NotNil(t, s.ReportedState().LocalDecision, "after recovery")

		// The local decision survives a restart.
		s.Shutdown()
		s.Boot()
		s.Configure(PlantConfig())
		After(10 * time.Second)
		got := s.ReportedState().LocalDecision
		require.NotNil(t, got, "after a restart")
		assert.Equal(t, decision.ID, got.ID, "after a restart")
		assert.Equal(t, IoHolds, io.Writes(), "after a restart")
		assert.Equal(t, DriveHolds, drive.Writes(), "after a restart")

		// The server is back, but does not know the local decision yet.
		reported := s.PutState(2, isa88.Running, "")
		assert.False(t, reported.Applied)
		assert.NotNil(t, reported.LocalDecision)
		_, failure := s.WriteTag("m/set", "10")
		require.NotNil(t, failure, "write during a local decision")
		assert.Contains(t, failure.Message, "the runtime holds the Unit", "write during a local decision")
		// The acknowledgement of another local decision, or in a state that the local decision can hold, releases nothing.
		for revision, d := range []runtimeapi.DesiredState{
			{State: isa88.Holding, Episode: "e", AcknowledgedDecision: "decision-0"},
			{State: isa88.Running, AcknowledgedDecision: decision.ID},
			{State: isa88.Restarting, AcknowledgedDecision: decision.ID},
		} {
			d.Revision = int64(revision + 3)
			assert.NotNil(t, s.PutDesired(d).LocalDecision, "%+v: want the same local decision", d)
		}
		After(time.Second)
		_ = io.Writes()
		_ = drive.Writes()
		reported = s.PutDesired(runtimeapi.DesiredState{
			Revision: 6, State: isa88.Holding, Episode: "e2", AcknowledgedDecision: decision.ID,
		})
		assert.Nil(t, reported.LocalDecision, "%s", InJSON(reported))
		After(time.Second)
		assert.Empty(t, io.Writes()+drive.Writes(), "it is the same hold")
		assert.True(t, s.ReportedState().Applied, "the hold by the server")
		s.PutState(7, isa88.Held, "e2")
		s.PutState(8, isa88.Restarting, "")
		reported = s.PutState(9, isa88.Running, "")
		assert.True(t, reported.Applied, "%s", InJSON(reported))
		result, failure := s.WriteTag("m/set", "10")
		require.Nil(t, failure)
		assert.True(t, result.Done)
	})
}

// Req: P-16b (killed after the local decision is stored and before the devices are written)
func TestLocalDecisionWritesSafeValuesAgainAfterRestart(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.Shutdown()
		require.NoError(t, statefile.New(s.StatePath, clock.RealClock{}).Save(statefile.State{
			Desired:       &runtimeapi.DesiredState{UID: "unit-1", Revision: 2, State: isa88.Running},
			LocalDecision: &runtimeapi.LocalDecision{ID: "l", Causes: []runtimeapi.HoldCause{{Cause: "Device", Object: "drive"}}},
		}))
		s.Boot()
		io, drive := Plant(s)
		After(2 * time.Second)
		assert.Equal(t, IoHolds+" "+DriveHolds, io.Writes()+" "+drive.Writes())
	})
}

// Req: P-16b (the start counts as a contact, and the stored desired state as the state)
func TestLocalDecisionAfterRestartWithoutServer(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		io, drive := Plant(s)
		s.PutState(1, isa88.Running, "")
		After(5 * time.Second)
		s.Shutdown()
		drive.Cut()
		s.Boot()
		s.Configure(PlantConfig())
		After(9 * time.Second)
		assert.Nil(t, s.ReportedState().LocalDecision)
		After(2 * time.Second)
		assert.NotNil(t, s.ReportedState().LocalDecision)
		assert.Equal(t, IoHolds, io.Writes())
	})
}

// Req: P-16b
func TestHangingDriverCountsAsLostDevice(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		io, drive := Plant(s)
		s.PutState(1, isa88.Running, "")
		After(5 * time.Second)
		hangs := make(chan struct{})
		drive.With(func(d *FakeDevice) { d.Hangs = hangs })
		After(time.Minute)
		reported := s.ReportedState()
		assert.NotNil(t, reported.LocalDecision)
		assert.Equal(t, IoHolds, io.Writes())
		o := reported.Outstanding
		require.Len(t, o, 1)
		assert.True(t, o[0].Unreachable)
		drive.With(func(d *FakeDevice) { d.Hangs = nil })
		close(hangs)
		After(3 * time.Second)
		assert.Equal(t, DriveHolds, drive.Writes(), "after recovery")
	})
}
