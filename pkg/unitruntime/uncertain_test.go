package unitruntime

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Req: S-15, S-19
func TestUncertainValueIsABadMeasurement(t *testing.T) {
	const sensorNotAccurate = 0x40930000
	// Each case has the device that is the cause of the alarm.
	for cause, fault := range map[string]func(*fakeDevice){
		"plc": func(f *fakeDevice) { f.checkResult.Readiness = driver.NotReady },
		"": func(f *fakeDevice) {
			f.onRead = func(_ string, sample *driver.Sample) { sample.Status = sensorNotAccurate }
		},
	} {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.device("uid-plc")
			plc.set("Level", uint16(50))
			module := moduleEntry("plc", 1, `{"protocol":"ethernetip","ethernetip":{"endpoint":"tcp://127.0.0.1:44818"}}`)
			s.apply(configFile([]string{module}, tagEntry("m/Level", "plc", `"alarm":{"high":80}`)))
			s.next(isa88.Idle)
			s.alarms.Receive(runtimeapi.StoredAlarms{})
			plc.with(fault)
			after(20 * time.Second)
			assert.True(t, s.tag("m/Level").Status.Uncertain())
			alarms := s.ReportedState().Alarms
			require.Len(t, alarms, 1)
			assert.Equal(t, v1alpha1.ReasonBadMeasurement, alarms[0].Reason)
			assert.Equal(t, cause, alarms[0].Cause.IOModule)
			assert.True(t, alarms[0].Active())

			plc.with(func(f *fakeDevice) {
				f.checkResult.Readiness = driver.Ready
				f.onRead = nil
			})
			after(20 * time.Second)
			assert.Equal(t, "50 Good", s.show("m/Level"))
			assert.False(t, s.ReportedState().Alarms[0].Active())
		})
	}
}
