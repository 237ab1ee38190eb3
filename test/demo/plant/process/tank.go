package process

const (
	capacity = 100 // l
	ambient  = 21.5
	// prefill is a level in l that leaves too little capacity for a batch.
	prefill = 70
	// thermostat is the temperature at which the heater switches itself off.
	thermostat = 60
	// fullFlow is the flow in l/min at full speed through the open valve.
	fullFlow = 360
)

// handwork is what a person does at the tank.
type handwork int

const (
	untouched handwork = iota
	overfilling
	draining
)

// Tank is a heated tank that a pump fills through a valve.
type Tank struct {
	// Level is in l. Dosed is what the pump has delivered since its meter was cleared.
	Level, Dosed float64
	// Flow is in l/min, Valve in percent open, and Temperature in °C.
	Flow, Valve, Temperature float64
	// Surges counts the scans that harm the pipe: the valve closes against the flow, or the pump runs against the closed valve.
	Surges int

	byHand handwork
}

type tankOutputs struct {
	pump, heater, drain, clearMeter bool
	// speed and valve are in percent.
	speed, valve float64
}

func (t *Tank) step(out tankOutputs) {
	if (out.valve < t.Valve && t.Flow >= 1) || (out.pump && t.Valve == 0) {
		t.Surges++
	}
	t.Valve = approach(t.Valve, min(out.valve, 100), 50)

	flow := 0.0
	if out.pump {
		flow = fullFlow * min(out.speed, 100) / 100
	}
	t.Flow = min(approach(t.Flow, flow, 240), fullFlow*t.Valve/100)
	delivered := t.Flow / 60 * scan.Seconds()
	t.Dosed += delivered
	if out.clearMeter {
		t.Dosed = 0
	}
	t.Level = min(t.Level+delivered, capacity)

	switch {
	case t.byHand == overfilling:
		t.Level = approach(t.Level, capacity, 20)
	case t.byHand == draining || out.drain:
		t.Level = approach(t.Level, 0, 30)
	}
	if t.Level == 0 || t.Level == capacity {
		t.byHand = untouched
	}

	if out.heater && t.Level > 0 {
		t.Temperature = approach(t.Temperature, thermostat, 1)
	} else {
		t.Temperature = approach(t.Temperature, ambient, 0.2)
	}
}
