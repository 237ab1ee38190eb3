package devices

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// WriteQuirk is what a device does with the writes of a point.
type WriteQuirk int

// Quirks for writes.
const (
	// TakeWrites stores the value and confirms it.
	TakeWrites WriteQuirk = iota
	// IgnoreWrites neither stores the value nor replies.
	IgnoreWrites
	// DiscardWrites confirms the value and does not store it.
	DiscardWrites
	// ShortReply stores the value and sends an incomplete reply.
	ShortReply
	// RefuseWrites replies with an error.
	RefuseWrites
	// ClampWrites confirms the value, and stores at least Minimum. A bool becomes true.
	ClampWrites
)

// Minimum is the lowest number that a point with ClampWrites stores.
const Minimum = 20

func (h WriteQuirk) String() string {
	return [...]string{"taken", "ignored", "discarded", "taken with a short reply", "refused", "clamped"}[h]
}

// Stores reports whether a write with this quirk changes the point.
func (h WriteQuirk) Stores() bool { return h == TakeWrites || h == ShortReply || h == ClampWrites }

// A point of Options.FallsBack behaves like the limit of an inverter.
const (
	FallbackTime  = 15 * time.Second
	FallbackValue = 2000
)

// WatchdogTime returns the timeout of Options.Watchdogs for a fault time, as in docs/howto/keep-a-plant-running.md.
func WatchdogTime(faultTime time.Duration) time.Duration {
	return max(faultTime+5*time.Second, 10*time.Second)
}

// ReadQuirk is what a device does with the reads of a point.
type ReadQuirk int

// Quirks for reads. If a request includes several points, IgnoreReads applies to all of them. Over Modbus, FailReads does too.
// Over S7, FailReads applies to all points of an item, such as the bits of a byte.
const (
	// ServeReads returns the value.
	ServeReads ReadQuirk = iota
	// FailReads reports a failure of the device: Modbus exception 4, Bad_DeviceFailure, CIP status 0x10 or S7 code 1.
	FailReads
	// IgnoreReads does not reply.
	IgnoreReads
	// ReportNoValue returns NoValue, as an input without a sensor does.
	ReportNoValue
)

// NoValue is what an int16 with ReportNoValue shows.
const NoValue = -32768

func (h ReadQuirk) String() string {
	return [...]string{"answered", "failed", "ignored", "without a value"}[h]
}

// Kind is the kind of an Entry.
type Kind int

// Kinds of entries.
const (
	// Write is a client's request to write a point.
	Write Kind = iota
	// LocalChange is a change by the device itself.
	LocalChange
	// Misdirected is a write that reached the node of another machine. See ReorderNamespaces.
	Misdirected
)

// Entry is an entry in the record of a device.
type Entry struct {
	At    time.Time
	Kind  Kind
	Point int
	// Requested is the value that the client sent, and Fate is what the device did with it.
	Requested float64
	Fate      WriteQuirk
	// Value is the value of the point afterwards.
	Value float64
	// Product is the product that was installed. See Replace.
	Product int
}

func (e Entry) String() string {
	switch e.Kind {
	case LocalChange:
		return fmt.Sprintf("point %d becomes %v at the device", e.Point, e.Value)
	case Misdirected:
		return fmt.Sprintf("write of %v to point %d reaches another machine", e.Requested, e.Point)
	default:
		return fmt.Sprintf("write of %v to point %d is %v; the value is %v", e.Requested, e.Point, e.Fate, e.Value)
	}
}

type point struct {
	value   float64
	onWrite WriteQuirk
	onRead  ReadQuirk
	// fallback is nil until a point that falls back is written.
	fallback *time.Timer
	// Reads show the stale value until staleUntil.
	stale      float64
	staleUntil time.Time
	// countsSince is zero unless the point counts up by itself.
	countsSince time.Time
	// spike is what the next read shows, or nil.
	spike *float64
}

// Value returns the value of a point. A bool is 0 or 1.
func (d *Device) Value(point int) float64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.points[point].value
}

// Show changes an input without an entry in the record.
func (d *Device) Show(point int, value float64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.store(point, value)
}

// Take returns the value of a command register and clears it, without an entry in the record.
func (d *Device) Take(point int) float64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	value := d.points[point].value
	d.store(point, 0)
	return value
}

// Set changes a value at the device. It must fit the type of the point; a float32 may be NaN or infinite.
func (d *Device) Set(point int, value float64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.store(point, value)
	d.log(Entry{Kind: LocalChange, Point: point})
}

// OnWrite sets what the device does with the writes of a point.
func (d *Device) OnWrite(point int, quirk WriteQuirk) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.points[point].onWrite = quirk
}

// OnRead sets what the device does with the reads of a point.
func (d *Device) OnRead(point int, quirk ReadQuirk) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.points[point].onRead = quirk
}

// OnAllReads calls OnRead for all points. The device still passes the check of an IOModule without channels.
func (d *Device) OnAllReads(quirk ReadQuirk) {
	for point := range d.options.Points {
		d.OnRead(point, quirk)
	}
}

// DelayReadback makes reads show the previous value for a time after each write that changes a point.
func (d *Device) DelayReadback(delay time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.readbackDelay = delay
}

// countPeriod lets an int16 count for more than two hours.
const countPeriod = 250 * time.Millisecond

// CountUp makes the reads of a point show a number that rises with time, like a heartbeat or a meter.
func (d *Device) CountUp(point int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.points[point].countsSince = time.Now()
}

// Spike makes only the next read of a point show a value.
func (d *Device) Spike(point int, value float64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.points[point].spike = &value
}

func (p *point) shown() float64 {
	if spike := p.spike; spike != nil {
		p.spike = nil
		return *spike
	}
	if !p.countsSince.IsZero() {
		return float64(time.Since(p.countsSince) / countPeriod)
	}
	if time.Now().Before(p.staleUntil) {
		return p.stale
	}
	return p.value
}

func (d *Device) read(point int) (float64, ReadQuirk) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch p := &d.points[point]; {
	case p.onRead != ReportNoValue:
		return p.shown(), p.onRead
	case d.options.BreaksHigh:
		return math.MaxInt16, ServeReads
	default:
		return NoValue, ServeReads
	}
}

// write executes and records a client's write. The result determines the reply.
func (d *Device) write(point int, value float64) WriteQuirk {
	d.mu.Lock()
	defer d.mu.Unlock()
	p := &d.points[point]
	if value != p.value {
		p.stale = p.value
		p.staleUntil = time.Now().Add(d.readbackDelay)
	}
	fate := p.onWrite
	switch fate {
	case TakeWrites, ShortReply:
		d.store(point, value)
	case ClampWrites:
		d.store(point, max(value, Minimum))
	}
	if fate.Stores() && slices.Contains(d.options.FallsBack, point) {
		d.delayFallback(point)
	}
	d.log(Entry{Kind: Write, Point: point, Requested: value, Fate: fate})
	return fate
}

// delayFallback starts the time of a point again. The caller holds the lock.
func (d *Device) delayFallback(point int) {
	p := &d.points[point]
	if p.fallback != nil {
		p.fallback.Stop()
	}
	p.fallback = time.AfterFunc(FallbackTime, func() { d.Set(point, FallbackValue) })
}

// store sets a value. The caller holds the lock.
func (d *Device) store(point int, value float64) {
	d.points[point].value = number(d.typed(point, value))
}

// log completes an entry and adds it to the record. The caller holds the lock.
func (d *Device) log(entry Entry) {
	entry.At = time.Now()
	entry.Value = d.points[entry.Point].value
	entry.Product = d.identity.product
	d.record = append(d.record, entry)
}

// typed converts a number to the Go type of a point.
func (d *Device) typed(point int, value float64) any {
	switch d.options.Points[point] {
	case v1alpha1.DataTypeBool:
		return value != 0
	case v1alpha1.DataTypeFloat32:
		return float32(value)
	default:
		return int16(value)
	}
}

// number is the inverse of typed.
func number(value any) float64 {
	switch v := value.(type) {
	case float32:
		return float64(v)
	case int16:
		return float64(v)
	case bool:
		if v {
			return 1
		}
	}
	return 0
}
