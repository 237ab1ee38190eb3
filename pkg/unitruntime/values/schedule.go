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

// maxUrgent limits the tags that share the priority of a device's interlocks. If the device has more Outputs than this, its Outputs are not
// urgent, because reading them could delay the interlocks for seconds. The same limit applies to its tags with alarms.
const maxUrgent = 8

// groupKey is what the tags of a group have in common.
type groupKey struct {
	period time.Duration
	// urgent is true if the tags must not wait for others.
	urgent bool
	// inCondition is true for the tags of interlocks and other conditions. They get their own requests, because a device may ignore a whole
	// request if the address of another tag in it is wrong.
	inCondition bool
	// subscribed is true if the driver may serve values from its subscription, without asking the device.
	subscribed bool
}

// keyOf returns the group of a tag.
func (s *schedule) keyOf(t *config.Tag) groupKey {
	// Poll a tag instead of subscribing if a decision depends on its value, or if it combines channels that must come from one read.
	polled := t.Supervised() || t.HasRelated()
	return groupKey{period: t.Period, urgent: s.isUrgent(t), inCondition: t.InCondition, subscribed: s.subscribes && !polled}
}

// isUrgent reports whether a tag is read before the ordinary ones.
func (s *schedule) isUrgent(t *config.Tag) bool {
	switch {
	case t.InCondition:
		return true
	case s.fewOutputs && t.HoldsIfLost():
		// The tag is an Output that holds the Unit if the device no longer has the written value.
		return true
	case t.Alarm != nil:
		return s.fewAlarms && s.lineTooSlow
	default:
		return false
	}
}

// driverSchedule describes the reads of the group to a driver.
func (k groupKey) driverSchedule() driver.Schedule {
	return driver.Schedule{Reader: fmt.Sprint(k.period, k.urgent, k.inCondition, k.subscribed), Period: k.period, Polled: !k.subscribed}
}

// group has tags of one device that are read together.
type group struct {
	groupKey
	tags  []*config.Tag
	batch reading.Batch
	// due is the time of the next read.
	due time.Time
	// slow is true if a recent read came close to its time limit. The next read then gets the largest limit.
	slow bool
	// unfinished is true if even the largest time limit was too short for the last read.
	unfinished bool
	// failedAt is the start of the last read if that read had no usable value. It is zero after a successful read.
	failedAt time.Time
	// failedTags and ageing find the tags that the Unit's status names as unreadable or too old.
	failedTags failedTags
	ageing     ageing
}

// schedule plans when the tags of one device are read. A slow connection, such as a serial line, can need seconds for all tags, but an
// interlock must not wait that long. So the tags are grouped by period and by urgency, and each group has its own due time. A schedule is
// not safe for concurrent use.
type schedule struct {
	// groups has the urgent ones first, and then the shortest period first.
	groups []*group
	// phase is the delay of a new group's first read. It differs between devices, which spreads their reads over the period.
	phase time.Duration
	// subscribes is true if the driver subscribes.
	subscribes bool
	// fewOutputs and fewAlarms are true if the device has at most maxUrgent Outputs, or tags with alarms.
	fewOutputs, fewAlarms bool
	// lineTooSlow is true once values have become too old between two reads. Only then are tags with alarms urgent. That priority costs
	// more requests, because these tags are no longer read together with the neighbouring addresses.
	lineTooSlow bool
}

// set builds the groups for a list of tags. A group that already exists keeps its due time, so that edits do not postpone reads.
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

// renew takes the tag pointers from a new config in which the device's tags are unchanged. The store finds a tag of the current config by
// its index, but has to search for a tag of an older config.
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

// advanceDue moves the due time past now by whole periods, so missed reads are skipped. With a period of 1 s, a group that was due at 10 s
// and is read at 12.3 s is next due at 13 s.
func (g *group) advanceDue(now time.Time) {
	g.due = g.due.Add(g.period * (1 + now.Sub(g.due)/g.period))
}

// takeDue returns the groups that are due, shortest period first, and schedules their next read.
func takeDue(groups []*group, now time.Time) []*group {
	var due []*group
	for _, g := range groups {
		if !g.due.After(now) {
			due = append(due, g)
			g.advanceDue(now)
		}
	}
	// Put the failed groups last, so that one that always fails does not keep the others from being read.
	// The other groups sort first, because their failedAt is zero.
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
