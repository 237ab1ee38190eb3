package schedule

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Req: L-07
func TestParseAcceptsOnlyFiveFields(t *testing.T) {
	for text, want := range map[string]error{
		"17 * * * *":                      nil,
		"*/5 1-4 * JAN MON,FRI":           nil,
		"0 0 29 2 *":                      nil,
		"":                                errFormat,
		"* * * *":                         errFormat,
		"* * * * * *":                     errFormat,
		"60 * * * *":                      errFormat,
		", * * * *":                       errFormat,
		"@every 1s":                       errFormat,
		"TZ=UTC":                          errZone,
		"CRON_TZ=Europe/Berlin 0 0 * * *": errZone,
		"0 0 30 2 *":                      errNever,
	} {
		_, err := Parse(text)
		assert.Equal(t, want, err, text)
	}
}

// Req: L-07
func TestDueFollowsTheLastBackup(t *testing.T) {
	daily, err := Parse("30 2 * * *")
	require.NoError(t, err)
	day := func(day, hour, minute int) time.Time {
		return time.Date(2026, time.March, day, hour, minute, 0, 0, time.UTC)
	}
	now := day(10, 12, 0)
	for name, c := range map[string]struct{ enabled, last, want time.Time }{
		"first backup":          {enabled: day(9, 8, 0), want: day(9, 8, 0)},
		"enabled in the future": {enabled: day(20, 8, 0), want: now},
		"on time":               {last: day(10, 2, 30), want: day(11, 2, 30)},
		"missed":                {last: day(3, 2, 30), want: day(4, 2, 30)},
		"last in the future":    {enabled: day(9, 8, 0), last: day(20, 2, 30), want: day(9, 8, 0)},
		"other time zone":       {last: day(10, 2, 30).In(time.FixedZone("", 3600)), want: day(11, 2, 30)},
	} {
		assert.Equal(t, c.want, daily.Due(c.enabled, c.last, now).UTC(), name)
	}
}
