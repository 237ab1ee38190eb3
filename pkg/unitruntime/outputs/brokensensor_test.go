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

// bypassOf returns the change for a bypass that begins now.
func bypassOf(subject string, duration time.Duration) func(*runtimeapi.DesiredState) {
	bypasses := map[string]time.Time{subject: time.Now().Add(duration)}
	return func(d *runtimeapi.DesiredState) { d.Bypasses = bypasses }
}

func removeValue(plc *FakeDevice, address string) {
	plc.With(func(f *FakeDevice) { delete(f.Values, address) })
}

// Req: E-13
func TestBypassedSensorWeakensNoStop(t *testing.T) {
	for name, spoil := range map[string]func(*FakeDevice){
		"stuck at running": func(*FakeDevice) {},
		"stuck at stopped": func(plc *FakeDevice) { plc.Set("state", Stopped) },
		"dead":             func(plc *FakeDevice) { removeValue(plc, "state") },
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
				obey(plc, false)
				spoil(plc)
				bypass := bypassOf("m/state", time.Hour)
				plc.Cut()
				s.Next(isa88.Holding, bypass)
				assert.Equal(t, notSafeAfter(0), s.ObserveFor(30*time.Second, plc))
				plc.Restore()
				assert.Equal(t, Observed{Commands: 4, SafeState: "Unknown", Fed: true}, s.ObserveFor(5*time.Minute, plc))
				reported := s.ReportedState()
				assert.True(t, reported.AtGoal())
				assert.Empty(t, reported.Alarms)
				assert.Empty(t, s.Permissive(isa88.Held, bypass, Checks(v1alpha1.CommandRestart)).Blockers)
			})
		})
	}
}

// Req: E-13
func TestBypassLetsClearEndLatchOfStuckSensor(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		obey(plc, false)
		s.Next(isa88.Stopping)
		After(time.Minute)
		bypass := bypassOf("m/state", time.Minute)
		reported := s.Next(isa88.Stopped, bypass)
		require.NotNil(t, reported.FailedStop)
		assert.Empty(t, reported.Stop.Contradiction)
		s.Next(isa88.Stopped, bypass, Cleared(reported.FailedStop), RepeatedCommand)
		After(11 * time.Second)
		assert.Equal(t, reported.FailedStop.ID, s.ReportedState().ProvenStop)
		assert.Equal(t, "False", s.ObserveFor(time.Minute, plc).SafeState, "the bypass has ended")
	})
}

// Req: E-13
func TestBadQualityCompleteWhenAllowsManualRun(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(`"completeWhen":{"tag":"m/flow","above":60}`, time.Second)
		removeValue(plc, "flow")
		After(time.Minute)
		assert.NotEmpty(t, s.Permissive(isa88.Idle, Checks(v1alpha1.CommandStart)).Blockers)
		startManually(s)
		After(time.Minute)
		assert.Nil(t, s.ReportedState().LocalDecision)
	})
}

// Req: E-13
func TestDeadSensorAlarmsAfterConfirmedStop(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		s.Next(isa88.Stopping)
		After(5 * time.Second)
		plc.Cut()
		After(time.Minute)
		assert.Empty(t, s.ReportedState().Alarms, "the device has its own alarm")
		plc.Restore()
		removeValue(plc, "state")
		After(time.Minute)
		alarms := s.ReportedState().Alarms
		require.Len(t, alarms, 1)
		assert.Equal(t, v1alpha1.ReasonBadMeasurement, alarms[0].Reason)
		assert.True(t, alarms[0].Active())
	})
}
