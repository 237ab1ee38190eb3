package unitruntime

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/trends"
)

// trendOf returns the trend of a tag as MIN..MAX=LAST. A gap is "-".
func (s *site) trendOf(key string, since time.Duration) string {
	s.t.Helper()
	tags := config.Matching(s.Config().Tags, []string{key})
	require.Len(s.t, tags, 1, key)
	var all []string
	var last time.Time
	for _, i := range s.trends.Trend(tags[0], since) {
		for ; !last.IsZero() && i.Time.Sub(last) > runtimeapi.TrendInterval; last = last.Add(runtimeapi.TrendInterval) {
			all = append(all, "-")
		}
		all = append(all, fmt.Sprintf("%g..%g=%g", i.Min, i.Max, i.Last))
		last = i.Time
	}
	return strings.Join(all, " ")
}

// Req: P-15
func TestRecordedTags(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.device("uid-io")
		d.values["asked"] = int16(1)
		d.values["limited"] = int16(2)
		d.values["key"] = true
		d.values["text"] = "on"
		config := func(more string) string {
			file := configFile([]string{moduleEntry("io", 1)}, tagEntry("m/asked", "io", more), limited("m/limited", ""),
				tagEntry("m/key", "io", ""), tagEntry("m/text", "io", ""))
			return strings.Replace(file, `"generation":1`, `"generation":1,"keyValues":["m/key","m/removed"]`, 1)
		}
		s.apply(config(""))
		after(25 * time.Second)
		want := func(key, want string) {
			t.Helper()
			assert.Equal(t, want, s.trendOf(key, time.Minute), key)
		}
		want("m/limited", "2..2=2 2..2=2 2..2=2")
		want("m/key", "1..1=1 1..1=1 1..1=1")
		want("m/text", "")
		// The first request begins to record.
		want("m/asked", "1..1=1")
		d.with(func(d *fakeDevice) { d.values["asked"] = int16(5) })
		after(10 * time.Second)
		want("m/asked", "1..5=5 5..5=5")
		// Bad values are gaps.
		d.with(func(d *fakeDevice) {
			d.refused["asked"] = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}
		})
		after(20 * time.Second)
		d.with(func(d *fakeDevice) { delete(d.refused, "asked") })
		after(10 * time.Second)
		want("m/asked", "1..5=5 5..5=5 - 5..5=5 5..5=5")
		// An edit that changes the values begins a new trend. Others do not.
		s.apply(config(`"unit":"bar"`))
		want("m/asked", "1..5=5 5..5=5 - 5..5=5 5..5=5")
		s.apply(config(`"scaling":{"factor":2}`))
		after(2 * time.Second)
		want("m/asked", "10..10=10")
	})
}

// Req: P-15
func TestOldestTrendsWithoutAlarmAreForgotten(t *testing.T) {
	var tags []string
	for i := range trends.MaxTrends + 10 {
		more := ""
		if i < 10 {
			more = `"alarm":{"high":1,"instruction":"r"}`
		}
		tags = append(tags, tagEntry(fmt.Sprintf("m/t%04d", i), "io", more))
	}
	bubble(t, func(t *testing.T, s *site) {
		s.apply(configFile([]string{moduleEntry("io", 1)}, tags...))
		for _, tag := range s.Config().Tags {
			s.trends.Trend(tag, time.Minute)
			time.Sleep(time.Millisecond)
		}
		for i := range trends.MaxTrends + 10 {
			forgotten := i >= 10 && i < 20
			recorded := s.store.Observed(runtimeapi.TagKey{ControlModule: "m", Name: fmt.Sprintf("t%04d", i)})
			assert.NotEqual(t, forgotten, recorded, "tag %d: want all except the ten without an alarm for which clients asked first", i)
		}
	})
}

// Req: P-15, S-19
func TestTrendOfHaltedDeviceHasGap(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.device("uid-io")
		d.values["early"] = int16(1)
		d.values["late"] = int16(2)
		module := moduleEntry("io", 1, `{"protocol":"ethernetip","ethernetip":{"endpoint":"tcp://127.0.0.1:44818"}}`)
		s.apply(configFile([]string{module}, tagEntry("m/early", "io", ""), tagEntry("m/late", "io", "")))
		after(5 * time.Second)
		require.Equal(t, "1..1=1", s.trendOf("m/early", time.Minute))
		d.with(func(d *fakeDevice) { d.checkResult = driver.CheckResult{Mode: driver.ModeStop} })
		after(20 * time.Second)
		assert.Empty(t, s.trendOf("m/late", time.Minute), "a new trend does not begin with a frozen value")
		after(10 * time.Second)
		d.with(func(d *fakeDevice) { d.checkResult = driver.CheckResult{Mode: driver.ModeRun} })
		after(4 * time.Second)
		assert.Equal(t, "1..1=1 - - 1..1=1", s.trendOf("m/early", time.Minute))
	})
}
