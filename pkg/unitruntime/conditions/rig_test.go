package conditions

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/events"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// badValue makes the device refuse the reads of a tag.
const badValue = -1

// sensors is a read-only device. Its values begin at 0.
type sensors struct {
	driver.Device
	mu     sync.Mutex
	values map[string]float64
}

func (*sensors) Check(context.Context) (driver.CheckResult, error) { return driver.CheckResult{}, nil }
func (*sensors) Identify(context.Context) (driver.Identity, error) { return driver.Identity{}, nil }
func (*sensors) Close() error                                      { return nil }

func (s *sensors) Read(_ context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	samples := make([]driver.Sample, len(channels))
	for i, c := range channels {
		samples[i] = driver.Sample{Value: s.values[c.Address], Request: 1}
		if s.values[c.Address] == badValue {
			samples[i] = driver.Refused(&driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true, Err: errors.New("open wire")})
		}
	}
	return samples, nil
}

// rig drives a Monitor without the rest of the runtime. Its tags m/level, m/flow, m/limit and m/meter are read once a second.
type rig struct {
	*Monitor
	t       *testing.T
	sensors sensors
	devices *values.Devices
	unit    Run
	// verdict is the result of the last evaluation.
	verdict Verdict
}

// withRig runs a subtest in virtual time, with an Idle Unit. logic has the JSON members of the Unit's logic.
func withRig(t *testing.T, name, logic string, test func(t *testing.T, r *rig)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(t, newRig(t, logic)) })
	})
}

func newRig(t *testing.T, logic string) *rig {
	store := values.NewStore(clock.RealClock{})
	log := events.New(clock.RealClock{}, "boot", filepath.Join(t.TempDir(), "events"))
	log.Observe(true, false, "")
	r := &rig{Monitor: New(store, clock.RealClock{}, log), t: t, unit: Run{State: isa88.Idle, Active: true}}
	r.sensors.values = map[string]float64{}
	r.devices = values.NewDevices(values.Options{
		Open:  func(config.Module) (driver.Device, error) { return &r.sensors, nil },
		Store: store, Clock: clock.RealClock{}, Changed: func() {}, Measured: func(error, time.Duration) {},
	})
	t.Cleanup(r.devices.Close)
	r.configure(logic)
	r.wait(3 * time.Second)
	return r
}

func (r *rig) configure(logic string) {
	const module = `{"name":"plc","uid":"plc","generation":1,"spec":{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502"}}}`
	const tag = `{"controlModule":"m","name":%[1]q,"ioModule":"plc","address":%[1]q,"dataType":"float64","period":"1s",
		"range":{"low":0,"high":10000}}`
	var tags []string
	for _, name := range []string{"level", "flow", "limit", "meter"} {
		tags = append(tags, fmt.Sprintf(tag, name))
	}
	const file = `{"unit":{"name":"mixer","uid":"1"},"modules":[%s],"tags":[%s],"logic":{%s}}`
	c, err := config.Parse(fmt.Appendf(nil, file, module, strings.Join(tags, ","), logic))
	require.NoError(r.t, err)
	require.NoError(r.t, c.NotUnderstood)
	r.devices.Apply(c, r.Apply)
}

// wait evaluates the conditions periodically, as package outputs does.
func (r *rig) wait(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		r.Wait(r.t.Context(), min(100*time.Millisecond, time.Until(end)), nil)
		synctest.Wait()
		r.verdict = r.Evaluate(r.unit)
	}
}

// feed gives a tag each value for one second. The last value stays.
func (r *rig) feed(tag string, series ...float64) {
	for _, value := range series {
		r.sensors.mu.Lock()
		r.sensors.values[tag] = value
		r.sensors.mu.Unlock()
		r.wait(time.Second)
	}
}

func (r *rig) setState(state isa88.State) {
	r.unit.State = state
	r.Enter(r.unit)
}

// startCheck returns a check that accepts the readings of the last period.
func startCheck(command v1alpha1.UnitCommandName, manual bool, bypassed string) Start {
	return Start{
		Check:    runtimeapi.Check{ID: "check", Command: command, Manual: manual},
		Since:    time.Now().Add(-time.Second),
		Bypassed: func(subject string) bool { return subject == bypassed },
	}
}

// command checks the permissive of an automatic START or RESTART, and enters a state with the resulting count.
func (r *rig) command(command v1alpha1.UnitCommandName, state isa88.State) {
	permissive := r.Permissive(startCheck(command, false, ""))
	require.Empty(r.t, permissive.Blockers)
	r.unit.ID = "run"
	r.unit.Count = permissive.Count
	r.setState(state)
}

// trips returns the messages of the tripped interlocks.
func (r *rig) trips() string {
	var messages []string
	for _, trip := range r.verdict.Tripped {
		messages = append(messages, trip.Message)
	}
	return strings.Join(messages, "; ")
}

// journal returns the action and the outcome of each interlock event.
func (r *rig) journal() (entries []string) {
	for _, e := range r.events.After(runtimeapi.EventCursor{}).Events {
		if e.Type == v1alpha1.RecordInterlock {
			entries = append(entries, strings.TrimSpace(fmt.Sprintf("%s %s", e.Action, e.Outcome)))
		}
	}
	return entries
}

// levelInterlock returns a logic with the interlock "full" on m/level. members are its other JSON members.
func levelInterlock(members string) string {
	return `"interlocks":[{"name":"full","tag":"m/level",` + members + `}]`
}

func parseCondition(t *testing.T, members string) *v1alpha1.TagCondition {
	var condition v1alpha1.TagCondition
	require.NoError(t, json.Unmarshal([]byte(`{"tag":"m/level",`+members+`}`), &condition))
	return &condition
}
