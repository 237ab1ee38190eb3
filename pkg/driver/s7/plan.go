package s7

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/address"
)

// This file plans a read. It sorts the channels by address, joins neighbours into blocks, and packs as many blocks into each request as fit
// into one message (PDU).

// maxRefused limits the memory for the refused values of one device.
const maxRefused = 1 << 17

// channelValue is the memory of the channel with an index.
type channelValue struct {
	address.Value
	index int
}

// block is a range of bytes with its values. No value is divided between two blocks, where it could change between their reads.
type block struct {
	span
	values []channelValue
	// refusedAt is zero for an ordinary block. Values that the CPU has refused before are joined only with each other. In such a block,
	// refusedAt is when the CPU refused the first value.
	refusedAt time.Time
}

// valuesOf returns the valid channels in the order of their addresses. It sets the samples of the others.
func (d *Driver) valuesOf(channels []driver.Channel, samples []driver.Sample) []channelValue {
	values, known := d.plans.Get(channels, struct{}{}, samples)
	if known {
		return values
	}
	values = make([]channelValue, 0, len(channels))
	for i, channel := range channels {
		if v, err := resolveSingle(channel); err != nil {
			samples[i] = driver.Refused(err)
		} else {
			values = append(values, channelValue{v, i})
		}
	}
	slices.SortFunc(values, func(a, b channelValue) int {
		return cmp.Or(cmp.Compare(a.Area, b.Area), a.Block-b.Block, a.Offset-b.Offset, a.Size-b.Size, a.index-b.index)
	})
	d.plans.Put(channels, struct{}{}, samples, values)
	return values
}

// limits decide which values share a block, and which blocks share a request.
type limits struct {
	// pdu is the size of the largest message, and gap the number of unused bytes that may be between two values.
	pdu, gap int
}

// maxBlockSize returns how many bytes fit into a response, rounded down to an even number. Only a STRING can be longer.
func (l limits) maxBlockSize() int { return (l.pdu - readOverhead) &^ 1 }

// join joins sorted values into blocks. Values that were refused get their own blocks.
func (l limits) join(values []channelValue, refused map[span]time.Time) []block {
	var blocks []block
	for i := 0; i < len(values); {
		first := i
		b := block{span: span{Position: values[i].Position}, refusedAt: refused[values[i].span()]}
		for ; i < len(values); i++ {
			v := &values[i]
			// size is the size of the block if v joins it. A STRING that is longer than a block counts only with the part that fits. So the
			// first value always fits, and no block is empty.
			size := max(b.size, v.Offset-b.Offset+min(v.Size, l.maxBlockSize()))
			sameArea := v.Area == b.Area && v.Block == b.Block
			near := sameArea && v.Offset <= b.end()+l.gap
			fits := near && size <= l.maxBlockSize()
			// Never mix refused values with others, because the CPU would refuse the whole block.
			onlyOneRefused := len(refused) > 0 && refused[v.span()].IsZero() != b.refusedAt.IsZero()
			if !fits || onlyOneRefused {
				break
			}
			b.size = size
		}
		b.values = values[first:i]
		blocks = append(blocks, b)
	}
	return blocks
}

func (v *channelValue) span() span { return span{v.Position, v.Size} }

// pack puts blocks into requests, so that each request and its response fit into a PDU.
func (l limits) pack(blocks []block) [][]block {
	var requests [][]block
	for len(blocks) > 0 {
		n := 1
		for n < min(len(blocks), MaxItems) && pduSizeFor(blocks[:n+1]) <= l.pdu {
			n++
		}
		requests = append(requests, blocks[:n])
		blocks = blocks[n:]
	}
	return requests
}

// pduSizeFor returns the larger of the sizes of a read and of its response.
func pduSizeFor(blocks []block) int {
	response := ackHeader + listHeader
	for i := range blocks {
		size := blocks[i].size
		response += itemHeader + size + size%2
	}
	return max(response, jobHeader+listHeader+len(blocks)*itemAddress)
}

// refusedValues has the time at which the CPU last refused the read of a single value. Without it, each read would split the same blocks
// again.
type refusedValues struct {
	mu sync.Mutex
	at map[span]time.Time
}

func (r *refusedValues) join(values []channelValue, l limits) []block {
	r.mu.Lock()
	defer r.mu.Unlock()
	return l.join(values, r.at)
}

func (r *refusedValues) add(v *channelValue) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.at == nil || len(r.at) >= maxRefused {
		r.at = map[span]time.Time{}
	}
	r.at[v.span()] = time.Now()
}

func (r *refusedValues) remove(values []channelValue) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := 0; i < len(values) && len(r.at) > 0; i++ {
		delete(r.at, values[i].span())
	}
}
