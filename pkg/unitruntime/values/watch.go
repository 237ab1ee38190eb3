package values

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

// An event of a watch has at most tagsInEvent tags with all their fields. Tags of which only the number has changed are sent in a compact
// form, at most numbersInEvent.
const (
	tagsInEvent    = 250
	numbersInEvent = 2000
)

// Watch streams the values of tags to one client. It does not queue values. It only marks the tags that have changed, and Next fetches
// their latest values from the store. So a slow client skips values, and needs no more memory than a fast client.
//
// Next works in passes. A pass goes through all tags once, and takes several events if the changes do not fit into one. All tags are marked
// at the beginning, so the first pass is a complete snapshot. The store's lock guards the fields.
type Watch struct {
	*Subscription
	// unsent has, for each watched tag, how much has changed since the client last got the tag.
	unsent []changeKind
	// next is the index of the tag at which the pass continues. It is 0 between two passes.
	next int
	// passBegan is the time of the first event of the pass.
	passBegan time.Time
	// begun is true after the first event.
	begun bool
	// buffer is the memory for the text of a numberList.
	buffer []byte
}

// Watch begins a watch of tags. It ends like a Subscription.
func (s *Store) Watch(tags []*config.Tag) *Watch {
	w := &Watch{unsent: make([]changeKind, len(tags))}
	w.Subscription = s.Subscribe(tags, func(changes []Change) { w.note(tags, changes) })
	return w
}

// note marks changed tags. It takes the tags as an argument, because the first calls come before w.Subscription is set.
func (w *Watch) note(tags []*config.Tag, changes []Change) {
	for i := range changes {
		c := &changes[i]
		kind := detailsChanged
		_, isNumber := c.Value.Number()
		onlyNumberChanged := isNumber && c.OnlyValue
		if onlyNumberChanged && valueStandsAlone(tags[c.Index]) {
			kind = valueChanged
		}
		w.unsent[c.Index] = max(w.unsent[c.Index], kind)
	}
}

// valueStandsAlone reports whether no other field of a TagValue depends on the value.
func valueStandsAlone(t *config.Tag) bool { return len(t.Texts) == 0 && t.SafeValue == nil }

// Next returns the next event, without its Runtime. It returns false if the watch has ended.
func (w *Watch) Next() (runtimeapi.TagEvent, bool) {
	s := w.store
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-w.ended:
		return runtimeapi.TagEvent{}, false
	default:
	}
	now := s.now()
	if w.next == 0 {
		w.passBegan = now.time
	}
	event := runtimeapi.TagEvent{Type: runtimeapi.TagChange}
	if !w.begun {
		event.Type = runtimeapi.TagSnapshot
		w.begun = true
	}
	w.fill(&event, now)
	if w.next < len(w.unsent) {
		// The event is full. The next call continues the pass.
		return event, true
	}
	if event.Type == runtimeapi.TagChange && len(event.Tags)+len(event.Numbers) == 0 {
		event.Type = runtimeapi.TagHeartbeat
	}
	// The pass is complete, so the client has every change from before its beginning.
	event.ObservedAt = w.passBegan
	w.next = 0
	return event, true
}

// fill adds the marked tags to an event, until the event is full or the pass is complete. The caller holds the store's lock.
func (w *Watch) fill(event *runtimeapi.TagEvent, now instant) {
	s := w.store
	numbers := numberList{text: w.buffer}
	for ; w.next < len(w.unsent); w.next++ {
		kind := w.unsent[w.next]
		if kind == unchanged {
			continue
		}
		if len(event.Tags) == tagsInEvent || numbers.count == numbersInEvent {
			break
		}
		c := s.cells[w.tags[w.next].Index]
		if kind == valueChanged {
			numbers.add(w.next, c)
		} else {
			// The value may have become too old since its last announcement. Announce that quality, because the client gets it now.
			// Otherwise the store would see no change when the value is Good again, and the client would keep the worse quality.
			s.announce(c, now, unchanged)
			s.deliver()
			event.Tags = append(event.Tags, s.tagValue(c, c.quality(now)))
		}
		w.unsent[w.next] = unchanged
	}
	numbers.endGroup()
	event.Numbers = numbers.groups
	w.buffer = numbers.text
}

// numberList collects the compact part of an event. Neighbouring tags with the same source time form a group, whose values are a text such
// as "1.5,,7". An empty element stands for an unchanged tag.
type numberList struct {
	groups []runtimeapi.TagNumbers
	// text has the values of the last group until it ends. last is the index of the last value.
	text        []byte
	last, count int
}

// fitsLastGroup reports whether the value of the tag with an index can be added to the last group.
func (l *numberList) fitsLastGroup(index int, c *cell) bool {
	// Each skipped tag costs a comma, and a new group costs about maxGap bytes.
	const maxGap = 64
	if len(l.groups) == 0 {
		return false
	}
	return index-l.last <= maxGap && l.groups[len(l.groups)-1].SourceTime.Equal(c.sourceTime)
}

func (l *numberList) add(index int, c *cell) {
	if !l.fitsLastGroup(index, c) {
		l.endGroup()
		l.groups = append(l.groups, runtimeapi.TagNumbers{SourceTime: c.sourceTime, First: index})
		l.last = index
	}
	for ; l.last < index; l.last++ {
		l.text = append(l.text, ',')
	}
	l.text = c.value.Append(l.text)
	l.count++
}

func (l *numberList) endGroup() {
	if len(l.text) > 0 {
		l.groups[len(l.groups)-1].Values = string(l.text)
		l.text = l.text[:0]
	}
}
