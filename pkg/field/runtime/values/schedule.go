package values

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/field/reading"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
)

// group has the tags of one device with the same period. They are read together.
type group struct {
	period time.Duration
	tags   []*config.Tag
	batch  reading.Batch
	// due is the time of the next read.
	due time.Time
	// failedAt is the time of the last read if it had no usable value, or zero.
	failedAt   time.Time
	failedTags failedTags
}

// schedule plans the reads of a device's groups. It is not safe for concurrent use.
type schedule struct {
	groups []*group
	// phase spreads the reads of different devices over the period.
	phase time.Duration
}

// set sets the device's tags. Groups with a known period keep their time. New groups are due after the phase.
func (s *schedule) set(tags []*config.Tag, batches *reading.Batches, now time.Time) {
	previous := map[time.Duration]time.Time{}
	for _, g := range s.groups {
		previous[g.period] = g.due
	}
	byPeriod := map[time.Duration]*group{}
	s.groups = nil
	for _, t := range tags {
		if !t.Readable() {
			continue
		}
		g := byPeriod[t.Period]
		if g == nil {
			g = &group{period: t.Period, due: now.Add(min(s.phase, t.Period))}
			if due, ok := previous[t.Period]; ok {
				g.due = due
			}
			byPeriod[t.Period] = g
			s.groups = append(s.groups, g)
		}
		g.tags = append(g.tags, t)
	}
	for _, g := range s.groups {
		g.batch = batches.Of(pointsOf(g.tags))
	}
	slices.SortFunc(s.groups, func(a, b *group) int { return int(a.period - b.period) })
}

// renew replaces the tags by the equal ones of a new config. Otherwise the store would have to search for each tag at each read.
func (s *schedule) renew(tags []*config.Tag) {
	byPeriod := map[time.Duration][]*config.Tag{}
	for _, t := range tags {
		if t.Readable() {
			byPeriod[t.Period] = append(byPeriod[t.Period], t)
		}
	}
	for _, g := range s.groups {
		g.tags = byPeriod[g.period]
	}
}

// next returns when the first group is due, or false without groups.
func (s *schedule) next() (time.Time, bool) {
	var first time.Time
	for _, g := range s.groups {
		if first.IsZero() || g.due.Before(first) {
			first = g.due
		}
	}
	return first, !first.IsZero()
}

// takeDue returns the groups that are due, shortest period first, and schedules their next read. It skips missed reads.
func (s *schedule) takeDue(now time.Time) []*group {
	var due []*group
	for _, g := range s.groups {
		if g.due.After(now) {
			continue
		}
		due = append(due, g)
		g.due = g.due.Add(g.period * (1 + now.Sub(g.due)/g.period))
	}
	// A group that always fails must not keep the others from being read.
	slices.SortStableFunc(due, func(a, b *group) int { return a.failedAt.Compare(b.failedAt) })
	return due
}

// retry makes groups due at a time, unless they are due earlier.
func (s *schedule) retry(groups []*group, at time.Time) {
	for _, g := range groups {
		if at.Before(g.due) {
			g.due = at
		}
	}
}

// allFailed reports whether the last read of each group failed.
func (s *schedule) allFailed() bool {
	return !slices.ContainsFunc(s.groups, func(g *group) bool { return g.failedAt.IsZero() })
}
