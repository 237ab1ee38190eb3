package outputs_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

func duringRun(d *runtimeapi.DesiredState) { d.Run = &v1alpha1.UnitRun{ID: "run"} }

// onlyEvent returns the event with an action.
func onlyEvent(s *Site, action string) runtimeapi.Event {
	s.T.Helper()
	var found []runtimeapi.Event
	lines, all := s.TakeEvents()
	for _, event := range all {
		if event.Action == action {
			found = append(found, event)
		}
	}
	require.Len(s.T, found, 1, lines)
	return found[0]
}

func TestResultNamesItsCommandAndBadValues(t *testing.T) {
	for state, why := range map[isa88.State]string{isa88.Stopping: "STOP command", isa88.Aborting: "ABORT command"} {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := s.Equip(Overfill, time.Second)
			s.Next(isa88.Running, duringRun)
			plc.With(func(f *FakeDevice) { f.Refused["flow"] = DeviceFailure })
			s.Next(state, duringRun)
			After(15 * time.Second)
			result := onlyEvent(s, string(v1alpha1.ActionResult))
			assert.Equal(t, why, result.Message)
			assert.Contains(t, result.Changes, v1alpha1.RecordChange{Field: "m/level", To: "50 %"})
			status := s.Tag("m/flow").Status
			require.False(t, status.Good())
			assert.Contains(t, result.Changes, v1alpha1.RecordChange{Field: "m/flow", To: "0 (" + status.String() + ")"})
		})
	}
}

// Req: E-08
func TestFailedStopIsRecordedForFinishedRun(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.RunAway(`"safeWithin":"8s"`, TagEntry("m/pump", "plc", pumpOutput))
		s.Next(isa88.Stopped, duringRun, func(d *runtimeapi.DesiredState) { d.RunFinished = true })
		After(10 * time.Second)
		assert.Equal(t, "run", onlyEvent(s, string(v1alpha1.ReasonStopFailed)).RunID)
	})
}
