package conditions_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// Req: E-13
func TestValueIsOverdueOnlyAfterToleratedGap(t *testing.T) {
	const step = `"sequences":{"reset":[{"until":{"tag":"m/level","below":1,"timeout":"5s"}}]}`
	level := []string{"m/level"}
	for name, tc := range map[string]struct {
		logic string
		state isa88.State
	}{
		"interlock":         {`"interlocks":[{"name":"i","tag":"m/level","above":90}]`, isa88.Idle},
		"unarmed interlock": {`"interlocks":[{"name":"i","tag":"m/level","above":90,"armed":"Running"}]`, isa88.Idle},
		"completeWhen":      {Dose, isa88.Idle},
		"safeWhen":          {`"safeWhen":[{"tag":"m/level","below":90}]`, isa88.Idle},
		"step":              {step, isa88.Idle},
		"step during a run": {step, isa88.Running},
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip(tc.logic, time.Second)
				assert.Zero(t, s.Next(tc.state).MissingValues)
				expectNothingOverdue := func(duration time.Duration) {
					for end := time.Now().Add(duration); time.Now().Before(end); After(100 * time.Millisecond) {
						assert.Empty(t, s.ReportedState().MissingValues.Overdue)
					}
				}
				for range 5 {
					plc.Cut()
					expectNothingOverdue(v1alpha1.DefaultFaultTime - time.Second)
					plc.Restore()
					expectNothingOverdue(3 * time.Second)
				}

				plc.With(BreakSensor)
				After(2 * time.Second)
				assert.Equal(t, runtimeapi.MissingValues{Awaited: level}, s.ReportedState().MissingValues)
				After(15 * time.Second)
				assert.Equal(t, runtimeapi.MissingValues{Overdue: level}, s.ReportedState().MissingValues)
				assert.Nil(t, s.ReportedState().LocalDecision)

				plc.With(func(f *FakeDevice) { clear(f.Refused) })
				After(2 * time.Second)
				assert.Zero(t, s.ReportedState().MissingValues)
			})
		})
	}
}
