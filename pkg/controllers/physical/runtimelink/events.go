package runtimelink

import (
	"context"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/journal/records"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/times"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// A runtime notes what happens at the equipment, such as a tripped interlock or an executed step, and keeps these events until the server
// confirms them. This file fetches the events and stores them in the journal. Each request carries a cursor, which confirms the events of
// the previous response. An event may arrive twice, but is stored once, because the UID of its record comes from its id.

const (
	// eventPause is the shortest time between two requests for the events of a runtime. They accumulate meanwhile.
	eventPause = 200 * time.Millisecond
	// maxEventText limits each text of an event.
	maxEventText = 1024
	// eventPrefix begins the UIDs of the records of events.
	eventPrefix = "event/"
)

// Journal stores the events of runtimes, such as *journal.Journal.
type Journal interface {
	journal.Recorder
	Store(ctx context.Context, records ...*v1alpha1.JournalRecord) error
	List(ctx context.Context, query journal.Query) (journal.Page, error)
}

// eventActions returns the types and actions of the records that a runtime may add. Other events are dropped, so that a compromised runtime
// cannot forge a record such as a user's command.
func eventActions() map[v1alpha1.RecordType][]string {
	return map[v1alpha1.RecordType][]string{
		v1alpha1.RecordInterlock: {v1alpha1.ActionTripped, v1alpha1.ActionCleared, v1alpha1.ActionDisarmed},
		v1alpha1.RecordAlarm:     {v1alpha1.ActionBegan, v1alpha1.ActionEnded},
		v1alpha1.RecordStep:      {"start", "restart", "hold", "stop", "abort", "complete", "reset"},
		v1alpha1.RecordStop:      {v1alpha1.ActionSafeValues, v1alpha1.ActionCommand, v1alpha1.ActionEnded},
		v1alpha1.RecordRun:       {v1alpha1.ActionResult},
		v1alpha1.RecordHold:      {v1alpha1.ReasonStopFailed},
		v1alpha1.RecordDevice:    {string(v1alpha1.ModuleFault), string(v1alpha1.ModuleOnline)},
		v1alpha1.RecordGap:       {v1alpha1.ActionUnobserved},
	}
}

// syncEvents brings the events of the runtime into the journal. It has its own goroutine, so that it never delays a desired state, which
// may be a hold.
func (s *session) syncEvents(ctx context.Context) {
	log := klog.FromContext(ctx).WithValues("unit", klog.KRef(s.unit.Namespace, s.unit.Name), "address", s.pod.address)
	var cursor runtimeapi.EventCursor
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.eventWakeups:
		}
		for more := true; more; {
			count, err := s.exchangeEvents(ctx, &cursor)
			if err != nil && ctx.Err() == nil {
				log.V(1).Info("Could not store the events of the runtime", "err", err.Error())
			}
			// Ask again after any events, because the next request confirms to the runtime that they are stored. After an error, wait for
			// the next wakeup.
			more = count > 0
			if !wakeup.Wait(ctx, s.clock, eventPause, nil) {
				return
			}
		}
	}
}

// exchangeEvents stores the events after a cursor, and advances it. It returns their number.
func (s *session) exchangeEvents(ctx context.Context, cursor *runtimeapi.EventCursor) (count int, err error) {
	unit := s.unitOf(s.unit, s.pod.unitUID)
	s.mu.Lock()
	replacedAt := s.replacedAt
	awaitsDesired := unit != nil && s.lastDesired == nil
	s.mu.Unlock()
	if awaitsDesired {
		// Wait for the first desired state. It shows whether this runtime was replaced, and so which events are duplicates.
		return 0, nil
	}
	asked := s.clock.Now()
	list, err := s.runtime.Events(ctx, *cursor)
	if err != nil {
		return 0, err
	}
	now := s.clock.Now()
	// If the Unit is already deleted, use the creation of its pod instead.
	unitCreated := s.pod.created
	if unit != nil {
		unitCreated = unit.CreationTimestamp.Time
	}
	corrected := clockCorrection(list.Time, asked, now, unitCreated)

	var toStore []*v1alpha1.JournalRecord
	events := list.Events[:min(len(list.Events), runtimeapi.MaxEvents)]
	for _, e := range events {
		e.At = corrected(e.At)
		e.Until = corrected(e.Until)
		// Replace the marker Began by the gap before it. Without a gap, the event is empty, and the filter below drops it.
		if isMarker(e, v1alpha1.ActionBegan) {
			if e, err = s.gapBefore(ctx, e, unitCreated); err != nil {
				return 0, err
			}
		}
		if slices.Contains(eventActions()[e.Type], e.Action) && !recordedBySuccessor(e, replacedAt) {
			toStore = append(toStore, recordOf(s.unit, s.pod.unitUID, e))
		}
	}
	if err := s.journal.Store(ctx, toStore...); err != nil {
		return 0, err
	}
	if len(events) > 0 {
		// Note up to which time the journal is now complete.
		ended := isMarker(events[len(events)-1], v1alpha1.ActionEnded)
		s.cover(corrected(list.CompleteUntil), ended)
	}
	*cursor = list.Next
	return len(list.Events), nil
}

// isMarker reports whether an event marks that the runtime began (ActionBegan) or ceased (ActionEnded) to observe. Markers are not stored.
func isMarker(e runtimeapi.Event, action string) bool {
	return e.Type == v1alpha1.RecordGap && e.Action == action
}

// clockCorrection returns a function that converts times from the runtime's clock to the server's clock.
//
// The runtime has read runtimeNow from its clock during a request that lasted from asked until now. If runtimeNow is outside that interval,
// the clock is wrong by at least the distance to the interval, and the function shifts all times by that distance. For example, if a
// request ends at 10:00 and the runtime reports 10:05, each time moves five minutes back.
func clockCorrection(runtimeNow, asked, now, unitCreated time.Time) func(time.Time) time.Time {
	// responded is the best estimate of runtimeNow on the server's clock: runtimeNow, limited to the interval of the request.
	responded := times.Earlier(times.Later(runtimeNow, asked), now)
	return func(t time.Time) time.Time {
		if t.IsZero() {
			return t
		}
		shifted := responded.Add(t.Sub(runtimeNow))
		// No event can be older than its Unit, or in the future.
		return times.Earlier(times.Later(shifted, unitCreated), now)
	}
}

// recordedBySuccessor reports whether the next runtime records an event too. A runtime may not know that it was replaced, and go on
// observing. Both runtimes then report the same interlocks, device states and new alarms. All other events, such as what the replaced
// runtime has written to the equipment, are always recorded.
func recordedBySuccessor(e runtimeapi.Event, replacedAt time.Time) bool {
	if replacedAt.IsZero() || !e.At.After(replacedAt) {
		return false
	}
	if e.Type == v1alpha1.RecordAlarm {
		return e.Action == v1alpha1.ActionBegan
	}
	return e.Type == v1alpha1.RecordInterlock || e.Type == v1alpha1.RecordDevice
}

// recordOf returns the record of an event. The runtime may be compromised, so it can write only about its own Unit.
func recordOf(unit types.NamespacedName, uid types.UID, e runtimeapi.Event) *v1alpha1.JournalRecord {
	text := func(reported string) string { return notice.Printable(reported, maxEventText) }
	scope := uid
	if e.Type == v1alpha1.RecordAlarm {
		// A new Unit continues the Alarms of a deleted Unit with the same name, so the runtimes of both may report the same event. Build
		// the record's UID from the Unit's name, so that the event is stored only once.
		scope = "name/" + types.UID(unit.Name)
	}
	record := &v1alpha1.JournalRecord{
		ObjectMeta: metav1.ObjectMeta{Namespace: unit.Namespace, UID: eventPrefix + scope + "/" + types.UID(e.ID)},
		Object:     &v1alpha1.RecordObject{Kind: "Unit", Name: unit.Name, UID: uid},
		Unit:       unit.Name, OccurredAt: metav1.NewMicroTime(e.At), Type: e.Type, Action: e.Action, Count: max(e.Count, 0),
		Subject: text(e.Subject), Outcome: text(e.Outcome), Message: text(e.Message), CorrelationID: text(e.CorrelationID),
		Priority: v1alpha1.AlarmPriority(text(string(e.Priority))),
	}
	// Accept only the id of a run of this Unit. Each such id ends with a suffix that comes from the Unit's UID.
	if strings.HasSuffix(e.RunID, records.RunSuffix(uid)) {
		record.RunID = text(e.RunID)
	}
	if !e.Until.IsZero() {
		record.Until = new(metav1.NewMicroTime(times.Later(e.Until, e.At)))
	}
	for _, change := range e.Changes {
		record.Changes = append(record.Changes, v1alpha1.RecordChange{Field: text(change.Field), To: text(change.To)})
	}
	return record
}
