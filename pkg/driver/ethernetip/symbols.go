package ethernetip

import (
	"encoding/binary"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/danomagnum/gologix"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/address"
)

// A Logix controller has a list of symbols: its tags, its programs, and internal objects. Each program has its own list. This file reads
// these lists for channel discovery.

// Attributes of symbols (1756-PM020, "Symbol object").
const (
	symbolName       = 1
	symbolType       = 2
	symbolDimensions = 8
	symbolAccess     = 10
)

// externalAccess maps a symbol's attribute 10. Symbols with other values cannot be read.
var externalAccess = map[byte]driver.Access{0: driver.AccessReadWrite, 2: driver.AccessRead}

// symbolInfo is a symbol in the device's list.
type symbolInfo struct {
	name       string
	typ        uint16
	dimensions []uint32
	access     driver.Access
}

// moduleData matches the end of the name of an I/O module's inputs, outputs, configuration or status, as in Local:1:I or Drive:O1.
var moduleData = regexp.MustCompile(`(:\d{1,3})?:S?[IOCS]\d{0,3}$`)

// hidden reports whether the symbol is no tag, but belongs to the system, a connection, a task or a routine. Invalid names are
// also hidden, because they would be shown on terminals.
func (s symbolInfo) hidden() bool {
	if strings.HasPrefix(s.name, programPrefix) {
		return false
	}
	readable := s.typ&typeSystem == 0 && s.access != ""
	return !readable || hiddenName(moduleData.ReplaceAllString(s.name, ""))
}

// generatedName matches the names that controllers and their programming tools create for their own use.
var generatedName = regexp.MustCompile(`^__|^ZZZZZZZZZZ|:`)

// hiddenName reports whether the name of a tag or member was generated, for example for the bytes of a structure's BOOLs.
func hiddenName(name string) bool {
	valid := address.IsName(name) && len(name) <= address.MaxName
	return !valid || generatedName.MatchString(name)
}

// symbols lists the visible symbols of a program, or of the controller.
func (disc *discovery) symbols(program string) ([]symbolInfo, error) {
	attributes := []uint16{symbolName, symbolType, symbolDimensions, symbolAccess}
	symbols, err := disc.symbolsWith(program, attributes)
	if deviceRefused(err) {
		// Ask again without symbolAccess, because controllers before version 18 do not have that attribute.
		symbols, err = disc.symbolsWith(program, []uint16{symbolName, symbolType, symbolDimensions})
	}
	return symbols, err
}

// symbolsWith lists symbols page by page. It fails if a page does not advance, because the list would never end.
func (disc *discovery) symbolsWith(program string, attributes []uint16) ([]symbolInfo, error) {
	var scope []byte
	if program != "" {
		scope = address.Symbol(nil, program)
	}
	withAccess := slices.Contains(attributes, symbolAccess)
	var symbols []symbolInfo
	seen := 0
	// Each symbol has an instance number. A request returns as many symbols from the number next on as fit into the reply.
	var next uint32
	for {
		more := false
		err := disc.device.endpoint.request(disc.ctx, disc.device, request{
			service: gologix.CIPService_GetInstanceAttributeList,
			path:    append(slices.Clip(scope), object(gologix.CipObject_Symbol, next)...),
			data:    uint16s(attributes...),
			parse: func(data []byte, partial bool) error {
				page, last, err := parseSymbols(data, withAccess)
				if err != nil {
					return err
				}
				seen += len(page)
				if seen > maxSymbols {
					return fmt.Errorf("%w: more than %d symbols", errMalformedReply, maxSymbols)
				}
				more = partial
				hasNewSymbols := len(page) > 0 && last >= next
				advances := hasNewSymbols && last < math.MaxUint32
				if more && !advances {
					return fmt.Errorf("%w: a list of symbols that does not advance", errMalformedReply)
				}
				next = last + 1
				symbols = append(symbols, slices.DeleteFunc(page, symbolInfo.hidden)...)
				return nil
			},
		})
		if err != nil || !more {
			return symbols, err
		}
	}
}

// parseSymbols parses one page of symbols: instance, name, type, three dimensions and optionally external access. last is the highest
// instance.
func parseSymbols(data []byte, withAccess bool) (symbols []symbolInfo, last uint32, err error) {
	short := fmt.Errorf("%w: it ends within a symbol", errMalformedReply)
	tail := 2 + 3*4 // the type and the dimensions
	if withAccess {
		tail++
	}
	for len(data) > 0 {
		// A symbol begins with its instance number (4 bytes) and the length of its name (2 bytes).
		if len(data) < 6 {
			return nil, 0, short
		}
		last = max(last, binary.LittleEndian.Uint32(data))
		n := int(binary.LittleEndian.Uint16(data[4:]))
		data = data[6:]
		if len(data) < n+tail {
			return nil, 0, short
		}
		s := symbolInfo{name: string(data[:n]), access: driver.AccessReadWrite}
		data = data[n:]
		s.typ = binary.LittleEndian.Uint16(data)
		// Two bits of the type have the number of dimensions that are in use, from 0 to 3.
		for i := range int(s.typ&typeArray) / typeOneDimension {
			s.dimensions = append(s.dimensions, binary.LittleEndian.Uint32(data[2+4*i:]))
		}
		if withAccess {
			s.access = externalAccess[data[tail-1]]
		}
		symbols = append(symbols, s)
		data = data[tail:]
	}
	return symbols, last, nil
}
