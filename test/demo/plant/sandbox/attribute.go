package sandbox

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/address"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
)

// attribute is a position in an attribute of a CIP object, such as the assembly of a drive.
type attribute struct {
	device                  *ethernetiptest.Device
	class, instance, number uint32
	offset                  int
}

func placeAttribute(device *ethernetiptest.Device, parsed address.Address, channel driver.Channel) (cell, error) {
	a := attribute{device: device, offset: max(parsed.Offset, 0)}
	if _, err := fmt.Sscanf(address.Key(channel.Address), "%d/%d/%d", &a.class, &a.instance, &a.number); err != nil {
		return cell{}, err
	}
	switch {
	case parsed.Bit != address.NoBit:
		a.offset += parsed.Bit / 8
		return a.placeNumber(driver.Uint8).field(driver.Bool, parsed.Bit%8, 1), nil
	case channel.DataType != driver.String:
		return a.placeNumber(channel.DataType), nil
	case channel.Access.Writable():
		return cell{}, errors.New("the simulator cannot write a string to an attribute: set access to Read")
	default:
		return cell{dataType: driver.String, get: a.text, set: a.setText}, a.setText("")
	}
}

func (a attribute) placeNumber(dataType driver.DataType) cell {
	size := sizeOf(dataType)
	a.store(make([]byte, size))
	return numberCell(dataType,
		func() uint64 { return fromLittleEndian(a.load()[:size]) },
		func(n uint64) { a.store(binary.LittleEndian.AppendUint64(nil, n)[:size]) },
	)
}

// text reads a SHORT_STRING, whose first byte is its length.
func (a attribute) text() any {
	data := a.load()
	return driver.Text(data[1:min(1+int(data[0]), len(data))])
}

func (a attribute) setText(raw any) error {
	text := raw.(string)
	if len(text) > math.MaxUint8 {
		return fmt.Errorf("must have at most %d bytes", math.MaxUint8)
	}
	a.store(append([]byte{byte(len(text))}, text...))
	return nil
}

func (a attribute) load() []byte { return a.device.Attribute(a.class, a.instance, a.number)[a.offset:] }

// store extends the attribute if necessary.
func (a attribute) store(data []byte) {
	previous := a.device.Attribute(a.class, a.instance, a.number)
	next := make([]byte, max(len(previous), a.offset+len(data)))
	copy(next, previous)
	copy(next[a.offset:], data)
	a.device.SetAttribute(a.class, a.instance, a.number, next)
}
