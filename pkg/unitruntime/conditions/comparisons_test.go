package conditions_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

const dryRun = `"interlocks":[{"name":"dry-run","tag":"m/flow","below":1,"for":"3s","and":[{"tag":"m/motor","in":["true"]}]}]`

// addTag adds a read-only tag at the PLC or at a second device, and returns that device.
func addTag(s *Site, name, module, more string, value any) *FakeDevice {
	d := s.Device("uid-" + module)
	d.Set(name, value)
	file := strings.Replace(string(s.Config().File), `"tags":[`, `"tags":[`+TagEntry("m/"+name, module, more)+",", 1)
	if module != "plc" {
		second := ModuleEntry(module, 1, `{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.2:502"}}`)
		file = strings.Replace(file, `"modules":[`, `"modules":[`+second+",", 1)
	}
	s.Configure(file)
	After(2 * time.Second)
	return d
}

// Req: E-01, E-09
func TestAndTimesAllComparisonsTogether(t *testing.T) {
	for _, module := range []string{"plc", "drive"} {
		for _, period := range []string{"100ms", "1s", "2s"} {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip(dryRun+`,"sequences":{"start":[{"wait":"5m"}]}`, time.Second)
				drive := addTag(s, "motor", module, fmt.Sprintf(`"period":%q`, period), false)
				require.Empty(t, s.Permissive(isa88.Idle, Checks(v1alpha1.CommandStart)).Blockers, "no flow at rest")
				s.Next(isa88.Starting)
				After(20 * time.Second)
				for range 3 {
					drive.Set("motor", true)
					After(2900 * time.Millisecond)
					plc.Set("flow", uint16(8))
					After(10 * time.Second)
					plc.Set("flow", uint16(0))
					After(2900 * time.Millisecond)
					drive.Set("motor", false)
					After(5 * time.Second)
				}
				require.Empty(t, s.Causes(), "%s, every %s", module, period)
				drive.Set("motor", true)
				After(5100 * time.Millisecond)
				assert.Contains(t, s.Causes(), "m/flow was 0, below 1 and m/motor was true for 3s", "%s, every %s", module, period)
			})
		}
	}
}

// Req: E-06
func TestPermissiveEvaluatesAndWithoutDelay(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.Equip(dryRun, time.Hour)
		addTag(s, "motor", "drive", `"period":"1h"`, false).Set("motor", true)
		assert.Equal(t, "PermissiveNotMet dry-run", Reasons(s.Permissive(isa88.Idle, Checks(v1alpha1.CommandStart)).Blockers))
	})
}

// Req: E-01
func TestOneBadQualityComparisonTripsInterlock(t *testing.T) {
	for _, module := range []string{"plc", "drive"} {
		Bubble(t, func(t *testing.T, s *Site) {
			s.Equip(dryRun, time.Second).Set("flow", uint16(8))
			drive := addTag(s, "motor", module, "", true)
			s.Next(isa88.Running)
			drive.With(func(f *FakeDevice) { f.Refused["motor"] = DeviceFailure })
			After(3900 * time.Millisecond)
			assert.Empty(t, s.Causes(), "within the fault time")
			After(2200 * time.Millisecond)
			assert.Contains(t, s.Causes(), "m/motor had no good value")
			assert.Contains(t, InJSON(s.Permissive(isa88.Held, Checks(v1alpha1.CommandRestart))), "m/motor has no good value")
		})
	}
}

// Req: R-07
func TestTripByValueReplacesBadQualityTrip(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(`"interlocks":[{"name":"i","tag":"m/level","above":90}]`, time.Second)
		s.Next(isa88.Running)
		plc.With(func(f *FakeDevice) { f.Refused["level"] = DeviceFailure })
		After(7 * time.Second)
		assert.Equal(t, "m/level", s.ReportedState().Interlocks[0].BadQualityTag)
		plc.Set("level", uint16(95))
		plc.With(func(f *FakeDevice) { delete(f.Refused, "level") })
		After(2 * time.Second)
		assert.Empty(t, s.ReportedState().Interlocks[0].BadQualityTag)
		assert.Contains(t, s.ReportedState().Interlocks[0].Message, "95")
	})
}

const aboveLimit = `"interlocks":[{"name":"i","tag":"m/level","aboveTag":"m/limit"}]`

// Req: E-01
func TestLimitComesFromTag(t *testing.T) {
	for limit, cause := range map[uint16]string{
		50:  "",
		49:  "m/level was 50 %, above m/limit (49)",
		5:   "m/limit had no good value",
		999: "m/limit had no good value",
	} {
		Bubble(t, func(t *testing.T, s *Site) {
			s.Equip(aboveLimit, time.Second)
			panel := addTag(s, "limit", "panel", `"range":{"low":10,"high":95}`, uint16(90))
			s.Next(isa88.Running)
			panel.Set("limit", limit)
			After(7 * time.Second)
			assert.Equal(t, cause == "", s.Causes() == "", s.Causes())
			assert.Contains(t, s.Causes(), cause)
		})
	}
}

// Req: E-01
func TestValueAndLimitMayRampTogether(t *testing.T) {
	for _, module := range []string{"plc", "panel"} {
		for _, period := range []string{"100ms", "1s", "5s"} {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip(aboveLimit, time.Second)
				panel := addTag(s, "limit", module, fmt.Sprintf(`"period":%q,"range":{"high":1000}`, period), uint16(52))
				s.Next(isa88.Running)
				const steps = 100
				for i := range 2 * steps {
					level := uint16(50 + min(i, 2*steps-i))
					panel.Set("limit", level+2)
					plc.Set("level", level)
					After(130 * time.Millisecond)
				}
				assert.Empty(t, s.Causes(), "%s, every %s", module, period)
				plc.Set("level", uint16(500))
				After(1100 * time.Millisecond)
				assert.NotEmpty(t, s.Causes(), "%s, every %s", module, period)
			})
		}
	}
}

const sized = `"parameters":[{"name":"size","default":60,"range":{"low":10,"high":100}}],`

// withSize sets the parameter of the check, or else that of the run.
func withSize(size float64) func(*runtimeapi.DesiredState) {
	return func(d *runtimeapi.DesiredState) {
		values := []v1alpha1.ParameterValue{{Name: "size", Value: size}}
		if d.Check != nil {
			d.Check.Parameters = values
		} else {
			d.Run.Parameters = values
		}
	}
}

// Req: E-10
func TestStepsUseParameters(t *testing.T) {
	const steps = `[{"write":{"tag":"m/speed","valueParameter":"size"}},` +
		`{"until":{"tag":"m/level","aboveParameter":"size","timeout":"1m"}},{"write":{"tag":"m/pump","value":"true"}}]`
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(sized+`"sequences":{"start":`+steps+`,"restart":`+steps+`}`, time.Second, Speed(""))
		defer s.KeepAlive()()
		run := inRun()
		for i, state := range []isa88.State{isa88.Starting, isa88.Restarting} {
			size := uint16(70 + 10*i)
			s.Next(state, run, withSize(float64(size)))
			s.Measure(size)
			assert.Equal(t, fmt.Sprint("speed=", size), plc.Writes())
			s.Measure(size + 1)
			assert.Equal(t, "pump=true", plc.Writes())
			s.Next(isa88.Held, run, withSize(float64(size)))
			After(3 * time.Second)
			plc.Writes()
		}
	})
}

// Req: E-10
func TestPermissiveUsesParametersOfCommand(t *testing.T) {
	for _, logic := range []string{
		`"completeWhen":{"tag":"m/level","aboveParameter":"size"}`,
		`"interlocks":[{"name":"i","tag":"m/flow","below":1,"and":[{"tag":"m/level","aboveParameter":"size"}]}]`,
	} {
		Bubble(t, func(t *testing.T, s *Site) {
			s.Equip(sized+logic, time.Hour)
			for _, size := range []float64{40, 55, 49} {
				blockers := s.Permissive(isa88.Idle, Checks(v1alpha1.CommandStart), withSize(size)).Blockers
				assert.Equal(t, size < 50, len(blockers) > 0, "size %v: %v", size, blockers)
			}
			assert.Empty(t, s.Permissive(isa88.Idle, Checks(v1alpha1.CommandStart)).Blockers, "the default")
		})
	}
}

// Req: E-10
func TestRestartChangesEndOfRun(t *testing.T) {
	for _, size := range []uint16{55, 90} {
		Bubble(t, func(t *testing.T, s *Site) {
			s.Equip(sized+`"completeWhen":{"tag":"m/level","aboveParameter":"size","counter":"Batch"}`, time.Second)
			run := inRun()
			s.Next(isa88.Running, run, withSize(80))
			s.Measure(70)
			require.Nil(t, s.ReportedState().LocalDecision, "the default is no limit")
			s.Next(isa88.Held, run, withSize(80))
			s.Next(isa88.Restarting, run, withSize(float64(size)))
			if size > 70 {
				s.Measure(size - 1)
				require.Nil(t, s.ReportedState().LocalDecision)
				// The state file has the parameter.
				s.RestartProgram()
				s.Measure(size - 1)
				require.Nil(t, s.ReportedState().LocalDecision)
				s.Measure(size)
			}
			After(time.Second)
			require.NotNil(t, s.ReportedState().LocalDecision)
			assert.Contains(t, s.ReportedState().LocalDecision.Completion, fmt.Sprint(" of ", size))
		})
	}
}

// Req: E-01
func TestTripKeepsItsRoundedPastValue(t *testing.T) {
	for value, want := range map[float64]string{
		2687.736324101625: "m/force was 2687.736, above 90",
		90.0000001:        "m/force was 90.0000001, above 90",
	} {
		Bubble(t, func(t *testing.T, s *Site) {
			s.Equip(`"interlocks":[{"name":"i","tag":"m/force","above":90}]`, time.Second)
			panel := addTag(s, "force", "panel", `"period":"1s"`, 0.0)
			s.Next(isa88.Running)
			panel.Set("force", value)
			After(2 * time.Second)
			panel.Set("force", 3000.0)
			After(2 * time.Second)
			assert.Contains(t, s.Causes(), want)
		})
	}
}
