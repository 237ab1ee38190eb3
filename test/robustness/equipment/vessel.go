package equipment

import (
	"math"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// The level of a vessel is its content in litres. Rates are in litres per second.
const (
	DoseRate   = 4
	drainRate  = 30
	floodLevel = 95
	// firstTotal is where a running total begins.
	firstTotal = 21000
	// stuckFlow is above the limit of safeWhen.
	stuckFlow = 2
	// spareLead is by how much the spare meter is ahead of the first reading of the meter.
	spareLead = 100
)

// SpareMeter is the point of a second meter in the pipe of a vessel. It is never cleared.
const SpareMeter = Spare

// Vessel describes a tank that keeps what it gets, until its drain is opened.
type Vessel struct {
	// Counter is empty if the level or the time ends a batch.
	Counter v1alpha1.CounterKind
	// Exact means that the PLC cuts the flow when the vessel has its dose.
	Exact bool
	// Time is that of a timed dose, or 0. The flow is then so small that the dose takes this time.
	Time time.Duration
	// Pulses is 0, or the pulses per litre of a Total that first wraps after WrapsAfter litres.
	Pulses, WrapsAfter float64
}

// Incidents of a vessel that happen once.
const (
	Flooded Incident = "the vessel is flooded"
	// MeterRestarts is MeterResets while nothing flows.
	MeterRestarts Incident = "the meter restarts with 0"
	// MeterReloads shows the last batch on a Batch counter, and the total from before the run on a Total counter.
	MeterReloads Incident = "the meter loads an old value"
)

// Incidents of a vessel that last. The flow sensor does not show ToppedUp and Flushed.
const (
	ToppedUp    Incident = "someone fills the vessel through the meter"
	Flushed     Incident = "someone flushes the meter past the vessel"
	DrainClogs  Incident = "the drain is clogged"
	LevelSticks Incident = "the level sensor sticks"
	MeterSticks Incident = "the meter sticks"
	FlowSticks  Incident = "the flow sensor shows a flow at rest"
)

func (v Vessel) firstReading() float64 {
	if v.Pulses > 0 {
		return (math.MaxInt16+1)/v.Pulses - v.WrapsAfter
	}
	return firstTotal * number(v.Counter == v1alpha1.CounterTotal)
}

// register returns what the meter shows for a number of litres. v may be nil.
func (v *Vessel) register(litres float64) float64 {
	if v == nil || v.Pulses == 0 {
		return litres
	}
	return float64(int16(int64(litres * v.Pulses)))
}

// Rate returns the flow into a vessel.
func (d Design) Rate() float64 {
	if d.Vessel.Time > 0 {
		return d.Dose / d.Vessel.Time.Seconds()
	}
	return DoseRate
}

// loadMeter keeps the fraction that the meter does not show, so that an exact count stays within one litre.
func (e *Equipment) loadMeter(value float64) { e.now.Meter = value + math.Mod(e.now.Meter, 1) }

func (e *Equipment) fillVessel() {
	s := &e.now
	inflow := e.design.Rate() * Scan.Seconds() * number(s.Flowing)
	if e.design.Vessel.Exact {
		// The sensors show whole litres. The fraction keeps rounding errors from hiding the last one.
		inflow = min(inflow, max(e.design.Dose+0.01-s.Level, 0))
	}
	inflow += DoseRate * Scan.Seconds() * number(e.lasting[ToppedUp])
	s.Dosed += inflow
	s.Meter += inflow + DoseRate*Scan.Seconds()*number(e.lasting[Flushed])
	s.Level += inflow
	s.Mixing = e.sensors.Value(Mixer) != 0
	s.Draining = e.plc.Value(Drain) != 0 && !e.plc.Halted()
	if s.Draining && !e.lasting[DrainClogs] {
		s.Level = max(s.Level-drainRate*Scan.Seconds(), 0)
	}
}
