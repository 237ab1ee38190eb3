package reading

import (
	"hash/maphash"
	"slices"
	"sync"

	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// Point describes how the value of one tag or channel is read from a device, and converted to engineering units.
type Point struct {
	Channel driver.Channel
	Scaling driver.Scaling
	// NoValue are raw values that mean "no value". Texts are the texts for numbers.
	NoValue []string
	Texts   map[string]string
	// Exponent is the channel with the power of ten of the value. Its address is empty if there is none.
	Exponent        driver.Channel
	ExponentNoValue []string
	// Whole is set if the value is some bits of a larger channel, and that channel has raw values that mean "no value", such as 0xFFFF.
	// The bits are then meaningless too. Otherwise its address is empty.
	Whole        driver.Channel
	WholeNoValue []string
}

// missingPart is a marker in Sample.Value. Batch.Read stores it for a point whose Whole has no value, and Convert reports it as Bad.
type missingPart struct{}

// PointOf returns the point of a resolved tag or channel.
func PointOf(r *plantconfig.Resolved) Point {
	p := Point{Channel: protocol.DriverChannel(&r.Channel), Scaling: plantconfig.ScalingOf(r.Scaling), NoValue: r.NoValue, Texts: r.Texts}
	if r.Exponent != nil {
		p.Exponent = protocol.DriverChannel(r.Exponent)
		p.ExponentNoValue = r.Exponent.NoValue
	}
	if r.Whole != nil {
		p.Whole = protocol.DriverChannel(r.Whole)
		p.WholeNoValue = r.Whole.NoValue
	}
	return p
}

// HasRelated reports whether the value also depends on an Exponent or a Whole.
func (p *Point) HasRelated() bool { return p.Exponent.Address != "" || p.Whole.Address != "" }

// Convert returns the value of a sample and its status. Without a usable value, it returns the zero value, and a message with the reason.
func (p *Point) Convert(s driver.Sample) (value Value, status driver.StatusCode, message string) {
	status = s.Status
	if s.Err != nil {
		message = driver.CauseOf(s.Err)
		if status.Good() {
			status = driver.StatusOf(s.Err)
		}
	}
	switch {
	case status.Bad():
		// A value with a Bad status must not be used.
		return Value{}, status, message
	case s.Value == nil && status.Good():
		return Value{}, driver.StatusBadNoCommunication, "the device returned no value"
	case s.Value == nil:
		return Value{}, status, message
	case s.Value == missingPart{} || driver.IsNoValue(s.Value, p.NoValue):
		return Value{}, driver.StatusBadNoData, "the device has no value"
	}
	value, invalid := ValueOf(s.Value, p.Scaling)
	if invalid != nil {
		return Value{}, invalid.Status, invalid.Message
	}
	return value, status, message
}

// TextFor returns the text for a value, or "".
func (p *Point) TextFor(value string) string {
	switch value {
	case "false":
		value = "0"
	case "true":
		value = "1"
	}
	return p.Texts[value]
}

// Batch has points that are read together.
type Batch struct {
	// Channels are the channels to read: those of the points, and each Exponent and Whole once.
	Channels []driver.Channel
	points   []*Point
	related  []related
}

// related has the indices in Channels of a point's Exponent and Whole, or noRelated.
type related struct{ exponent, whole int32 }

// noRelated means that a point has no such channel. Index 0 is free for this, because Channels begins with the points' own channels.
const noRelated = 0

// Batches is a cache. Lists of points that are read alike share one Batch, which saves memory and lets drivers reuse their preparation.
type Batches struct {
	mu sync.Mutex
	// known has the batches by the hash of their channels.
	known map[uint64][]Batch
	hash  maphash.Hash
}

// Of returns the batch of some points.
func (b *Batches) Of(points []*Point) Batch {
	if len(points) == 0 {
		return Batch{}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.hash.Reset()
	for _, p := range points {
		maphash.WriteComparable(&b.hash, p.Channel)
	}
	key := b.hash.Sum64()
	for _, batch := range b.known[key] {
		if slices.EqualFunc(batch.points, points, readAlike) {
			return batch
		}
	}
	if b.known == nil {
		b.known = map[uint64][]Batch{}
	}
	batch := NewBatch(points)
	b.known[key] = append(b.known[key], batch)
	return batch
}

// readAlike reports whether two points are equal in all that a Batch uses.
func readAlike(a, b *Point) bool {
	if a == b {
		return true
	}
	sameExponent := a.Exponent == b.Exponent && slices.Equal(a.ExponentNoValue, b.ExponentNoValue)
	sameWhole := a.Whole == b.Whole && slices.Equal(a.WholeNoValue, b.WholeNoValue)
	if !sameExponent || !sameWhole {
		return false
	}
	return a.Channel == b.Channel && slices.Equal(a.NoValue, b.NoValue)
}

// NewBatch returns the batch of some points.
func NewBatch(points []*Point) Batch {
	b := Batch{points: points, Channels: make([]driver.Channel, len(points)), related: make([]related, len(points))}
	for i, p := range points {
		b.Channels[i] = p.Channel
	}
	index := map[driver.Channel]int32{}
	// add appends a related channel, unless another point has already added it, and returns its index.
	add := func(channel driver.Channel) int32 {
		if channel.Address == "" {
			return noRelated
		}
		if _, added := index[channel]; !added {
			index[channel] = int32(len(b.Channels))
			b.Channels = append(b.Channels, channel)
		}
		return index[channel]
	}
	for i, p := range points {
		b.related[i] = related{add(p.Exponent), add(p.Whole)}
	}
	return b
}
