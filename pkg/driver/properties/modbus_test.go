package properties

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
)

func modbusProtocol() protocol {
	start := func(framing modbus.Framing, serialBus bool) func(*run) peer {
		return func(r *run) peer { return startModbus(r, framing, serialBus) }
	}
	adjacent := func(a, b point) bool { return max(register(a), register(b))-min(register(a), register(b)) <= 1 }
	return protocol{
		name: "Modbus",
		links: []link{
			{name: "Modbus TCP", unitIndex: 6, joins: adjacent, start: start(modbus.FramingTCP, false)},
			{name: "Modbus gateway", unitIndex: 6, joins: adjacent, start: start(modbus.FramingTCP, true)},
			{name: "Modbus RTU", checksummed: true, joins: adjacent, start: start(modbus.FramingRTU, false)},
		},
		devices: modbusDevices(),
	}
}

// modbusBench gives a bench a server with unit 1, and an IOModule for that unit.
func modbusBench(b *bench, config modbus.Config) (*modbustest.Device, *modbustest.Unit, *module) {
	server := modbustest.New("127.0.0.1:0")
	b.server = server
	client := modbus.New(b.network.Dial, driver.NewConnectLimit(4))
	return server, server.Unit(1), b.addModule(func(hostPort string, declared []driver.Channel) (driver.Device, error) {
		config.Endpoint = "tcp://" + hostPort
		config.UnitID = 1
		config.Channels = declared
		return client.Open(config)
	})
}

func holdingTag(unit *modbustest.Unit, register uint16) tag {
	return tag{Point: uint16At(fmt.Sprint("holding:", register)), set: func(value uint16) { unit.SetHolding(register, value) }}
}

// register returns the holding register of a point. Most reads have one register, so their replies look the same.
func register(p point) uint16 {
	return [inputs + outputs]uint16{0, 100, 200, 300, 301, 500, 501}[p.index]
}

func startModbus(r *run, framing modbus.Framing, serialBus bool) peer {
	gateway := modbustest.New("127.0.0.1:0")
	if framing == modbus.FramingRTU {
		gateway.SpeakRTU()
	}
	if serialBus {
		gateway.Bus(10*time.Millisecond, 500*time.Millisecond)
		gateway.Absent(modbustest.RespondTargetFailed)
	}
	for device := range r.devices {
		unit := gateway.Unit(byte(device + 1)).Unresponsive(r.lasting == absentDevice && device == r.faulty.device)
		for _, p := range pointsOf(device) {
			unit.SetHolding(register(p), 0)
		}
		unit.Intercept(func(request []byte, execute func() []byte) []byte {
			return r.respondModbus(unit, device, request, execute)
		})
	}
	client := modbus.New(r.network.Dial, driver.NewConnectLimit(4))
	return peer{
		server:  gateway,
		address: func(p point) string { return fmt.Sprint("holding:", register(p)) },
		open: func(hostPort string, device int, declared []driver.Channel) (driver.Device, error) {
			config := modbus.Config{Endpoint: "tcp://" + hostPort, UnitID: byte(device + 1), Framing: framing, Channels: declared}
			if r.multipleWrites {
				config.Writes = address.WriteSettings{RegisterFunction: 16}
			}
			return client.Open(config)
		},
	}
}

func (r *run) respondModbus(unit *modbustest.Unit, device int, request []byte, execute func() []byte) []byte {
	const readRegisters = 3
	first := binary.BigEndian.Uint16(request[1:])
	if request[0] != readRegisters {
		reply := execute()
		for _, p := range pointsOf(device) {
			if reply != nil && register(p) == first {
				r.history.execute(p, unit.Holding(first))
			}
		}
		return reply
	}
	var asked []point
	for _, p := range pointsOf(device)[:inputs] {
		if register(p) >= first && register(p) < first+binary.BigEndian.Uint16(request[3:]) {
			unit.SetHolding(register(p), r.history.measure(p))
			asked = append(asked, p)
		}
	}
	reply := execute()
	switch r.failureOf(asked) {
	case noLastingFault:
		return reply
	case misshapenAddress:
		// The register has four bytes.
		return slices.Concat([]byte{readRegisters, reply[1] + 2, 0, 0}, reply[2:])
	default:
		return nil
	}
}
