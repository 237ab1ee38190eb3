package equipment

import "time"

// skid has the state of a skid that is not in the points of its PLC.
type skid struct {
	valve, pump, heater, drain bool
	// sealed is true from Button until StopButton.
	sealed bool
	// coasting is how long the flow still continues.
	coasting time.Duration
}

func (e *Equipment) scanSkid(runs bool) {
	s := &e.now
	k := &e.skid
	on := func(point int) bool { return e.plc.Value(point) != 0 }
	switch {
	case runs:
		k.sealed = (k.sealed || on(Button)) && !on(StopButton)
		// This watchdog does not latch: the pump starts again with its next value.
		starved := e.starvedFor(cutTime)
		s.Starved = k.sealed && starved
		k.pump = (k.sealed || on(Pump)) && !starved
		k.heater = on(Heater) && !starved
		k.valve = on(Valve)
		k.drain = on(Drain)
		e.plc.Show(State, number(k.pump))
	case !e.design.KeepsOutputs:
		*k = skid{sealed: k.sealed}
	}
	k.coasting -= Scan
	if k.pump {
		k.coasting = e.design.StoppingTime
	}
	s.Driven = k.pump
	s.Heating = k.heater
	s.Flowing = k.coasting > 0 && k.valve && !e.lasting[Dry]
	held := !on(Pump) && !on(Heater) && !on(Valve) && !on(Drain) && e.plc.Value(Speed) == Speed
	s.Safe = held && !k.pump && !k.heater && !k.valve
}
