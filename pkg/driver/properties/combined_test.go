package properties

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
)

func combinedValues() protocol {
	return protocol{name: "Combined values", devices: slices.Concat(scaledDevices(), movingModels())}
}

// registers is a Modbus unit that computes its holding registers for each request.
type registers struct {
	mu       sync.Mutex
	requests int
	// first is the first register of the present request.
	first int
	value uint16
}

// serve responds to reads from the registers that layout returns. Others are missing, or ignored if unresponsive is true.
func (r *registers) serve(unit *modbustest.Unit, unresponsive bool, layout func(request int, value uint16) map[int]uint16) {
	unit.Intercept(func(request []byte, _ func() []byte) []byte {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.requests++
		r.first = int(binary.BigEndian.Uint16(request[1:]))
		all := layout(r.requests, r.value)
		count := int(binary.BigEndian.Uint16(request[3:]))
		reply := []byte{request[0], byte(2 * count)}
		for i := range count {
			value, exists := all[r.first+i]
			switch {
			case !exists && unresponsive:
				return nil
			case !exists:
				return []byte{request[0] | 0x80, 2}
			}
			reply = binary.BigEndian.AppendUint16(reply, value)
		}
		return reply
	})
}

func (r *registers) set(value uint16) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.value = value
}

// scaledTag shows ten times the value modulo 6000, with either factor of scaled.
func (r *registers) scaledTag(address, factor string) tag {
	point := uint16At(address)
	point.Exponent = driver.Channel{Name: "factor", Address: factor, DataType: driver.Int16}
	return tag{Point: point, set: r.set, text: func(value uint16) string { return strconv.Itoa(int(value % 6000 * 10)) }}
}

// scaled returns a raw value and its factor, which changes after a number of requests.
func scaled(value uint16, request, period int) (raw, factor uint16) {
	if request/period%2 == 0 {
		return value % 6000, 1
	}
	return value % 6000 * 10, 0
}

func scaledDevices() []breakingDevice {
	distant := func(b *bench, config modbus.Config, period int) *module {
		_, unit, m := modbusBench(b, config)
		var r registers
		r.serve(unit, false, func(request int, value uint16) map[int]uint16 {
			raw, factor := scaled(value, request, period)
			return map[int]uint16{10: raw, 11: 0, 12: factor}
		})
		m.tags = []tag{r.scaledTag("holding:10", "holding:12")}
		return m
	}
	inverter := func(b *bench, period int, hole bool) {
		_, unit, m := modbusBench(b, modbus.Config{})
		var r registers
		r.serve(unit, false, func(request int, value uint16) map[int]uint16 {
			raw, factor := scaled(value, request, period)
			all := sunSpec(model(1, 65, nil), model(160, 48, map[int]uint16{4: factor, 41: raw}))
			if hole {
				delete(all, 40069+20)
			}
			return all
		})
		m.tags = []tag{r.scaledTag("sunspec:160:41", "sunspec:160:4")}
	}
	return []breakingDevice{
		{name: "distant scale factor", build: func(b *bench) { distant(b, modbus.Config{}, 11) }},
		{name: "restless scale factor", setting: "maxReadGap", build: func(b *bench) {
			var config modbus.Config
			if b.configured {
				config.MaxReadGap = 1
			}
			distant(b, config, 1).tags[0].affected = "raise maxReadGap"
		}},
		{name: "restless SunSpec factor", build: func(b *bench) { inverter(b, 1, false) }},
		{name: "SunSpec model with a hole", build: func(b *bench) { inverter(b, 37, true) }},
		{name: "status that comes and goes", build: func(b *bench) {
			_, unit, m := modbusBench(b, modbus.Config{MaxReadRegisters: 1})
			var r registers
			var flickers atomic.Bool
			r.serve(unit, false, func(request int, value uint16) map[int]uint16 {
				if flickers.Load() && request/11%2 == 0 {
					return map[int]uint16{10: 0xFFFF, 11: 0xFFFF}
				}
				return map[int]uint16{10: 0, 11: value}
			})
			part := uint16At("holding:11")
			part.Whole = driver.Channel{Name: "status", Address: "holding:10", DataType: driver.Uint32}
			part.WholeNoValue = []string{"0xFFFFFFFF"}
			set := func(value uint16) {
				r.set(value)
				// The tag is rightly Bad at times, so that must end before the steady state is evaluated.
				flickers.Store(b.history.now() < settleTime)
			}
			m.tags = []tag{{Point: part, set: set}}
		}},
		{name: "text longer than a request", build: func(b *bench) {
			_, unit, m := modbusBench(b, modbus.Config{MaxReadRegisters: 4})
			text := func(value uint16) string { return fmt.Sprintf("%05d to %05d", value, value) }
			set := func(value uint16) {
				words := make([]uint16, 7)
				_, _ = binary.Decode([]byte(text(value)), binary.BigEndian, words)
				unit.SetHolding(10, words...)
			}
			point := reading.Point{Channel: driver.Channel{Address: "holding:10", DataType: driver.String, Count: 7}}
			m.tags = []tag{{Point: point, set: set, text: text}}
		}},
	}
}

// model returns the registers of a SunSpec model, with some values by their offset.
func model(id, length uint16, values map[int]uint16) []uint16 {
	all := make([]uint16, length+2)
	for offset, value := range values {
		all[offset] = value
	}
	all[0] = id
	all[1] = length
	return all
}

func sunSpec(models ...[]uint16) map[int]uint16 {
	all := map[int]uint16{}
	for i, value := range slices.Concat([]uint16{0x5375, 0x6E53}, slices.Concat(models...), []uint16{0xFFFF, 0}) {
		all[40000+i] = value
	}
	return all
}

// moving is a device whose models change while its connection stays.
type moving struct {
	config            modbus.Config
	address, affected string
	unresponsive      bool
	// trigger delays the move until a request begins at this register, unless it is 0.
	trigger int
	// models returns the models before or after the move.
	models func(moved bool, value uint16) [][]uint16
}

func (d moving) build(b *bench) {
	_, unit, m := modbusBench(b, d.config)
	var r registers
	var changed atomic.Bool
	var moved bool
	r.serve(unit, d.unresponsive, func(_ int, value uint16) map[int]uint16 {
		if changed.Load() && (d.trigger == 0 || d.trigger == r.first) {
			moved = true
		}
		return sunSpec(d.models(moved, value)...)
	})
	m.tags = []tag{{Point: uint16At(d.address), set: r.set, affected: d.affected}}
	b.change = func() { changed.Store(true) }
}

func movingModels() []breakingDevice {
	common := model(1, 65, nil)
	inverter := func(value uint16) []uint16 { return model(103, 50, map[int]uint16{14: value}) }
	inserted := func(moved bool, value uint16) [][]uint16 {
		if moved {
			return [][]uint16{common, model(802, 62, nil), inverter(value)}
		}
		return [][]uint16{common, inverter(value)}
	}
	return []breakingDevice{
		{name: "inserted model", build: moving{address: "sunspec:103:14", models: inserted}.build},
		{name: "model that moves during a read", build: moving{
			address: "sunspec:103:14", config: modbus.Config{MaxReadRegisters: 4}, trigger: 40069 + 14, models: inserted,
		}.build},
		{name: "shortened model", build: moving{
			address: "sunspec:160:41", affected: "has only the registers 0 to 29",
			models: func(moved bool, value uint16) [][]uint16 {
				if moved {
					return [][]uint16{common, model(160, 28, nil), inverter(0)}
				}
				return [][]uint16{common, model(160, 48, map[int]uint16{41: value}), inverter(0)}
			},
		}.build},
		{name: "removed first meter", build: moving{address: "sunspec:203:18", models: func(moved bool, value uint16) [][]uint16 {
			meter := model(203, 105, map[int]uint16{18: value})
			all := [][]uint16{common, model(201, 105, nil), common, meter, common, model(203, 105, nil)}
			if moved {
				return all[2:]
			}
			return all
		}}.build},
		{name: "silent old place", build: moving{
			address: "sunspec:103:14", unresponsive: true,
			models: func(moved bool, value uint16) [][]uint16 { return inserted(!moved, value) },
		}.build},
	}
}
