package outputs_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

func TestReportNamesRecentlyTrueInterlocks(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.Equip(Overfill, time.Second)
		s.Next(isa88.Running)
		s.Measure(93)
		s.Measure(50)
		assert.Equal(t, []string{"overfill"}, s.ReportedState().RecentlyTrue)
	})
}

// Req: E-10
func TestParameterOutsideDeviceRangeIsReported(t *testing.T) {
	const logic = `"parameters":[{"name":"rpm","default":500}],"sequences":{"start":[{"write":{"tag":"m/speed","valueParameter":"rpm"}}]}`
	Bubble(t, func(t *testing.T, s *Site) {
		s.Device("uid-plc").Ranges = map[string]*driver.Range{"speed": {Low: 0, High: 1000}}
		module := ModuleEntry("plc", 1, `{"protocol":"opcua","opcua":{"endpoint":"opc.tcp://127.0.0.1:4840"}}`)
		s.RunDevices([]string{module}, logic, Speed(""))
		require.Empty(t, s.ReportedState().OutOfRange)
		s.Next(isa88.Running, func(d *runtimeapi.DesiredState) {
			d.Run = &v1alpha1.UnitRun{ID: "run", Parameters: []v1alpha1.ParameterValue{{Name: "rpm", Value: 2000}}}
		})
		outOfRange := s.ReportedState().OutOfRange
		require.Len(t, outOfRange, 1)
		assert.Equal(t, runtimeapi.ReasonStepOutOfRange, outOfRange[0].Reason)
		assert.Contains(t, outOfRange[0].Message, "2000")
	})
}

func TestHoldingDevicesAreOnlyDevices(t *testing.T) {
	for cause, want := range map[v1alpha1.HoldCause][]string{v1alpha1.HoldCauseDevice: {"plc"}, v1alpha1.HoldCauseOperator: nil} {
		Bubble(t, func(t *testing.T, s *Site) {
			s.Equip(Overfill, time.Second)
			s.Next(isa88.Holding, func(d *runtimeapi.DesiredState) { d.Cause = runtimeapi.HoldCause{Cause: cause, Object: "plc"} })
			assert.Equal(t, want, s.Outputs().HoldingDevices(), cause)
		})
	}
}

func TestWriteOnlyTagReportsItsPreviousWrite(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.Equip(Overfill, time.Second)
		s.WriteTag("m/size", "20")
		result, _ := s.WriteTag("m/size", "30")
		assert.Equal(t, "20", result.Previous)
	})
}
