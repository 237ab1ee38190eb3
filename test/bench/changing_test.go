package bench

import (
	"encoding/binary"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/s7test"
)

// A changing register has five digits. It rises by valueStep at each read, and wraps within valueRange.
const (
	lowestValue = 10_000
	valueRange  = 50_000
	valueStep   = 1
	// valueFactor is the scaling of the tags, so that values have a decimal place.
	valueFactor = 0.1
	// spread is a prime that gives neighbours unrelated values.
	spread = 7919
)

// startChangingDevices runs Modbus devices whose tagsPerDevice holding registers change at each read.
// The changes follow the reads and not a clock, so that a gap in the values of a consumer is always a loss.
// Each range of registers counts its own reads. A probe that reads another range therefore causes no gap.
func startChangingDevices(b *testing.B, third, n int) []*modbustest.Device {
	b.Helper()
	devices := startDevices(b, third, n)
	for i, device := range devices {
		device.Unit(1).SetHolding(0, make([]uint16, tagsPerDevice)...).Intercept(changingRegisters(i))
	}
	return devices
}

func changingRegisters(device int) modbustest.Interceptor {
	const readHolding = 3
	type span struct{ first, count int }
	var mu sync.Mutex
	reads := map[span]int{}
	return func(request []byte, execute func() []byte) []byte {
		if len(request) != 5 || request[0] != readHolding {
			return execute()
		}
		wanted := span{int(binary.BigEndian.Uint16(request[1:])), int(binary.BigEndian.Uint16(request[3:]))}
		if wanted.count > 125 || wanted.first+wanted.count > tagsPerDevice {
			return execute()
		}
		mu.Lock()
		reads[wanted]++
		rise := reads[wanted] * valueStep
		mu.Unlock()
		reply := append(make([]byte, 0, 2+2*wanted.count), readHolding, byte(2*wanted.count))
		for register := wanted.first; register < wanted.first+wanted.count; register++ {
			start := (device*tagsPerDevice + register) * spread
			reply = binary.BigEndian.AppendUint16(reply, uint16(lowestValue+(start+rise)%valueRange))
		}
		return reply
	}
}

// startChangingPLCs runs Siemens PLCs whose tagsPerDevice words in DB1 change at each read. They have the smallest PDU size.
func startChangingPLCs(b *testing.B, third, n int) (plcs []*s7test.Device) {
	b.Helper()
	for i := range n {
		plc := s7test.New(net.JoinHostPort(loopback(third, i), "1102"), s7test.S71200).Resize(s7test.DB(1), 2*tagsPerDevice)
		var requests atomic.Int64
		plc.Intercept(func(request s7test.Request, execute func() []byte) []byte {
			rise := int(requests.Add(1))
			for _, item := range request.Items {
				words := make([]byte, 0, item.Size)
				for word := range item.Size / 2 {
					start := (i*tagsPerDevice + item.Start/2 + word) * spread
					words = binary.BigEndian.AppendUint16(words, uint16(lowestValue+(start+rise)%valueRange))
				}
				plc.Set(item.Area, item.Start, words...)
			}
			return execute()
		})
		require.NoError(b, plc.Start())
		b.Cleanup(func() { plc.Close() })
		plcs = append(plcs, plc)
	}
	return plcs
}

// arrivals counts what a consumer gets from changing registers. It is not safe for concurrent use.
type arrivals struct {
	// last is the last value of each register, or 0.
	last []int
	// tags counts the registers that have a value.
	tags int
	// arrived counts new values, lost the values that were skipped, and repeated the values that came again.
	arrived, lost, repeated int
}

func newArrivals(tags int) *arrivals { return &arrivals{last: make([]int, tags)} }

// add counts a scaled value. tag is device × tagsPerDevice + register. The first value of a tag does not count as arrived.
func (a *arrivals) add(tag int, scaled float64) {
	value := int(math.Round(scaled / valueFactor))
	last := a.last[tag]
	a.last[tag] = value
	switch last {
	case 0:
		a.tags++
	case value:
		a.repeated++
	default:
		a.arrived++
		a.lost += (value-last+valueRange)%valueRange/valueStep - 1
	}
}
