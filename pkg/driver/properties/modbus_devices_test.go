package properties

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
)

// ignoredRequest is a part of the message of a tag whose request has no response.
const ignoredRequest = "device doctor"

func modbusDevices() []breakingDevice {
	return slices.Concat(modbusRegisterDevices(), modbusValueDevices(), modbusLinkDevices(), modbusGateways(), modbusWriteDevices())
}

// modbusRegisterDevices break the assumptions about which reads a device accepts.
func modbusRegisterDevices() []breakingDevice {
	return []breakingDevice{
		{name: "missing register", build: func(b *bench) {
			_, unit, m := modbusBench(b, modbus.Config{})
			m.tags = []tag{holdingTag(unit, 10), holdingTag(unit, 12), {Point: uint16At("holding:11"), affected: "illegal data address"}}
		}},
		{name: "register that comes back", build: func(b *bench) {
			_, unit, m := modbusBench(b, modbus.Config{})
			m.tags = holdingTags(unit, 10, 11, 12)
			m.tags[1].affected = "illegal data address"
			missing := b.faultSwitch()
			onRegisterReads(unit, func(first, count uint16, reply []byte) []byte {
				if missing.Load() && first <= 11 && first+count > 11 {
					return []byte{0x83, 2}
				}
				return reply
			})
		}},
		{name: "block that skips a missing register", build: func(b *bench) {
			_, unit, m := modbusBench(b, modbus.Config{})
			m.tags = holdingTags(unit.SetHolding(11, 0), 10, 12, 13)
			onRegisterReads(unit, func(first, count uint16, reply []byte) []byte {
				if first == 10 && count > 1 {
					return slices.Concat(reply[:4], reply[6:], []byte{0, 0})
				}
				return reply
			})
		}},
		{name: "device that hangs after a wrong address", build: func(b *bench) {
			_, unit, m := modbusBench(b, modbus.Config{})
			m.tags = holdingTags(unit, 10, 12, 20)
			onRegisterReads(unit, func(_, _ uint16, reply []byte) []byte {
				if reply != nil && reply[0] == 0x83 {
					unit.Unresponsive(true)
				}
				return reply
			})
		}},
		{name: "ignored first channel", build: func(b *bench) {
			_, unit, m := modbusBench(b, modbus.Config{})
			m.tags = holdingTags(unit, 10, 20, 30)
			m.tags[0].affected = ignoredRequest
			onRegisterReads(unit, func(first, _ uint16, reply []byte) []byte {
				if first == 10 {
					return nil
				}
				return reply
			})
		}},
		{name: "ignored search for SunSpec models", build: func(b *bench) {
			_, unit, m := modbusBench(b, modbus.Config{})
			m.tags = []tag{holdingTag(unit, 10), {Point: uint16At("sunspec:103:14")}, {Point: uint16At("sunspec:1-2:2")}}
			expectBad(m.tags[1:], ignoredRequest)
			onRegisterReads(unit, func(first, _ uint16, reply []byte) []byte {
				if first != 10 {
					return nil
				}
				return reply
			})
		}},
		{name: "refused long reads", build: func(b *bench) {
			_, unit, m := modbusBench(b, modbus.Config{})
			m.tags = holdingTags(unit.AtMost(2, false), 10, 11, 12, 13, 14)
		}},
		{name: "ignored long reads", setting: "maxReadRegisters", build: func(b *bench) {
			_, unit, m := modbusBench(b, ifConfigured(b, modbus.Config{MaxReadRegisters: 2}))
			m.tags = holdingTags(unit.AtMost(2, true), 1, 10, 11, 12)
			expectBad(m.tags[1:], ignoredRequest)
		}},
		{name: "busy device", build: func(b *bench) {
			_, unit, m := modbusBench(b, modbus.Config{})
			m.tags = holdingTags(unit, 10)
			m.warning = "DeviceBusy"
			expectBad(m.tags, "busy")
			b.change = func() { unit.Fail(6) }
			b.repair = func() { unit.Fail(0) }
		}},
	}
}

// modbusValueDevices break the assumptions about the data of a reply.
func modbusValueDevices() []breakingDevice {
	return []breakingDevice{
		{name: "zero fill", setting: "maxReadRegisters", build: func(b *bench) {
			_, unit, m := modbusBench(b, ifConfigured(b, modbus.Config{MaxReadRegisters: 1}))
			m.tags = holdingTags(unit, 10, 11)
			m.tags[1].misread = true
			onRegisterReads(unit, func(_, _ uint16, reply []byte) []byte {
				clear(reply[4:])
				return reply
			})
		}},
		{name: "32 bits at each address", setting: "maxReadRegisters", build: func(b *bench) {
			_, unit, m := modbusBench(b, ifConfigured(b, modbus.Config{MaxReadRegisters: 1}))
			m.tags = holdingTags(unit.SetHolding(12, 0), 10, 11)
			m.tags[0].Channel.DataType = driver.Uint32
			m.tags[1].Channel.DataType = driver.Uint32
			m.tags[1].misread = true
			onRegisterReads(unit, func(_, count uint16, reply []byte) []byte {
				wide := slices.Clone(reply[:2])
				for value := range slices.Chunk(reply[2:], 2) {
					wide = append(wide, 0, 0, value[0], value[1])
				}
				return wide[:2+2*count]
			})
		}},
		{name: "Enron registers", build: func(b *bench) {
			_, unit, m := modbusBench(b, modbus.Config{})
			m.tags = holdingTags(unit, 10, 7001)
			m.tags[1].affected = "4 bytes instead of 2"
			onRegisterReads(unit, func(first, _ uint16, reply []byte) []byte {
				if first == 7001 {
					return []byte{3, 4, 0, 0, reply[2], reply[3]}
				}
				return reply
			})
		}},
		{name: "low word first", setting: "wordOrder", build: func(b *bench) {
			_, unit, m := modbusBench(b, ifConfigured(b, modbus.Config{WordOrder: modbus.CDAB}))
			m.tags = holdingTags(unit.SetHolding(11, 0), 10)
			m.tags[0].Channel.DataType = driver.Uint32
			m.tags[0].misread = true
		}},
		{name: "bits that start at 0", setting: "readBitsFromZero", build: func(b *bench) {
			_, unit, m := modbusBench(b, ifConfigured(b, modbus.Config{ReadBitsFromZero: true}))
			unit.SetCoil(0, make([]bool, 10)...).IgnoreBitAddresses()
			m.tags = []tag{{
				Point:   uint16At("coil:9"),
				set:     func(value uint16) { unit.SetCoil(9, value%8 > 3) },
				text:    func(value uint16) string { return fmt.Sprint(value%8 > 3) },
				misread: true,
			}}
			m.tags[0].Channel.DataType = driver.Bool
		}},
		{name: "text in ISO 8859-1", build: func(b *bench) {
			_, unit, m := modbusBench(b, modbus.Config{})
			m.tags = []tag{{
				Point: uint16At("holding:10"),
				set:   func(value uint16) { unit.SetHolding(10, 'G'<<8|'r', 'ö'<<8|'ß', 'e'<<8|('0'+value%10)) },
				text:  func(value uint16) string { return fmt.Sprint("Größe", value%10) },
			}}
			m.tags[0].Channel.DataType = driver.String
			m.tags[0].Channel.Count = 3
		}},
	}
}

// modbusLinkDevices break the assumptions about connections and frames.
func modbusLinkDevices() []breakingDevice {
	malformed := func(how modbustest.Malformation, fault string) func(*bench) {
		return func(b *bench) {
			server, unit, m := modbusBench(b, modbus.Config{})
			m.tags = holdingTags(unit, 10, 20)
			m.fault = fault
			b.change = func() { server.Malform(how) }
			b.repair = func() { server.Malform(modbustest.WellFormed) }
		}
	}
	return []breakingDevice{
		{name: "padded replies", build: malformed(modbustest.Padded, "")},
		{name: "wrong transaction ID", build: malformed(modbustest.WrongTransaction, "Timeout")},
		{name: "wrong unit ID", build: malformed(modbustest.WrongUnit, "ProtocolError")},
		{name: "wrong function", build: malformed(modbustest.WrongFunction, "ProtocolError")},
		// The reply states the length of the request (node-red-contrib-modbus#146).
		{name: "copied length", build: func(b *bench) {
			server, unit, m := modbusBench(b, modbus.Config{})
			server.Malform(modbustest.CopiedLength)
			m.tags = append(holdingTags(unit, 0, 1, 2, 10), tag{Point: uint16At("holding:20"), affected: "illegal data address"})
		}},
		{name: "exception with a wrong length", build: func(b *bench) {
			server, unit, m := modbusBench(b, modbus.Config{})
			server.Malform(modbustest.UncountedException)
			m.tags = []tag{holdingTag(unit, 10), {Point: uint16At("holding:11"), affected: "illegal data address"}}
		}},
		{name: "other framing", setting: "framing", build: func(b *bench) {
			config := modbus.Config{Framing: modbus.FramingRTU}
			if b.configured {
				config.Framing = modbus.FramingTCP
			}
			_, unit, m := modbusBench(b, config)
			m.tags = holdingTags(unit, 10)
			m.fault = "ConnectionLost"
		}},
		{name: "serial server with banner and echo", build: func(b *bench) {
			server, unit, m := modbusBench(b, modbus.Config{Framing: modbus.FramingRTU})
			server.SpeakRTU()
			b.habits = habits{banner: []byte("www.example.com"), heartbeat: []byte{0}, echo: true}
			m.tags = []tag{holdingTag(unit, 10), outputTag(unit, 20)}
		}},
		{name: "slow start of a connection", setting: "connectDelay", build: func(b *bench) {
			server, unit, m := modbusBench(b, ifConfigured(b, modbus.Config{ConnectDelay: 20 * time.Second}))
			server.WarmUp(15 * time.Second)
			m.tags = holdingTags(unit, 10)
			m.fault = "Timeout"
		}},
		{name: "device that needs a pause", setting: "requestDelay", build: func(b *bench) {
			server, unit, m := modbusBench(b, ifConfigured(b, modbus.Config{RequestDelay: 100 * time.Millisecond}))
			server.NeedPause(100*time.Millisecond, true)
			m.tags = holdingTags(unit, 10)
			if b.configured {
				// One repetition is enough for a check and one read. Further requests need the setting.
				m.tags = holdingTags(unit, 10, 20, 30)
			}
		}},
		{name: "single connection", build: func(b *bench) {
			server, modules := gatewayBench(b, modbus.Config{}, 3)
			server.MaxClients(1)
			modules[0].tags = append(modules[0].tags, outputTag(server.Unit(1), 20))
		}},
	}
}

// modbusGateways break the assumptions about the units behind a gateway.
func modbusGateways() []breakingDevice {
	missingUnit := func(framing modbus.Framing, units int, wait time.Duration) func(*bench) {
		return func(b *bench) {
			server, modules := gatewayBench(b, modbus.Config{Framing: framing}, units)
			server.Absent(modbustest.RespondTargetFailed)
			server.Bus(10*time.Millisecond, wait)
			modules[0].fault = "UnitNotResponding"
			b.change = func() { server.Unit(1).Unresponsive(true) }
			b.repair = func() { server.Unit(1).Unresponsive(false) }
		}
	}
	slowUnit := func(framing modbus.Framing) func(*bench) {
		return func(b *bench) {
			config := ifConfigured(b, modbus.Config{Timeout: 2 * time.Second})
			config.Framing = framing
			server, modules := gatewayBench(b, config, 1)
			modules[0].fault = "Timeout"
			b.change = func() { server.Delay(1200 * time.Millisecond) }
			b.repair = func() { server.Delay(0) }
		}
	}
	return []breakingDevice{
		{name: "unit that is switched off", build: func(b *bench) {
			server, modules := gatewayBench(b, modbus.Config{}, 2)
			modules[0].fault = "Timeout"
			b.change = func() { server.Unit(1).Unresponsive(true) }
			b.repair = func() { server.Unit(1).Unresponsive(false) }
		}},
		{name: "gateway with exception 11", build: missingUnit(modbus.FramingTCP, 2, 500*time.Millisecond)},
		{name: "late exception 11", build: missingUnit(modbus.FramingTCP, 1, 2200*time.Millisecond)},
		{name: "late exception 11 over RTU", build: missingUnit(modbus.FramingRTU, 1, 2200*time.Millisecond)},
		{name: "slow unit", setting: "timeout", build: slowUnit(modbus.FramingTCP)},
		{name: "slow unit over RTU", setting: "timeout", build: slowUnit(modbus.FramingRTU)},
		{name: "gateway that renumbers late replies", build: func(b *bench) {
			server, unit, m := modbusBench(b, modbus.Config{})
			m.tags = holdingTags(unit, 10, 20)
			for i := range m.tags {
				m.tags[i].misread = true
			}
			b.change = func() { server.Malform(modbustest.PreviousReply) }
			b.repair = func() { server.Malform(modbustest.WellFormed) }
		}},
		{name: "gateway with a cache", build: func(b *bench) {
			_, unit, m := modbusBench(b, modbus.Config{})
			dead := b.faultSwitch()
			m.tags = []tag{{Point: uint16At("holding:10"), misread: true, set: func(value uint16) {
				if !dead.Load() {
					unit.SetHolding(10, value)
				}
			}}}
		}},
	}
}

// modbusWriteDevices break the assumptions about writes.
func modbusWriteDevices() []breakingDevice {
	withWrites := func(b *bench, settings address.WriteSettings) (*modbustest.Unit, *tag) {
		_, unit, m := modbusBench(b, ifConfigured(b, modbus.Config{Writes: settings}))
		m.tags = []tag{holdingTag(unit, 10), outputTag(unit, 20)}
		return unit, &m.tags[1]
	}
	return []breakingDevice{
		{name: "no function 6", build: func(b *bench) {
			unit, _ := withWrites(b, address.WriteSettings{})
			b.change = func() { unit.FailFunction(6, 1) }
			b.repair = func() { unit.FailFunction(6, 0).FailFunction(16, 1) }
		}},
		{name: "ignored function 6", setting: "registerWriteFunction", build: func(b *bench) {
			unit, output := withWrites(b, address.WriteSettings{RegisterFunction: 16})
			unit.IgnoreFunction(6)
			output.affected = "registerWriteFunction: 16"
		}},
		{name: "no function 22", setting: "bitWrite", build: func(b *bench) {
			unit, output := withWrites(b, address.WriteSettings{ReadModifyWrite: true})
			unit.FailFunction(22, 1)
			output.Channel.Address = "holding:20.0-15"
			output.affected = "bitWrite: ReadModifyWrite"
		}},
		{name: "registers that are written together", setting: "writeBlocks", build: func(b *bench) {
			unit, output := withWrites(b, address.WriteSettings{Blocks: []address.Block{{Table: address.Holding, Offset: 20, Count: 2}}})
			unit.SetHolding(21, 0).RequireBlock(modbustest.Block{Address: 20, Count: 2})
			output.affected = "writeBlocks"
		}},
		{name: "overwritten output", build: func(b *bench) {
			unit, output := withWrites(b, address.WriteSettings{})
			unit.Force(20, 0)
			output.misread = true
		}},
	}
}

// ifConfigured returns the settings in the run with the setting, and otherwise the defaults.
func ifConfigured(b *bench, settings modbus.Config) modbus.Config {
	if b.configured {
		return settings
	}
	return modbus.Config{}
}

// faultSwitch returns a value that is true from the change to the repair.
func (b *bench) faultSwitch() *atomic.Bool {
	var on atomic.Bool
	b.change = func() { on.Store(true) }
	b.repair = func() { on.Store(false) }
	return &on
}

// gatewayBench gives a bench a server with the units from 1 on. Each has an IOModule with one tag.
func gatewayBench(b *bench, config modbus.Config, units int) (*modbustest.Device, []*module) {
	server := modbustest.New("127.0.0.1:0")
	if config.Framing == modbus.FramingRTU {
		server.SpeakRTU()
	}
	b.server = server
	client := modbus.New(b.network.Dial, driver.NewConnectLimit(4))
	for i := range byte(units) {
		m := b.addModule(func(hostPort string, declared []driver.Channel) (driver.Device, error) {
			own := config
			own.Endpoint = "tcp://" + hostPort
			own.UnitID = i + 1
			own.Channels = declared
			return client.Open(own)
		})
		m.tags = holdingTags(server.Unit(i+1), 10)
	}
	return server, b.modules
}

// onRegisterReads lets a function change the replies to reads of holding registers.
func onRegisterReads(unit *modbustest.Unit, change func(first, count uint16, reply []byte) []byte) {
	unit.Intercept(func(request []byte, execute func() []byte) []byte {
		if request[0] != 3 {
			return execute()
		}
		return change(binary.BigEndian.Uint16(request[1:]), binary.BigEndian.Uint16(request[3:]), execute())
	})
}

func holdingTags(unit *modbustest.Unit, registers ...uint16) (tags []tag) {
	for _, register := range registers {
		tags = append(tags, holdingTag(unit, register))
	}
	return tags
}

func outputTag(unit *modbustest.Unit, register uint16) tag {
	unit.SetHolding(register, 0)
	return tag{Point: uint16At(fmt.Sprint("holding:", register)), get: func() uint16 { return unit.Holding(register) }}
}

func expectBad(tags []tag, message string) {
	for i := range tags {
		tags[i].affected = message
	}
}
