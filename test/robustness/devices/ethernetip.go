package devices

import (
	"encoding/binary"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
)

// Services and general statuses of CIP.
const (
	readTag           = 0x4C
	readTagFragmented = 0x52

	privilegeViolation  = 0x0F
	deviceStateConflict = 0x10
)

// controller has a Logix tag for each point.
type controller struct {
	*ethernetiptest.Device

	device *Device
}

func newEtherNetIP(d *Device) *controller {
	types := map[v1alpha1.DataType]ethernetiptest.Type{
		v1alpha1.DataTypeBool:    ethernetiptest.BOOL,
		v1alpha1.DataTypeInt16:   ethernetiptest.INT,
		v1alpha1.DataTypeFloat32: ethernetiptest.REAL,
	}
	c := &controller{Device: ethernetiptest.New(d.anyPort()), device: d}
	for point, dataType := range d.options.Points {
		c.Add(symbol(point), types[dataType])
	}
	c.Route(1, 0)
	c.Intercept(c.respond)
	return c
}

func (c *controller) spec(maxConnections *int32) v1alpha1.IOModuleSpec {
	return v1alpha1.IOModuleSpec{
		Protocol:   v1alpha1.ProtocolEtherNetIP,
		Ethernetip: &v1alpha1.EtherNetIPConnection{Endpoint: c.Endpoint(), Path: "1,0", MaxConnections: maxConnections},
	}
}

func (c *controller) address(point int) string     { return symbol(point) }
func (c *controller) setUnresponsive(on bool)      { c.Blackhole(on) }
func (c *controller) setDelay(delay time.Duration) { c.Delay(delay) }
func (c *controller) limitConnections(n int)       { c.MaxClients(n) }

func (c *controller) setIdentity(i identity) {
	const programmableController = 0x0E
	// The status words of a Logix controller in remote run mode, in remote program mode, and with a major fault.
	status := map[Mode]uint16{Running: 0x3060, Stopped: 0x3070, Faulted: 0x3450}
	c.SetIdentity(ethernetiptest.Identity{
		Vendor:      1,
		DeviceType:  programmableController,
		ProductCode: uint16(100 + i.product),
		Major:       1,
		Minor:       byte(i.firmware),
		Status:      status[i.mode],
		Serial:      uint32(1000 + i.product),
		Name:        i.productName(),
	})
}

// respond executes a request on a copy of the point, and then applies its quirks.
func (c *controller) respond(service byte, tag string, memory []byte, execute func() []byte) []byte {
	point, _ := c.device.pointOf(tag)
	value, onRead := c.device.read(point)
	copy(memory, c.device.encode(binary.LittleEndian, point, value))
	reply := execute()
	switch {
	case reply[2] != 0:
		return reply
	case service != readTag && service != readTagFragmented:
		return c.write(point, memory, reply)
	case onRead == IgnoreReads:
		return nil
	case onRead == FailReads:
		return []byte{reply[0], 0, deviceStateConflict, 0}
	default:
		return reply
	}
}

func (c *controller) write(point int, memory, confirmation []byte) []byte {
	switch c.device.write(point, c.device.decode(binary.LittleEndian, point, memory)) {
	case IgnoreWrites:
		return nil
	case RefuseWrites:
		return []byte{confirmation[0], 0, privilegeViolation, 0}
	case ShortReply:
		return confirmation[:3]
	default:
		return confirmation
	}
}
