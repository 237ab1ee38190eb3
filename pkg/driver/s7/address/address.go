// Package address parses the absolute addresses of Siemens PLCs (requirement F-14). Admission and the driver both use it.
//
//	DB1.DBX0.3   bit 3 of byte 0 in data block 1
//	DB1.DBD4     the double word at byte 4 of that block
//	MW10, MW10.3 the word at byte 10 of the flag memory, and bit 3 of that word
//	I0.1, Q0.1   an input bit and an output bit
//	VW2          the same as DB1.DBW2, in the notation of the small controller LOGO!
package address

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// Area is a memory area, with its code in the protocol.
type Area byte

// The areas. Inputs and Outputs are the process images.
const (
	Inputs     Area = 0x81
	Outputs    Area = 0x82
	Flags      Area = 0x83
	DataBlocks Area = 0x84
)

const (
	maxBlock = 1<<16 - 1
	// maxOffset is the last byte that a request can name: it has 24 bits for byte and bit.
	maxOffset = 1<<21 - 1
	// absent is the number of a missing element or bit.
	absent = -1
)

// areas has the English and German letters. The V memory of a LOGO! is its DB1.
var areas = map[string]Area{"I": Inputs, "E": Inputs, "Q": Outputs, "A": Outputs, "M": Flags, "V": DataBlocks}

// Position is one byte of a PLC.
type Position struct {
	Area Area
	// Block is the number of the data block, or 0.
	Block  int
	Offset int
}

// String returns the address of the byte.
func (p Position) String() string { return p.format("B") }

// format returns the address with the letter of a width.
func (p Position) format(letter string) string {
	if p.Area == DataBlocks {
		return fmt.Sprintf("DB%d.DB%s%d", p.Block, letter, p.Offset)
	}
	prefix := map[Area]string{Inputs: "I", Outputs: "Q", Flags: "M"}[p.Area]
	// Outside data blocks, a bit has no letter: M10.3.
	return prefix + strings.TrimPrefix(letter, "X") + strconv.Itoa(p.Offset)
}

// notation is a parsed address, before the data type is known.
type notation struct {
	Position
	// letter is the width: X (bit), B (byte), W (word) or D (double word).
	letter string
	// firstBit is the 3 of DB1.DBX0.3.
	firstBit int
	part
}

// part is an array element, a bit of an integer, or both.
type part struct{ element, bit int }

const partPattern = `(?:\[(\d{1,7})\])?(?:\.(\d{1,2}))?`

var (
	partForm = regexp.MustCompile(`^` + partPattern + `$`)
	// The groups of addressForm are: 1 data block and 2 its width, or 3 area and 4 its width; then 5 byte, 6 bit, and 7 part.
	addressForm = regexp.MustCompile(`^%?(?:DB(\d{1,7})\.DB([XBWD])|([IEQAMV])([XBWD]?)) *(\d{1,7})(\.\d{1,2})?(` + partPattern + `)$`)
	// peripheralForm matches direct accesses to I/O modules, such as PIW256 or IW256:P. timerForm matches timers and counters, such as T5.
	// Neither is supported: the patterns only select the error message.
	peripheralForm = regexp.MustCompile(`^%?P[IEQA][BWD]? *\d|:P$`)
	timerForm      = regexp.MustCompile(`^%?[TCZ] *\d+$`)
)

// explain returns the error for a string in upper case that is not an address.
func explain(text string) error {
	switch {
	case peripheralForm.MatchString(text):
		return errors.New("must not be a peripheral address: copy the value to a data block. Use IW or QW only within the process image")
	case timerForm.MatchString(text):
		return errors.New("must not be a timer or counter: copy its value to a data block, and write an address such as DB1.DBW2")
	default:
		return errors.New("must be an absolute address such as DB1.DBX0.3, DB1.DBD4, MW10 or VW2, with its type in dataType. " +
			"Symbolic names need OPC UA")
	}
}

func parse(text string) (notation, error) {
	upper := strings.ToUpper(text)
	match := addressForm.FindStringSubmatch(upper)
	if match == nil {
		return notation{}, explain(upper)
	}
	block := match[1]
	areaName := match[3]
	width := match[2] + match[4] // at most one of the two groups has matched
	offset := match[5]
	n := notation{Position: Position{Area: DataBlocks, Block: number(block), Offset: number(offset)}, letter: width}
	if areaName != "" {
		n.Area = areas[areaName]
		n.Block = 0
		if areaName == "V" {
			n.Block = 1
		}
	}
	bit := match[6]
	rest := match[7]
	validBlock := n.Block >= 1 && n.Block <= maxBlock
	switch {
	case n.Area == DataBlocks && !validBlock:
		return n, fmt.Errorf("must have a data block from 1 to %d", maxBlock)
	case n.letter != "" && n.letter != "X":
		// After a byte or word, as in MW10.3, the bit is a part of the integer. Leave it to parsePart.
		rest = bit + rest
	case bit == "" || number(bit[1:]) > 7:
		return n, fmt.Errorf("needs a bit from 0 to 7 or a width, such as %s.0 or %s. Q1 of a LOGO! is Q0.0", n.format("X"), n.format("W"))
	default:
		n.letter = "X"
		n.firstBit = number(bit[1:])
	}
	var err error
	n.part, err = parsePart(rest)
	return n, err
}

func parsePart(text string) (part, error) {
	match := partForm.FindStringSubmatch(text)
	if match == nil {
		return part{}, errors.New("must end with an element, a bit or both, such as [3], .5 or [3].5")
	}
	return part{element: number(match[1]), bit: number(match[2])}, nil
}

// number converts digits that a pattern has matched. It returns absent if there are none.
func number(digits string) int {
	n, err := strconv.Atoi(digits)
	if err != nil {
		return absent
	}
	return n
}

// Key returns the same text for all notations of an address. An invalid address is its own key.
func Key(text string) string {
	n, err := parse(text)
	if err != nil {
		return text
	}
	if n.element != absent {
		// Keep the element in the key instead of computing its byte, because that depends on the data type, which is unknown here.
		return fmt.Sprintf("%s.%d[%d].%d", n.format(n.letter), n.firstBit, n.element, n.bit)
	}
	const defaultType, noCount = "", 0
	v, err := n.resolve(defaultType, noCount)
	if err != nil {
		return text
	}
	return v.String()
}
