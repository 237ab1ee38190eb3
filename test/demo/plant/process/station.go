package process

import (
	"math"

	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
)

// Levels of the well, in m.
const (
	normalLevel = 3
	dryLevel    = 0.2
)

// Station is the equipment of artifacts/station: two pumps that draw from one well. No Unit of the demo uses it.
type Station struct {
	Pumps [2]Pump
	// Level is in m. The inflow keeps it up, unless the well runs dry.
	Level float64
	dry   bool
}

// Pump is a pump with a drive. It has no protection against running dry.
type Pump struct {
	// Flow is in m³/h.
	Flow     float64
	tripped  bool
	watchdog watchdog
}

func (p *Process) scanStation() {
	station := &p.state.Station
	target := normalLevel * p.wave(0.05, 120)
	if station.dry {
		target = dryLevel
	}
	station.Level = approach(station.Level, target, 1)
	p.devices.Well.SetInput(0, uint16(math.Round(100*station.Level)), uint16(p.heartbeat()))
	for i, drive := range p.devices.StationPumps {
		station.Pumps[i].scan(drive)
		drive.SetInput(1, uint16(p.heartbeat()))
	}
}

func (p *Pump) scan(drive *modbustest.Unit) {
	const fullFlow = 50
	if p.watchdog.expired(watchdogOf(drive), WatchdogTime) {
		drive.SetCoil(0, false)
	}
	var target float64
	if drive.Coil(0) && !p.tripped {
		target = fullFlow * float64(drive.Holding(0)) / 100
	}
	p.Flow = approach(p.Flow, target, 25)
	drive.SetInput(0, tenths(p.Flow)).SetDiscrete(0, p.tripped)
}
