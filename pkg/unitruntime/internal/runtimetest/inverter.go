package runtimetest

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Inverter is a Unit whose tag m/limit is refreshed every 4 s.
type Inverter struct {
	*Site
	Plc *FakeDevice
	// LoseServer ends the desired states.
	LoseServer func()
}

// WithInverter runs a test when a user has just written 40 in Running.
func WithInverter(t *testing.T, declaration, logic string, test func(*testing.T, Inverter)) {
	Bubble(t, func(t *testing.T, s *Site) {
		limit := TagEntry("m/limit", "plc", `"dataType":"uint16","period":"1m","refreshPeriod":"4s",`+declaration)
		i := Inverter{Site: s, Plc: s.Equip(logic, time.Second, limit), LoseServer: s.KeepAlive()}
		defer i.LoseServer()
		s.Next(isa88.Running)
		require.Regexp(t, "^(0 0 0)?$", i.LimitsIn(10*time.Second), "only a safe value is refreshed before the first write")
		i.Set("40")
		test(t, i)
	})
}

func (i Inverter) Set(value string) {
	result, refusal := i.WriteTag("m/limit", value)
	require.Nil(i.T, refusal)
	require.True(i.T, result.Done, result.Message)
	i.Plc.Writes()
}

// LimitsIn waits, and returns the values that the tag has got since the last call.
func (i Inverter) LimitsIn(d time.Duration) string {
	After(d)
	var values []string
	for write := range strings.FieldsSeq(i.Plc.Writes()) {
		if value, found := strings.CutPrefix(write, "limit="); found {
			values = append(values, value)
		}
	}
	return strings.Join(values, " ")
}

// AlarmSummaries returns the reasons and details of the active alarms.
func (i Inverter) AlarmSummaries() (text string) {
	for _, alarm := range ActiveAlarms(i.ReportedState()) {
		text += alarm.Reason + ": " + alarm.Details
	}
	return text
}

// RefuseRequests makes the device reply to the reads and writes of the tag with an error, until end is called.
func (i Inverter) RefuseRequests() (end func()) {
	i.Plc.With(func(f *FakeDevice) { f.Refused["limit"] = DeviceFailure })
	return func() { i.Plc.With(func(f *FakeDevice) { clear(f.Refused) }) }
}

// IgnoreWrites makes the writes of the tag time out, until end is called. Reads still work.
func (i Inverter) IgnoreWrites() (end func()) {
	i.Plc.With(func(f *FakeDevice) { f.Ignored = map[string]bool{"limit": true} })
	return func() { i.Plc.With(func(f *FakeDevice) { clear(f.Ignored) }) }
}

func (i Inverter) Edit(previous, changed string) {
	i.Configure(strings.Replace(string(i.Config().File), previous, changed, 1))
}

// Declarations of the tag of an inverter.
const (
	ComparedLimit  = `"access":"ReadWrite","safeValue":"0"`
	AcceptedLimit  = ComparedLimit + `,"onDifference":"Accept"`
	WriteOnlyLimit = `"access":"Write","safeValue":"0"`

	ComparedSetpoint  = `"access":"ReadWrite","role":"Setpoint"`
	AcceptedSetpoint  = ComparedSetpoint + `,"onDifference":"Accept"`
	WriteOnlySetpoint = `"access":"Write","role":"Setpoint"`
)
