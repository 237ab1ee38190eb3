package driver

import (
	"regexp"
	"strconv"
	"strings"
)

// ReasonElementsListed is the Problem of a listed array whose elements are channels of their own. Their indexes need not begin with 0, so
// an index that is added to the array's address may select another element.
const ReasonElementsListed Reason = "ElementsListed"

// shape matches the end of a DeviceType that ArrayType has written. It does not match the name of a type, such as STRING[20].
var shape = regexp.MustCompile(`\[(1?|\d*(?:,\d*)+)\]$`)

// ArrayType returns the DeviceType of an array. It adds the dimensions if Count cannot describe them: INT[2,3] has several, INT[1] has one
// element, and INT[] has an unknown length, which is 0 in dimensions.
func ArrayType(elementType string, dimensions []uint32) string {
	if len(dimensions) == 1 && dimensions[0] > 1 {
		return elementType
	}
	return elementType + Shape(dimensions)
}

// Shape returns dimensions as a text, such as "[10]" or "[2,3]". An unknown length is empty.
func Shape(dimensions []uint32) string {
	lengths := make([]string, len(dimensions))
	for i, length := range dimensions {
		if length > 0 {
			lengths[i] = strconv.FormatUint(uint64(length), 10)
		}
	}
	return "[" + strings.Join(lengths, ",") + "]"
}

// Dimensions returns the lengths of an array, with 0 for an unknown one. It returns nil for a single value.
func (c ChannelInfo) Dimensions() []uint32 {
	var dimensions []uint32
	if match := shape.FindStringSubmatch(c.DeviceType); match != nil {
		for text := range strings.SplitSeq(match[1], ",") {
			length, _ := strconv.ParseUint(text, 10, 31)
			dimensions = append(dimensions, uint32(length))
		}
	}
	if len(dimensions) <= 1 && c.Count > 1 {
		return []uint32{uint32(c.Count)}
	}
	return dimensions
}

// Element returns the address of an element of a discovered array, for an index such as "[1,2]".
func (c ChannelInfo) Element(index string) string {
	// EtherNet/IP lists an array with the address of its first element.
	if c.Address == c.Name+FirstIndex(c.Dimensions()) {
		return c.Name + index
	}
	return c.Address + index
}

// FirstIndex returns the index of the first element of an array, such as "[0,0]".
func FirstIndex(dimensions []uint32) string {
	return "[0" + strings.Repeat(",0", max(len(dimensions)-1, 0)) + "]"
}
