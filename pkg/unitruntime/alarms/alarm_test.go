package alarms

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// tagWith returns the tag m/p with further members of its entry.
func tagWith(t *testing.T, members string) *config.Tag {
	entry := `{"controlModule":"m","name":"p","ioModule":"io","address":"p",` + members + `}`
	c, err := config.Parse([]byte(`{"unit":{"name":"u","uid":"u"},"modules":[],"tags":[` + entry + `]}`))
	require.NoError(t, err)
	require.NoError(t, c.NotUnderstood)
	return c.Tags[0]
}

func valueOf(raw any) reading.Value {
	value, _ := reading.ValueOf(raw, driver.Scaling{})
	return value
}

func goodReading(raw any, at time.Time) values.Reading {
	return values.Reading{Value: valueOf(raw), At: at, Good: true}
}

// Req: R-05
func TestNewRuntimeKeepsAlarmWithinDeadband(t *testing.T) {
	for value, stays := range map[float64]bool{81: true, 78: true, 74: false} {
		for _, readingsBefore := range []int{0, 1, 30} {
			var tag tagAlarms
			now := time.Now()
			previous := runtimeapi.Alarm{Reason: v1alpha1.ReasonOutsideLimits, Limit: v1alpha1.LimitHigh, Since: now.Add(-time.Hour)}
			tag.apply(tagWith(t, `"alarm":{"high":80,"deadband":5}`), reading.Value{}, now)
			for n := range 60 {
				if n == readingsBefore {
					tag.resume(previous, false)
				}
				tag.record(goodReading(value, now.Add(time.Duration(n)*time.Second)))
			}
			found := tag.take(values.Current{})
			require.Len(t, found, 1)
			assert.Equal(t, stays, found[0].Active(), "%v after %d readings", value, readingsBefore)
			assert.Equal(t, previous.Since, found[0].Since)
		}
	}
}

// Req: R-05
func TestSummariesUseTheWordsOfTheTag(t *testing.T) {
	const level, door = `"description":"Tank level",`, `"description":"The door is closed",`
	for _, tc := range []struct {
		members string
		raw     any
		want    string
	}{
		{level + `"alarm":{"high":80,"delay":"0s"}`, 81.0, "Tank level – above 80 %"},
		{`"description":"Shows how full it is.","alarm":{"high":80,"delay":"0s"}`, 81.0, "Shows how full it is – above 80 %"},
		{`"description":"` + strings.Repeat("a", 50) + `","alarm":{"high":80,"delay":"0s"}`, 81.0, "m/p is above 80 %"},
		{`"alarm":{"low":5,"delay":"0s"}`, 1.0, "m/p is below 5 %"},
		{level + `"alarm":{"high":80,"delay":"0s","summary":"The tank is full"}`, 81.0, "The tank is full"},
		{`"alarm":{"low":5,"delay":"0s","summary":"Odd","perLimit":[{"limit":"Low","summary":"Empty"}]}`, 1.0, "Empty"},
		{`"description":"The drive has tripped.","alarm":{"in":["true"]}`, true, "The drive has tripped"},
		{door + `"alarm":{"in":["false"]}`, false, "m/p is false"},
		{`"description":"PackML state","texts":{"9":"Aborted"},"alarm":{"in":["8","9"]}`, uint16(9), "PackML state – Aborted"},
		{`"description":"PackML state","alarm":{"in":["8","9"]}`, uint16(8), "PackML state – 8"},
		{`"alarm":{"in":["FAULT"]}`, "FAULT", "m/p is FAULT"},
		{door + `"alarm":{"in":["true"],"delay":"0s"}`, uint16(1), "m/p has no valid value"},
	} {
		var tag tagAlarms
		tag.apply(tagWith(t, tc.members), reading.Value{}, time.Now())
		tag.record(goodReading(tc.raw, time.Now()))
		found := tag.take(values.Current{Raw: tc.raw, Unit: "%"})
		require.Len(t, found, 1, tc.members)
		assert.Equal(t, tc.want, found[0].Summary)
	}
}

// Req: R-05
func TestDetailsHaveTheFirstAbnormalValue(t *testing.T) {
	for _, tc := range []struct {
		members  string
		readings []any
		want     string
	}{
		{`"description":"Level","alarm":{"low":5,"delay":"1s"}`, []any{9.0, 4.0, 1.0}, "m/p was 4 %, below 5 %. Level"},
		{`"alarm":{"high":80,"deadband":5,"delay":"1s"}`, []any{81.0, 78.0}, "m/p was 81 %, above 80 %."},
		{`"alarm":{"high":80,"delay":"1s"}`, []any{99.0, 50.0, 82.0, 83.0}, "m/p was 82 %, above 80 %."},
		{`"alarm":{"high":80,"delay":"0s"}`, []any{81.10000000001}, "m/p was 81.1 %, above 80 %."},
		{`"alarm":{"high":80,"delay":"0s"}`, []any{80.00000000001}, "m/p was 80.00000000001 %, above 80 %."},
	} {
		var tag tagAlarms
		now := time.Now()
		tag.apply(tagWith(t, tc.members), reading.Value{}, now)
		for i, raw := range tc.readings {
			tag.record(goodReading(raw, now.Add(time.Duration(i)*time.Second)))
		}
		found := tag.take(values.Current{Unit: "%"})
		require.Len(t, found, 1, tc.members)
		assert.Equal(t, tc.want, found[0].Details)
	}
}

// Req: R-05
func TestSummariesFitAndKeepTheProblem(t *testing.T) {
	for length := range 2 * v1alpha1.MaxSummary {
		summary := sentence([]string{strings.Repeat("ä", length), strings.Repeat("ö", length/2+1)}, "is above 80 °C", "is too high")
		assert.LessOrEqual(t, utf8.RuneCountInString(summary), v1alpha1.MaxSummary)
		assert.Regexp(t, "(is above 80 °C|is too high)$", summary)
	}
}

// Each sample is SECOND:VALUE or SECOND:bad.
// Each change is SECOND and a limit, with the second since which the value was outside, or "end".
//
// Req: U-02
func TestAlarmDecision(t *testing.T) {
	for _, tc := range []struct {
		name          string
		delay         time.Duration
		samples, want string
	}{
		{"inside", 10 * time.Second, "0:2 20:80 40:50", ""},
		{"too high for the delay", 10 * time.Second, "0:50 1:81 5:82 10:81 11:90 12:95", "11 High since 1"},
		{"too low for the delay", 10 * time.Second, "0:50 1:1 11:1", "11 Low since 1"},
		{"outside at the first value", 10 * time.Second, "3:81 12:81 13:81", "13 High since 3"},
		{"back inside before the delay", 10 * time.Second, "0:81 9:79 10:81 19:81", ""},
		{"inside for the delay", 10 * time.Second, "0:81 10:81 11:50 20:50 21:50 22:50", "10 High since 0, 21 High end"},
		{"outside again before the end", 10 * time.Second, "0:81 10:81 11:50 20:81 21:50 30:50 31:50", "10 High since 0, 31 High end"},
		{"from one side to the other", 10 * time.Second, "0:81 10:81 15:1 25:1", "10 High since 0, 25 High end, 25 Low since 15"},
		{"each limit has its delay", 10 * time.Second, "0:81 5:101 10:101 15:101 16:81 26:81",
			"10 High since 0, 15 HighHigh since 5, 26 HighHigh end"},
		{"without delay", 0, "0:50 1:81 2:50 3:-1", "1 High since 1, 2 High end, 3 Low since 3, 3 LowLow since 3"},
		{"deadband of each limit", 0, "0:101 1:99.5 2:99 3:79.5 4:79", "0 High since 0, 0 HighHigh since 0, 2 HighHigh end, 4 High end"},
		{"reads slower than the delay", 10 * time.Second, "0:81 60:81 120:50 180:50", "60 High since 0, 180 High end"},
		{"an older value arrives late", 10 * time.Second, "20:81 15:81 29:81 30:81", "30 High since 20"},
		{"a bad measurement ends nothing", 10 * time.Second, "0:81 10:81 11:50 12:bad 22:bad 30:50 39:50 40:50",
			"10 High since 0, 22 Bad since 12, 40 Bad end, 40 High end"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			start := time.Now()
			var tag tagAlarms
			tag.apply(tagWith(t, fmt.Sprintf(`"alarm":{"lowLow":0,"low":2,"high":80,"highHigh":100,"deadband":1,"delay":%q}`, tc.delay)),
				reading.Value{}, start)
			byName := map[string]*alarm{"Bad": &tag.bad}
			for _, a := range tag.limits {
				byName[string(a.name)] = &a.alarm
			}
			var got []string
			active := map[string]bool{}
			for sample := range strings.FieldsSeq(tc.samples) {
				second, text, _ := strings.Cut(sample, ":")
				elapsed, err := time.ParseDuration(second + "s")
				require.NoError(t, err)
				if value, err := strconv.ParseFloat(text, 64); err == nil {
					tag.record(goodReading(value, start.Add(elapsed)))
				} else {
					tag.recordBad("broken", "", start.Add(elapsed))
				}
				for _, name := range slices.Sorted(maps.Keys(byName)) {
					switch a := byName[name]; {
					case a.active && !active[name]:
						got = append(got, fmt.Sprintf("%s %s since %.0f", second, name, a.current.since.Sub(start).Seconds()))
					case !a.active && active[name]:
						got = append(got, fmt.Sprintf("%s %s end", second, name))
					}
					active[name] = byName[name].active
				}
			}
			assert.Equal(t, tc.want, strings.Join(got, ", "))
		})
	}
}

// Req: R-05
func TestResumeKeepsOccurrencesApart(t *testing.T) {
	start := time.Now()
	for previousSince, want := range map[time.Duration]time.Duration{
		// This runtime has seen the value inside its limits since then.
		-time.Hour: time.Minute,
		// Both runtimes have seen the same occurrence.
		59 * time.Second: 59 * time.Second,
	} {
		var a alarm
		a.move(inside, start)
		a.move(outside, start.Add(time.Minute))
		a.resume(runtimeapi.Alarm{Since: start.Add(previousSince)}, false)
		assert.Equal(t, want, a.current.since.Sub(start))
	}
}

// Req: F-11
func TestDeadbandEndsAtItsDecimal(t *testing.T) {
	assert.Equal(t, inside, limit{name: v1alpha1.LimitLow, value: 0.1, deadband: 0.2}.positionOf(valueOf(0.3), outside))
	assert.Equal(t, inside, limit{name: v1alpha1.LimitHigh, value: 0.3, deadband: 0.1}.positionOf(valueOf(0.2), outside))
}
