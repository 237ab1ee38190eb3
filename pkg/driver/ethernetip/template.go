package ethernetip

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"

	"github.com/danomagnum/gologix"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// For a tag that is a structure, a Logix controller lists only the ID of a template. The template has the names and types of the members.
// This file reads templates for channel discovery.

// Attributes of templates.
const (
	templateMembers = 2
	templateWords   = 4
)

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
func (disc *discovery) template(id uint16) (*template, error) {
	if t, ok := disc.templates[id]; ok {
		return t, nil
	}
	t, err := disc.readTemplate(id)
	if deviceRefused(err) {
		disc.templates[id] = nil
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	disc.templates[id] = t
	return t, nil
}

// templateSize has the size of a template's definition and the number of its members.
type templateSize struct {
	bytes   int
	members int
}

// readTemplate reads the size of a definition, and then the definition in parts. If the discovery has used up its memory for definitions,
// readTemplate returns nil without an error, and marks the list of channels as truncated.
func (disc *discovery) readTemplate(id uint16) (*template, error) {
	path := object(gologix.CipObject_Template, uint32(id))
	var size templateSize
	err := disc.device.endpoint.request(disc.ctx, disc.device, request{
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
	disc.definitionBytes += size.bytes
	if disc.definitionBytes > maxDefinitions {
		disc.list.Truncated = true
		return nil, nil
	}
	definition, err := disc.readDefinition(path, size)
	if err != nil {
		return nil, err
	}
	t, err := parseTemplate(definition, size.members)
	if err != nil {
		return nil, &driver.Error{Reason: driver.ReasonProtocolError, Err: err}
	}
	return t, nil
}

// readDefinition reads the bytes of a definition, in as many requests as it needs.
func (disc *discovery) readDefinition(path []byte, size templateSize) ([]byte, error) {
	var definition []byte
	for more := true; more; {
		// Each request has the offset and the number of the bytes that are still missing.
		part := binary.LittleEndian.AppendUint32(nil, uint32(len(definition)))
		part = binary.LittleEndian.AppendUint16(part, uint16(min(size.bytes-len(definition), math.MaxUint16)))
		err := disc.device.endpoint.request(disc.ctx, disc.device, request{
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
	return definition, nil
}

// parseTemplateSize parses the attributes templateWords and templateMembers.
func parseTemplateSize(data []byte) (templateSize, error) {
	// The data has these fields, by their first byte:
	//
	//	 0  the number of attributes
	//	 2  templateWords     4  its status   6  its value (4 bytes)
	//	10  templateMembers  12  its status  14  its value (2 bytes)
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
