package publish

import (
	"encoding/json"
	"strconv"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtt"
)

// telemetry implements format for brokers that allow only one topic, and disconnect a client that uses any other. So it has no MQTT will
// and no retained state, and ControlModule names are in the payload. The JSON has the form that ThingsBoard expects:
//
//	[{"ts":1767225600000,"values":{"pump/speed":1480,"pump/current/quality":"Bad"}}]
type telemetry struct {
	plainJSON
	topic string
}

func (f *telemetry) will() mqtt.Message { return mqtt.Message{} }

// birth sends the current values as changes, with newStatus so that each includes its quality. It skips the metric Alarm, which has only
// events. The session sends all alarms directly afterwards, so their period of repetition (listedAt) restarts.
func (f *telemetry) birth() error {
	f.listedAt = f.clock.Now()
	for group, g := range f.view.groups {
		var all []change
		for index := g.first; index < g.end; index++ {
			if index != alarmIndex {
				sourceTime := f.view.sourceTimes.at(index)
				all = append(all, change{Sample: f.view.samples[index], sourceTime: sourceTime, index: int32(index), newStatus: true})
			}
		}
		if err := f.data(group, all, asLive); err != nil {
			return err
		}
	}
	return nil
}

func (f *telemetry) data(group int, changes []change, historical bool) error {
	prefix := ""
	if group != unitGroup {
		prefix = f.view.groups[group].name + "/"
	}
	// Successive changes with the same time share one object. A new time closes the previous object.
	add := func(b []byte, i int) []byte {
		// publishAll may split the changes into several messages, so i does not show whether this change is the first of its message.
		first := len(b) == len("[")
		c := &changes[i]
		if !first && c.Time == changes[i-1].Time {
			return f.appendMembers(append(b, ','), prefix, c, historical)
		}
		if !first {
			b = append(b, "}},"...)
		}
		b = strconv.AppendInt(append(b, `{"ts":`...), c.Time, 10)
		return f.appendMembers(append(b, `,"values":{`...), prefix, c, historical)
	}
	return f.publishAll(mqtt.Message{Topic: f.topic, QoS: 1}, len(changes), "[", add, func(b []byte) []byte { return append(b, "}}]"...) })
}

// appendMembers appends at least one member of "values". A missing value is left out, because not all platforms accept null.
func (f *telemetry) appendMembers(b []byte, prefix string, c *change, historical bool) []byte {
	member := func(name string) { b = append(appendJSONString(b, name), ':') }
	if isAlarm(*c) {
		// Give each alarm its own name, because platforms keep only one value for each name and time.
		var event alarmEvent
		_ = json.Unmarshal([]byte(c.Text), &event) // The text is from sampleOfAlarm.
		member("Alarm/" + event.Name)
		return append(b, c.Text...)
	}
	name := prefix + f.view.metrics[c.index].name
	if !c.Null() {
		member(name)
		b = append(appendJSONValue(b, &c.Sample), ',')
	}
	if c.sourceTime != 0 {
		member(name + "/sourceTime")
		b = append(strconv.AppendInt(b, c.sourceTime, 10), ',')
	}
	// Leave out the quality only if it is Good, and the consumer already knows that.
	isGood := !c.Null() && c.Status.Good()
	consumerKnowsQuality := !c.newStatus && !historical
	if !isGood || !consumerKnowsQuality {
		member(name + "/quality")
		b = append(appendJSONString(b, qualityName(c.Status)), ',')
	}
	// Drop the last comma.
	return b[:len(b)-1]
}

func (f *telemetry) caughtUp() error { return f.data(unitGroup, f.takeDueAlarms(), asLive) }
