// Package schedule decides when a backup is due.
package schedule

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/robfig/cron/v3"
)

// Schedule is a set of times in UTC.
type Schedule struct{ times cron.Schedule }

var (
	errFormat = errors.New(`must have five cron fields: minute, hour, day of month, month and day of week, such as "17 * * * *"`)
	errZone   = errors.New("must not have a time zone: the times are in UTC")
	errNever  = errors.New("must name a time that exists")
)

// Parse reads the five fields of the cron format. Its errors state the rule that the text breaks.
func Parse(text string) (Schedule, error) {
	// Refuse time zones before parsing, because the parser panics if no fields follow one.
	if strings.Contains(text, "TZ=") {
		return Schedule{}, errZone
	}
	parsed, err := cron.NewParser(cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow).Parse(text)
	times, ok := parsed.(*cron.SpecSchedule)
	if err != nil || !ok {
		return Schedule{}, errFormat
	}
	// Refuse a field that selects no time, which the parser accepts. Each field is a set of bits, so such a field is 0.
	if slices.Contains([]uint64{times.Minute, times.Hour, times.Dom, times.Month, times.Dow}, 0) {
		return Schedule{}, errFormat
	}
	times.Location = time.UTC
	if times.Next(time.Unix(0, 0)).IsZero() {
		return Schedule{}, errNever
	}
	return Schedule{times}, nil
}

// Due returns when the next backup is or was due. Several missed times cause only one backup. last is the time of the newest backup, or
// zero. Without one, a backup has been due since backups were enabled.
func (s Schedule) Due(enabled, last, now time.Time) time.Time {
	// Ignore last and enabled if they are in the future. They come from a wrong clock, and would postpone backups unnoticed.
	switch {
	case !last.IsZero() && !last.After(now):
		return s.times.Next(last)
	case enabled.Before(now):
		return enabled
	}
	return now
}
