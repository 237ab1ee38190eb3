package modbus

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/goburrow/modbus"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
)

const (
	// settleWait is how long reads may still return the value from before a write. settlePeriod is the time between such reads.
	settleWait   = time.Second
	settlePeriod = 100 * time.Millisecond
)

// rewriter serves devices that cannot write a single value: they accept only whole blocks of registers, or no single bits. It reads the
// neighbours of the value, inserts the value, and writes all of them back (read-modify-write).
//
// Some devices confirm a write at once, but show the new value in reads only later. If we stop a pump and then write its neighbour, the
// read could still show the running pump, and writing that back would restart the pump. So rewriter remembers its recent writes, and waits
// until reads show them.
type rewriter struct {
	device *device
	// lock is a mutex whose wait can be canceled. It is held from the read to the end of the write, and guards the other fields.
	lock chan struct{}
	// recent has the writes that are younger than settleWait, and that no read has shown yet.
	recent []change
	// reads counts the successful read requests during the current call of write. If write runs out of time after several reads, they are
	// taken as the cause.
	reads int
}

// change is a recent write that reads of the device may not show yet. before and after have the values of the whole block. They only serve
// to recognize when the device shows the write.
type change struct {
	block         address.Block
	before, after []uint16
	at            time.Time
}

// write changes one value by writing its whole block. plan describes the block: which ranges must be read first, and which registers have
// constants. r is the address of the value, and data is the result of device.encode.
func (w *rewriter) write(ctx context.Context, plan *address.Rewrite, r request, data []byte) error {
	select {
	case w.lock <- struct{}{}:
		defer func() { <-w.lock }()
	case <-ctx.Done():
		return notWritten(plan, ctx.Err())
	}
	w.reads = 0
	err := w.readAndWrite(ctx, plan, r, data)
	outOfTime := driver.ReasonOf(err) == driver.ReasonNotMeasured && !errors.Is(ctx.Err(), context.Canceled)
	spentOnReads := outOfTime && w.reads > 1
	if spentOnReads && driver.OptionsOf(ctx).Hold {
		// The device responds, but the reads take so long that each retry may run out of time too. Report a configuration error, so that
		// the hold continues with its next output.
		return driver.ConfigurationError("not written: the reads of %s took all the time. Raise probe.timeout", plan.Block)
	}
	return err
}

// readAndWrite does the work of write. The caller holds the lock.
func (w *rewriter) readAndWrite(ctx context.Context, plan *address.Rewrite, r request, data []byte) error {
	before, err := w.readSettled(ctx, plan)
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return notWritten(plan, err)
	}
	after := slices.Clone(before)
	start := int(r.Offset) - plan.Offset
	insert(after[start:], r, data)
	if !slices.ContainsFunc(plan.Reads, r.Block().Overlaps) {
		// The registers of the value were not read, so their previous content is unknown. Record the inverse of the new content, so that
		// shownIn regards each bit as changed and compares all of them.
		for i := start; i < start+r.Size; i++ {
			before[i] = ^after[i]
		}
	}

	err = w.writeBlock(ctx, plan, r, after)
	mayBeWritten := err == nil || driver.MaybeDone(err)
	if mayBeWritten && len(plan.Reads) > 0 {
		w.recent = append(w.recent, change{plan.Block, before, after, time.Now()})
	}
	// The user has configured this block, so a refusal may mean that its range is wrong.
	if plan.Declared {
		return withAdvice(err, "Compare the block "+plan.String()+" in modbus.writeBlocks with the device's manual")
	}
	return err
}

// writeBlock writes all values of a block in one request.
func (w *rewriter) writeBlock(ctx context.Context, plan *address.Rewrite, r request, values []uint16) error {
	d := w.device
	whole := readOf(address.Value{Table: plan.Table, Offset: uint16(plan.Offset)}, plan.Count, r.order)
	switch {
	case !plan.Declared:
		// The block is not one of modbus.writeBlocks, but the single register that contains the bit.
		return d.writeRegister(ctx, whole, bigEndian(values[0]))
	case plan.Table.Bits():
		return d.write(ctx, modbus.FuncCodeWriteMultipleCoils, whole, packCoils(values))
	default:
		return d.write(ctx, modbus.FuncCodeWriteMultipleRegisters, whole, packRegisters(values))
	}
}

// readSettled reads a block until it shows our recent writes, at most for settleWait. Otherwise we would write an old value of a neighbour
// back, and could undo the safe value that a hold has just written there.
func (w *rewriter) readSettled(ctx context.Context, plan *address.Rewrite) ([]uint16, error) {
	for {
		w.recent = slices.DeleteFunc(w.recent, func(c change) bool { return time.Since(c.at) >= settleWait })
		values, err := w.read(ctx, plan)
		if err != nil {
			return nil, err
		}
		inBlock := func(c change) bool { return c.block.Overlaps(plan.Block) }
		w.recent = slices.DeleteFunc(w.recent, func(c change) bool { return inBlock(c) && c.shownIn(values, plan.Reads) })
		if !slices.ContainsFunc(w.recent, inBlock) {
			return values, nil
		}
		if err := sleep(ctx, settlePeriod); err != nil {
			return nil, err
		}
	}
}

// shownIn reports whether each bit that the write has changed has its new state in values. values has the whole block, but only the ranges
// in reads come from the device, so only those are compared.
func (c change) shownIn(values []uint16, reads []address.Block) bool {
	for _, read := range reads {
		for n := range read.Count {
			i := read.Offset - c.block.Offset + n
			changedBits := c.before[i] ^ c.after[i]
			if values[i]&changedBits != c.after[i]&changedBits {
				return false
			}
		}
	}
	return true
}

// read returns one number for each register or coil of a block: the configured constant, or the value from the device. A coil is 0 or 1.
func (w *rewriter) read(ctx context.Context, plan *address.Rewrite) ([]uint16, error) {
	values := make([]uint16, plan.Count)
	for offset, value := range plan.Constants {
		values[offset-plan.Offset] = value
	}
	for _, read := range plan.Reads {
		first := address.Value{Table: read.Table, Offset: uint16(read.Offset)}
		start := read.Offset - plan.Offset
		if err := w.readRange(ctx, first, values[start:start+read.Count]); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// readRange fills values with the registers or coils from first on. That may need several requests.
func (w *rewriter) readRange(ctx context.Context, first address.Value, values []uint16) error {
	for len(values) > 0 {
		n := min(len(values), w.readLength(first))
		raw, err := w.device.fetch(ctx, readOf(first, n, ABCD), purpose{more: true})
		if err != nil {
			return err
		}
		w.reads++
		for i := range n {
			if first.Table.Bits() {
				values[i] = uint16(bitAt(raw, i))
			} else {
				values[i] = binary.BigEndian.Uint16(raw[2*i:])
			}
		}
		values = values[n:]
		first.Offset += uint16(n)
	}
	return nil
}

// readLength returns the length of a read that begins at first. The read does not end inside a declared number, because devices may refuse
// that. For example, with a limit of 10 registers and a Float32 in registers 9 and 10, a read from register 0 has the length 9.
func (w *rewriter) readLength(first address.Value) int {
	length := w.device.limits.of(first.Table)
	end := int(first.Offset) + length
	for _, c := range w.device.channels.parsed() {
		value := c.request.Value
		// covered is how many registers lie between the start of the channel and the end of the read.
		covered := end - int(value.Offset)
		numberInTable := value.Table == first.Table && value.Size <= maxNumberSize
		endsInChannel := covered > 0 && covered < value.Size*value.Count
		if !numberInTable || !endsInChannel {
			continue
		}
		// cut is how many registers of the last number the read would have.
		switch cut := covered % value.Size; {
		case cut >= length:
			// The number is longer than the limit. Exceed the limit, and read all of it.
			return length - cut + value.Size
		case cut > 0:
			return length - cut
		}
	}
	return length
}

// insert puts the data of encode at the start of values.
func insert(values []uint16, r request, data []byte) {
	word := func(i int) uint16 { return binary.BigEndian.Uint16(data[2*i:]) }
	switch {
	case r.Table.Bits():
		values[0] = 0
		if word(0) != 0 {
			values[0] = 1
		}
	case r.Mask != 0:
		// The data is an AND mask and an OR mask.
		values[0] = values[0]&word(0) | word(1)
	default:
		for i := range r.Size {
			values[i] = word(i)
		}
	}
}

func packCoils(values []uint16) []byte {
	data := make([]byte, (len(values)+7)/8)
	for i, value := range values {
		data[i/8] |= byte(value) << (i % 8)
	}
	return data
}

func packRegisters(values []uint16) []byte {
	var data []byte
	for _, value := range values {
		data = binary.BigEndian.AppendUint16(data, value)
	}
	return data
}

// notWritten returns the error of a write whose read has failed.
func notWritten(plan *address.Rewrite, err error) error {
	result := driver.Error{Reason: driver.ReasonNotMeasured, Err: err}
	if e, ok := errors.AsType[*driver.Error](err); ok {
		result = *e
	}
	if result.Responded && result.Reason != driver.ReasonDeviceBusy {
		// The device has refused only the read. Do not report that as a refusal of the value, so that a hold tries the write again.
		result.Reason = driver.ReasonConfigurationError
		result.Responded = false
	}
	result.Err = fmt.Errorf("not written: %s must read %s first: %w", plan.Setting(), plan.Block, result.Err)
	return &result
}
