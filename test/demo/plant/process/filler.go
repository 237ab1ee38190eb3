package process

import (
	"encoding/binary"

	"github.com/fieldplane/fieldplane/pkg/driver/s7/s7test"
)

// Offsets in DB1 of the filler. The first byte has the command in bit 0, and the feedback in bit 1.
const (
	fillerBits    = 0
	fillerSpeed   = 2
	fillerBottles = 4
)

// scanFiller counts bottles while the filler is switched on. Its speed is in bottles per minute. In STOP, the block keeps its values.
func (p *Process) scanFiller() {
	plc := p.devices.Filler
	if plc.Mode() != s7test.Run {
		return
	}
	block := s7test.DB(1)
	on := plc.Get(block, fillerBits, 1)[0]&1 == 1
	if on {
		p.bottles += float64(binary.BigEndian.Uint16(plc.Get(block, fillerSpeed, 2))) * scan.Minutes()
	}
	plc.SetBit(block, fillerBits, 1, on)
	plc.Set(block, fillerBottles, binary.BigEndian.AppendUint32(nil, uint32(p.bottles))...)
}
