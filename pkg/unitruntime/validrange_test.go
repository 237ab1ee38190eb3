package unitruntime

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// transmitter maps 4000 to 20000 µA to 0 to 160 °C.
const transmitter = `"period":"1s","scaling":{"factor":0.01,"offset":-40},"validRange":{"low":-3.9}`

// Req: F-16
func TestBrokenWireHoldsAfterFaultTime(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.device("uid-plc").set("heat", uint16(3610))
		plc := s.equip(`"interlocks":[{"name":"hot","tag":"m/heat","above":80}]`, time.Second,
			tagEntry("m/heat", "plc", transmitter+`,"alarm":{"high":70,"instruction":"Cool it."}`))
		s.next(isa88.Running)
		assert.Equal(t, "-3.9 Good", s.show("m/heat"))
		plc.set("heat", uint16(0))
		after(3900 * time.Millisecond)
		assert.Equal(t, "-3.9 Bad_SensorFailure", s.show("m/heat"))
		assert.Contains(t, s.tag("m/heat").Message, "-40")
		assert.Empty(t, plc.writes(), "within the fault time")
		after(2200 * time.Millisecond)
		assert.Equal(t, safeValues, plc.writes())
		after(10 * time.Second)
		reported := s.ReportedState()
		require.Len(t, reported.Interlocks, 1)
		assert.Equal(t, "m/heat", reported.Interlocks[0].BlindTag)
		require.Len(t, reported.Alarms, 1)
		assert.Equal(t, v1alpha1.ReasonBadMeasurement, reported.Alarms[0].Reason)
		assert.Contains(t, reported.Alarms[0].Summary, "m/heat")
		assert.Empty(t, s.problem(), "the device works")
	})
}

// Req: F-16
func TestBrokenWireConfirmsNoStop(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.device("uid-plc").set("heat", uint16(0))
		plc := s.equip(`"safeWhen":[{"tag":"m/heat","below":30}]`, time.Second, tagEntry("m/heat", "plc", transmitter))
		s.next(isa88.Running)
		s.next(isa88.Holding)
		assert.NotEqual(t, "True", s.observeFor(5*time.Second, plc).safeState)
		plc.set("heat", uint16(6000))
		assert.Equal(t, "True", s.observeFor(4*time.Second, plc).safeState)
	})
}

// Req: F-16
func TestEditedValidRangeDiscardsValue(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.device("uid-io").set("heat", uint16(5))
		for _, step := range [][2]string{{`{}`, "5 Good"}, {`{"low":6}`, "- Bad_WaitingForInitialData"}} {
			s.apply(configFile([]string{moduleEntry("io", 1)}, tagEntry("m/heat", "io", `"period":"1h","validRange":`+step[0])))
			after(2 * time.Second)
			assert.Equal(t, step[1], s.show("m/heat"), step[0])
		}
	})
}
