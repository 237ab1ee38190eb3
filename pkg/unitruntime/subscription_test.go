package unitruntime_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtttest"
)

// pulseLength is longer than the sampling interval of the server, and much shorter than the period of the tags.
const pulseLength = 150 * time.Millisecond

// subscribe gives an Idle Unit an OPC UA server. The tags m/level and m/flow have an alarm above 80, and m/pump has a safe value.
// The write-only m/valve has one too.
func subscribe(s *Site, options opcuatest.Options, logic string, period time.Duration) (*opcuatest.Server, *mqtttest.History) {
	options.Address = "127.0.0.1:4840"
	options.Variables = []opcuatest.Variable{
		{Path: "level", Value: int16(0)}, {Path: "flow", Value: int16(0)}, {Path: "door", Value: false},
		{Path: "pump", Value: true, Writable: true}, {Path: "valve", Value: true, Writable: true},
	}
	server, err := opcuatest.New(options)
	require.NoError(s.T, err)
	require.NoError(s.T, server.StartIn(&s.Network))
	s.T.Cleanup(server.Stop)
	_, _, history := s.StartBroker()
	s.SwitchedOn("pump", "true")
	s.Shutdown()
	s.Pod = "pod"
	s.Drivers = new(device.NewDrivers(device.DialAll(s.Network.Dial), driver.NewConnectLimit(1), "", 1))
	s.Boot()
	s.Configure(subscribedConfig(server, logic, period))
	s.Next(isa88.Idle)
	return server, history
}

func subscribedConfig(server *opcuatest.Server, logic string, period time.Duration) string {
	tag := func(name, more string) string {
		return fmt.Sprintf(`{"controlModule":"m","name":%q,"ioModule":"plc","address":%q,"period":%q%s}`,
			name, opcuatest.NodeID(name), period, more)
	}
	const alarm = `,"alarm":{"high":80,"delay":"0s"}`
	file := ConfigFile(
		[]string{ModuleEntry("plc", 1, `{"protocol":"opcua","opcua":{"endpoint":"`+server.Endpoint()+`","securityPolicy":"None"}}`)},
		tag("level", alarm), tag("flow", alarm), tag("door", ""),
		tag("pump", `,"dataType":"bool","access":"ReadWrite","safeValue":"false"`),
		tag("valve", `,"dataType":"bool","access":"Write","safeValue":"false"`))
	file = strings.Replace(file, `"uid":"unit-1"`, `"uid":"unit-1","publish":`+PublishAll, 1)
	return strings.TrimSuffix(file, "}") + `,"logic":{` + logic + `}}`
}

// published returns the Good live values of a tag at the broker, without those that a birth repeats. Their times must increase.
func published(t *testing.T, history *mqtttest.History, tag string) (values []string) {
	var last int64
	for _, v := range history.Of(tag) {
		value := fmt.Sprint(v.Value)
		repeated := len(values) > 0 && values[len(values)-1] == value
		if v.Quality == "Good" && !v.Historical && !repeated {
			assert.Greater(t, v.Time, last, "%s is %s", tag, value)
			last = v.Time
			values = append(values, value)
		}
	}
	return values
}

// Req: F-13
func TestPulseReachesInterlockAlarmsAndBroker(t *testing.T) {
	for offset := time.Duration(0); offset < time.Second; offset += 70 * time.Millisecond {
		Bubble(t, func(t *testing.T, s *Site) {
			server, history := subscribe(s, opcuatest.Options{}, Overfill, time.Second)
			After(3 * time.Second)
			s.Next(isa88.Running)
			After(2*time.Second + offset)
			require.Equal(t, true, server.Value("pump"))
			server.Set("level", int16(93))
			server.Set("flow", int16(81))
			server.Set("door", true)
			After(pulseLength)
			server.Set("level", int16(0))
			server.Set("flow", int16(0))
			server.Set("door", false)

			var alarms []string
			for range 40 {
				After(100 * time.Millisecond)
				for _, alarm := range s.ReportedState().Alarms {
					alarms = append(alarms, alarm.Path())
				}
			}
			assert.Equal(t, false, server.Value("pump"), offset)
			require.NotNil(t, s.ReportedState().LocalDecision, offset)
			assert.Contains(t, s.ReportedState().LocalDecision.Causes[0].Message, "m/level was 93, above 90")
			assert.Subset(t, alarms, []string{"m/level", "m/flow"}, offset)
			assert.Empty(t, AlarmsOf(s.ReportedState()), offset)
			assert.Equal(t, []string{"0", "93", "0"}, published(t, history, "m/level"), offset)
			assert.Equal(t, []string{"0", "81", "0"}, published(t, history, "m/flow"), offset)
			assert.Equal(t, []string{"false", "true", "false"}, published(t, history, "m/door"), offset)
		})
	}
}

// Req: F-12
func TestUnresponsiveItemsDelayNoAlarm(t *testing.T) {
	for offset := time.Duration(0); offset < 3*time.Second; offset += 700 * time.Millisecond {
		Bubble(t, func(t *testing.T, s *Site) {
			server, history := subscribe(s, opcuatest.Options{}, "", time.Second)
			After(5*time.Second + offset)
			server.SilenceItems(func(string) bool { return true })
			server.Set("flow", int16(81))
			server.Set("door", true)
			After(1200 * time.Millisecond)
			require.Len(t, s.ReportedState().Alarms, 1, offset)
			After(2 * time.Second)
			assert.Equal(t, []string{"false", "true"}, published(t, history, "m/door"), offset)
			After(4 * time.Second)
			assert.Contains(t, s.ReportedState().Modules[0].SubscriptionProblem, "spec.opcua.subscriptions: Disabled")

			s.Configure(strings.Replace(subscribedConfig(server, "", time.Second), `"None"`, `"None","subscriptions":"Disabled"`, 1))
			After(70 * time.Second)
			subscriptions, _ := server.Monitored()
			assert.Zero(t, subscriptions)
			assert.Empty(t, s.ReportedState().Modules[0].SubscriptionProblem)
		})
	}
}

// Req: E-01, E-03
func TestPulseNeitherCompletesNorTripsLater(t *testing.T) {
	for name, c := range map[string]struct {
		logic       string
		beforeStart bool
	}{
		"before the start": {Overfill, true},
		"armed later":      {`"interlocks":[{"name":"i","tag":"m/level","above":90,"armed":"Running"}]`, true},
		"with a delay":     {`"interlocks":[{"name":"i","tag":"m/level","above":90,"for":"1s"}]`, false},
		"completeWhen":     {Dose, false},
	} {
		Bubble(t, func(t *testing.T, s *Site) {
			server, _ := subscribe(s, opcuatest.Options{}, c.logic, 10*time.Second)
			After(3 * time.Second)
			if !c.beforeStart {
				s.Next(isa88.Running)
				After(time.Second)
			}
			server.Set("level", int16(93))
			After(pulseLength)
			server.Set("level", int16(0))
			s.Next(isa88.Running)
			After(20 * time.Second)
			assert.Nil(t, s.ReportedState().LocalDecision, name)
			assert.Equal(t, true, server.Value("pump"), name)
		})
	}
}

// Req: R-02
func TestPublishedCounterNeverGoesBack(t *testing.T) {
	random := rand.New(rand.NewPCG(39, 3))
	Bubble(t, func(t *testing.T, s *Site) {
		// The level is in a condition, so both reads and notifications deliver it.
		server, history := subscribe(s, opcuatest.Options{}, `"interlocks":[{"name":"i","tag":"m/level","unchangedFor":"2s"}]`, time.Second)
		for count := range int16(600) {
			server.Set("level", count)
			server.Set("flow", count)
			After(time.Duration(10+random.IntN(100)) * time.Millisecond)
		}
		After(3 * time.Second)
		for _, tag := range []string{"m/level", "m/flow"} {
			values := published(t, history, tag)
			byNumber := func(a, b string) int { return strings.Compare(fmt.Sprintf("%3s", a), fmt.Sprintf("%3s", b)) }
			assert.True(t, slices.IsSortedFunc(values, byNumber), "%s: %v", tag, values)
			assert.Equal(t, "599", values[len(values)-1], tag)
		}
		assert.Less(t, len(published(t, history, "m/flow")), 45, "about one value in each period")
	})
}

// Req: F-12, E-06
func TestLazyServerCannotPassThePermissive(t *testing.T) {
	for wait := time.Duration(0); wait < 3*time.Second; wait += 400 * time.Millisecond {
		Bubble(t, func(t *testing.T, s *Site) {
			server, history := subscribe(s, opcuatest.Options{Lazy: true}, Overfill, time.Second)
			server.Set("level", int16(2500))
			After(wait)
			s.Next(isa88.Idle, Checks(v1alpha1.CommandStart))
			for range 50 {
				After(100 * time.Millisecond)
				if result := s.ReportedState().Permissive; result != nil {
					require.NotEmpty(t, result.Blockers, wait)
				}
			}
			assert.Contains(t, s.ReportedState().Permissive.Blockers[0].Message, "m/level was 2500, above 90")
			assert.Equal(t, []string{"2500"}, published(t, history, "m/level"), wait)
		})
	}
}

// Req: E-01
func TestBeginningSubscriptionTripsNoInterlock(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		server, _ := subscribe(s, opcuatest.Options{}, Overfill, time.Second)
		After(3 * time.Second)
		s.Next(isa88.Running)
		After(time.Second)
		server.SetLimits(opcuatest.Limits{Publishing: 10 * time.Second})
		s.RestartProgram()
		for range 15 {
			s.Next(isa88.Running)
			After(time.Second)
			require.Nil(t, s.ReportedState().LocalDecision)
		}
		assert.Equal(t, true, server.Value("pump"))
	})
}

func TestBeginningSubscriptionDelaysNoSafeValue(t *testing.T) {
	for offset := time.Duration(0); offset < time.Second; offset += 300 * time.Millisecond {
		Bubble(t, func(t *testing.T, s *Site) {
			server, _ := subscribe(s, opcuatest.Options{}, "", time.Second)
			s.Next(isa88.Held)
			After(5*time.Second + offset)
			require.Equal(t, false, server.Value("valve"))
			server.Stop()
			After(5 * time.Second)
			server.SetLimits(opcuatest.Limits{Publishing: 10 * time.Second})
			server.Set("pump", true)
			server.Set("valve", true)
			require.NoError(t, server.StartIn(&s.Network))
			After(2500 * time.Millisecond)
			assert.Equal(t, false, server.Value("valve"), offset)
			After(5 * time.Second)
			assert.Equal(t, false, server.Value("pump"), "a reading shows that it needs a write")
		})
	}
}
