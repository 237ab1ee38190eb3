package ethernetip

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/danomagnum/gologix"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/address"
)

const (
	// maxAddress is the maximum length of a listed address.
	maxAddress   = address.MaxPath
	boolsPerWord = address.BoolsPerWord
	// maxDiscovery limits the time of a discovery.
	maxDiscovery = 60 * time.Second
	// maxDepth limits the nesting of structures. Controllers allow less.
	maxDepth = 16
	// maxSteps limits the search in structures without channels.
	maxSteps = 50 * driver.MaxChannels
	// maxSymbols limits the symbols of one scope, including hidden ones.
	maxSymbols = 1 << 18
	// maxDefinition limits the bytes of a structure's definition.
	maxDefinition = 1 << 19
	// maxDefinitions limits the bytes of all definitions, which are kept during a discovery and need several times as much memory. The
	// definitions of a normal controller have less than 1 MiB.
	maxDefinitions = 8 << 20
)

// Attributes of symbols (1756-PM020, "Symbol object").
const (
	symbolName       = 1
	symbolType       = 2
	symbolDimensions = 8
	symbolAccess     = 10
)

// Bits of the type of a symbol or member.
const (
	typeStructure = 0x8000
	typeSystem    = 0x1000
	typeArray     = 0x6000
	typeTemplate  = 0x0FFF
	typeCode      = 0x00FF
	// typeOneDimension is the lowest bit of typeArray, which has the number of dimensions.
	typeOneDimension = 0x2000
)

// externalAccess maps a symbol's attribute 10. Symbols with other values cannot be read.
var externalAccess = map[byte]driver.Access{0: driver.AccessReadWrite, 2: driver.AccessRead}

// errLimitReached ends a discovery that has found the maximum number of channels.
var errLimitReached = errors.New("enough channels")

// Channels implements driver.Device. It returns the declared channels first, then the tags of the controller and its programs. Structures
// are listed by their members. Devices without tags only have the declared channels.
func (d *device) Channels(ctx context.Context, limit int) (driver.ChannelList, error) {
	ctx, cancel := context.WithTimeout(ctx, maxDiscovery)
	defer cancel()
	if limit <= 0 || limit > driver.MaxChannels {
		limit = driver.MaxChannels
	}
	w := &discovery{
		device: d, ctx: ctx, limit: limit, declared: map[string]int{}, unverified: map[int]bool{}, templates: map[uint16]*template{},
		kind: sync.OnceValues(func() (deviceKind, error) { return d.readKind(ctx, 0) }),
	}
	for _, c := range d.declared {
		if len(w.list.Items) == limit {
			w.list.Truncated = true
			break
		}
		w.declared[strings.ToLower(c.Address)] = len(w.list.Items)
		w.unverified[len(w.list.Items)] = true
		w.list.Items = append(w.list.Items, driver.ChannelInfo{Name: c.Name, Address: c.Address, DataType: c.DataType, Declared: true})
	}
	if d.identityOnly {
		for i := range w.list.Items {
			w.list.Items[i].Problem = driver.ReasonNotSupported
			w.list.Items[i].Message = identityOnlyError().Err.Error()
		}
		return w.list, nil
	}
	err := w.discover()
	if errors.Is(err, errLimitReached) {
		w.list.Truncated = true
		err = nil
	}
	if err == nil {
		err = w.verify()
	}
	if err != nil {
		return driver.ChannelList{}, err
	}
	return w.list, nil
}

// discovery is one call of Channels. A Logix controller lists its tags as symbols, and describes each structure in a template. The
// discovery reads the symbols, and expands structures into their members.
type discovery struct {
	device *device
	ctx    context.Context
	// kind asks the device for its kind, at most once.
	kind  func() (deviceKind, error)
	limit int
	list  driver.ChannelList
	// declared maps the lower-case addresses of declared channels to their index.
	declared map[string]int
	// unverified are the declared channels that must be read to find out whether they match the device.
	unverified map[int]bool
	templates  map[uint16]*template
	// definitionBytes is the size of all definitions that were read.
	definitionBytes int
	steps           int
}

// deviceRefused reports whether the error is a response of the device.
func deviceRefused(err error) bool {
	return driver.RefusalOf(err) != nil
}

// discover lists the tags of the controller, then those of its programs. The data of I/O modules is last, so a limit cuts it first.
func (w *discovery) discover() error {
	symbols, err := w.symbols("")
	if deviceRefused(err) {
		// Drives and I/O adapters have no symbols.
		return nil
	}
	if err != nil {
		return err
	}
	var programs []string
	var modules []symbolInfo
	for _, s := range symbols {
		if name, ok := strings.CutPrefix(s.name, programPrefix); ok {
			if address.IsName(name) && !strings.Contains(name, ":") {
				programs = append(programs, s.name)
			}
			continue
		}
		if moduleData.MatchString(s.name) {
			modules = append(modules, s)
			continue
		}
		if err := w.tag(s.name, s); err != nil {
			return err
		}
	}
	for _, program := range programs {
		symbols, err := w.symbols(program)
		if deviceRefused(err) {
			w.list.Truncated = true
			continue
		}
		if err != nil {
			return err
		}
		for _, s := range symbols {
			if err := w.tag(program+"."+s.name, s); err != nil {
				return err
			}
		}
	}
	for _, s := range modules {
		if err := w.tag(s.name, s); err != nil {
			return err
		}
	}
	return nil
}

// verify reads the declared channels that the device did not list, or listed with another type.
func (w *discovery) verify() error {
	for i := range w.list.Items {
		c := &w.list.Items[i]
		if !w.unverified[i] {
			continue
		}
		at, err := address.Parse(c.Address)
		if err != nil {
			return err
		}
		v, err := w.device.read(w.ctx, at, c.DataType, 0)
		if err == nil {
			if c.DeviceType == "" {
				c.DeviceType = v.typeName()
				c.Count = 1
			}
			_, err = v.reading.valueAt(v.location, c.DataType)
		}
		if e, ok := errors.AsType[*driver.Error](err); ok && e.Answered {
			c.Problem = e.Reason
			c.Message = e.Err.Error()
		} else if err != nil {
			return err
		}
	}
	return nil
}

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
func (w *discovery) symbols(program string) ([]symbolInfo, error) {
	attributes := []uint16{symbolName, symbolType, symbolDimensions, symbolAccess}
	symbols, err := w.symbolsWith(program, attributes)
	if deviceRefused(err) {
		// Ask again without symbolAccess, because controllers before version 18 do not have that attribute.
		symbols, err = w.symbolsWith(program, attributes[:3])
	}
	return symbols, err
}

// symbolsWith lists symbols page by page. It fails if a page does not advance, because the list would never end.
func (w *discovery) symbolsWith(program string, attributes []uint16) ([]symbolInfo, error) {
	var scope []byte
	if program != "" {
		scope = address.Symbol(nil, program)
	}
	withAccess := attributes[len(attributes)-1] == symbolAccess
	var symbols []symbolInfo
	seen := 0
	// Each symbol has an instance number. A request returns as many symbols from the number next on as fit into the reply.
	for next := uint32(0); ; {
		more := false
		err := w.device.endpoint.request(w.ctx, w.device, request{
			service: gologix.CIPService_GetInstanceAttributeList,
			path:    append(scope[:len(scope):len(scope)], object(gologix.CipObject_Symbol, next)...),
			data:    uint16s(attributes...),
			parse: func(data []byte, partial bool) error {
				page, last, err := parseSymbols(data, withAccess)
				if err != nil {
					return err
				}
				if seen += len(page); seen > maxSymbols {
					return fmt.Errorf("%w: more than %d symbols", errMalformedReply, maxSymbols)
				}
				more = partial
				hasNewSymbols := len(page) > 0 && last >= next
				advances := hasNewSymbols && last < math.MaxUint32
				if more && !advances {
					return fmt.Errorf("%w: a list of symbols that does not advance", errMalformedReply)
				}
				next = last + 1
				for _, s := range page {
					if !s.hidden() {
						symbols = append(symbols, s)
					}
				}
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
		if data = data[6:]; len(data) < n+tail {
			return nil, 0, short
		}
		s := symbolInfo{name: string(data[:n]), access: driver.AccessReadWrite}
		data = data[n:]
		s.typ = binary.LittleEndian.Uint16(data)
		for i := range int(s.typ&typeArray) / typeOneDimension {
			s.dimensions = append(s.dimensions, binary.LittleEndian.Uint32(data[2+4*i:]))
		}
		if withAccess {
			s.access = externalAccess[data[14]]
		}
		symbols = append(symbols, s)
		data = data[tail:]
	}
	return symbols, last, nil
}

// tag lists a tag.
func (w *discovery) tag(address string, s symbolInfo) error {
	return w.channel(address, s.typ, s.dimensions, s.access, 0)
}

// channel lists the channels at an address. A number, a text, or an array of them is one channel. A structure is expanded recursively, so
// an array of two motors gives Motors[0].Speed and Motors[1].Speed. depth is the number of enclosing structures.
func (w *discovery) channel(address string, typ uint16, dimensions []uint32, access driver.Access, depth int) error {
	if w.steps++; w.steps > maxSteps {
		return errLimitReached
	}
	if w.ctx.Err() != nil {
		return driver.LinkError(w.ctx.Err(), "discovering the channels of %s", w.device.endpoint.address)
	}
	info := driver.ChannelInfo{Name: address, Address: address, Count: 1, Access: access}
	count := uint64(1)
	for _, n := range dimensions {
		count = min(count*uint64(n), math.MaxInt32)
	}
	if count == 0 || len(address) > maxAddress {
		return nil
	}
	if len(dimensions) > 0 {
		info.Count = int(count)
		info.Address = address + index(dimensions, 0)
	}
	if typ&typeStructure == 0 {
		r := reading{code: typ & typeCode}
		e, _ := elementaryOf(r.code)
		info.DataType = e.dataType
		info.DeviceType = r.typeName()
		if r.isText() {
			info.DataType = driver.String
		}
		if r.code == uint16(gologix.CIPTypeDWORD) && len(dimensions) == 1 {
			return w.addWords(info)
		}
		return w.add(info)
	}

	t, err := w.template(typ & typeTemplate)
	if err != nil {
		return err
	}
	switch {
	case t == nil || depth >= maxDepth:
		info.DeviceType = fmt.Sprintf("structure %d", typ&typeTemplate)
		return w.add(info)
	case t.isString:
		info.DataType = driver.String
		info.DeviceType = t.name
		return w.add(info)
	case t.visiting:
		// A structure cannot contain itself, so the definition is invalid.
		return nil
	}
	t.visiting = true
	defer func() { t.visiting = false }()
	for i := range count {
		before := len(w.list.Items)
		element := address
		if len(dimensions) > 0 {
			element += index(dimensions, i)
		}
		for _, m := range t.members {
			if err := w.channel(element+"."+m.name, m.typ, m.dimensions, access, depth+1); err != nil {
				return err
			}
		}
		if len(w.list.Items) == before {
			// The other elements have no channels either.
			break
		}
	}
	return nil
}

// addWords lists an array of DWORDs. In a Logix controller it is an array of BOOLs.
func (w *discovery) addWords(c driver.ChannelInfo) error {
	k, err := w.kind()
	switch {
	case err != nil:
		return err
	case k == logixKind:
		c.DataType = driver.Bool
		c.DeviceType = elementaries[gologix.CIPTypeBOOL].name
		c.Count = min(c.Count*boolsPerWord, math.MaxInt32)
	case k == unknownKind:
		// Report no type, because it is unknown whether the elements are BOOLs or DWORDs.
		c.DataType = ""
	}
	return w.add(c)
}

// add lists a channel, or completes the declared channel with the same address.
func (w *discovery) add(c driver.ChannelInfo) error {
	// The two differ for an array, which the user may have declared as Levels[0] or as Levels.
	for _, address := range []string{c.Address, c.Name} {
		if i, ok := w.declared[strings.ToLower(address)]; ok {
			declared := &w.list.Items[i]
			// Use only the first match. If the listed type is the declared one, verify need not read the channel.
			if declared.DeviceType == "" {
				declared.DeviceType = c.DeviceType
				declared.Count = c.Count
				declared.Access = c.Access
				declared.DataType = cmp.Or(declared.DataType, c.DataType)
				w.unverified[i] = declared.DataType != c.DataType || c.DataType == ""
			}
			return nil
		}
	}
	if len(w.list.Items) >= w.limit {
		return errLimitReached
	}
	w.list.Items = append(w.list.Items, c)
	return nil
}

// index returns the index of the i-th element, such as "[1,0]" for element 3 of a 2×3 array. No dimension may be 0.
func index(dimensions []uint32, i uint64) string {
	text := "]"
	for d := len(dimensions) - 1; d >= 0; d-- {
		n := uint64(dimensions[d])
		text = strconv.FormatUint(i%n, 10) + text
		if i /= n; d > 0 {
			text = "," + text
		}
	}
	return "[" + text
}

// template is a structure's definition (1756-PM020, "Template object").
type template struct {
	name    string
	members []memberInfo
	// isString is true if the layout is that of a STRING.
	isString bool
	// visiting is true while the structure's members are listed.
	visiting bool
}

// memberInfo is a visible member.
type memberInfo struct {
	name       string
	typ        uint16
	dimensions []uint32
}

// template reads a structure's definition once per discovery. It returns nil if the device does not return it.
func (w *discovery) template(id uint16) (*template, error) {
	if t, ok := w.templates[id]; ok {
		return t, nil
	}
	t, err := w.readTemplate(id)
	if deviceRefused(err) {
		t = nil
		err = nil
	}
	if err == nil {
		w.templates[id] = t
	}
	return t, err
}

// templateSize has the size of a template's definition and the number of its members.
type templateSize struct {
	bytes   int
	members int
}

func (w *discovery) readTemplate(id uint16) (*template, error) {
	path := object(gologix.CipObject_Template, uint32(id))
	var size templateSize
	err := w.device.endpoint.request(w.ctx, w.device, request{
		service: gologix.CIPService_GetAttributeList,
		path:    path,
		data:    uint16s(templateWords, templateMembers),
		parse: func(data []byte, _ bool) (err error) {
			size, err = parseTemplateSize(data)
			return err
		},
	})
	if err != nil {
		return nil, err
	}
	if w.definitionBytes += size.bytes; w.definitionBytes > maxDefinitions {
		w.list.Truncated = true
		return nil, nil
	}
	var definition []byte
	for more := true; more; {
		part := binary.LittleEndian.AppendUint32(nil, uint32(len(definition)))
		part = binary.LittleEndian.AppendUint16(part, uint16(min(size.bytes-len(definition), math.MaxUint16)))
		err := w.device.endpoint.request(w.ctx, w.device, request{
			service: gologix.CIPService_Read,
			path:    path,
			data:    part,
			parse: func(data []byte, partial bool) error {
				if len(data) == 0 || len(definition)+len(data) > size.bytes {
					return fmt.Errorf("%w: a part of a definition with %d bytes", errMalformedReply, len(data))
				}
				definition = append(definition, data...)
				// The definition may be shorter than its announced size. It continues only if the device reports that, or if one request
				// cannot ask for all of it.
				mayContinue := partial || size.bytes > math.MaxUint16
				more = mayContinue && len(definition) < size.bytes
				return nil
			},
		})
		if err != nil {
			return nil, err
		}
	}
	t, err := parseTemplate(definition, size.members)
	if err != nil {
		return nil, &driver.Error{Reason: driver.ReasonProtocolError, Err: err}
	}
	return t, nil
}

// Attributes of templates.
const (
	templateMembers = 2
	templateWords   = 4
)

// parseTemplateSize parses the attributes templateWords and templateMembers.
func parseTemplateSize(data []byte) (templateSize, error) {
	// The data is a count, followed by the number, status and value of each attribute.
	if !hasTemplateAttributes(data) {
		return templateSize{}, fmt.Errorf("%w: no attributes of a structure", errMalformedReply)
	}
	// The reported size is in words of four bytes, and includes a header. Subtract 20 bytes: the 23 of Rockwell's manual 1756-PM020 would
	// cut the last name. The rest must have 8 bytes for each member, and then the names.
	const header = 20
	words := uint64(binary.LittleEndian.Uint32(data[6:]))
	members := int(binary.LittleEndian.Uint16(data[14:]))
	if 4*words > maxDefinition || 4*words < header+8*uint64(members)+1 {
		return templateSize{}, fmt.Errorf("%w: a structure of %d words with %d members", errMalformedReply, words, members)
	}
	return templateSize{bytes: int(4*words) - header, members: members}, nil
}

// hasTemplateAttributes reports whether a reply has exactly templateWords and templateMembers, each with the status 0 for success.
func hasTemplateAttributes(data []byte) bool {
	word := func(at int) uint16 { return binary.LittleEndian.Uint16(data[at:]) }
	if len(data) < 16 || word(0) != 2 {
		return false
	}
	hasWords := word(2) == templateWords && word(4) == 0
	hasMembers := word(10) == templateMembers && word(12) == 0
	return hasWords && hasMembers
}

// parseTemplate parses a definition. It begins with 8 bytes for each member: the length of an array (2), the type (2) and the offset (4).
// The names of the structure and of its members follow, each with a zero byte at the end.
func parseTemplate(data []byte, members int) (*template, error) {
	if len(data) < 8*members {
		return nil, fmt.Errorf("%w: it ends within a structure", errMalformedReply)
	}
	names := strings.SplitN(string(data[8*members:]), "\x00", members+2)
	if len(names) < members+1 {
		return nil, fmt.Errorf("%w: a structure with too few names", errMalformedReply)
	}
	// The structure's name is followed by hints for programming tools.
	name, _, _ := strings.Cut(names[0], ";")
	t := &template{name: driver.Printable([]byte(name), maxNameplate)}
	for i := range members {
		m := memberInfo{name: names[i+1], typ: binary.LittleEndian.Uint16(data[8*i+2:])}
		if hiddenName(m.name) {
			continue
		}
		if n := uint32(binary.LittleEndian.Uint16(data[8*i:])); m.typ&typeArray != 0 {
			m.dimensions = []uint32{n}
		}
		t.members = append(t.members, m)
	}
	if members == 2 && len(t.members) == 2 {
		hasLength := t.members[0].name == "LEN" && t.members[0].typ == uint16(gologix.CIPTypeDINT)
		hasCharacters := t.members[1].name == "DATA" && t.members[1].typ == uint16(gologix.CIPTypeSINT)|typeOneDimension
		t.isString = hasLength && hasCharacters
	}
	return t, nil
}
