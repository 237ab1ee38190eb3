package mqtttest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/eclipse/paho.golang/packets"
	"google.golang.org/protobuf/encoding/protowire"
)

// Value is a value that a consumer has got.
type Value struct {
	// Tag is CONTROLMODULE/TAG, or the name of a metric of the Unit. The events of alarms have the name Alarm in both formats.
	Tag string
	// Value is nil, a bool, a string or a number: int64, uint64, float32 or float64 in Sparkplug, and json.Number in JSON.
	Value any
	// Quality is Good, Uncertain or Bad.
	Quality, Unit string
	// Time and SourceTime are in milliseconds since 1970. SourceTime is 0 if the value has none.
	Time, SourceTime int64
	Historical       bool
}

// Consumer decodes the messages of one Unit. It fails the test if they break a rule of their format.
type Consumer struct {
	t       testing.TB
	receive func(Value)

	mu sync.Mutex
	// kinds has the message types of Sparkplug, or the topics of JSON without the Unit.
	kinds []string
	state string

	online     bool
	seq, bdSeq uint64
	aliases    map[uint64]metric
	devices    map[string]bool
}

// NewConsumer returns a consumer that passes each value to receive.
func NewConsumer(t testing.TB, receive func(Value)) *Consumer {
	return &Consumer{t: t, receive: receive}
}

// TakeKinds returns the kinds of the messages since the last call, such as "NBIRTH", "DDATA/pump" or "values/pump".
func (c *Consumer) TakeKinds() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	kinds := c.kinds
	c.kinds = nil
	return kinds
}

// State returns the retained state of the format JSON.
func (c *Consumer) State() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state
}

// Receive handles a message.
func (c *Consumer) Receive(p *packets.Publish) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch levels := append(strings.Split(p.Topic, "/"), ""); levels[0] {
	case "spBv1.0":
		c.kinds = append(c.kinds, path.Join(levels[2], levels[4]))
		c.expect(!p.Retain && (p.QoS == 0 || levels[2] == "NDEATH"), "%s has a wrong QoS or is retained", p.Topic)
		c.sparkplug(levels[2], levels[4], p.Payload)
	default:
		c.kinds = append(c.kinds, path.Join(levels[3], levels[4]))
		c.expect(p.QoS == 1 && p.Retain == (levels[3] == "state"), "%s has a wrong QoS or retain flag", p.Topic)
		c.json(levels[3], levels[4], p.Payload)
	}
}

func (c *Consumer) expect(ok bool, format string, args ...any) {
	if !ok {
		c.t.Errorf(format, args...)
	}
}

func (c *Consumer) json(kind, controlModule string, payload []byte) {
	var message struct {
		Values []Value
		Alarms []json.RawMessage
	}
	decoder := json.NewDecoder(bytes.NewReader(payload))
	decoder.UseNumber()
	if err := decoder.Decode(&message); err != nil {
		c.t.Errorf("%s: %v", payload, err)
	}
	if kind == "state" {
		c.state = string(payload)
	}
	for _, event := range message.Alarms {
		c.receive(Value{Tag: "Alarm", Value: string(event), Quality: "Good", Historical: controlModule == "history"})
	}
	for _, v := range message.Values {
		v.Tag = path.Join(controlModule, v.Tag)
		v.Historical = kind == "history"
		c.receive(v)
	}
}

type metric struct {
	Value
	device          string
	alias, dataType uint64
}

func (c *Consumer) sparkplug(kind, device string, payload []byte) {
	var metrics []metric
	var seq *uint64
	c.fields(payload, func(number protowire.Number, integer uint64, content []byte) {
		switch number {
		case 2:
			metrics = append(metrics, c.metric(content))
		case 3:
			seq = &integer
		}
	})
	bdSeq := func() uint64 {
		i := slices.IndexFunc(metrics, func(m metric) bool { return m.Tag == "bdSeq" })
		return uint64(metrics[i].Value.Value.(int64))
	}
	switch kind {
	case "NDEATH":
		c.expect(seq == nil, "NDEATH has a seq")
		c.online = c.online && bdSeq() != c.bdSeq
		c.receive(Value{Tag: "NDEATH", Value: int64(bdSeq())})
		return
	case "NBIRTH":
		c.online = true
		c.bdSeq = bdSeq()
		c.seq = 0
		c.aliases = map[uint64]metric{}
		c.devices = map[string]bool{"": true}
	case "DBIRTH":
		c.devices[device] = true
	}
	c.expect(c.online && c.devices[device], "%s of %q without a birth", kind, device)
	c.expect(seq != nil && *seq == c.seq, "%s does not have seq %d", kind, c.seq)
	c.seq = (c.seq + 1) % 256
	c.devices[device] = kind != "DDEATH"
	for _, m := range metrics {
		if strings.HasSuffix(kind, "BIRTH") {
			c.define(device, m)
		} else {
			c.update(device, m)
		}
	}
}

func (c *Consumer) define(device string, m metric) {
	m.Tag = path.Join(device, m.Tag)
	m.device = device
	previous, exists := c.aliases[m.alias]
	c.expect(!exists || previous.Tag == m.Tag, "%s has the alias of %s", m.Tag, previous.Tag)
	c.expect((m.alias == 0) == (m.Tag == "Node Control/Rebirth"), "%s has alias %d", m.Tag, m.alias)
	c.aliases[m.alias] = m
	c.receive(m.Value)
}

func (c *Consumer) update(device string, m metric) {
	defined, exists := c.aliases[m.alias]
	otherType := defined.dataType != m.dataType && !m.Historical
	if !exists || m.Tag != "" || defined.device != device || otherType {
		c.t.Errorf("%+v does not fit its birth %+v", m, defined)
	}
	m.Tag = defined.Tag
	m.Unit = defined.Unit
	c.receive(m.Value)
}

func (c *Consumer) metric(data []byte) metric {
	m := metric{Value: Value{Quality: "Good"}}
	c.fields(data, func(number protowire.Number, integer uint64, content []byte) {
		switch number {
		case 1:
			m.Tag = string(content)
		case 2:
			m.alias = integer
		case 3:
			m.Time = int64(integer)
		case 4:
			m.dataType = integer
		case 5:
			m.Historical = integer != 0
		case 9:
			c.properties(content, &m.Value)
		case 11:
			m.Value.Value = int64(integer)
			if m.dataType == 8 {
				m.Value.Value = integer
			}
		case 12:
			m.Value.Value = math.Float32frombits(uint32(integer))
		case 13:
			m.Value.Value = math.Float64frombits(integer)
		case 14:
			m.Value.Value = integer != 0
		case 15:
			m.Value.Value = string(content)
		}
	})
	c.expect(m.Time != 0 && m.dataType != 0, "a metric has no time or no type")
	return m
}

func (c *Consumer) properties(data []byte, v *Value) {
	c.fields(data, func(number protowire.Number, _ uint64, value []byte) {
		if number != 2 {
			return
		}
		c.fields(value, func(number protowire.Number, integer uint64, content []byte) {
			switch number {
			case 3:
				v.Quality = map[uint64]string{0: "Bad", 192: "Good", 500: "Uncertain"}[integer]
			case 4:
				v.SourceTime = int64(integer)
			case 8:
				v.Unit = string(content)
			}
		})
	})
}

// fields calls visit for each field of a protobuf message.
func (c *Consumer) fields(data []byte, visit func(number protowire.Number, integer uint64, content []byte)) {
	for len(data) > 0 {
		number, wireType, size := protowire.ConsumeField(data)
		if size < 0 {
			c.t.Errorf("invalid protobuf: %x", data)
			return
		}
		var integer uint64
		var content []byte
		switch value := data[protowire.SizeTag(number):size]; wireType {
		case protowire.VarintType:
			integer, _ = protowire.ConsumeVarint(value)
		case protowire.Fixed32Type:
			short, _ := protowire.ConsumeFixed32(value)
			integer = uint64(short)
		case protowire.Fixed64Type:
			integer, _ = protowire.ConsumeFixed64(value)
		default:
			content, _ = protowire.ConsumeBytes(value)
		}
		visit(number, integer, content)
		data = data[size:]
	}
}

// Command returns the payload of an NCMD or DCMD that sets a metric to a bool.
func Command(name string, value bool) []byte {
	m := protowire.AppendString(protowire.AppendTag(nil, 1, protowire.BytesType), name)
	m = protowire.AppendVarint(protowire.AppendTag(m, 14, protowire.VarintType), protowire.EncodeBool(value))
	return protowire.AppendBytes(protowire.AppendTag(nil, 2, protowire.BytesType), m)
}

// History keeps the values of a consumer. The zero value is ready to use.
type History struct {
	mu     sync.Mutex
	values map[string][]Value
}

// Add adds a value.
func (h *History) Add(v Value) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.values == nil {
		h.values = map[string][]Value{}
	}
	h.values[v.Tag] = append(h.values[v.Tag], v)
}

// Of returns the values of a tag in the order of their arrival.
func (h *History) Of(tag string) []Value {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.values[tag])
}

// Current returns the last value of a tag that is not historical, as "VALUE QUALITY" with its unit, or "".
func (h *History) Current(tag string) string {
	for _, v := range slices.Backward(h.Of(tag)) {
		if !v.Historical {
			return strings.TrimSpace(fmt.Sprintf("%v %s %s", v.Value, v.Quality, v.Unit))
		}
	}
	return ""
}
