package ethernetip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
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
	// discoveryTimeout limits the time of a discovery.
	discoveryTimeout = 60 * time.Second
	// maxDepth limits the nesting of structures. Controllers allow less.
	maxDepth = 16
	// maxSteps limits how many tags and members are visited. The limit on channels is not enough, because nested structures can have many
	// members that yield no channel.
	maxSteps = 50 * driver.MaxChannels
	// maxSymbols limits the symbols of one scope, including hidden ones.
	maxSymbols = 1 << 18
	// maxDefinition limits the bytes of a structure's definition.
	maxDefinition = 1 << 19
	// maxDefinitions limits the bytes of all definitions, which are kept during a discovery and need several times as much memory. The
	// definitions of a normal controller have less than 1 MiB.
	maxDefinitions = 8 << 20
)

// Bits of the type of a symbol or member.
const (
	typeStructure = 0x8000
	typeSystem    = 0x1000
	typeArray     = 0x6000
	typeTemplate  = 0x0FFF // for a structure: the ID of its template
	typeCode      = 0x00FF // for any other type: its CIP code
	// typeOneDimension is the lowest bit of typeArray, which has the number of dimensions.
	typeOneDimension = 0x2000
)

// errLimitReached ends a discovery that has found the maximum number of channels.
var errLimitReached = errors.New("enough channels")

// Channels implements driver.Device. It returns the declared channels first, then the tags of the controller and its programs. Structures
// are listed by their members. Devices without tags only have the declared channels.
func (d *device) Channels(ctx context.Context, limit int) (driver.ChannelList, error) {
	ctx, cancel := context.WithTimeout(ctx, discoveryTimeout)
	defer cancel()
	if limit <= 0 || limit > driver.MaxChannels {
		limit = driver.MaxChannels
	}
	disc := &discovery{
		device: d, ctx: ctx, limit: limit, declared: map[string]int{}, unverified: map[int]bool{}, templates: map[uint16]*template{},
		kind: sync.OnceValues(func() (deviceKind, error) { return d.readKind(ctx, noTrial) }),
	}
	disc.addDeclared()
	if d.identityOnly {
		for i := range disc.list.Items {
			disc.list.Items[i].Problem = driver.ReasonNotSupported
			disc.list.Items[i].Message = identityOnlyError().Err.Error()
		}
		return disc.list, nil
	}
	err := disc.discover()
	if errors.Is(err, errLimitReached) {
		disc.list.Truncated = true
		err = nil
	}
	if err == nil {
		err = disc.verify()
	}
	if err != nil {
		return driver.ChannelList{}, err
	}
	return disc.list, nil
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
	// steps counts the tags and members that were visited.
	steps int
}

// deviceRefused reports whether the error is a response of the device.
func deviceRefused(err error) bool {
	return driver.RefusalOf(err) != nil
}

// addDeclared lists the channels that the IOModule declares.
func (disc *discovery) addDeclared() {
	for _, c := range disc.device.declared {
		if len(disc.list.Items) == disc.limit {
			disc.list.Truncated = true
			break
		}
		disc.declared[strings.ToLower(c.Address)] = len(disc.list.Items)
		disc.unverified[len(disc.list.Items)] = true
		disc.list.Items = append(disc.list.Items,
			driver.ChannelInfo{Name: c.Name, Address: c.Address, DataType: c.DataType, Declared: true})
	}
}

// discover lists the tags of the controller, then those of its programs. The data of I/O modules is last, so a limit cuts it first.
func (disc *discovery) discover() error {
	const noProgram = ""
	symbols, err := disc.symbols(noProgram)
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
		if err := disc.addTag(s.name, s); err != nil {
			return err
		}
	}
	for _, program := range programs {
		if err := disc.addProgram(program); err != nil {
			return err
		}
	}
	for _, s := range modules {
		if err := disc.addTag(s.name, s); err != nil {
			return err
		}
	}
	return nil
}

// addProgram lists the tags of a program. If the device refuses that, the list counts as truncated.
func (disc *discovery) addProgram(program string) error {
	symbols, err := disc.symbols(program)
	if deviceRefused(err) {
		disc.list.Truncated = true
		return nil
	}
	if err != nil {
		return err
	}
	for _, s := range symbols {
		if err := disc.addTag(program+"."+s.name, s); err != nil {
			return err
		}
	}
	return nil
}

// verify reads the declared channels that the device did not list, or listed with another type.
func (disc *discovery) verify() error {
	for i := range disc.list.Items {
		c := &disc.list.Items[i]
		if !disc.unverified[i] {
			continue
		}
		at, err := address.Parse(c.Address)
		if err != nil {
			return err
		}
		v, err := disc.device.read(disc.ctx, at, c.DataType, noTrial)
		if err == nil {
			if c.DeviceType == "" {
				c.DeviceType = v.typeName()
				c.Count = 1
			}
			_, err = v.reading.valueAt(v.location, c.DataType)
		}
		if e, ok := errors.AsType[*driver.Error](err); ok && e.Responded {
			c.Problem = e.Reason
			c.Message = e.Err.Error()
		} else if err != nil {
			return err
		}
	}
	return nil
}

// addTag lists a tag.
func (disc *discovery) addTag(address string, s symbolInfo) error {
	const depth = 0
	return disc.addChannels(address, s.typ, s.dimensions, s.access, depth)
}

// addChannels lists the channels at an address. A number, a string, or an array of them is one channel. A structure is expanded
// recursively, so an array of two motors gives Motors[0].Speed and Motors[1].Speed. depth is the number of enclosing structures.
func (disc *discovery) addChannels(address string, typ uint16, dimensions []uint32, access driver.Access, depth int) error {
	disc.steps++
	if disc.steps > maxSteps {
		return errLimitReached
	}
	if disc.ctx.Err() != nil {
		return driver.LinkError(disc.ctx.Err(), "discovering the channels of %s", disc.device.endpoint.address)
	}
	info := driver.ChannelInfo{Name: address, Address: address, Count: 1, Access: access}
	count := elementCount(dimensions)
	if count == 0 || len(address) > maxAddress {
		return nil
	}
	if len(dimensions) > 0 {
		info.Count = int(count)
		info.Address = address + index(dimensions, 0)
	}
	if typ&typeStructure == 0 {
		return disc.addElementary(info, typ, dimensions)
	}

	t, err := disc.template(typ & typeTemplate)
	if err != nil {
		return err
	}
	switch {
	case t == nil || depth >= maxDepth:
		// The definition is unavailable or nested too deeply, so list the structure itself instead of its members.
		info.DeviceType = typeOfArray(fmt.Sprintf("structure %d", typ&typeTemplate), dimensions)
		return disc.add(info)
	case t.isString:
		info.DataType = driver.String
		info.DeviceType = typeOfArray(t.name, dimensions)
		return disc.add(info)
	case t.visiting:
		// A structure cannot contain itself, so the definition is invalid.
		return nil
	}
	return disc.addMembers(address, t, dimensions, access, depth)
}

// addElementary lists a channel whose type is not a structure.
func (disc *discovery) addElementary(info driver.ChannelInfo, typ uint16, dimensions []uint32) error {
	r := reading{code: typ & typeCode}
	e, _ := elementaryOf(r.code)
	info.DataType = e.dataType
	info.DeviceType = typeOfArray(r.typeName(), dimensions)
	if r.isText() {
		info.DataType = driver.String
	}
	if r.code == uint16(gologix.CIPTypeDWORD) && len(dimensions) == 1 {
		return disc.addWords(info)
	}
	return disc.add(info)
}

// typeOfArray returns the type of a channel. An array with one element is listed as that element.
func typeOfArray(elementType string, dimensions []uint32) string {
	if elementCount(dimensions) == 1 {
		return elementType
	}
	return driver.ArrayType(elementType, dimensions)
}

// addMembers lists the members of a structure, or of each element of an array of structures.
func (disc *discovery) addMembers(address string, t *template, dimensions []uint32, access driver.Access, depth int) error {
	t.visiting = true
	defer func() { t.visiting = false }()
	for i := range elementCount(dimensions) {
		before := len(disc.list.Items)
		element := address
		if len(dimensions) > 0 {
			element += index(dimensions, i)
		}
		for _, m := range t.members {
			if err := disc.addChannels(element+"."+m.name, m.typ, m.dimensions, access, depth+1); err != nil {
				return err
			}
		}
		if len(disc.list.Items) == before {
			// The other elements have no channels either.
			break
		}
	}
	return nil
}

// elementCount returns the number of elements of an array, at most math.MaxInt32. It returns 1 if there are no dimensions.
func elementCount(dimensions []uint32) uint64 {
	count := uint64(1)
	for _, n := range dimensions {
		count = min(count*uint64(n), math.MaxInt32)
	}
	return count
}

// addWords lists an array of DWORDs. In a Logix controller it is an array of BOOLs.
func (disc *discovery) addWords(c driver.ChannelInfo) error {
	k, err := disc.kind()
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
	return disc.add(c)
}

// add lists a channel, or completes the declared channel with the same address.
func (disc *discovery) add(c driver.ChannelInfo) error {
	// For an array, c.Name is Levels and c.Address is Levels[0]. A channel that is declared at Levels[0] is only that element.
	addresses := []string{c.Address, c.Name}
	if c.Count > 1 {
		addresses = []string{c.Name}
	}
	for _, address := range addresses {
		if i, ok := disc.declared[strings.ToLower(address)]; ok {
			declared := &disc.list.Items[i]
			// Use only the first match. If the listed type is the declared one, verify need not read the channel.
			if declared.DeviceType == "" {
				declared.DeviceType = c.DeviceType
				declared.Count = c.Count
				declared.Access = c.Access
				declared.DataType = cmp.Or(declared.DataType, c.DataType)
				disc.unverified[i] = declared.DataType != c.DataType || c.DataType == ""
			}
			return nil
		}
	}
	if len(disc.list.Items) >= disc.limit {
		return errLimitReached
	}
	disc.list.Items = append(disc.list.Items, c)
	return nil
}

// index returns the index of the i-th element, such as "[1,0]" for element 3 of a 2×3 array. No dimension may be 0.
func index(dimensions []uint32, i uint64) string {
	text := "]"
	for d, dimension := range slices.Backward(dimensions) {
		n := uint64(dimension)
		text = strconv.FormatUint(i%n, 10) + text
		i /= n
		if d > 0 {
			text = "," + text
		}
	}
	return "[" + text
}
