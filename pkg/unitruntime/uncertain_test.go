package unitruntime_test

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

// Req: S-15, S-19
func TestUncertainValueIsABadMeasurement(t *testing.T) {
	const sensorNotAccurate = 0x40930000
	// Each case has the device that is the cause of the alarm.
	for cause, fault := range map[string]func(*FakeDevice){
		"plc": func(f *FakeDevice) { f.CheckResult.Readiness = driver.NotReady },
		"": func(f *FakeDevice) {
			f.OnRead = func(_ string, sample *driver.Sample) { sample.Status = sensorNotAccurate }
		},
	} {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := s.Device("uid-plc")
			plc.Set("Level", uint16(50))
			module := ModuleEntry("plc", 1, `{"protocol":"ethernetip","ethernetip":{"endpoint":"tcp://127.0.0.1:44818"}}`)
			s.Configure(ConfigFile([]string{module}, TagEntry("m/Level", "plc", `"alarm":{"high":80}`)))
			s.Next(isa88.Idle)
			s.AlarmList().Receive(runtimeapi.StoredAlarms{})
			plc.With(fault)
			After(20 * time.Second)
			assert.True(t, s.Tag("m/Level").Status.Uncertain())
			alarms := s.ReportedState().Alarms
			require.Len(t, alarms, 1)
			assert.Equal(t, v1alpha1.ReasonBadMeasurement, alarms[0].Reason)
			assert.Equal(t, cause, alarms[0].Cause.IOModule)
			assert.True(t, alarms[0].Active())

			plc.With(func(f *FakeDevice) {
				f.CheckResult.Readiness = driver.Ready
				f.OnRead = nil
			})
			After(20 * time.Second)
			assert.Equal(t, "50 Good", s.Show("m/Level"))
			assert.False(t, s.ReportedState().Alarms[0].Active())
		})
	}
}
