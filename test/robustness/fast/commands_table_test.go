package fast

// ordinaryEquipment is a table of equipment, each declared correctly and with its usual mistakes.
//
// A declaration is a list of tags and sequences. A tag is "CONTROLMODULE/TAG KIND [STOPPEDBY]", with a kind of tagKinds. A step is a tag,
// with a value unless that is 1. restart is start, unless it is declared. The word "sensor" adds safeWhen, which shows only the motor.
var ordinaryEquipment = map[string]declaredEquipment{
	"buttons": {
		declaration: "m/start button; m/stop button; sensor; start: m/start; stop: m/stop",
		wiring:      latch("motor", "m/start", "m/stop"),
		mistakes: []mistake{
			{"stop: m/stop", "stop:", "m/start is a Command, so stop must send its stop"},
			{"stop: m/stop", "stop: m/stop=0", "stop must send its stop"},
			{"stop: m/stop", "stop: m/stop; abort: m/start=0", "abort must send its stop"},
			{"stop: m/stop", "stop: m/start", "use a stop button"},
			{"m/stop button", "m/stop button m/start", "move its stoppedBy"},
			{"sensor; ", "", "Add a condition that shows the stop"},
			{"m/start button; m/stop button; sensor; start: m/start; stop: m/stop", "m/start output; start: m/start m/start=0",
				`For a start button, set "role: Command`},
			{"m/start button; m/stop button; sensor; start: m/start; stop: m/stop", "m/start trigger; start: m/start",
				`For a start button, set "role: Command`},
		},
	},
	"buttons, and an acknowledgement": {
		declaration: "m/start button; m/stop button; m/ack trigger; sensor; start: m/ack m/start; stop: m/stop",
		wiring:      latch("motor", "m/start", "m/stop"),
		mistakes: []mistake{
			{"stop: m/stop", "stop: m/ack", "m/start is a Command, so stop must send its stop"},
			{"m/stop button; m/ack trigger; sensor; start: m/ack m/start; stop: m/stop",
				"m/ack button; sensor; start: m/ack m/start; stop: m/start", "use a stop button"},
			{"m/ack trigger", "m/ack button", "Give start its stop"},
		},
	},
	"buttons, and a start that first stops": {
		declaration: "m/start button m/stop; m/stop button; sensor; start: m/stop m/start; stop: m/stop",
		wiring:      latch("motor", "m/start", "m/stop"),
		mistakes: []mistake{
			{"button m/stop", "button", "name it in the stoppedBy of the start Command"},
			{"button m/stop", "button m/halt", "must be a Command, a Trigger or an Output"},
			{"button m/stop; m/stop button; sensor; start: m/stop m/start; stop: m/stop",
				"button m/start; sensor; start: m/start; stop: m/start", "use a stop button"},
		},
	},
	"run bit with a fault reset": {
		declaration: "m/run output; m/reset trigger; start: m/reset m/run",
		wiring:      follow("motor", "m/run"),
		mistakes:    []mistake{{"m/reset trigger", "m/reset button", `set "role: Trigger"`}},
	},
	"run bit with a strobe": {
		declaration: "m/run output; m/apply trigger; sensor; start: m/run m/apply; stop: m/run=0 m/apply",
		wiring: func(p *plcState, tag string, value uint16) {
			if tag == "m/apply" && value == 1 {
				p.on["motor"] = p.values["m/run"] == 1
			}
		},
		mistakes: []mistake{{"m/apply trigger", "m/apply button", `set "role: Trigger"`}},
	},
	"enable bit and start button": {
		declaration: "m/enable output; m/start button m/enable; sensor; start: m/enable m/start",
		wiring: func(p *plcState, _ string, _ uint16) {
			p.on["motor"] = p.values["m/enable"] == 1 && (p.on["motor"] || p.values["m/start"] == 1)
		},
		mistakes: []mistake{
			{"button m/enable", "button", "If the stop is an Output"},
			{"sensor", "sensor; restart: m/enable", "start sends Command m/start"},
		},
	},
	"control word": {
		declaration: "m/word word; sensor; start: m/word=6 m/word=7 m/word=15; stop: m/word=7 m/word=0; abort: m/word=2",
		wiring:      func(p *plcState, _ string, value uint16) { p.on["motor"] = value == 15 },
		mistakes:    []mistake{{"abort: m/word=2", "abort: m/word=6 m/word=7 m/word=15", "use a stop button"}},
	},
	"pulsed word": {
		declaration: "m/word button m/word; sensor; start: m/word=2 m/word=1; stop: m/word=2",
		wiring:      codes("m/word", map[uint16]bool{1: true, 2: false}),
		mistakes:    []mistake{{"button m/word", "button", "name it in the stoppedBy of the start Command"}},
	},
	"code and execute": {
		declaration: "m/code word; m/execute button; sensor; start: m/code=1 m/execute; stop: m/code=2 m/execute",
		wiring: func(p *plcState, tag string, value uint16) {
			if tag == "m/execute" && value == 1 {
				p.on["motor"] = p.values["m/code"] == 1
			}
		},
		mistakes: []mistake{
			{"stop: m/code=2 ", "stop: ", "start writes the same value"},
			{"m/code=2", "m/code=1", "start writes the same value"},
		},
	},
	"PackML": {
		declaration: "m/command word; sensor; " +
			"start: m/command=2; hold: m/command=4; restart: m/command=5; stop: m/command=3; abort: m/command=8",
		wiring:   codes("m/command", map[uint16]bool{2: true, 5: true, 3: false, 4: false, 8: false}),
		mistakes: []mistake{{"hold: m/command=4", "hold: m/command=5", "restart writes the same value"}},
	},
	"PackML with buttons": {
		declaration: "m/start button m/hold,m/stop; m/unhold button m/hold,m/stop; m/hold button; m/stop button; sensor; " +
			"start: m/start; hold: m/hold; restart: m/unhold; stop: m/stop",
		wiring:   all(latch("motor", "m/start", "m/stop"), latch("motor", "m/unhold", "m/hold")),
		mistakes: []mistake{{"m/unhold button m/hold,m/stop", "m/unhold button", "Give unhold its stop"}},
	},
	"forward and reverse": {
		declaration: "m/forward button m/stop; m/reverse button m/stop; m/stop button; sensor; start: m/forward; stop: m/stop",
		wiring:      all(latch("motor", "m/forward", "m/stop"), latch("motor", "m/reverse", "m/stop")),
		mistakes:    []mistake{{"m/reverse button m/stop", "m/reverse button", "Give reverse its stop"}},
	},
	"two motors": {
		declaration: "m/start button; m/stop button; fan/start button; fan/stop button; sensor; " +
			"start: m/start fan/start; stop: m/stop fan/stop",
		wiring: all(latch("motor", "m/start", "m/stop"), latch("fan", "fan/start", "fan/stop")),
		runs:   "fan motor",
		mistakes: []mistake{
			{"stop: m/stop fan/stop", "stop: m/stop", "fan/start is a Command, so stop must send its stop"},
			{"sensor", "sensor; abort: m/stop", "fan/start is a Command, so abort must send its stop"},
			{"sensor", "sensor; hold: fan/stop", "m/start is a Command, so hold must send its stop"},
			{"sensor", "sensor; restart: m/start", "start sends Command fan/start"},
		},
	},
	"two motors with one stop": {
		declaration: "m/start button line/stop; fan/start button line/stop; line/stop button; sensor; " +
			"start: m/start fan/start; stop: line/stop",
		wiring:   all(latch("motor", "m/start", "line/stop"), latch("fan", "fan/start", "line/stop")),
		runs:     "fan motor",
		mistakes: []mistake{{"fan/start button line/stop", "fan/start button", "name it in the tag's stoppedBy"}},
	},
	"two motors in one ControlModule": {
		declaration: "m/start1 button m/stop1; m/stop1 button; m/start2 button m/stop2; m/stop2 button; sensor; " +
			"start: m/start1 m/start2; stop: m/stop1 m/stop2",
		wiring: all(latch("motor", "m/start1", "m/stop1"), latch("fan", "m/start2", "m/stop2")),
		runs:   "fan motor",
		mistakes: []mistake{
			{"m/start2 button m/stop2", "m/start2 button", "Give start2 its stop"},
			{"stop: m/stop1 m/stop2", "stop: m/stop1", "add a step that writes m/stop2"},
			{"sensor", "sensor; restart: m/stop1 m/start1", "start sends Command m/start2"},
			{"sensor", "sensor; restart: m/start1", "start sends Command m/start2"},
		},
	},
	"two run bits in one ControlModule": {
		declaration: "m/one word; m/two word; sensor; start: m/one m/two; stop: m/one=0 m/two=0",
		wiring:      all(follow("motor", "m/one"), follow("fan", "m/two")),
		runs:        "fan motor",
		mistakes: []mistake{
			{" m/two=0", "", "m/two is a Command, so stop must send its stop"},
			{"sensor", "sensor; abort: m/one=0", "m/two is a Command, so abort must send its stop"},
			{"sensor", "sensor; restart: m/one", "start sends Command m/two"},
		},
	},
	"gate that start and stop close": {
		declaration: "m/run output; gate/close trigger; start: gate/close m/run; stop: m/run=0 gate/close",
		wiring:      follow("motor", "m/run"),
		mistakes:    []mistake{{"gate/close trigger; ", "gate/close button; sensor; ", `set "role: Trigger"`}},
	},
	"gate that start opens": {
		declaration: "gate/open button gate/close; gate/close trigger; sensor; start: gate/open; stop: gate/close",
		wiring:      latch("motor", "gate/open", "gate/close"),
		mistakes:    []mistake{{"button gate/close", "button", "name it in the tag's stoppedBy"}},
	},
	"sampler": {
		declaration: "m/pump output; sampler/take trigger; start: m/pump sampler/take; restart: m/pump",
		wiring:      follow("motor", "m/pump"),
		mistakes:    []mistake{{"sampler/take trigger", "sampler/take button", `set "role: Trigger"`}},
	},
	"horn before the start": {
		declaration: "m/horn output; m/run output; start: m/horn m/horn=0 m/run; restart: m/run",
		wiring:      all(follow("horn", "m/horn"), follow("motor", "m/run")),
		mistakes:    []mistake{{" m/horn=0", "", "start leaves Output m/horn on"}},
	},
	"heater with cooling": {
		declaration: "m/cooling output; m/heater output; start: m/cooling m/heater",
		wiring:      all(follow("motor", "m/cooling"), follow("heater", "m/heater")),
		runs:        "heater motor",
		mistakes:    []mistake{{"start:", "restart: m/heater; start:", "start leaves Output m/cooling on"}},
	},
}

// latch wires equipment to a start and a stop button.
func latch(equipment, start, stop string) wiring {
	return func(p *plcState, tag string, value uint16) {
		if value == 1 && (tag == start || tag == stop) {
			p.on[equipment] = tag == start
		}
	}
}

// follow wires equipment to a run bit.
func follow(equipment, bit string) wiring {
	return func(p *plcState, _ string, _ uint16) { p.on[equipment] = p.values[bit] == 1 }
}

// codes wires the motor to a command word. Other values do nothing.
func codes(word string, runs map[uint16]bool) wiring {
	return func(p *plcState, _ string, _ uint16) {
		if on, known := runs[p.values[word]]; known {
			p.on["motor"] = on
		}
	}
}

func all(wirings ...wiring) wiring {
	return func(p *plcState, tag string, value uint16) {
		for _, wired := range wirings {
			wired(p, tag, value)
		}
	}
}
