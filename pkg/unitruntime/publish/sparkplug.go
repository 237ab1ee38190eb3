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
	// bdSeqAlias is the alias of the metric bdSeq. An alias is a number that replaces a metric's name in messages. Other aliases are > 1.
	bdSeqAlias = 1
	// noAlias leaves the alias out of a message.
	noAlias = 0
)

var errHostOffline = &mqtt.Error{Reason: v1alpha1.ReasonPrimaryHostOffline, Message: "the primary host application is offline"}

// sparkplug implements format for Sparkplug B 3.0. The Unit is the edge node, and each ControlModule is a device.
// A birth message (NBIRTH, DBIRTH) declares all metrics of the node or a device, and a death message (NDEATH, DDEATH) marks them stale.
//
// The metrics are divided into groups: unitGroup has those of the node, and each further group is one device. A connection sends:
//
//	NBIRTH, each DBIRTH   at the start, and whenever consumers need all values again (a rebirth)
//	NDATA, DDATA          for changes
//	DDEATH                when a device no longer responds; its next change causes a new DBIRTH
//	NDEATH                at the end; if the connection breaks, the broker sends it as the MQTT will
//
// The primary host application is the main consumer, such as a SCADA system. If the Unit names one, data is sent only while it is online.
type sparkplug struct {
	*sender
	namespace string
	target    target
	// now is the same clock as sender.clock. The will needs it before start has set sender.
	now clock.PassiveClock
	// nextBdSeq points to the Publisher's counter of connections.
	nextBdSeq *uint8
	// bdSeq is the number of this connection, with which a consumer matches an NDEATH to its NBIRTH. seq numbers the messages since the
	// NBIRTH.
	bdSeq, seq uint8

	// born is true after the first birth. rebirth is true while a consumer waits for another one.
	born, rebirth bool
	// hostOnline is what the primary host application has last announced on its STATE topic.
	hostOnline bool
	// hostTimestamp is from the host's last "online" message, and identifies the host's session.
	hostTimestamp int64

	// types has the type of each metric in the last birth.
	types []dataType
	// dead is true for a group from its DDEATH until its next DBIRTH.
	dead []bool
	// mayBeLost has the groups that have sent a birth or a Bad value since the last call of caughtUp, which examines only these groups.
	mayBeLost map[int]bool
}

func (f *sparkplug) topic(messageType string) string {
	return "spBv1.0/" + f.namespace + "/" + messageType + "/" + f.target.unit
}

func (f *sparkplug) deviceTopic(messageType string, group int) string {
	return f.topic(messageType) + "/" + f.view.groups[group].name
}

func (f *sparkplug) hostTopic() string { return "spBv1.0/STATE/" + f.target.primaryHost }

// will returns the NDEATH. It also gives the connection its bdSeq, because it is called once before each CONNECT.
func (f *sparkplug) will() mqtt.Message {
	f.bdSeq = *f.nextBdSeq
	*f.nextBdSeq++
	return mqtt.Message{Topic: f.topic("NDEATH"), Payload: f.deathPayload(), QoS: 1}
}

func (f *sparkplug) deathPayload() []byte {
	now := f.now.Now().UnixMilli()
	return f.appendBdSeq(appendVarint(nil, payloadTimestamp, uint64(now)), noAlias, now)
}

func (f *sparkplug) appendBdSeq(b []byte, alias uint32, time int64) []byte {
	m := wireMetric{name: "bdSeq", alias: alias, dataType: typeInt64}
	return m.append(b, &queue.Sample{Time: time, Kind: reading.KindInt, Bits: uint64(f.bdSeq)})
}

func (f *sparkplug) start(s *sender) error {
	f.sender = s
	if err := s.conn.Subscribe(f.topic("NCMD")); err != nil {
		return err
	}
	if f.target.primaryHost == "" {
		return nil
	}
	return s.conn.Subscribe(f.hostTopic())
}

// receive handles commands to the node (NCMD), and the state of the primary host. It ignores all commands except Rebirth, because they
// would bypass the permissions of the API server. It also ignores a retained command, which is an old one that the broker has stored.
func (f *sparkplug) receive(m mqtt.Message) error {
	switch {
	case m.Topic == f.topic("NCMD") && !m.Retain:
		f.rebirth = f.rebirth || requestsRebirth(m.Payload)
	case m.Topic == f.hostTopic() && f.target.primaryHost != "":
		return f.receiveHostState(m.Payload)
	}
	return nil
}

// receiveHostState handles a message in which the primary host announces that it is online or offline.
func (f *sparkplug) receiveHostState(payload []byte) error {
	var state struct {
		Online    *bool `json:"online"`
		Timestamp int64 `json:"timestamp"`
	}
	valid := json.Unmarshal(payload, &state) == nil && state.Online != nil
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
		// The host has gone offline after the birth. End the connection: the next one waits for the host, and begins with a birth.
		return errHostOffline
	}
	return nil
}

func (f *sparkplug) poll() (ready, rebirth bool) {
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
	f.mayBeLost = map[int]bool{}
	f.types = make([]dataType, len(f.view.metrics))
	for index, m := range f.view.metrics {
		f.types[index] = m.declared
	}
	// The view was just filled, and all its samples have the time of that snapshot.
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
	f.mayBeLost[group] = true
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
			f.mayBeLost[group] = true
		}
		m := wireMetric{
			alias: f.view.metrics[c.index].id, dataType: typeOf(&c.Sample, f.types[c.index]),
			sourceTime: c.sourceTime, historical: historical, withQuality: c.newStatus,
		}
		return m.append(b, &c.Sample)
	}
	return f.publishAll(mqtt.Message{Topic: topic}, len(changes), "" /* begin */, add, f.finish)
}

// needsBirth reports whether a device needs a new DBIRTH before its changes are sent. That is the case after a DDEATH, and if a change has
// another engineering unit or data type than the last DBIRTH has declared.
func (f *sparkplug) needsBirth(group int, changes []change) bool {
	for i := range changes {
		if c := &changes[i]; c.newUnit || typeOf(&c.Sample, f.types[c.index]) != f.types[c.index] {
			return true
		}
	}
	return f.dead[group]
}

// caughtUp sends DDEATH for each device that no longer responds. The session calls it only when all historical changes are sent, because no
// data may follow a device's death.
func (f *sparkplug) caughtUp() error {
	for group := range f.mayBeLost {
		delete(f.mayBeLost, group)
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

// isLost reports whether all samples of a device are Bad, and at least one of them because the device does not respond.
func isLost(samples []queue.Sample) bool {
	anyUsable := slices.ContainsFunc(samples, func(s queue.Sample) bool { return !s.Status.Bad() })
	return !anyUsable && slices.ContainsFunc(samples, func(s queue.Sample) bool { return s.Status == driver.StatusBadNoCommunication })
}

func (f *sparkplug) end() error {
	return f.publish(mqtt.Message{Topic: f.topic("NDEATH"), Payload: f.deathPayload()})
}
