package devices

import (
	"encoding/binary"
	"math"
	"strconv"
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// encode returns the bytes of a value in the type of a point.
func (d *Device) encode(order binary.ByteOrder, point int, value float64) []byte {
	data, _ := binary.Append(nil, order, d.typed(point, value)) // All types of points have a fixed size.
	return data
}

// decode is the inverse of encode.
func (d *Device) decode(order binary.ByteOrder, point int, data []byte) float64 {
	switch d.options.Points[point] {
	case v1alpha1.DataTypeBool:
		return number(data[0] != 0)
	case v1alpha1.DataTypeFloat32:
		return number(math.Float32frombits(order.Uint32(data)))
	default:
		return number(int16(order.Uint16(data)))
	}
}

// symbol returns the name of a point in protocols that have names.
func symbol(point int) string { return "P" + strconv.Itoa(point) }

// pointOf is the inverse of symbol.
func (d *Device) pointOf(name string) (int, bool) {
	for point := range d.options.Points {
		if strings.EqualFold(name, symbol(point)) {
			return point, true
		}
	}
	return 0, false
}
