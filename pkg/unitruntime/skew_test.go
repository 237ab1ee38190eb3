package unitruntime_test

import (
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/skewtest"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// fullConfig has each kind of object that a config file can contain.
const fullConfig = `{"unit":{"name":"mixer","uid":"unit-1","generation":1},
"profiles":{"p":{"protocol":"modbus","modbus":{},
	"channels":[{"name":"c","address":"holding:1","dataType":"uint16","scaling":{},"range":{}}]}},
"modules":[{"name":"io","uid":"uid-io","generation":1,"via":{"address":"127.0.0.1:9443"},"baseline":{"identity":{}},
  "spec":{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502"},"probe":{},"profileRef":{"name":"p"},"allowedIdentities":[{}]}}],
"tags":[{"controlModule":"m","name":"pump","ioModule":"io","address":"holding:0","dataType":"uint16","access":"ReadWrite","safeValue":"0",
  "scaling":{},"range":{},"alarm":{"high":1,"instruction":"r"}}],
"tagsFrom":[{"controlModule":"m","ioModule":"io","channels":["*"]}]}`

// Req: S-16
func TestUnknownConfigLeavesPreviousPlanInForce(t *testing.T) {
	next := strings.Replace(fullConfig, `"safeValue":"0"`, `"safeValue":"7"`, 1)
	variants := skewtest.Variants([]byte(next))
	variants["unknown access"] = []byte(strings.Replace(next, "ReadWrite", "Pulse", 1))
	variants["renamed key"] = []byte(strings.Replace(next, "safeValue", "otherValue", 1))
	variants["missing profile"] = []byte(strings.Replace(next, `{"name":"p"}`, `{"name":"q"}`, 1))
	for path, variant := range variants {
		t.Run(path, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				s.Configure(fullConfig)
				previous := s.PutState(1, isa88.Running, "")
				require.Empty(t, previous.Runtime.ConfigError)
				for range 2 {
					s.Configure(string(variant))
					reported := s.PutState(2, isa88.Holding, "e")
					After(time.Second)
					assert.NotEmpty(t, reported.Runtime.ConfigError)
					assert.Equal(t, previous.HoldPlan, reported.HoldPlan)
					assert.Equal(t, "holding:0=0", s.Device("uid-io").Writes())
					s.RestartAsPod("")
				}
				s.Configure(string(variant))
				s.PutState(3, isa88.Idle, "")
				After(time.Second)
				assert.NotEqual(t, previous.HoldPlan, s.ReportedState().HoldPlan, "in Idle")
			})
		})
	}
}

// Req: S-16
func TestUnknownFieldsAllowOnlySafeValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		d := s.RunWith(ModuleEntry("io", 1), OutputEntry("pump", ""))
		putVariants := func(path string, message any, want int) {
			for level, variant := range skewtest.Variants([]byte(InJSON(message))) {
				code, _ := s.do(t, s.controllers, http.MethodPut, path, strings.NewReader(string(variant)))
				assert.Equal(t, want, code, level)
			}
		}
		write := runtimeapi.TagWrite{TagKey: runtimeapi.TagKey{ControlModule: "m", Name: "pump"}, Value: "5"}
		putVariants(runtimeapi.TagsPath, runtimeapi.WriteRequest{UID: "unit-1", Writes: []runtimeapi.TagWrite{write}},
			http.StatusBadRequest)
		After(runtimeapi.Lease)
		running := runtimeapi.DesiredState{UID: "unit-1", Revision: 2, State: isa88.Running, LeaseStart: s.Info().Uptime}
		putVariants(runtimeapi.UnitPath, running, http.StatusOK)
		_, refusal := s.WriteTag("m/pump", "5")
		assert.NotNil(t, refusal)

		hold := runtimeapi.DesiredState{
			UID: "unit-1", Revision: 3, State: isa88.Holding,
			Skipped: []runtimeapi.TagKey{{ControlModule: "m", Name: "other"}}, Written: []runtimeapi.WrittenValue{{TagWrite: write}},
		}
		putVariants(runtimeapi.UnitPath, hold, http.StatusOK)
		After(time.Second)
		assert.Equal(t, "pump=0", d.Writes())
	})
}

// Req: S-16
func TestConfigWithRenamedKeyCannotSwitchOutputsOn(t *testing.T) {
	for _, renamed := range []string{`"otherValue"`, `"role":"Output","otherValue"`} {
		Bubble(t, func(t *testing.T, s *Site) {
			// The second pass starts with the state file and the saved config of the first.
			for range 2 {
				s.Configure(strings.Replace(fullConfig, `"safeValue"`, renamed, 1))
				reported := s.PutState(1, isa88.Running, "")
				assert.Contains(t, reported.Runtime.ConfigError, "otherValue")
				assert.Empty(t, reported.HoldPlan, "the server must not accept this hold plan")
				s.WriteTag("m/pump", "5")
				After(time.Second)
				assert.Empty(t, s.Device("uid-io").Writes())
				s.RestartAsPod("")
			}
			s.Configure(fullConfig)
			assert.Empty(t, s.PutState(2, isa88.Holding, "e").Runtime.ConfigError)
			After(time.Second)
			assert.Equal(t, "holding:0=0", s.Device("uid-io").Writes())
		})
	}
}

// restartWithStateFile restarts the program with another content of its state file.
func restartWithStateFile(s *Site, content string) {
	s.Shutdown()
	require.NoError(s.T, os.WriteFile(s.StatePath, []byte(content), 0o600))
	s.Boot()
	s.Configure(fullConfig)
}

// Req: S-16
func TestStateFileOfOtherFormatHoldsTheRun(t *testing.T) {
	for name, file := range map[string]string{
		"older": `{"desired":{"uid":"unit-1","revision":1,"state":"Running"},
			"latch":{"id":"l","at":"2000-01-01T00:00:00Z","causes":[{"cause":"Device","object":"io","message":"io failed"}]}}`,
		"newer": `{"format":99,"desired":{"uid":"unit-1","revision":1,"state":"Running"}}`,
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				restartWithStateFile(s, file)
				After(time.Second)
				assert.Equal(t, "holding:0=0", s.Device("uid-io").Writes(), "without the server")

				s.Revision = 1
				reported := s.Next(isa88.Running)
				assert.True(t, reported.LocalDecision.Holds(), "the server has not stored the hold")
				assert.Equal(t, runtimeapi.Format, reported.Format)
				_, refusal := s.WriteTag("m/pump", "5")
				assert.NotNil(t, refusal)

				for _, state := range []isa88.State{isa88.Holding, isa88.Held, isa88.Restarting, isa88.Running} {
					s.Next(state)
					After(time.Second)
				}
				result, refusal := s.WriteTag("m/pump", "5")
				require.Nil(t, refusal, "after RESTART")
				assert.True(t, result.Done, "after RESTART")
			})
		})
	}
}

// Req: S-16, E-13
func TestStateFileOfOtherFormatKeepsPendingStop(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		restartWithStateFile(s, `{"desired":{"uid":"unit-1","revision":1,"state":"Idle",
			"outOfService":[{"name":"io","owedStop":"Pending"}]}}`)
		After(5 * time.Second)
		assert.Equal(t, "holding:0=0", s.Device("uid-io").Writes())
		assert.Nil(t, s.ReportedState().LocalDecision)
	})
}
