package unitruntime

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// bypassOf returns the change for a bypass that begins now.
func bypassOf(subject string, duration time.Duration) func(*runtimeapi.DesiredState) {
	bypasses := map[string]time.Time{subject: time.Now().Add(duration)}
	return func(d *runtimeapi.DesiredState) { d.Bypasses = bypasses }
}

func removeValue(plc *fakeDevice, address string) {
	plc.with(func(f *fakeDevice) { delete(f.values, address) })
}

// Req: E-13
func TestBypassedSensorWeakensNoStop(t *testing.T) {
	for name, spoil := range map[string]func(*fakeDevice){
		"stuck at running": func(*fakeDevice) {},
		"stuck at stopped": func(plc *fakeDevice) { plc.set("state", stopped) },
		"dead":             func(plc *fakeDevice) { removeValue(plc, "state") },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.commandMachine(stopsWith(write("command", "4")))
				obey(plc, false)
				spoil(plc)
				bypass := bypassOf("m/state", time.Hour)
				plc.cut()
				s.next(isa88.Holding, bypass)
				assert.Equal(t, notSafeAfter(0), s.observeFor(30*time.Second, plc))
				plc.restore()
				assert.Equal(t, observed{commands: 4, safeState: "Unknown", fed: true}, s.observeFor(5*time.Minute, plc))
				reported := s.ReportedState()
				assert.True(t, reported.AtGoal())
				assert.Empty(t, reported.Alarms)
				assert.Empty(t, s.permissive(isa88.Held, bypass, checks(v1alpha1.CommandRestart)).Blockers)
			})
		})
	}
}

// Req: E-13
func TestBypassLetsClearEndLatchOfStuckSensor(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4")))
		obey(plc, false)
		s.next(isa88.Stopping)
		after(time.Minute)
		bypass := bypassOf("m/state", time.Minute)
		reported := s.next(isa88.Stopped, bypass)
		require.NotNil(t, reported.FailedStop)
		assert.Empty(t, reported.Stop.Contradiction)
		s.next(isa88.Stopped, bypass, cleared(reported.FailedStop), repeatedCommand)
		after(11 * time.Second)
		assert.Equal(t, reported.FailedStop.ID, s.ReportedState().ProvenStop)
		assert.Equal(t, "False", s.observeFor(time.Minute, plc).safeState, "the bypass has ended")
	})
}

// Req: E-13
func TestBadQualityCompleteWhenAllowsManualRun(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"completeWhen":{"tag":"m/flow","above":60}`, time.Second)
		removeValue(plc, "flow")
		after(time.Minute)
		assert.NotEmpty(t, s.permissive(isa88.Idle, checks(v1alpha1.CommandStart)).Blockers)
		s.startManually()
		after(time.Minute)
		assert.Nil(t, s.ReportedState().LocalDecision)
	})
}

// Req: E-13
func TestDeadSensorAlarmsAfterConfirmedStop(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4")))
		s.next(isa88.Stopping)
		after(5 * time.Second)
		plc.cut()
		after(time.Minute)
		assert.Empty(t, s.ReportedState().Alarms, "the device has its own alarm")
		plc.restore()
		removeValue(plc, "state")
		after(time.Minute)
		alarms := s.ReportedState().Alarms
		require.Len(t, alarms, 1)
		assert.Equal(t, v1alpha1.ReasonBadMeasurement, alarms[0].Reason)
		assert.True(t, alarms[0].Active())
	})
}
