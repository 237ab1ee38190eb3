package process

import "fmt"

// ovenThermostat is the temperature in °C that the oven keeps while its heater is on.
const ovenThermostat = 180

// Oven is the equipment of the tutorial. No Unit of the demo uses it. It has no protection, so it also heats while its door is open.
type Oven struct {
	// Temperature is in °C.
	Temperature float64
	DoorOpen    bool
}

func (o *Oven) step(heating bool) {
	target := ambient
	if heating {
		target = ovenThermostat
	}
	o.Temperature = approach(o.Temperature, target, 2)
}

func (o *Oven) display(heating bool) string {
	heater := "off"
	if heating {
		heater = "on"
	}
	door := "closed"
	if o.DoorOpen {
		door = "open"
	}
	return fmt.Sprintf("heater:       %s\ndoor:         %s\ntemperature:  %.1f °C", heater, door, o.Temperature)
}
