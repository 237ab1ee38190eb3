package properties

import (
	"encoding/binary"
	"fmt"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
)

func etherNetIPProtocol() protocol {
	return protocol{
		name:    "EtherNet/IP",
		links:   []link{{name: "EtherNetIP", unitIndex: -1, start: startEtherNetIP}},
		devices: append(downloads(), limitedControllers()...),
	}
}

// CIP services.
const (
	multipleServices   = 0x0A
	getAttributeSingle = 0x0E
	getAttributesAll   = 0x01
	readTag            = 0x4C
)

// controller is a PLC with one IOModule, whose first tags are an input and an output without a fault.
type controller struct {
	*ethernetiptest.Device
	*module
	config ethernetip.Config
}

func controllerBench(b *bench) *controller {
	c := &controller{Device: ethernetiptest.New("127.0.0.1:0")}
	b.server = c.Device
	client := ethernetip.New(b.network.Dial, driver.NewConnectLimit(4), 1)
	c.module = b.addModule(func(hostPort string, declared []driver.Channel) (driver.Device, error) {
		c.config.Endpoint = "tcp://" + hostPort
		c.config.Channels = declared
		return client.Open(c.config)
	})
	c.Add("Level", ethernetiptest.UINT).Add("Valve", ethernetiptest.UINT)
	c.addNumber("Level", driver.Uint16)
	c.tags = append(c.tags, tag{Point: uint16At("Valve"), get: func() uint16 { return binary.LittleEndian.Uint16(c.Bytes("Valve")) }})
	return c
}

// addNumber adds a tag for the lowest two bytes at an address.
func (c *controller) addNumber(address string, t driver.DataType) *tag {
	point := uint16At(address)
	point.Channel.DataType = t
	c.tags = append(c.tags, tag{Point: point, set: func(value uint16) { c.Set(address, value) }})
	return &c.tags[len(c.tags)-1]
}

// addText adds a tag for a structure with a length, and characters in ISO 8859-1.
func (c *controller) addText(address string) *tag {
	t := c.addNumber(address, driver.String)
	t.set = func(value uint16) { c.Set(address, fmt.Sprint("\xB0\t", value)) }
	t.text = func(value uint16) string { return fmt.Sprint("°\t", value) }
	return t
}

func (c *controller) defineText(length string, characters int) ethernetiptest.Type {
	return c.Define(fmt.Sprint(length, characters), ethernetiptest.Member{Name: length, Type: ethernetiptest.DINT},
		ethernetiptest.Member{Name: "DATA", Type: ethernetiptest.SINT, Count: characters})
}

// download gives a tag a type. The change of the bench gives it another one, and the repair the first one again.
func (c *controller) download(b *bench, name string, first, other ethernetiptest.Type, dimensions ...int) {
	b.change = func() { c.Add(name, other, dimensions...) }
	b.repair = func() { c.Add(name, first, dimensions...) }
	b.repair()
}

// ignore drops the replies to a service.
func (c *controller) ignore(service byte) {
	const sendUnitData, serviceAt, reply = 0x70, 46, 0x80
	c.Mutate(func(frame []byte) []byte {
		if frame[0] == sendUnitData && frame[serviceAt] == service|reply {
			return nil
		}
		return frame
	})
}

// downloads change a controller while its connection stays.
func downloads() []breakingDevice {
	return []breakingDevice{
		{name: "download with another type", build: func(b *bench) {
			c := controllerBench(b)
			c.download(b, "Speed", ethernetiptest.UINT, ethernetiptest.REAL)
			c.addNumber("Speed", driver.Uint16).affected = "is a REAL"
		}},
		{name: "download with another type of an output", build: func(b *bench) {
			c := controllerBench(b)
			c.download(b, "Valve", ethernetiptest.UINT, ethernetiptest.REAL)
			c.tags[1].affected = "is a REAL"
		}},
		{name: "download with a BOOL array", build: func(b *bench) {
			c := controllerBench(b)
			c.download(b, "States", ethernetiptest.UDINT, ethernetiptest.BOOL, 64)
			c.addNumber("States[1]", driver.Uint32).affected = "one BOOL of an array"
		}},
		{name: "download that replaces a string", build: func(b *bench) {
			c := controllerBench(b)
			c.download(b, "Batch", c.defineText("LEN", 90), c.defineText("Count", 90))
			c.addText("Batch").affected = "not a string"
		}},
		{name: "download with a huge string", build: func(b *bench) {
			c := controllerBench(b)
			c.download(b, "Batch", ethernetiptest.STRING, c.defineText("LEN", 5000))
			c.addText("Batch").affected = "too large"
		}},
		{name: "download with another assembly", build: func(b *bench) {
			c := controllerBench(b)
			var before []byte
			b.change = func() { before = []byte{0, 0} }
			b.repair = func() { before = nil }
			set := func(instance uint32) func(uint16) {
				return func(value uint16) { c.SetAttribute(4, instance, 3, binary.LittleEndian.AppendUint16(before, value)) }
			}
			c.tags = append(c.tags,
				tag{Point: uint16At("4/100/3"), set: set(100), affected: "has 4 bytes"},
				tag{Point: uint16At("4/101/3[0]"), set: set(101), misread: true})
		}},
		{name: "controller in program mode", build: func(b *bench) {
			c := controllerBench(b)
			c.warning = "program mode"
			b.change = func() { c.SetStatus(ethernetiptest.StatusProgram) }
			b.repair = func() { c.SetStatus(ethernetiptest.StatusRun) }
		}},
		{name: "forgotten connection", build: func(b *bench) { b.change = controllerBench(b).Forget }},
	}
}

// limitedControllers lack something that a Logix controller has.
func limitedControllers() []breakingDevice {
	many := func(b *bench) *controller {
		c := controllerBench(b)
		c.Add("Many", ethernetiptest.UINT, 10).Add("Label", ethernetiptest.STRING)
		for i := range 10 {
			c.addNumber(fmt.Sprintf("Many[%d]", i), driver.Uint16)
		}
		c.addText("Label")
		return c
	}
	return []breakingDevice{
		{name: "small connections", build: func(b *bench) {
			c := many(b)
			b.change = func() { c.RefuseLarge(true).Reset() }
			c.Add("Notes", ethernetiptest.STRING, 8)
			for i := range 8 {
				c.addText(fmt.Sprintf("Notes[%d]", i))
			}
		}},
		{name: "refused packets", build: func(b *bench) {
			c := many(b)
			b.change = func() { c.FailService(multipleServices, 0x08) }
		}},
		{name: "ignored packets", build: func(b *bench) {
			c := many(b)
			b.change = func() {
				c.ignore(multipleServices)
				c.Reset()
			}
		}},
		{name: "ignored first tag", build: func(b *bench) {
			c := many(b)
			c.FailService(multipleServices, 0x08)
			c.Intercept(func(service byte, name string, _ []byte, execute func() []byte) []byte {
				if service == readTag && name == "Level" {
					return nil
				}
				return execute()
			})
			c.tags[0].affected = "device doctor"
		}},
		{name: "ignored status", build: func(b *bench) { controllerBench(b).ignore(getAttributeSingle) }},
		{name: "Omron controller", build: func(b *bench) {
			c := controllerBench(b)
			c.SetFamily(ethernetiptest.Omron).Add("Words", ethernetiptest.DWORD, 3).Add("Label", ethernetiptest.STRING)
			c.addNumber("Words[2]", "")
			c.addText("Label")
		}},
		// The rest of an older text follows the zero byte (aphytcomm#1).
		{name: "old text after the end", build: func(b *bench) {
			c := controllerBench(b)
			c.SetFamily(ethernetiptest.Omron).Add("Part", ethernetiptest.STRING)
			part := c.addNumber("Part", driver.String)
			part.set = func(value uint16) { c.Set("Part", fmt.Sprint(value, "\x00C1234")) }
		}},
		{name: "device without an identity", build: func(b *bench) {
			c := controllerBench(b)
			c.FailService(getAttributesAll, 0x08).Add("Words", ethernetiptest.DWORD, 3)
			c.addNumber("Words[1]", driver.Uint32)
			c.addNumber("Words[2]", "").affected = "set dataType"
		}},
		{name: "CPU in another slot", setting: "path", build: func(b *bench) {
			c := controllerBench(b)
			c.Route(1, 3)
			c.config.Path = "1,0"
			if b.configured {
				c.config.Path = "1,3"
			}
			c.fault = "nothing in this slot"
		}},
	}
}

func startEtherNetIP(r *run) peer {
	plc := ethernetiptest.New("127.0.0.1:0")
	points := map[string]point{}
	for _, p := range r.points() {
		plc.Add(symbol(p), ethernetiptest.UINT)
		points[symbol(p)] = p
	}
	plc.Intercept(func(service byte, tag string, memory []byte, execute func() []byte) []byte {
		p := points[tag]
		if service != readTag {
			reply := execute()
			r.history.execute(p, binary.LittleEndian.Uint16(memory))
			return reply
		}
		binary.LittleEndian.PutUint16(memory, r.history.measure(p))
		switch r.failureOf([]point{p}) {
		case noLastingFault:
			return execute()
		case misshapenAddress:
			// The reply ends within the type.
			return execute()[:5]
		default:
			return nil
		}
	})
	client := ethernetip.New(r.network.Dial, driver.NewConnectLimit(4), 1)
	return peer{
		server:  plc,
		address: symbol,
		open: func(hostPort string, _ int, declared []driver.Channel) (driver.Device, error) {
			return client.Open(ethernetip.Config{Endpoint: "tcp://" + hostPort, Channels: declared})
		},
	}
}
