package publish

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtt"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/queue"
)

// A value is repeated at the first check at which it is older than repeatAge. So a new subscriber has all values within a minute.
const (
	repeatAge   = 50 * time.Second
	repeatCheck = 5 * time.Second
)

// plainJSON implements format for JSON on the topics state, values, history and alarms. All messages have QoS 1.
// It builds its payloads by appending, because a Unit can publish 100,000 values a second.
//
// A connection begins with a birth, which sends the current values of all tags. Changes follow, in one message for each group: the tags of
// a ControlModule, or the Unit's own values (unitGroup). The broker retains only the topic state. So values and alarms are repeated
// regularly for subscribers that join later.
type plainJSON struct {
	*sender
	// prefix is fieldplane/NAMESPACE/UNIT.
	prefix string
	// checkedAt is the last search for values to repeat.
	checkedAt time.Time
	// listedAt is when all alarms were sent.
	listedAt time.Time
	// ending caches the JSON for the quality and the time of the sample endingOf. The values of one read share it.
	ending   []byte
	endingOf queue.Sample
}

func (f *plainJSON) stateMessage(payload []byte) mqtt.Message {
	return mqtt.Message{Topic: f.prefix + "/state", Payload: payload, QoS: 1, Retain: true}
}

func (f *plainJSON) will() mqtt.Message { return f.stateMessage([]byte(`{"online":false}`)) }

func (f *plainJSON) receive(mqtt.Message) error { return nil }

func (f *plainJSON) start(s *sender) error {
	f.sender = s
	return nil
}

// poll reports that data can always be sent, because JSON consumers announce nothing and request nothing. The session calls poll before
// each batch, so it is also the place to repeat unchanged values. That begins after the birth, which sets the view's layout.
func (f *plainJSON) poll() (ready, rebirth bool) {
	if f.view.layout != nil && f.clock.Since(f.checkedAt) >= repeatCheck {
		f.checkedAt = f.clock.Now()
		f.recorder.repeat(repeatAge)
	}
	return true, false
}

func (f *plainJSON) birth() error {
	if err := f.publishState(); err != nil {
		return err
	}
	f.listedAt = f.clock.Now()
	for index, g := range f.view.groups {
		if index == unitGroup {
			// Leave out Alarm, the last metric of this group, because alarms have their own topic. g is a copy.
			g.end = alarmIndex
		}
		err := f.publishValues("/values", index, g.end-g.first, func(b []byte, i int) []byte {
			return f.appendValue(b, f.view.metrics[g.first+i].name, &f.view.samples[g.first+i], f.view.sourceTimes.at(g.first+i))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (f *plainJSON) data(group int, changes []change, historical bool) error {
	if group != unitGroup {
		return f.publishChanges(group, changes, historical)
	}
	// The Unit's own changes go to up to three topics: its alarms, its other values, and its current state.
	if err := f.publishAlarms(changes, historical); err != nil {
		return err
	}
	others := slices.DeleteFunc(changes, isAlarm)
	if len(others) == 0 {
		return nil
	}
	if err := f.publishChanges(unitGroup, others, historical); err != nil {
		return err
	}
	if historical {
		return nil
	}
	return f.publishState()
}

func (f *plainJSON) publishChanges(group int, changes []change, historical bool) error {
	level := "/values"
	if historical {
		level = "/history"
	}
	return f.publishValues(level, group, len(changes), func(b []byte, i int) []byte {
		return f.appendValue(b, f.view.metrics[changes[i].index].name, &changes[i].Sample, changes[i].sourceTime)
	})
}

func (f *plainJSON) caughtUp() error { return f.publishAlarms(f.takeDueAlarms(), asLive) }

// takeDueAlarms returns all alarms if it is time to repeat them for new subscribers, and then restarts that time.
func (f *plainJSON) takeDueAlarms() []change {
	if f.clock.Since(f.listedAt) < repeatAge {
		return nil
	}
	f.listedAt = f.clock.Now()
	return f.recorder.allAlarms()
}

func (f *plainJSON) end() error { return nil }

func (f *plainJSON) publishValues(level string, group, count int, add func(b []byte, i int) []byte) error {
	topic := f.prefix + level
	if group != unitGroup {
		topic += "/" + f.view.groups[group].name
	}
	return f.publishAll(mqtt.Message{Topic: topic, QoS: 1}, count, `{"values":[`, add, finishList)
}

// publishAlarms publishes those changes that are events of alarms.
func (f *plainJSON) publishAlarms(changes []change, historical bool) error {
	topic := f.prefix + "/alarms"
	if historical {
		topic += "/history"
	}
	var events []string
	for _, c := range changes {
		if isAlarm(c) {
			events = append(events, c.Text)
		}
	}
	add := func(b []byte, i int) []byte { return append(append(b, events[i]...), ',') }
	return f.publishAll(mqtt.Message{Topic: topic, QoS: 1}, len(events), `{"alarms":[`, add, finishList)
}

func isAlarm(c change) bool { return c.index == alarmIndex }

// finishList replaces the comma after the last element of a list by the brackets that close the list and its object.
func finishList(b []byte) []byte { return append(b[:len(b)-1], "]}"...) }

func (f *plainJSON) publishState() error {
	samples := f.view.samples[:alarmIndex]
	b := append(f.buffer, `{"online":true,"state":`...)
	b = appendJSONString(b, samples[stateIndex].Text)
	b = appendJSONString(append(b, `,"mode":`...), samples[modeIndex].Text)
	b = append(b, `,"heldByRuntime":`...)
	b = strconv.AppendBool(b, samples[heldLocallyIndex].Bits != 0)
	b = append(b, `,"safeState":`...)
	b = appendJSONString(b, samples[safeStateIndex].Text)
	b = strconv.AppendBool(append(b, `,"stopFailed":`...), samples[stopFailedIndex].Bits != 0)
	if cause := samples[causeIndex].Text; cause != "" {
		b = appendJSONString(append(b, `,"hold":{"cause":`...), cause)
		b = appendJSONString(append(b, `,"object":`...), samples[causeObjectIndex].Text)
		b = appendJSONString(append(b, `,"message":`...), samples[causeMessageIndex].Text)
		b = append(b, '}')
	}
	if run := samples[runIndex].Text; run != "" {
		b = appendJSONString(append(b, `,"runID":`...), run)
	}
	if batch := samples[batchIndex].Text; batch != "" {
		b = appendJSONString(append(b, `,"batchID":`...), batch)
	}
	if parameters := samples[parametersIndex].Text; parameters != "" {
		b = append(append(b, `,"parameters":`...), parameters...)
	}
	b = append(b, `,"alarmCount":`...)
	b = strconv.AppendUint(b, samples[alarmCountIndex].Bits, 10)
	newest := slices.MaxFunc(samples, func(a, b queue.Sample) int { return cmp.Compare(a.Time, b.Time) })
	b = appendJSONEnd(b, samples[stateIndex].Status, newest.Time)
	return f.publish(f.stateMessage(b))
}

// parametersAsJSON returns an object such as {"size":40}, or "" without parameters.
func parametersAsJSON(parameters []v1alpha1.ParameterValue) string {
	if len(parameters) == 0 {
		return ""
	}
	b := []byte{'{'}
	for _, parameter := range parameters {
		b = append(appendJSONString(b, parameter.Name), ':')
		b = append(appendDouble(b, parameter.Value), ',')
	}
	return string(b[:len(b)-1]) + "}"
}

// appendValue appends an object and a comma. The source time 0 is left out.
func (f *plainJSON) appendValue(b []byte, name string, s *queue.Sample, sourceTime int64) []byte {
	b = append(b, `{"tag":`...)
	b = appendJSONString(b, name)
	b = appendJSONValue(append(b, `,"value":`...), s)
	if s.Unit != "" {
		b = append(b, `,"unit":`...)
		b = appendJSONString(b, s.Unit)
	}
	if sourceTime != 0 {
		b = append(b, `,"sourceTime":`...)
		b = strconv.AppendInt(b, sourceTime, 10)
	}
	sameEnding := s.Time == f.endingOf.Time && s.Status == f.endingOf.Status
	if f.ending == nil || !sameEnding {
		f.endingOf = *s
		f.ending = append(appendJSONEnd(f.ending[:0], s.Status, s.Time), ',')
	}
	return append(b, f.ending...)
}
