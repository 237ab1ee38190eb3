package equipment

import "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"

// The level of a vessel is its content in litres. Rates are in litres per second.
const (
	DoseRate   = 4
	drainRate  = 30
	floodLevel = 95
	// firstTotal is where a running total begins.
	firstTotal = 21000
	// stuckFlow is above the limit of safeWhen.
	stuckFlow = 2
)

// Vessel describes a tank that keeps what it gets, until its drain is opened.
type Vessel struct {
	// Counter is empty if the level ends a batch.
	Counter v1alpha1.CounterKind
	// Exact means that the PLC cuts the flow when the vessel has its dose.
	Exact bool
}

// Incidents of a vessel. All except Flooded last.
const (
	Flooded     Incident = "the vessel is flooded"
	DrainClogs  Incident = "the drain is clogged"
	LevelSticks Incident = "the level sensor sticks"
	MeterSticks Incident = "the meter sticks"
	FlowSticks  Incident = "the flow sensor shows a flow at rest"
)

func (v Vessel) firstReading() float64 {
	return firstTotal * number(v.Counter == v1alpha1.CounterTotal)
}

func (e *Equipment) fillVessel() {
	s := &e.now
	inflow := DoseRate * Scan.Seconds() * number(s.Flowing)
	if e.design.Vessel.Exact {
		// The sensors show whole litres. The fraction keeps rounding errors from hiding the last one.
		inflow = min(inflow, max(e.design.Dose+0.01-s.Level, 0))
	}
	s.Dosed += inflow
	s.Meter += inflow
	s.Level += inflow
	s.Mixing = e.sensors.Value(Mixer) != 0
	s.Draining = e.plc.Value(Drain) != 0 && !e.plc.Halted()
	if s.Draining && !e.lasting[DrainClogs] {
		s.Level = max(s.Level-drainRate*Scan.Seconds(), 0)
	}
}
