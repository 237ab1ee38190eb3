package publish

import (
	"encoding/json"
	"slices"

	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtt"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/queue"
)

const (
	rebirthMetric = "Node Control/Rebirth"
	// bdSeqAlias is below the IDs of all metrics.
	bdSeqAlias = 1
)

var errHostOffline = &mqtt.Error{Reason: v1alpha1.ReasonPrimaryHostOffline, Message: "the primary host application is offline"}

// sparkplug implements format for Sparkplug B 3.0. The Unit is the edge node, and each ControlModule is a device.
// A birth message (NBIRTH, DBIRTH) declares all metrics of the node or a device, and a death message (NDEATH, DDEATH) marks them stale.
type sparkplug struct {
	*sender
	namespace string
	target    target
	now       clock.PassiveClock
	// bdSeq numbers the connections, so that a consumer can match a death with its birth. nextBdSeq outlasts the connection.
	// seq numbers the messages since the birth.
	nextBdSeq  *uint8
	bdSeq, seq uint8

	// born is true after the first birth. rebirth is true while a consumer waits for another one.
	born, rebirth bool
	// hostOnline and hostTimestamp are from the last STATE message of the primary host application.
	hostOnline    bool
	hostTimestamp int64

	// types has the type of each metric in the last birth.
	types []dataType
	// dead has an element for each group. doubtful are the groups that got a Bad value since the last check.
	dead     []bool
	doubtful map[int]bool
}

func (f *sparkplug) topic(messageType string) string {
	return "spBv1.0/" + f.namespace + "/" + messageType + "/" + f.target.unit
}

func (f *sparkplug) deviceTopic(messageType string, group int) string {
	return f.topic(messageType) + "/" + f.view.groups[group].name
}

func (f *sparkplug) hostTopic() string { return "spBv1.0/STATE/" + f.target.primaryHost }

func (f *sparkplug) will() mqtt.Message {
	f.bdSeq = *f.nextBdSeq
	*f.nextBdSeq++
	return mqtt.Message{Topic: f.topic("NDEATH"), Payload: f.deathPayload(), QoS: 1}
}

func (f *sparkplug) deathPayload() []byte {
	now := f.now.Now().UnixMilli()
	return f.appendBdSeq(appendVarint(nil, payloadTimestamp, uint64(now)), 0, now)
}

func (f *sparkplug) appendBdSeq(b []byte, alias uint32, time int64) []byte {
	m := wireMetric{name: "bdSeq", alias: alias, dataType: typeInt64}
	return m.append(b, &queue.Sample{Time: time, Kind: reading.KindInt, Bits: uint64(f.bdSeq)})
}

func (f *sparkplug) start(s *sender) error {
	f.sender = s
	if err := s.conn.Subscribe(f.topic("NCMD")); err != nil || f.target.primaryHost == "" {
		return err
	}
	return s.conn.Subscribe(f.hostTopic())
}

// receive ignores all commands except Rebirth. They would bypass the permissions of the API server.
func (f *sparkplug) receive(m mqtt.Message) error {
	switch {
	case m.Topic == f.topic("NCMD") && !m.Retain:
		f.rebirth = f.rebirth || requestsRebirth(m.Payload)
	case m.Topic == f.hostTopic() && f.target.primaryHost != "":
		var state struct {
			Online    *bool `json:"online"`
			Timestamp int64 `json:"timestamp"`
		}
		valid := json.Unmarshal(m.Payload, &state) == nil && state.Online != nil
		// An older timestamp belongs to a previous session of the host.
		if !valid || state.Timestamp < f.hostTimestamp {
			return nil
		}
		f.hostOnline = *state.Online
		if f.hostOnline {
			// A newer timestamp means a new session of the host, which needs a birth. The offline message of its last session may never
			// come.
			f.rebirth = f.rebirth || state.Timestamp > f.hostTimestamp
			f.hostTimestamp = state.Timestamp
		} else if f.born {
			return errHostOffline
		}
	}
	return nil
}

func (f *sparkplug) demand() (ready, rebirth bool) {
	return f.hostOnline || f.target.primaryHost == "", f.rebirth
}

// finish appends the time and the next sequence number. The number wraps from 255 to 0.
func (f *sparkplug) finish(b []byte) []byte {
	b = appendVarint(b, payloadTimestamp, uint64(f.now.Now().UnixMilli()))
	b = appendVarint(b, payloadSeq, uint64(f.seq))
	f.seq++
	return b
}

func (f *sparkplug) birth() error {
	f.born = true
	f.rebirth = false
	f.seq = 0
	f.dead = make([]bool, len(f.view.groups))
	f.doubtful = map[int]bool{}
	f.types = make([]dataType, len(f.view.metrics))
	for index, m := range f.view.metrics {
		f.types[index] = m.declared
	}
	now := f.view.samples[stateIndex].Time
	rebirth := wireMetric{name: rebirthMetric, dataType: typeBoolean}
	payload := f.appendBdSeq(f.buffer, bdSeqAlias, now)
	payload = rebirth.append(payload, &queue.Sample{Time: now, Kind: reading.KindBool})
	payload = f.appendDefinitions(payload, unitGroup, now)
	if err := f.publish(mqtt.Message{Topic: f.topic("NBIRTH"), Payload: f.finish(payload)}); err != nil {
		return err
	}
	for group := unitGroup + 1; group < len(f.view.groups); group++ {
		if err := f.deviceBirth(group, now); err != nil {
			return err
		}
	}
	return nil
}

func (f *sparkplug) deviceBirth(group int, time int64) error {
	f.dead[group] = false
	f.doubtful[group] = true
	return f.publish(mqtt.Message{Topic: f.deviceTopic("DBIRTH", group), Payload: f.finish(f.appendDefinitions(f.buffer, group, time))})
}

// appendDefinitions appends all metrics of a group with their values at a time, and records their types.
func (f *sparkplug) appendDefinitions(b []byte, group int, time int64) []byte {
	for index := f.view.groups[group].first; index < f.view.groups[group].end; index++ {
		sample := f.view.samples[index]
		sample.Time = time
		f.types[index] = typeOf(&sample, f.types[index])
		m := wireMetric{
			name: f.view.metrics[index].name, alias: f.view.metrics[index].id, dataType: f.types[index],
			sourceTime: f.view.sourceTimes.at(index), withUnit: true,
		}
		b = m.append(b, &sample)
	}
	return b
}

func (f *sparkplug) data(group int, changes []change, historical bool) error {
	topic := f.topic("NDATA")
	if group != unitGroup {
		topic = f.deviceTopic("DDATA", group)
	}
	isLiveDeviceData := group != unitGroup && !historical
	if isLiveDeviceData && f.needsBirth(group, changes) {
		if err := f.deviceBirth(group, changes[len(changes)-1].Time); err != nil {
			return err
		}
		// Also send the changes as history, because the birth has only the last value of each metric, and one time for all.
		historical = true
	}
	add := func(b []byte, i int) []byte {
		c := &changes[i]
		if c.Status.Bad() {
			f.doubtful[group] = true
		}
		m := wireMetric{
			alias: f.view.metrics[c.index].id, dataType: typeOf(&c.Sample, f.types[c.index]),
			sourceTime: c.sourceTime, historical: historical, withQuality: c.newStatus,
		}
		return m.append(b, &c.Sample)
	}
	return f.publishAll(mqtt.Message{Topic: topic}, len(changes), "", add, f.finish)
}

// needsBirth reports whether changes do not fit the last birth of their device.
func (f *sparkplug) needsBirth(group int, changes []change) bool {
	for i := range changes {
		if c := &changes[i]; c.newUnit || typeOf(&c.Sample, f.types[c.index]) != f.types[c.index] {
			return true
		}
	}
	return f.dead[group]
}

// caughtUp sends DDEATH for each lost device. That waits until the backlog is sent, because no data may follow a device's death.
func (f *sparkplug) caughtUp() error {
	for group := range f.doubtful {
		delete(f.doubtful, group)
		if g := f.view.groups[group]; !isLost(f.view.samples[g.first:g.end]) {
			continue
		}
		f.dead[group] = true
		if err := f.publish(mqtt.Message{Topic: f.deviceTopic("DDEATH", group), Payload: f.finish(f.buffer)}); err != nil {
			return err
		}
	}
	return nil
}

// isLost reports whether a device does not answer, and no sample is usable.
func isLost(samples []queue.Sample) bool {
	return !slices.ContainsFunc(samples, func(s queue.Sample) bool { return !s.Status.Bad() }) &&
		slices.ContainsFunc(samples, func(s queue.Sample) bool { return s.Status == driver.StatusBadNoCommunication })
}

func (f *sparkplug) end() error {
	return f.publish(mqtt.Message{Topic: f.topic("NDEATH"), Payload: f.deathPayload()})
}
