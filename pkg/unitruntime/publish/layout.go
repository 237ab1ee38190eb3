package publish

import (
	"cmp"
	"slices"
	"strings"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

// The Unit's own metrics are the first in each layout, and its first group. The tags follow.
const (
	stateIndex = iota
	heldLocallyIndex
	safeStateIndex
	causeIndex
	causeObjectIndex
	causeMessageIndex
	runIndex
	batchIndex
	modeIndex
	parametersIndex
	stopFailedIndex
	alarmCountIndex
	// alarmIndex is the metric Alarm. It carries one event for each change of an alarm, and has no current value.
	alarmIndex
	firstTagIndex
)

// unitGroup is the index of the group with the Unit's own metrics.
const unitGroup = 0

// layout lists the published metrics. A layout is never modified once it is in use: an edit of the tags creates a new layout. A metric's
// index can then change, but its ID stays, so that changes in the queue still refer to the right metric.
type layout struct {
	metrics []metric
	groups  []group
	// indexes has the index in metrics by ID.
	indexes map[uint32]int32
	// lastID is the highest ID that this layout or a previous one has used.
	lastID uint32
}

// metric is a published tag, or a part of the Unit's state.
type metric struct {
	name string
	// id names the metric in the queue, and is its alias in Sparkplug. It stays the same in all layouts.
	id    uint32
	group int32
	// declared is the type before the first value.
	declared dataType
}

// group has the metrics of a ControlModule, from first to before end.
type group struct {
	name       string
	first, end int
}

func unitLayout() *layout {
	l := &layout{groups: []group{{}}, indexes: map[uint32]int32{}, lastID: bdSeqAlias}
	l.add("", metric{name: "State", declared: typeString})
	l.add("", metric{name: "HeldByRuntime", declared: typeBoolean})
	l.add("", metric{name: "SafeState", declared: typeString})
	l.add("", metric{name: "HoldCause", declared: typeString})
	l.add("", metric{name: "HoldObject", declared: typeString})
	l.add("", metric{name: "HoldMessage", declared: typeString})
	l.add("", metric{name: "RunID", declared: typeString})
	l.add("", metric{name: "BatchID", declared: typeString})
	l.add("", metric{name: "Mode", declared: typeString})
	l.add("", metric{name: "Parameters", declared: typeString})
	l.add("", metric{name: "StopFailed", declared: typeBoolean})
	l.add("", metric{name: "AlarmCount", declared: typeInt64})
	l.add("", metric{name: "Alarm", declared: typeString})
	return l
}

// add appends a metric. It gets a new ID if it has none.
func (l *layout) add(controlModule string, m metric) {
	if l.groups[len(l.groups)-1].name != controlModule {
		l.groups = append(l.groups, group{name: controlModule, first: len(l.metrics)})
	}
	if m.id == 0 {
		l.lastID++
		m.id = l.lastID
	}
	m.group = int32(len(l.groups) - 1)
	l.indexes[m.id] = int32(len(l.metrics))
	l.metrics = append(l.metrics, m)
	l.groups[m.group].end = len(l.metrics)
}

// compare sorts a metric and a tag by ControlModule and name.
func (l *layout) compare(m metric, t *config.Tag) int {
	return cmp.Or(strings.Compare(l.groups[m.group].name, t.ControlModule), strings.Compare(m.name, t.Name))
}

// with returns the layout for sorted tags, in which known tags keep their IDs. It returns l itself if no name or type has changed.
func (l *layout) with(tags []*config.Tag) *layout {
	previous := l.metrics[firstTagIndex:]
	describes := func(m metric, t *config.Tag) bool { return l.compare(m, t) == 0 && m.declared == declaredType(t) }
	if slices.EqualFunc(previous, tags, describes) {
		return l
	}
	next := unitLayout()
	next.lastID = l.lastID
	next.metrics = slices.Grow(next.metrics, len(tags))
	for _, t := range tags {
		// Both lists are sorted. Skip the previous metrics that sort before this tag. If the tag is known, it is then previous[0].
		for len(previous) > 0 && l.compare(previous[0], t) < 0 {
			previous = previous[1:]
		}
		m := metric{name: t.Name, declared: declaredType(t)}
		if len(previous) > 0 && l.compare(previous[0], t) == 0 {
			m.id = previous[0].id
		}
		next.add(t.ControlModule, m)
	}
	return next
}
