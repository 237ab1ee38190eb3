package values

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

// maxUrgent is the largest number of a device's Outputs, and of its alarms, that are read like conditions. More could delay its interlocks
// for seconds.
const maxUrgent = 8

// groupKey is what the tags of a group have in common.
type groupKey struct {
	period time.Duration
	// urgent is true if the tags must not wait for others.
	urgent bool
	// inCondition keeps the tags of conditions out of the requests of other tags, which the device may ignore.
	inCondition bool
	// notified is true if the values may come from a subscription.
	notified bool
}

// keyOf returns the group of a tag.
func (s *schedule) keyOf(t *config.Tag) groupKey {
	// Poll a tag instead of subscribing if a decision depends on its value, or if it combines channels that must come from one read.
	polled := t.Supervised() || t.HasRelated()
	return groupKey{period: t.Period, urgent: s.isUrgent(t), inCondition: t.InCondition, notified: s.subscribes && !polled}
}

// isUrgent reports whether a tag is read before the ordinary ones.
func (s *schedule) isUrgent(t *config.Tag) bool {
	switch {
	case t.InCondition:
		return true
	case s.fewOutputs && t.HoldsIfLost():
		return true
	case t.Alarm != nil:
		return s.fewAlarms && s.crowded
	default:
		return false
	}
}

// driverSchedule describes the reads of the group to a driver.
func (k groupKey) driverSchedule() driver.Schedule {
	return driver.Schedule{Reader: fmt.Sprint(k.period, k.urgent, k.inCondition, k.notified), Period: k.period, Polled: !k.notified}
}

// group has tags of one device that are read together.
type group struct {
	groupKey
	tags  []*config.Tag
	batch reading.Batch
	// due is the time of the next read.
	due time.Time
	// slow is true if the line is so slow or busy that the next read gets the longest time of a call.
	slow bool
	// took is the duration of the last read. unfinished is true if even the longest time of a call was too short for it.
	took       time.Duration
	unfinished bool
	// failedAt is the time of the last read if it had no usable value, or zero.
	failedAt   time.Time
	failedTags failedTags
	ageing     ageing
}

// schedule plans the reads of a device's groups. It is not safe for concurrent use.
type schedule struct {
	// groups has the urgent ones first, and then the shortest period first.
	groups []*group
	// phase spreads the reads of different devices over the period.
	phase time.Duration
	// subscribes is true if the driver subscribes.
	subscribes bool
	// fewOutputs and fewAlarms are true if the device has at most maxUrgent of them.
	fewOutputs, fewAlarms bool
	// crowded is true once values have become too old. Only then are alarms urgent, because that splits the requests of their neighbours.
	crowded bool
}

// set sets the device's tags. Known groups keep their times. New groups are due after the phase.
func (s *schedule) set(tags []*config.Tag, batches *reading.Batches, now time.Time) {
	previous := map[groupKey]*group{}
	for _, g := range s.groups {
		previous[g.groupKey] = g
	}
	s.groups = nil
	s.fewOutputs = len(config.Filter(tags, (*config.Tag).HoldsIfLost)) <= maxUrgent
	s.fewAlarms = len(config.Filter(tags, func(t *config.Tag) bool { return t.Alarm != nil })) <= maxUrgent
	for key, tags := range s.grouped(tags) {
		g := previous[key]
		if g == nil {
			due := now.Add(min(s.phase, key.period))
			g = &group{groupKey: key, due: due, ageing: ageing{readAt: due}}
		}
		g.tags = tags
		g.batch = batches.Of(pointsOf(tags))
		g.failedAt = time.Time{}
		g.failedTags = failedTags{}
		s.groups = append(s.groups, g)
	}
	slices.SortFunc(s.groups, func(a, b *group) int {
		switch {
		case a.urgent == b.urgent:
			return cmp.Compare(a.period, b.period)
		case a.urgent:
			return -1
		default:
			return 1
		}
	})
}

// grouped returns the readable tags by their group.
func (s *schedule) grouped(tags []*config.Tag) map[groupKey][]*config.Tag {
	return config.GroupBy(config.Filter(tags, (*config.Tag).Readable), s.keyOf)
}

// renew replaces the tags by the equal ones of a new config. Otherwise the store would have to search for each tag at each read.
func (s *schedule) renew(tags []*config.Tag) {
	groups := s.grouped(tags)
	for _, g := range s.groups {
		g.tags = groups[g.groupKey]
	}
}

// split returns the urgent groups, and the others.
func (s *schedule) split() (urgent, others []*group) {
	n := slices.IndexFunc(s.groups, func(g *group) bool { return !g.urgent })
	if n < 0 {
		return s.groups, nil
	}
	return s.groups[:n], s.groups[n:]
}

// firstDue returns the group that is due first, or nil.
func firstDue(groups []*group) *group {
	if len(groups) == 0 {
		return nil
	}
	return slices.MinFunc(groups, func(a, b *group) int { return a.due.Compare(b.due) })
}

// take schedules the next read of a group that is due. It skips missed reads.
func (g *group) take(now time.Time) { g.due = g.due.Add(g.period * (1 + now.Sub(g.due)/g.period)) }

// takeDue returns the groups that are due, shortest period first, and schedules their next read.
func takeDue(groups []*group, now time.Time) []*group {
	var due []*group
	for _, g := range groups {
		if !g.due.After(now) {
			due = append(due, g)
			g.take(now)
		}
	}
	// Put the failed groups last, so that one that always fails does not keep the others from being read.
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

// allFailedSince reports whether the last read of each group failed, and began no earlier than a time.
func (s *schedule) allFailedSince(at time.Time) bool {
	return !slices.ContainsFunc(s.groups, func(g *group) bool { return g.failedAt.Before(at) })
}
