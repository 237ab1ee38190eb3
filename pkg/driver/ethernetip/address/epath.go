package address

import (
	"encoding/binary"
	"math"
)

// Segments of an EPATH, the binary form of addresses in CIP (volume 1, appendix C).
const (
	SegmentClass     = 0x20
	SegmentInstance  = 0x24
	SegmentElement   = 0x28
	SegmentAttribute = 0x30
	segmentSymbol    = 0x91

	// width16 and width32 are added to a logical segment whose number has 16 or 32 bits. A pad byte follows.
	width16 = 0x01
	width32 = 0x02
)

// MaxPath is the maximum length of a request's path in bytes.
const MaxPath = 2 * math.MaxUint8

// Logical appends a logical segment.
func Logical(path []byte, segment byte, n uint32) []byte {
	switch {
	case n <= math.MaxUint8:
		return append(path, segment, byte(n))
	case n <= math.MaxUint16:
		return binary.LittleEndian.AppendUint16(append(path, segment|width16, 0), uint16(n))
	default:
		return binary.LittleEndian.AppendUint32(append(path, segment|width32, 0), n)
	}
}

// Symbol appends an extended symbol segment. The name has 1 to 255 bytes.
func Symbol(path []byte, name string) []byte {
	path = append(append(path, segmentSymbol, byte(len(name))), name...)
	if len(name)%2 != 0 {
		path = append(path, 0)
	}
	return path
}
