package devices

import (
	"encoding/binary"
	"fmt"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
)

// Function codes and exceptions of Modbus.
const (
	readCoils      = 1
	readRegisters  = 3
	writeCoil      = 5
	writeRegister  = 6
	writeCoils     = 15
	writeRegisters = 16
	maskRegister   = 22

	exceptionFlag = 0x80
	illegalValue  = 3
	deviceFailure = 4
)

// modbusUnit has bools in coils and numbers in holding registers. Register 0 is no point, because probes read it as their check.
type modbusUnit struct {
	*modbustest.Device

	device *Device
	id     byte
	// mu lets one request at a time use the tables of the unit.
	mu sync.Mutex
}

func newModbus(d *Device) *modbusUnit { return addUnit(modbustest.New(d.anyPort()), 1, d) }

func addUnit(gateway *modbustest.Device, id byte, d *Device) *modbusUnit {
	m := &modbusUnit{Device: gateway, device: d, id: id}
	size := m.place(len(d.points))
	unit := gateway.Unit(id)
	unit.SetHolding(0, make([]uint16, size)...)
	unit.SetCoil(0, make([]bool, size)...)
	unit.Intercept(m.respond)
	m.adoptQuirks()
	return m
}

// AddUnit makes a Modbus device, whose unit ID is 1, a gateway, and returns another device behind it. Power, restarts and Delay apply to
// the whole gateway. It does not reply to requests for other unit IDs.
func (d *Device) AddUnit(id byte, points []v1alpha1.DataType, fallsBack []int) *Device {
	options := d.options
	options.FallsBack = fallsBack
	options.Points = points
	added := newDevice(options)
	added.simulator = addUnit(d.simulator.(*modbusUnit).Device, id, added)
	added.simulator.setIdentity(identity{})
	return added
}

func (m *modbusUnit) spec(maxConnections *int32) v1alpha1.IOModuleSpec {
	connection := &v1alpha1.ModbusConnection{
		Endpoint: m.Endpoint(),
		UnitID:   new(int32(m.id)),
		ModbusSettings: v1alpha1.ModbusSettings{
			WordOrder: v1alpha1.WordOrderABCD, MaxConnections: maxConnections, MaxReadGap: new(int32(16)),
		},
	}
	m.declareQuirks(connection)
	return v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolModbus, Modbus: connection}
}

// offset returns the register or coil of a point. The bits of a group are at the place of the first one.
func (m *modbusUnit) offset(point int) uint16 {
	for first := point - point%GroupSize; first < point; first++ {
		if m.isBit(first) && m.isBit(point) {
			return m.place(first)
		}
	}
	return m.place(point)
}

func (m *modbusUnit) place(point int) uint16 {
	if m.device.options.Scattered {
		return uint16(1 + 400*point)
	}
	return uint16(1 + 2*point)
}

func (m *modbusUnit) isCoil(point int) bool {
	return m.device.options.Points[point] == v1alpha1.DataTypeBool && !m.isBit(point)
}

func (m *modbusUnit) isBit(point int) bool {
	return m.device.options.Points[point] == v1alpha1.DataTypeBool && m.device.options.Quirks.Bits
}

func (m *modbusUnit) address(point int) string {
	if m.isBit(point) {
		return fmt.Sprintf("holding:%d.%d", m.offset(point), point%GroupSize)
	}
	if m.isCoil(point) {
		return fmt.Sprintf("coil:%d", m.offset(point))
	}
	return fmt.Sprintf("holding:%d", m.offset(point))
}

func (m *modbusUnit) setIdentity(i identity) {
	m.Unit(m.id).SetIdentity(map[byte]string{0: "fieldplane", 1: i.productName(), 2: i.revision()})
}

func (m *modbusUnit) setUnresponsive(on bool)      { m.Unit(m.id).Unresponsive(on) }
func (m *modbusUnit) setDelay(delay time.Duration) { m.Delay(delay) }
func (m *modbusUnit) limitConnections(n int)       { m.MaxClients(n) }

// respond executes a request on a copy of the points, and then applies their quirks.
func (m *modbusUnit) respond(request []byte, execute func() []byte) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	points := m.pointsOf(request)
	onRead := ServeReads
	for _, point := range points {
		value, quirk := m.device.read(point)
		m.toTable(point, value)
		onRead = max(onRead, quirk)
	}
	reply := execute()
	function := request[0]
	switch {
	case reply == nil || reply[0]&exceptionFlag != 0:
		return reply
	case function != readCoils && function != readRegisters:
		return m.write(points, reply)
	case onRead == IgnoreReads:
		return nil
	case onRead == FailReads:
		return []byte{function | exceptionFlag, deviceFailure}
	default:
		return reply
	}
}

func (m *modbusUnit) write(points []int, confirmation []byte) []byte {
	for _, point := range points {
		if m.device.options.Rewritten(point) != nil && m.fromTable(point) == m.device.Value(point) {
			continue
		}
		switch m.device.write(point, m.fromTable(point)) {
		case IgnoreWrites:
			return nil
		case RefuseWrites:
			return []byte{confirmation[0] | exceptionFlag, illegalValue}
		case ShortReply:
			return confirmation[:3]
		}
	}
	return confirmation
}

// pointsOf returns the points that a request reads or writes, also in part.
func (m *modbusUnit) pointsOf(request []byte) []int {
	if len(request) < 5 {
		return nil
	}
	function := request[0]
	first := int(binary.BigEndian.Uint16(request[1:]))
	end := first
	switch function {
	case readCoils, readRegisters, writeCoils, writeRegisters:
		end += int(binary.BigEndian.Uint16(request[3:]))
	case writeCoil, writeRegister, maskRegister:
		end++
	default:
		return nil
	}
	coils := function == readCoils || function == writeCoil || function == writeCoils
	var points []int
	for point, dataType := range m.device.options.Points {
		start := int(m.offset(point))
		last := start
		if dataType == v1alpha1.DataTypeFloat32 {
			last++
		}
		if m.isCoil(point) == coils && first <= last && start < end {
			points = append(points, point)
		}
	}
	return points
}

func (m *modbusUnit) toTable(point int, value float64) {
	unit := m.Unit(m.id)
	if m.isCoil(point) {
		unit.SetCoil(m.offset(point), value != 0)
		return
	}
	if m.isBit(point) {
		bit := point % GroupSize
		unit.SetHolding(m.offset(point), unit.Holding(m.offset(point))&^(1<<bit)|uint16(value)<<bit)
		return
	}
	data := m.device.encode(binary.BigEndian, point, value)
	for i := range uint16(len(data) / 2) {
		unit.SetHolding(m.offset(point)+i, binary.BigEndian.Uint16(data[2*i:]))
	}
}

func (m *modbusUnit) fromTable(point int) float64 {
	unit := m.Unit(m.id)
	if m.isCoil(point) {
		return number(unit.Coil(m.offset(point)))
	}
	if m.isBit(point) {
		return float64(unit.Holding(m.offset(point)) >> (point % GroupSize) & 1)
	}
	data := binary.BigEndian.AppendUint16(nil, unit.Holding(m.offset(point)))
	data = binary.BigEndian.AppendUint16(data, unit.Holding(m.offset(point)+1))
	return m.device.decode(binary.BigEndian, point, data)
}
