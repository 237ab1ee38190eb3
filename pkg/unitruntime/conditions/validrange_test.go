package conditions_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// transmitter maps 4000 to 20000 µA to 0 to 160 °C.
const transmitter = `"period":"1s","scaling":{"factor":0.01,"offset":-40},"validRange":{"low":-3.9}`

// Req: F-16
func TestBrokenWireHoldsAfterFaultTime(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.Device("uid-plc").Set("heat", uint16(3610))
		plc := s.Equip(`"interlocks":[{"name":"hot","tag":"m/heat","above":80}]`, time.Second,
			TagEntry("m/heat", "plc", transmitter+`,"alarm":{"high":70,"instruction":"Cool it."}`))
		s.Next(isa88.Running)
		assert.Equal(t, "-3.9 Good", s.Show("m/heat"))
		plc.Set("heat", uint16(0))
		After(3900 * time.Millisecond)
		assert.Equal(t, "-3.9 Bad_SensorFailure", s.Show("m/heat"))
		assert.Contains(t, s.Tag("m/heat").Message, "-40")
		assert.Empty(t, plc.Writes(), "within the fault time")
		After(2200 * time.Millisecond)
		assert.Equal(t, SafeValues, plc.Writes())
		After(10 * time.Second)
		reported := s.ReportedState()
		require.Len(t, reported.Interlocks, 1)
		assert.Equal(t, "m/heat", reported.Interlocks[0].BadQualityTag)
		require.Len(t, reported.Alarms, 1)
		assert.Equal(t, v1alpha1.ReasonBadMeasurement, reported.Alarms[0].Reason)
		assert.Contains(t, reported.Alarms[0].Summary, "m/heat")
		assert.Empty(t, s.Problem(), "the device works")
	})
}

// Req: F-16
func TestBrokenWireConfirmsNoStop(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.Device("uid-plc").Set("heat", uint16(0))
		plc := s.Equip(`"safeWhen":[{"tag":"m/heat","below":30}]`, time.Second, TagEntry("m/heat", "plc", transmitter))
		s.Next(isa88.Running)
		s.Next(isa88.Holding)
		assert.NotEqual(t, "True", s.ObserveFor(5*time.Second, plc).SafeState)
		plc.Set("heat", uint16(6000))
		assert.Equal(t, "True", s.ObserveFor(4*time.Second, plc).SafeState)
	})
}

// Req: F-16
func TestEditedValidRangeDiscardsValue(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.Device("uid-io").Set("heat", uint16(5))
		for _, step := range [][2]string{{`{}`, "5 Good"}, {`{"low":6}`, "- Bad_WaitingForInitialData"}} {
			s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, TagEntry("m/heat", "io", `"period":"1h","validRange":`+step[0])))
			After(2 * time.Second)
			assert.Equal(t, step[1], s.Show("m/heat"), step[0])
		}
	})
}
