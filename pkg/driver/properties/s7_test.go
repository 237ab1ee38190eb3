package properties

import (
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/s7"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/s7test"
)

func s7Protocol() protocol {
	return protocol{
		name:    "S7",
		links:   []link{{name: "S7", unitIndex: -1, start: startS7}},
		devices: slices.Concat(s7Connections(), s7Requests(), s7Programs()),
	}
}

// s7Connections break assumptions about the connection and the status lists.
func s7Connections() []breakingDevice {
	return []breakingDevice{
		{name: "CPU in another slot", setting: "slot", build: func(b *bench) {
			c := newS7Bench(b, s7test.S7300)
			if !b.configured {
				c.config.Slot = 1
			}
			c.fault = "PathRejected"
		}},
		{name: "CPU without a free connection", build: func(b *bench) {
			c := newS7Bench(b, s7test.S71500)
			c.fault = "no free connection"
			b.change = func() { c.plc.Refuse(func(net.Addr) bool { return true }) }
			b.repair = func() { c.plc.Refuse(nil) }
		}},
		{name: "slow CPU", build: func(b *bench) {
			newS7Bench(b, s7test.S7300).plc.Delay(300 * time.Millisecond)
		}},
		{name: "CPU that sends fragments", build: func(b *bench) {
			newS7Bench(b, s7test.S7300).plc.Fragment(9).EmptyFrames(true)
		}},
		{name: "smaller PDU after a restart", build: func(b *bench) {
			c := newS7Bench(b, s7test.S71500)
			for offset := 100; offset < 400; offset += 2 {
				c.add(1, offset, "")
			}
			b.change = func() { c.plc.PDUSize(240).Disconnect() }
		}},
		{name: "LOGO!", build: func(b *bench) {
			c := newS7Bench(b, s7test.LOGO)
			c.config.LocalTSAP = "01.00"
			c.config.RemoteTSAP = "02.00"
		}},
		{name: "CPU that ignores status lists", build: func(b *bench) {
			newS7Bench(b, s7test.S7300).plc.Intercept(func(r s7test.Request, execute func() []byte) []byte {
				if r.Function == s7test.ReadList {
					return nil
				}
				return execute()
			})
		}},
		{name: "redundant CPU", build: func(b *bench) {
			c := newS7Bench(b, s7test.S7400)
			c.plc.SetMode(s7test.RunRedundant)
			b.change = func() { c.plc.SetMode(s7test.LinkUp) }
		}},
	}
}

// s7Requests break assumptions about reads.
func s7Requests() []breakingDevice {
	return []breakingDevice{
		{name: "CPU without PUT/GET", build: func(b *bench) {
			c := newS7Bench(b, s7test.S71200)
			c.tags = nil
			c.add(1, 0, "PUT/GET")
			c.warning = "AccessDenied"
			b.change = func() { c.plc.ForbidPutGet(true) }
			b.repair = func() { c.plc.ForbidPutGet(false) }
		}},
		{name: "adapter for single items", build: func(b *bench) {
			newS7Bench(b, s7test.S7300).plc.Intercept(func(r s7test.Request, execute func() []byte) []byte {
				if len(r.Items) > 1 {
					return r.Refusal(s7test.WrongSize)
				}
				return execute()
			})
		}},
		// The server omits the items beyond its limit, and reports no error (s7netplus#380).
		{name: "server that drops items", build: droppedItems(19)},
		{name: "server that counts dropped items", build: droppedItems(20)},
		{name: "protected byte in a gap", build: func(b *bench) {
			c := newS7Bench(b, s7test.S7300)
			c.config.MaxReadGap = 20
			c.plc.Intercept(func(r s7test.Request, execute func() []byte) []byte {
				for i := range r.Items {
					if r.Items[i].Covers(s7test.DB(1), 7) {
						r.Items[i].Status = s7test.AccessDenied
					}
				}
				return execute()
			})
		}},
		{name: "ignored first channel", build: func(b *bench) {
			c := newS7Bench(b, s7test.S71500)
			c.tags = nil
			for i := range 25 {
				affected := ""
				if i < s7.MaxItems {
					affected = "device doctor"
				}
				c.add(1, 4*i, affected)
			}
			var ignores atomic.Bool
			c.plc.Intercept(func(r s7test.Request, execute func() []byte) []byte {
				if ignores.Load() && r.Function == s7test.Read && r.Items[0].Covers(s7test.DB(1), 0) {
					return nil
				}
				return execute()
			})
			b.change = func() { ignores.Store(true) }
			b.repair = func() { ignores.Store(false) }
		}},
	}
}

// droppedItems builds a server that returns 19 of 20 items without an error. Its response states count items.
func droppedItems(count byte) func(*bench) {
	const dataAt, dataSize = 14, 19 * 6
	return func(b *bench) {
		c := newS7Bench(b, s7test.S71500)
		c.tags = nil
		for block := range 30 {
			c.add(block+1, 0, "")
		}
		c.plc.Intercept(func(r s7test.Request, execute func() []byte) []byte {
			response := execute()
			if len(r.Items) < 20 {
				return response
			}
			binary.BigEndian.PutUint16(response[8:], dataSize)
			response[dataAt-1] = count
			return response[:dataAt+dataSize]
		})
	}
}

// s7Programs break assumptions about the program of the CPU.
func s7Programs() []breakingDevice {
	return []breakingDevice{
		{name: "CPU in STOP", build: func(b *bench) {
			c := newS7Bench(b, s7test.S71500)
			c.warning = "ProgramStopped"
			b.change = func() { c.plc.SetMode(s7test.Stop) }
			b.repair = func() { c.plc.SetMode(s7test.Run) }
		}},
		{name: "download that shortens a block", build: func(b *bench) {
			c := newS7Bench(b, s7test.S71500)
			c.add(2, 0, "")
			c.add(2, 2, "too short")
			c.add(2, 4, "too short")
			b.change = func() { c.shorten(2, 2) }
			b.repair = func() { c.shorten(2, 6) }
		}},
		{name: "download that optimizes a block", build: func(b *bench) {
			c := newS7Bench(b, s7test.S71200)
			c.add(2, 0, "Optimized block access")
			b.change = func() { c.shorten(2, 0) }
			b.repair = func() { c.shorten(2, 2) }
		}},
		{name: "download that changes a STRING", build: func(b *bench) {
			c := newS7Bench(b, s7test.S71500)
			declared := byte(8)
			c.addText(8, "is not a STRING[8]", func(value uint16) string { return fmt.Sprint(value) }, &declared)
			b.change = func() { declared = 6 }
			b.repair = func() { declared = 8 }
		}},
		{name: "STRING longer than the PDU", build: func(b *bench) {
			declared := byte(254)
			text := func(value uint16) string { return strings.Repeat(fmt.Sprintf("%05d", value), 50) }
			c := newS7Bench(b, s7test.S71200)
			b.latency = time.Millisecond
			c.addText(254, "", text, &declared)
		}},
	}
}

// s7Bench is an IOModule with its CPU. It starts with three inputs and an output in DB1.
type s7Bench struct {
	*module
	plc    *s7test.Device
	config s7.Config
	// sizes has the size of each shortened block.
	sizes map[int]int
}

func newS7Bench(b *bench, family s7test.Family) *s7Bench {
	c := &s7Bench{plc: s7test.New("127.0.0.1:0", family), config: s7.Config{Slot: family.Slot()}, sizes: map[int]int{}}
	b.server = c.plc.Resize(s7test.DB(1), 1000)
	client := s7.New(b.network.Dial, driver.NewConnectLimit(4))
	c.module = b.addModule(func(hostPort string, declared []driver.Channel) (driver.Device, error) {
		config := c.config
		config.Endpoint = "tcp://" + hostPort
		config.Channels = declared
		return client.Open(config)
	})
	for _, offset := range []int{0, 2, 10} {
		c.add(1, offset, "")
	}
	get := func() uint16 { return binary.BigEndian.Uint16(c.plc.Get(s7test.DB(1), 20, 2)) }
	c.tags = append(c.tags, tag{Point: uint16At("DB1.DBW20"), get: get})
	return c
}

func (c *s7Bench) add(block, offset int, affected string) {
	set := func(value uint16) {
		if size, shortened := c.sizes[block]; !shortened || offset < size {
			c.plc.Set(s7test.DB(block), offset, byte(value>>8), byte(value))
		}
	}
	c.tags = append(c.tags, tag{Point: uint16At(fmt.Sprintf("DB%d.DBW%d", block, offset)), set: set, affected: affected})
}

// addText adds a STRING whose channel has a count, and whose length in the CPU is declared.
func (c *s7Bench) addText(count int, affected string, text func(uint16) string, declared *byte) {
	channel := driver.Channel{Name: "text", Address: "DB1.DBB100", DataType: driver.String, Count: count}
	set := func(value uint16) {
		c.plc.Set(s7test.DB(1), 100, append([]byte{*declared, byte(len(text(value)))}, text(value)...)...)
	}
	c.tags = append(c.tags, tag{Point: reading.Point{Channel: channel}, set: set, text: text, affected: affected})
}

func (c *s7Bench) shorten(block, size int) {
	c.sizes[block] = size
	c.plc.Resize(s7test.DB(block), size)
}

// s7Offset returns the byte of a point in the data block of its device. Two inputs are adjacent.
func s7Offset(p point) int { return [inputs + outputs]int{0, 10, 20, 30, 32, 50, 52}[p.index] }

func startS7(r *run) peer {
	plc := s7test.New("127.0.0.1:0", s7test.S71500)
	for device := range r.devices {
		plc.Resize(s7test.DB(device+1), 100)
	}
	plc.Intercept(func(request s7test.Request, execute func() []byte) []byte {
		var asked []point
		for _, p := range r.points() {
			block := s7test.DB(p.device + 1)
			if !slices.ContainsFunc(request.Items, func(item s7test.Item) bool { return item.Covers(block, s7Offset(p)) }) {
				continue
			}
			if request.Function == s7test.Write {
				reply := execute()
				r.history.execute(p, binary.BigEndian.Uint16(plc.Get(block, s7Offset(p), 2)))
				return reply
			}
			if p.index < inputs {
				plc.Set(block, s7Offset(p), binary.BigEndian.AppendUint16(nil, r.history.measure(p))...)
				asked = append(asked, p)
			}
		}
		reply := execute()
		switch r.failureOf(asked) {
		case noLastingFault:
			return reply
		case misshapenAddress:
			// The reply ends within its last item.
			return reply[:len(reply)-1]
		default:
			return nil
		}
	})
	client := s7.New(r.network.Dial, driver.NewConnectLimit(4))
	return peer{
		server:  plc,
		address: func(p point) string { return fmt.Sprintf("DB%d.DBW%d", p.device+1, s7Offset(p)) },
		open: func(hostPort string, _ int, declared []driver.Channel) (driver.Device, error) {
			return client.Open(s7.Config{Endpoint: "tcp://" + hostPort, Slot: 1, Channels: declared})
		},
	}
}
