package schedule

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
)

// Req: S-12
func TestWatchdogValuesStayWithinTheirType(t *testing.T) {
	for dataType, c := range map[driver.DataType]struct {
		count uint64
		want  string
	}{
		driver.Bool:   {1, "false"},
		driver.Int8:   {1<<7 - 1, "0"},
		driver.Uint8:  {1<<8 - 2, "255"},
		driver.Int16:  {1<<15 - 1, "0"},
		driver.Uint16: {1<<16 - 2, "65535"},
		driver.Int32:  {1<<31 - 2, "2147483647"},
		driver.Uint32: {1<<32 - 1, "0"},
		driver.BCD16:  {9999, "0"},
		driver.BCD32:  {99_999_999, "0"},
		driver.Int64:  {1<<63 - 1, "0"},
		driver.Uint64: {1<<64 - 1, "0"},
	} {
		assert.Equal(t, c.want, NextValue(dataType, c.count), "%s after %d", dataType, c.count)
	}
}

func TestWatchdogPausesWithoutSafeValue(t *testing.T) {
	for name, tc := range map[string]struct {
		response delivery.Response
		readback safevalue.Observation
		grace    Grace
		feeds    bool
	}{
		"confirmed":            {delivery.Accepted, safevalue.SafeValue, GraceOver, true},
		"unconfirmed in time":  {delivery.Accepted, safevalue.NoReading, GraceRunning, true},
		"unconfirmed too long": {delivery.Accepted, safevalue.NoReading, GraceOver, false},
		"a rewrite is due":     {delivery.Accepted, safevalue.OtherValue, GraceRunning, false},
		"refused":              {delivery.Refused, safevalue.NoReading, GraceRunning, false},
		"refused, after CLEAR": {delivery.Refused, safevalue.NoReading, GraceAfterClear, true},
	} {
		in := inputsAfter(time.Second, PhaseSafeValues)
		in.Grace = tc.grace
		p := pointOf(t, `"safeValue":"0"`, "", start)
		p.Hold.RecordWrite(start, tc.response, delivery.Problem{})
		p.Hold.RecordReading(in.Now, tc.readback, "another value")
		assert.Equal(t, tc.feeds, Feeds([]*Point{p}, in), name)
	}
}

// Req: S-12
func TestFailedWatchdogWriteIsRetriedSoon(t *testing.T) {
	const short = delivery.RetryDelay / 2
	for period, want := range map[time.Duration]time.Duration{short: short, time.Minute: delivery.RetryDelay} {
		var dog Watchdog
		dog.Record(start, period, time.Minute, timeout)
		assert.Equal(t, start.Add(want), dog.Due, period)
	}
}
