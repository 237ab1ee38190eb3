package devices

import (
	"encoding/binary"
	"fmt"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/s7test"
)

// cpu has its points in data blocks. The bools of each group share a byte, which the numbers of the group follow.
type cpu struct {
	*s7test.Device

	device *Device
	// mu lets one request at a time use the blocks.
	mu sync.Mutex
}

func newS7(d *Device) *cpu {
	c := &cpu{Device: s7test.New(d.anyPort(), d.options.Family), device: d}
	for point := range d.options.Points {
		c.toBlock(point, 0)
	}
	c.Intercept(c.respond)
	return c
}

func (c *cpu) spec(maxConnections *int32) v1alpha1.IOModuleSpec {
	slot := int32(c.device.options.Family.Slot())
	return v1alpha1.IOModuleSpec{
		Protocol: v1alpha1.ProtocolS7,
		S7:       &v1alpha1.S7Connection{Endpoint: c.Endpoint(), Slot: &slot, MaxConnections: maxConnections},
	}
}

func (c *cpu) setUnresponsive(on bool)      { c.Blackhole(on) }
func (c *cpu) setDelay(delay time.Duration) { c.Delay(delay) }
func (c *cpu) limitConnections(n int)       { c.MaxConnections(n) }

func (c *cpu) setIdentity(i identity) {
	c.SetMode(map[Mode]s7test.Mode{Running: s7test.Run, Stopped: s7test.Stop, Faulted: s7test.Defect}[i.mode])
	c.SetIdentity(s7test.Identity{
		OrderNumber: i.productName(),
		ModuleType:  i.productName(),
		Serial:      fmt.Sprint("S C-", 1000+i.product),
		Firmware:    [3]byte{1, byte(i.firmware), 0},
	})
}

// block returns the number of a point's data block.
func (c *cpu) block(point int) int {
	if c.device.options.Scattered {
		return 1 + point/GroupSize
	}
	return 1
}

func (c *cpu) place(point int) s7test.Item {
	const groupBytes = 2 + 4*GroupSize
	item := s7test.Item{Area: s7test.DB(c.block(point)), Start: point / GroupSize * groupBytes, Size: 1, Bit: point % GroupSize}
	if c.device.options.Points[point] != v1alpha1.DataTypeBool {
		item.Start += 2 + 4*(point%GroupSize)
		item.Size = binary.Size(c.device.typed(point, 0))
		item.Bit = -1
	}
	return item
}

func (c *cpu) address(point int) string {
	item := c.place(point)
	if item.Bit >= 0 {
		return fmt.Sprintf("DB%d.DBX%d.%d", c.block(point), item.Start, item.Bit)
	}
	return fmt.Sprintf("DB%d.DB%s%d", c.block(point), map[int]string{2: "W", 4: "D"}[item.Size], item.Start)
}

// pointsOf returns the points that an item includes, also in part. So the record shows if a client writes a whole byte to change a bit.
func (c *cpu) pointsOf(item s7test.Item) (points []int) {
	for point := range c.device.options.Points {
		place := c.place(point)
		overlaps := item.Covers(place.Area, place.Start) || place.Covers(item.Area, item.Start)
		otherBit := item.Bit >= 0 && place.Bit >= 0 && item.Bit != place.Bit
		if overlaps && !otherBit {
			points = append(points, point)
		}
	}
	return points
}

// respond executes a request on a copy of the points, and then applies their quirks.
func (c *cpu) respond(request s7test.Request, execute func() []byte) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, item := range request.Items {
		for _, point := range c.pointsOf(item) {
			value, quirk := c.device.read(point)
			c.toBlock(point, value)
			switch {
			case request.Function != s7test.Read:
			case quirk == IgnoreReads:
				return nil
			case quirk == FailReads:
				request.Items[i].Status = s7test.HardwareFault
			}
		}
	}
	if request.Function == s7test.Write {
		return c.write(request.Items, execute())
	}
	return execute()
}

// write applies the quirks to a confirmation, which ends with one return code for each item.
func (c *cpu) write(items []s7test.Item, confirmation []byte) []byte {
	for i, item := range items {
		for _, point := range c.pointsOf(item) {
			switch c.device.write(point, c.fromBlock(point)) {
			case IgnoreWrites:
				return nil
			case RefuseWrites:
				confirmation[len(confirmation)-len(items)+i] = byte(s7test.AccessDenied)
			case ShortReply:
				return confirmation[:len(confirmation)-1]
			}
		}
	}
	return confirmation
}

func (c *cpu) toBlock(point int, value float64) {
	place := c.place(point)
	if place.Bit >= 0 {
		c.SetBit(place.Area, place.Start, place.Bit, value != 0)
		return
	}
	c.Set(place.Area, place.Start, c.device.encode(binary.BigEndian, point, value)...)
}

func (c *cpu) fromBlock(point int) float64 {
	place := c.place(point)
	data := c.Get(place.Area, place.Start, place.Size)
	if place.Bit >= 0 {
		return float64(data[0] >> place.Bit & 1)
	}
	return c.device.decode(binary.BigEndian, point, data)
}
