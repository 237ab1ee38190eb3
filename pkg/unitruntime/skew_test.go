package unitruntime

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/skewtest"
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
	variants["former key"] = []byte(strings.Replace(next, "safeValue", "holdValue", 1))
	variants["missing profile"] = []byte(strings.Replace(next, `{"name":"p"}`, `{"name":"q"}`, 1))
	for path, variant := range variants {
		t.Run(path, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				s.apply(fullConfig)
				previous := s.putState(1, isa88.Running, "")
				require.Empty(t, previous.Runtime.ConfigError)
				for range 2 {
					s.apply(string(variant))
					reported := s.putState(2, isa88.Holding, "e")
					after(time.Second)
					assert.NotEmpty(t, reported.Runtime.ConfigError)
					assert.Equal(t, previous.HoldPlan, reported.HoldPlan)
					assert.Equal(t, "holding:0=0", s.device("uid-io").writes())
					s.restartAsPod("")
				}
				s.apply(string(variant))
				s.putState(3, isa88.Idle, "")
				after(time.Second)
				assert.NotEqual(t, previous.HoldPlan, s.ReportedState().HoldPlan, "in Idle")
			})
		})
	}
}

// Req: S-16
func TestUnknownFieldsAllowOnlySafeValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		d := s.runWith(moduleEntry("io", 1), output("pump", ""))
		putVariants := func(path string, message any, want int) {
			for level, variant := range skewtest.Variants([]byte(inJSON(message))) {
				code, _ := s.do(t, s.controllers, http.MethodPut, path, strings.NewReader(string(variant)))
				assert.Equal(t, want, code, level)
			}
		}
		write := runtimeapi.TagWrite{TagKey: runtimeapi.TagKey{ControlModule: "m", Name: "pump"}, Value: "5"}
		putVariants(runtimeapi.TagsPath, runtimeapi.WriteRequest{UID: "unit-1", Writes: []runtimeapi.TagWrite{write}},
			http.StatusBadRequest)
		after(runtimeapi.Lease)
		running := runtimeapi.DesiredState{UID: "unit-1", Revision: 2, State: isa88.Running, LeaseStart: s.Info().Uptime}
		putVariants(runtimeapi.UnitPath, running, http.StatusOK)
		_, refusal := s.write("m/pump", "5")
		assert.NotNil(t, refusal)

		hold := runtimeapi.DesiredState{
			UID: "unit-1", Revision: 3, State: isa88.Holding,
			Skipped: []runtimeapi.TagKey{{ControlModule: "m", Name: "other"}}, Written: []runtimeapi.WrittenValue{{TagWrite: write}},
		}
		putVariants(runtimeapi.UnitPath, hold, http.StatusOK)
		after(time.Second)
		assert.Equal(t, "pump=0", d.writes())
	})
}

// Req: S-16
func TestConfigWithFormerKeyCannotSwitchOutputsOn(t *testing.T) {
	for _, former := range []string{`"holdValue"`, `"role":"Output","holdValue"`} {
		bubble(t, func(t *testing.T, s *site) {
			// The second pass starts with the state file and the saved config of the first.
			for range 2 {
				s.apply(strings.Replace(fullConfig, `"safeValue"`, former, 1))
				reported := s.putState(1, isa88.Running, "")
				assert.Contains(t, reported.Runtime.ConfigError, "holdValue")
				assert.Empty(t, reported.HoldPlan, "the server must not accept this hold plan")
				s.write("m/pump", "5")
				after(time.Second)
				assert.Empty(t, s.device("uid-io").writes())
				s.restartAsPod("")
			}
			s.apply(fullConfig)
			assert.Empty(t, s.putState(2, isa88.Holding, "e").Runtime.ConfigError)
			after(time.Second)
			assert.Equal(t, "holding:0=0", s.device("uid-io").writes())
		})
	}
}

// If the server missed this key in the report of an older runtime, it would confirm the safe state too early.
func TestReportKeepsKeyForUnwrittenSafeValues(t *testing.T) {
	assert.Contains(t, inJSON(runtimeapi.ReportedState{BeforeSafeValues: true}), `"beforeHoldValues":true`)
}
