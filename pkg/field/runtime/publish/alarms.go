package publish

import (
	"encoding/json"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/reading"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/alarms"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/publish/queue"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// alarmEvent is a value of the metric Alarm. One value with all alarms would not fit into a packet in a flood.
type alarmEvent struct {
	Tag      string              `json:"tag"`
	Reason   string              `json:"reason"`
	Limit    v1alpha1.AlarmLimit `json:"limit,omitempty"`
	Active   bool                `json:"active"`
	Priority string              `json:"priority"`
	Message  string              `json:"message"`
	Response string              `json:"response"`
	// Since and Time are in milliseconds since 1970.
	Since int64 `json:"since"`
	Time  int64 `json:"time"`
}

func sampleOfAlarm(a runtimeapi.Alarm, active bool, now int64) queue.Sample {
	// Encoding strings and integers never fails.
	text, _ := json.Marshal(alarmEvent{
		Tag: a.Path(), Reason: a.Reason, Limit: a.Limit, Active: active, Priority: a.Priority, Message: a.Summary, Response: a.Instruction,
		Since: a.Since.UnixMilli(), Time: now,
	})
	return queue.Sample{Time: now, Kind: reading.KindString, Text: string(text)}
}

// RecordAlarms records a new list of active alarms, and queues its changes. It must not be called concurrently.
func (p *Publisher) RecordAlarms(active []runtimeapi.Alarm, changes []alarms.Change) {
	now := p.options.Clock.Now().UnixMilli()
	if p.recorder.recordAlarms(active, now) {
		for _, change := range changes {
			// Each has its own call, so that a flood does not keep the lock from the store.
			p.recorder.recordAlarmEvent(sampleOfAlarm(change.Alarm, change.Active, now))
		}
	}
}

// recordAlarms records the active alarms. It reports whether their changes are queued.
func (r *recorder) recordAlarms(active []runtimeapi.Alarm, now int64) (queueing bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.alarms = active
	r.note(alarmCountPlace, &queue.Sample{Time: now, Kind: reading.KindInt, Bits: uint64(len(active))})
	return r.queueing
}

func (r *recorder) recordAlarmEvent(event queue.Sample) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.queueing {
		r.queue.Add(&queue.Entry{Sample: event, ID: r.layout.metrics[alarmPlace].id})
	}
}

// activeAlarms returns an event for each active alarm. They bypass the queue, where a flood would displace the history. Older events from
// the queue may follow them, but the last one of each alarm is always its present state.
func (r *recorder) activeAlarms() []change {
	r.mu.Lock()
	active := r.alarms
	r.mu.Unlock()
	now := r.clock.Now().UnixMilli()
	events := make([]change, len(active))
	for i, a := range active {
		events[i] = change{Sample: sampleOfAlarm(a, true, now), place: alarmPlace}
	}
	return events
}
