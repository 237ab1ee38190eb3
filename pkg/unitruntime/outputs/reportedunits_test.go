package outputs_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// Req: A-14
func TestReportedUnitMustFitItsOperand(t *testing.T) {
	const server = `{"protocol":"opcua","opcua":{"endpoint":"opc.tcp://127.0.0.1:4840"}}`
	const size = `"parameters":[{"name":"size","default":60,"range":{"low":1,"high":90},"engineeringUnit":"l"}],`
	uses := map[string]string{
		"completeWhen": `"completeWhen":{"tag":"m/total","aboveParameter":"size"}`,
		"in and":       `"interlocks":[{"name":"i","tag":"m/limit","above":80,"and":[{"tag":"m/total","aboveParameter":"size"}]}]`,
		"limit tag":    `"interlocks":[{"name":"i","tag":"m/total","aboveTag":"m/limit"}]`,
		"as the limit": `"interlocks":[{"name":"i","tag":"m/limit","belowTag":"m/total"}]`,
		"until":        `"sequences":{"start":[{"until":{"tag":"m/total","aboveParameter":"size","timeout":"5s"}}]}`,
		"write":        `"sequences":{"start":[{"write":{"tag":"m/total","valueParameter":"size"}}]}`,
	}
	for name, c := range map[string]struct {
		reported, declared string
		refused            bool
	}{
		"another unit":      {"m³", "", true},
		"the same unit":     {"L", "", false},
		"no unit":           {"", "", false},
		"declared as alike": {"litre", `,"unit":"l"`, false},
		"scaled":            {"m³", `,"scaling":{"factor":1000}`, false},
	} {
		for use, logic := range uses {
			t.Run(name+"/"+use, func(t *testing.T) {
				Bubble(t, func(t *testing.T, s *Site) {
					plc := s.Device("uid-plc")
					plc.Set("total", 0.0)
					plc.Set("limit", 50.0)
					s.RunDevices([]string{ModuleEntry("plc", 1, server)}, size+logic,
						TagEntry("m/total", "plc", `"dataType":"float64","access":"ReadWrite","role":"Setpoint"`+c.declared),
						TagEntry("m/limit", "plc", `"dataType":"float64","unit":"l"`))
					s.Next(isa88.Idle)
					After(time.Second)
					// The device reports its unit only after the runtime has connected.
					plc.With(func(f *FakeDevice) { f.Units = map[string]string{"total": c.reported, "limit": "gal"} })
					want := map[bool]string{true: v1alpha1.ReasonLogicUnsafe + " "}[c.refused]
					assert.Equal(t, want, Reasons(s.Permissive(isa88.Idle, Checks(v1alpha1.CommandStart)).Blockers))
					assert.Equal(t, want, Reasons(s.ReportedState().Blockers), "in advance")
					assert.Empty(t, s.Permissive(isa88.Idle, ChecksManual(v1alpha1.CommandStart)).Blockers)
					assert.Empty(t, s.Permissive(isa88.Held, Checks(v1alpha1.CommandRestart)).Blockers)
				})
			})
		}
	}
}
