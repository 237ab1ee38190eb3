package unitruntime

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
)

const dryRun = `"interlocks":[{"name":"dry-run","tag":"m/flow","below":1,"for":"3s","and":[{"tag":"m/motor","in":["true"]}]}]`

// addTag adds a read-only tag at the PLC or at a second device, and returns that device.
func (s *site) addTag(name, module, more string, value any) *fakeDevice {
	d := s.device("uid-" + module)
	d.set(name, value)
	file := strings.Replace(string(s.Config().File), `"tags":[`, `"tags":[`+tagEntry("m/"+name, module, more)+",", 1)
	if module != "plc" {
		second := moduleEntry(module, 1, `{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.2:502"}}`)
		file = strings.Replace(file, `"modules":[`, `"modules":[`+second+",", 1)
	}
	s.apply(file)
	after(2 * time.Second)
	return d
}

// Req: E-01, E-09
func TestAndTimesAllComparisonsTogether(t *testing.T) {
	for _, module := range []string{"plc", "drive"} {
		for _, period := range []string{"100ms", "1s", "2s"} {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip(dryRun+`,"sequences":{"start":[{"wait":"5m"}]}`, time.Second)
				drive := s.addTag("motor", module, fmt.Sprintf(`"period":%q`, period), false)
				require.Empty(t, s.permissive(isa88.Idle, checks(v1alpha1.CommandStart)).Blockers, "no flow at rest")
				s.next(isa88.Starting)
				after(20 * time.Second)
				for range 3 {
					drive.set("motor", true)
					after(2900 * time.Millisecond)
					plc.set("flow", uint16(8))
					after(10 * time.Second)
					plc.set("flow", uint16(0))
					after(2900 * time.Millisecond)
					drive.set("motor", false)
					after(5 * time.Second)
				}
				require.Empty(t, s.causes(), "%s, every %s", module, period)
				drive.set("motor", true)
				after(5100 * time.Millisecond)
				assert.Contains(t, s.causes(), "m/flow was 0, below 1 and m/motor was true for 3s", "%s, every %s", module, period)
			})
		}
	}
}

// Req: E-06
func TestPermissiveEvaluatesAndWithoutDelay(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.equip(dryRun, time.Hour)
		s.addTag("motor", "drive", `"period":"1h"`, false).set("motor", true)
		assert.Equal(t, "PermissiveNotMet dry-run", reasons(s.permissive(isa88.Idle, checks(v1alpha1.CommandStart)).Blockers))
	})
}

// Req: E-01
func TestOneBadQualityComparisonTripsInterlock(t *testing.T) {
	for _, module := range []string{"plc", "drive"} {
		bubble(t, func(t *testing.T, s *site) {
			s.equip(dryRun, time.Second).set("flow", uint16(8))
			drive := s.addTag("motor", module, "", true)
			s.next(isa88.Running)
			drive.with(func(f *fakeDevice) { f.refused["motor"] = deviceFailure })
			after(3900 * time.Millisecond)
			assert.Empty(t, s.causes(), "within the fault time")
			after(2200 * time.Millisecond)
			assert.Contains(t, s.causes(), "m/motor had no good value")
			assert.Contains(t, inJSON(s.permissive(isa88.Held, checks(v1alpha1.CommandRestart))), "m/motor has no good value")
		})
	}
}

// Req: R-07
func TestTripByValueReplacesBadQualityTrip(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"interlocks":[{"name":"i","tag":"m/level","above":90}]`, time.Second)
		s.next(isa88.Running)
		plc.with(func(f *fakeDevice) { f.refused["level"] = deviceFailure })
		after(7 * time.Second)
		assert.Equal(t, "m/level", s.ReportedState().Interlocks[0].BlindTag)
		plc.set("level", uint16(95))
		plc.with(func(f *fakeDevice) { delete(f.refused, "level") })
		after(2 * time.Second)
		assert.Empty(t, s.ReportedState().Interlocks[0].BlindTag)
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
		bubble(t, func(t *testing.T, s *site) {
			s.equip(aboveLimit, time.Second)
			panel := s.addTag("limit", "panel", `"range":{"low":10,"high":95}`, uint16(90))
			s.next(isa88.Running)
			panel.set("limit", limit)
			after(7 * time.Second)
			assert.Equal(t, cause == "", s.causes() == "", s.causes())
			assert.Contains(t, s.causes(), cause)
		})
	}
}

// Req: E-01
func TestValueAndLimitMayRampTogether(t *testing.T) {
	for _, module := range []string{"plc", "panel"} {
		for _, period := range []string{"100ms", "1s", "5s"} {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip(aboveLimit, time.Second)
				panel := s.addTag("limit", module, fmt.Sprintf(`"period":%q,"range":{"high":1000}`, period), uint16(52))
				s.next(isa88.Running)
				const steps = 100
				for i := range 2 * steps {
					level := uint16(50 + min(i, 2*steps-i))
					panel.set("limit", level+2)
					plc.set("level", level)
					after(130 * time.Millisecond)
				}
				assert.Empty(t, s.causes(), "%s, every %s", module, period)
				plc.set("level", uint16(500))
				after(1100 * time.Millisecond)
				assert.NotEmpty(t, s.causes(), "%s, every %s", module, period)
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
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(sized+`"sequences":{"start":`+steps+`,"restart":`+steps+`}`, time.Second, speed(""))
		defer s.keepAlive()()
		run := inRun()
		for i, state := range []isa88.State{isa88.Starting, isa88.Restarting} {
			size := uint16(70 + 10*i)
			s.next(state, run, withSize(float64(size)))
			s.measure(size)
			assert.Equal(t, fmt.Sprint("speed=", size), plc.writes())
			s.measure(size + 1)
			assert.Equal(t, "pump=true", plc.writes())
			s.next(isa88.Held, run, withSize(float64(size)))
			after(3 * time.Second)
			plc.writes()
		}
	})
}

// Req: E-10
func TestPermissiveUsesParametersOfCommand(t *testing.T) {
	for _, logic := range []string{
		`"completeWhen":{"tag":"m/level","aboveParameter":"size"}`,
		`"interlocks":[{"name":"i","tag":"m/flow","below":1,"and":[{"tag":"m/level","aboveParameter":"size"}]}]`,
	} {
		bubble(t, func(t *testing.T, s *site) {
			s.equip(sized+logic, time.Hour)
			for _, size := range []float64{40, 55, 49} {
				blockers := s.permissive(isa88.Idle, checks(v1alpha1.CommandStart), withSize(size)).Blockers
				assert.Equal(t, size < 50, len(blockers) > 0, "size %v: %v", size, blockers)
			}
			assert.Empty(t, s.permissive(isa88.Idle, checks(v1alpha1.CommandStart)).Blockers, "the default")
		})
	}
}

// Req: E-10
func TestRestartChangesEndOfRun(t *testing.T) {
	for _, size := range []uint16{55, 90} {
		bubble(t, func(t *testing.T, s *site) {
			s.equip(sized+`"completeWhen":{"tag":"m/level","aboveParameter":"size","counter":"Batch"}`, time.Second)
			run := inRun()
			s.next(isa88.Running, run, withSize(80))
			s.measure(70)
			require.Nil(t, s.ReportedState().LocalDecision, "the default is no limit")
			s.next(isa88.Held, run, withSize(80))
			s.next(isa88.Restarting, run, withSize(float64(size)))
			if size > 70 {
				s.measure(size - 1)
				require.Nil(t, s.ReportedState().LocalDecision)
				// The state file has the parameter.
				s.restartProgram()
				s.measure(size - 1)
				require.Nil(t, s.ReportedState().LocalDecision)
				s.measure(size)
			}
			after(time.Second)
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
		bubble(t, func(t *testing.T, s *site) {
			s.equip(`"interlocks":[{"name":"i","tag":"m/force","above":90}]`, time.Second)
			panel := s.addTag("force", "panel", `"period":"1s"`, 0.0)
			s.next(isa88.Running)
			panel.set("force", value)
			after(2 * time.Second)
			panel.set("force", 3000.0)
			after(2 * time.Second)
			assert.Contains(t, s.causes(), want)
		})
	}
}
