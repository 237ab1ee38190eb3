package address

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Block is a range of holding registers or coils that one request writes.
// Some devices accept only writes of such a whole range. Users declare these ranges in modbus.writeBlocks.
type Block struct {
	Table         Table
	Offset, Count int
	// Constants are the fixed values by their offset in the table.
	Constants map[int]uint16
}

// NewBlock returns the block that starts at an address.
func NewBlock(first string, count int, addressing Addressing) (Block, *Error) {
	p, rule := parseBase(first, addressing)
	switch _, part := Split(first); {
	case part != "":
		return Block{}, &Error{"address", first, "must be a whole register or coil: remove " + part}
	case rule != "":
		return Block{}, &Error{"address", first, rule}
	case !p.table.Writable():
		return Block{}, &Error{"address", first, "must be in the table holding or coil: the others cannot be written"}
	}
	if limit := min(maxWrite, tableSize-p.offset); count < 1 || count > limit {
		return Block{}, &Error{"count", count, fmt.Sprintf("must be from 1 to %d, to fit into one request and into the table", limit)}
	}
	return Block{Table: p.table, Offset: p.offset, Count: count, Constants: map[int]uint16{}}, nil
}

// SetConstant gives one register or coil of a block from NewBlock a fixed value.
func (b Block) SetConstant(text string, value int, addressing Addressing) *Error {
	at, err := NewBlock(text, 1, addressing)
	if err != nil {
		return err
	}
	limit := 0xFFFF
	if b.Table.Bits() {
		limit = 1
	}
	switch _, repeated := b.Constants[at.Offset]; {
	case !b.Overlaps(at):
		return &Error{"address", text, "must be in its block: " + b.String()}
	case repeated:
		return &Error{"address", text, "must have only one constant"}
	case value < 0 || value > limit:
		return &Error{"value", value, fmt.Sprintf("must be from 0 to %d", limit)}
	}
	b.Constants[at.Offset] = uint16(value)
	return nil
}

// Overlaps reports whether two blocks share a register or coil.
func (b Block) Overlaps(other Block) bool {
	rangesOverlap := b.Offset < other.end() && other.Offset < b.end()
	return b.Table == other.Table && rangesOverlap
}

func (b Block) end() int { return b.Offset + b.Count }

// String returns a string such as "holding:100 to 102".
func (b Block) String() string {
	if b.Count == 1 {
		return b.addressAt(b.Offset)
	}
	return fmt.Sprintf("%s to %d", b.addressAt(b.Offset), b.end()-1)
}

func (b Block) addressAt(offset int) string { return string(b.Table) + ":" + strconv.Itoa(offset) }

// Outputs returns each register or coil of the block.
func (b Block) Outputs() []driver.Output {
	outputs := make([]driver.Output, b.Count)
	for i := range outputs {
		outputs[i].Location = b.addressAt(b.Offset + i)
	}
	return outputs
}

// WriteSettings describe which writes a device accepts. The zero value is for a device that follows the specification.
type WriteSettings struct {
	// CoilFunction is 5 or 15, and RegisterFunction is 6 or 16. Zero is the default.
	CoilFunction, RegisterFunction int
	// ReadModifyWrite replaces function 22.
	ReadModifyWrite bool
	// Blocks do not overlap.
	Blocks []Block
}

// Block returns the registers or coils of a value.
func (v Value) Block() Block {
	return Block{Table: v.Table, Offset: int(v.Offset), Count: v.Size * v.Count}
}

// Rewrite is a write that also sends the neighbours of its value.
type Rewrite struct {
	Block
	// Declared is true for one of WriteSettings.Blocks, and false for the register of a bit.
	Declared bool
	// Reads are the ranges that must be read just before. They have no constants.
	Reads []Block
}

// RewriteOf returns how a value is written with its neighbours, or nil if the write sends only the value.
func (s WriteSettings) RewriteOf(v Value) *Rewrite {
	own := v.Block()
	var w Rewrite
	switch i := slices.IndexFunc(s.Blocks, own.Overlaps); {
	case i >= 0:
		w = Rewrite{Block: s.Blocks[i], Declared: true}
	case v.Mask != 0 && s.ReadModifyWrite:
		w = Rewrite{Block: own}
	default:
		return nil
	}
	// Each range between the constants must be read, unless the value replaces all of it.
	for _, read := range w.rangesBetweenConstants() {
		replaced := v.Mask == 0 && own.contains(read)
		if !replaced {
			w.Reads = append(w.Reads, read)
		}
	}
	return &w
}

// rangesBetweenConstants splits the block at its constants. The block 100 to 104 with a constant at 101 gives 100, and 102 to 104.
func (b Block) rangesBetweenConstants() []Block {
	var ranges []Block
	for offset := b.Offset; offset < b.end(); offset++ {
		if _, constant := b.Constants[offset]; constant {
			continue
		}
		if last := len(ranges) - 1; last >= 0 && ranges[last].end() == offset {
			ranges[last].Count++
		} else {
			ranges = append(ranges, Block{Table: b.Table, Offset: offset, Count: 1})
		}
	}
	return ranges
}

func (b Block) contains(other Block) bool { return b.Offset <= other.Offset && other.end() <= b.end() }

// Setting returns the setting that causes the rewrite.
func (w *Rewrite) Setting() string {
	if w.Declared {
		return "modbus.writeBlocks"
	}
	return "modbus.bitWrite"
}

// Check returns why a value cannot be written, or "". writeOnly are the channels with access Write: a read does not return their values.
func (w *Rewrite) Check(v Value, access driver.Access, writeOnly []Value) string {
	own := v.Block()
	if !w.contains(own) {
		return fmt.Sprintf("it is only partly in the block %s. Correct modbus.writeBlocks or the dataType", w.Block)
	}
	for offset := own.Offset; offset < own.end(); offset++ {
		if _, constant := w.Constants[offset]; constant {
			return fmt.Sprintf("%s has a constant in modbus.writeBlocks. Remove the constant, or use another address", w.addressAt(offset))
		}
	}
	// Refuse a rewrite that depends on reading a write-only address, because it would write back whatever that read returns.
	for _, read := range w.Reads {
		overlaps := func(other Value) bool { return read.Overlaps(other.Block()) }
		if access != driver.AccessWrite && !slices.ContainsFunc(writeOnly, overlaps) {
			continue
		}
		remedy := "write the whole register"
		if w.Declared && v.Mask == 0 {
			remedy = "declare constants for the rest of the block"
		}
		return fmt.Sprintf("%s must read %s, but a tag or channel has access Write. Set ReadWrite, or %s", w.Setting(), read, remedy)
	}
	return ""
}
