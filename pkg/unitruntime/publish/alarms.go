package publish

import (
	"encoding/json"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/queue"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// alarmEvent is the JSON value of the metric Alarm. It describes one alarm, because a list of all might not fit into an MQTT packet.
type alarmEvent struct {
	Name        string              `json:"name"`
	State       v1alpha1.AlarmState `json:"state"`
	Active      bool                `json:"active"`
	Priority    string              `json:"priority"`
	Summary     string              `json:"summary"`
	Instruction string              `json:"instruction"`
	Details     string              `json:"details,omitempty"`
	Tag         string              `json:"tag,omitempty"`
	Reason      string              `json:"reason"`
	Limit       v1alpha1.AlarmLimit `json:"limit,omitempty"`
	Occurrence  string              `json:"occurrence"`
	// Since, Until and Time are in milliseconds since 1970.
	Since int64 `json:"since"`
	Until int64 `json:"until,omitempty"`
	Time  int64 `json:"time"`
}

func sampleOfAlarm(a runtimeapi.StoredAlarm, now int64) queue.Sample {
	event := alarmEvent{
		Name: a.AlarmName, State: a.State, Active: a.Active(), Priority: a.Priority, Summary: a.Summary, Instruction: a.Instruction,
		Details: a.Details, Reason: a.Reason, Limit: a.Limit, Occurrence: a.Occurrence,
		Since: a.Since.UnixMilli(), Until: max(a.Until.UnixMilli(), 0), Time: now,
	}
	if a.ControlModule != "" {
		event.Tag = a.Path()
	}
	// Encoding strings and integers never fails.
	text, _ := json.Marshal(event)
	return queue.Sample{Time: now, Kind: reading.KindString, Text: string(text)}
}

// RecordAlarms records a new list of alarms, and queues its changes. It must not be called concurrently.
func (p *Publisher) RecordAlarms(all, changes []runtimeapi.StoredAlarm) {
	now := p.options.Clock.Now().UnixMilli()
	if p.recorder.recordAlarms(all, now) {
		for _, change := range changes {
			// Lock for each change separately, so that a flood of alarms does not block the store, which needs the same lock.
			p.recorder.recordAlarmEvent(sampleOfAlarm(change, now))
		}
	}
}

// recordAlarms records all alarms. It reports whether their changes are queued.
func (r *recorder) recordAlarms(all []runtimeapi.StoredAlarm, now int64) (queueing bool) {
	var count uint64
	for i := range all {
		if all[i].Active() && all[i].State != v1alpha1.AlarmShelved {
			count++
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.alarms = all
	r.note(alarmCountIndex, &queue.Sample{Time: now, Kind: reading.KindInt, Bits: count})
	return r.queueing
}

func (r *recorder) recordAlarmEvent(event queue.Sample) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.queueing {
		r.queue.Add(&queue.Entry{Sample: event, ID: r.layout.metrics[alarmIndex].id})
		wakeup.Send(r.queued)
	}
}

// allAlarms returns an event with the current state of each alarm, for new subscribers. These events bypass the queue, where a flood
// would displace the history. Older events from the queue may follow them, but the last event of an alarm is always its current state.
func (r *recorder) allAlarms() []change {
	r.mu.Lock()
	all := r.alarms
	r.mu.Unlock()
	now := r.clock.Now().UnixMilli()
	return xslices.Map(all, func(a runtimeapi.StoredAlarm) change { return change{Sample: sampleOfAlarm(a, now), index: alarmIndex} })
}
