package devices

import (
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
)

// GroupSize is the number of consecutive points that can share a block or a register.
const GroupSize = 3

// Quirks are the lasting limits of a Modbus device.
type Quirks struct {
	// MultipleOnly refuses function 5 and ignores function 6.
	MultipleOnly bool
	// Bits puts the bools of each group into one register, and refuses function 22.
	Bits bool
	// Blocks accepts the registers of each group only together. The points must not be scattered.
	Blocks bool
	// Pause is how long requests are lost after each response.
	Pause time.Duration
	// MaxRead makes the device ignore longer reads, unless it is 0.
	MaxRead int
	// RTU puts the device behind a serial server.
	RTU bool
}

// Rewritten returns the points that a client must read and write to change a point, including that point. It returns none if the point
// can be written by itself. The record has writes of such points only if they ask for another value.
func (o Options) Rewritten(point int) (points []int) {
	shared := func(p int) bool {
		if o.Points[p] == v1alpha1.DataTypeBool {
			return o.Quirks.Bits
		}
		return o.Quirks.Blocks
	}
	for other := range o.Points {
		if other/GroupSize == point/GroupSize && shared(point) && shared(other) {
			points = append(points, other)
		}
	}
	return points
}

func (m *modbusUnit) blocks() (blocks []modbustest.Block) {
	for first := 0; m.device.options.Quirks.Blocks && first < len(m.device.points); first += GroupSize {
		blocks = append(blocks, modbustest.Block{Address: int(m.place(first)), Count: 2 * GroupSize})
	}
	return blocks
}

func (m *modbusUnit) adoptQuirks() {
	quirks := m.device.options.Quirks
	if quirks.RTU {
		m.SpeakRTU()
	}
	m.NeedPause(quirks.Pause, false)
	unit := m.Unit(m.id).AtMost(quirks.MaxRead, true)
	if quirks.MultipleOnly {
		unit.FailFunction(writeCoil, illegalValue).IgnoreFunction(writeRegister)
	}
	if quirks.Bits {
		unit.FailFunction(maskRegister, illegalValue)
	}
	for _, block := range m.blocks() {
		unit.RequireBlock(block)
	}
}

func (m *modbusUnit) declareQuirks(connection *v1alpha1.ModbusConnection) {
	quirks := m.device.options.Quirks
	if quirks.RTU {
		connection.Framing = v1alpha1.ModbusFramingRTU
	}
	if quirks.Pause > 0 {
		connection.RequestDelay = &scalar.Duration{Duration: quirks.Pause}
	}
	if quirks.MaxRead > 0 {
		connection.MaxReadRegisters = new(int32(quirks.MaxRead))
		connection.MaxReadBits = new(int32(quirks.MaxRead))
	}
	if quirks.MultipleOnly {
		connection.CoilWriteFunction = new(int32(writeCoils))
		connection.RegisterWriteFunction = new(int32(writeRegisters))
	}
	if quirks.Bits {
		connection.BitWrite = v1alpha1.ModbusBitWriteReadModifyWrite
	}
	for _, block := range m.blocks() {
		declared := v1alpha1.ModbusWriteBlock{Address: fmt.Sprint("holding:", block.Address), Count: int32(block.Count)}
		connection.WriteBlocks = append(connection.WriteBlocks, declared)
	}
}
