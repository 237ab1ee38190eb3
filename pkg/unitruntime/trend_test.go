package unitruntime_test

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
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/trends"
)

// trendOf returns the trend of a tag as MIN..MAX=LAST. A gap is "-".
func trendOf(s *Site, key string, since time.Duration) string {
	s.T.Helper()
	tags := config.Matching(s.Config().Tags, []string{key})
	require.Len(s.T, tags, 1, key)
	var all []string
	var last time.Time
	for _, i := range s.Trends().Trend(tags[0], since) {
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
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.Device("uid-io")
		d.Values["asked"] = int16(1)
		d.Values["limited"] = int16(2)
		d.Values["key"] = true
		d.Values["text"] = "on"
		config := func(more string) string {
			file := ConfigFile([]string{ModuleEntry("io", 1)}, TagEntry("m/asked", "io", more), limited("m/limited", ""),
				TagEntry("m/key", "io", ""), TagEntry("m/text", "io", ""))
			return strings.Replace(file, `"generation":1`, `"generation":1,"keyValues":["m/key","m/removed"]`, 1)
		}
		s.Configure(config(""))
		After(25 * time.Second)
		want := func(key, want string) {
			t.Helper()
			assert.Equal(t, want, trendOf(s, key, time.Minute), key)
		}
		want("m/limited", "2..2=2 2..2=2 2..2=2")
		want("m/key", "1..1=1 1..1=1 1..1=1")
		want("m/text", "")
		// The first request begins to record.
		want("m/asked", "1..1=1")
		d.With(func(d *FakeDevice) { d.Values["asked"] = int16(5) })
		After(10 * time.Second)
		want("m/asked", "1..5=5 5..5=5")
		// Bad values are gaps.
		d.With(func(d *FakeDevice) {
			d.Refused["asked"] = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}
		})
		After(20 * time.Second)
		d.With(func(d *FakeDevice) { delete(d.Refused, "asked") })
		After(10 * time.Second)
		want("m/asked", "1..5=5 5..5=5 - 5..5=5 5..5=5")
		// An edit that changes the values begins a new trend. Others do not.
		s.Configure(config(`"unit":"bar"`))
		want("m/asked", "1..5=5 5..5=5 - 5..5=5 5..5=5")
		s.Configure(config(`"scaling":{"factor":2}`))
		After(2 * time.Second)
		want("m/asked", "10..10=10")
	})
}

// Req: P-15
func TestConditionsHaveTrendsBeforeAnyRequest(t *testing.T) {
	for name, logic := range map[string]string{
		"interlock":          `"interlocks":[{"name":"i","tag":"m/wanted","above":90}]`,
		"disarmed interlock": `"interlocks":[{"name":"i","tag":"m/wanted","in":["7"],"armed":"Running"}]`,
		"further comparison": `"interlocks":[{"name":"i","tag":"m/other","above":90,"and":[{"tag":"m/wanted","above":90}]}]`,
		"limit":              `"interlocks":[{"name":"i","tag":"m/other","belowTag":"m/wanted"}]`,
		"completeWhen":       `"completeWhen":{"tag":"m/wanted","above":90}`,
		"safeWhen":           `"safeWhen":[{"tag":"m/wanted","below":90}]`,
		"step":               `"sequences":{"reset":[{"until":{"tag":"m/wanted","above":90,"timeout":"1s"}}]}`,
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				d := s.Device("uid-io")
				d.Values["wanted"] = int16(1)
				d.Values["other"] = int16(2)
				d.Values["unused"] = int16(3)
				file := ConfigFile([]string{ModuleEntry("io", 1)},
					TagEntry("m/wanted", "io", ""), TagEntry("m/other", "io", ""), TagEntry("m/unused", "io", ""))
				s.Configure(file)
				s.Configure(strings.TrimSuffix(file, "}") + `,"logic":{` + logic + `}}`)
				After(25 * time.Second)
				assert.Equal(t, "1..1=1 1..1=1 1..1=1", trendOf(s, "m/wanted", time.Minute))
				assert.Equal(t, "3..3=3", trendOf(s, "m/unused", time.Minute))
			})
		})
	}
}

// Req: P-15
func TestOldestTrendsWithoutAlarmAreForgotten(t *testing.T) {
	var tags []string
	for i := range trends.MaxTrends + 10 {
		more := ""
		if i < 10 {
			more = `"alarm":{"high":1,"instruction":"r"}`
		}
		tags = append(tags, TagEntry(fmt.Sprintf("m/t%04d", i), "io", more))
	}
	Bubble(t, func(t *testing.T, s *Site) {
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, tags...))
		for _, tag := range s.Config().Tags {
			s.Trends().Trend(tag, time.Minute)
			time.Sleep(time.Millisecond)
		}
		for i := range trends.MaxTrends + 10 {
			forgotten := i >= 10 && i < 20
			recorded := s.Store().Observed(runtimeapi.TagKey{ControlModule: "m", Name: fmt.Sprintf("t%04d", i)})
			assert.NotEqual(t, forgotten, recorded, "tag %d: want all except the ten without an alarm for which clients asked first", i)
		}
	})
}

// Req: P-15, S-19
func TestTrendOfHaltedDeviceHasGap(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.Device("uid-io")
		d.Values["early"] = int16(1)
		d.Values["late"] = int16(2)
		module := ModuleEntry("io", 1, `{"protocol":"ethernetip","ethernetip":{"endpoint":"tcp://127.0.0.1:44818"}}`)
		s.Configure(ConfigFile([]string{module}, TagEntry("m/early", "io", ""), TagEntry("m/late", "io", "")))
		After(5 * time.Second)
		require.Equal(t, "1..1=1", trendOf(s, "m/early", time.Minute))
		d.With(func(d *FakeDevice) { d.CheckResult = driver.CheckResult{Mode: driver.ModeStop} })
		After(20 * time.Second)
		assert.Empty(t, trendOf(s, "m/late", time.Minute), "a new trend does not begin with a frozen value")
		After(10 * time.Second)
		d.With(func(d *FakeDevice) { d.CheckResult = driver.CheckResult{Mode: driver.ModeRun} })
		After(4 * time.Second)
		assert.Equal(t, "1..1=1 - - 1..1=1", trendOf(s, "m/early", time.Minute))
	})
}
