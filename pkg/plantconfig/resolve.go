package plantconfig

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// A tag refers to a channel by its name or address, and need not repeat the channel's settings. This file merges the two.
//
// A tag can also select a "part" of a channel. In "temperatures[3]" the part is "[3]", an array element. In "status.5" the part is
// ".5", a bit. In "motor.Speed" the part is ".Speed", a structure member.

// Resolved is how a tag is read and written. It combines the tag's settings with those of its channel.
type Resolved struct {
	// Channel has the combined settings and the name of the tag.
	v1alpha1.Channel
	// Declared is the channel of the IOModule, or nil.
	Declared *v1alpha1.Channel
	// Exponent is the channel that scaleFrom names, or nil. The device reports in it the power of ten that scales the value.
	Exponent *v1alpha1.Channel
	// Whole is the value that contains the tag's bit or byte: "status" for "status.5". It is only set for a read-only tag, and only if
	// that value has a marker for "no value", such as 0xFFFF. It must then be read too, because the bits of the marker mean nothing.
	Whole *v1alpha1.Channel
	// Limits are the ranges that a user's value must be in.
	Limits []Limit
}

// Limit is a declared range in the engineering units of its owner.
type Limit struct {
	driver.Range
	// Owner names the tag, channel or device in messages.
	Owner   string
	Scaling driver.Scaling
}

// In returns the range in the units of scaling s.
func (l Limit) In(s driver.Scaling) driver.Range { return l.Convert(l.Scaling, s) }

// Resolve returns how a tag is read and written. The tag inherits the settings that it omits from its channel:
//
//   - A tag for a channel or for an array element inherits the word order, and the settings that suit its type (see inherit).
//   - A tag for a bit, a byte or a structure member inherits only the word order.
//   - No tag inherits the access.
//
// The error names the first invalid field of the tag. Even with an error, the result has the settings that could be resolved.
func (c Channels) Resolve(tag *Tag) (Resolved, *field.Error) {
	r := Resolved{Channel: v1alpha1.Channel{
		Name: nameOf(tag), Address: tag.Address, DataType: tag.DataType, Count: tag.Count, WordOrder: tag.WordOrder,
		Access: cmp.Or(tag.Access, v1alpha1.AccessRead), Scaling: tag.Scaling, EngineeringUnit: tag.Unit,
		Range: tag.Range, NoValue: tag.NoValue, ValidRange: tag.ValidRange,
		ScaleFrom: tag.ScaleFrom, Texts: tag.Texts,
	}}
	declared, part, problem := c.declaredChannel(tag)
	if problem != nil {
		return r, problem
	}
	r.Declared = declared
	var partProblem, encodingProblem *field.Error
	if r.Declared != nil {
		partProblem = c.applyDeclared(&r, tag, part)
	}
	// Raw memory (Modbus and S7) carries no type information, so the settings must define the encoding.
	if c.memory != nil {
		r.WordOrder = cmp.Or(r.WordOrder, protocol.SettingsOf(c.module).Layout.WordOrder)
		encodingProblem = c.checkEncoding(&r, part)
		r.DataType = v1alpha1.DataType(c.memory.DataType(c.module, protocol.DriverChannel(&r.Channel)))
	}
	if tag.writes() {
		r.Limits = append(r.Limits, c.fieldLimits(&r)...)
	}
	// Put the tag's own range first, because CheckWritten compares it with the limits that follow.
	r.Limits = append(limitsOf(tag.Range, "the tag", ScalingOf(r.Scaling)), r.Limits...)
	if problem := cmp.Or(partProblem, encodingProblem); problem != nil {
		return r, problem
	}
	if r.ScaleFrom == "" || c.module == nil {
		return r, nil
	}
	r.Exponent = c.byName[r.ScaleFrom]
	return r, r.checkExponent(tag)
}

// declaredChannel returns the channel from which a tag inherits, or nil. part is empty if the tag refers to the channel itself.
func (c Channels) declaredChannel(tag *Tag) (declared *v1alpha1.Channel, part string, problem *field.Error) {
	if c.module == nil {
		return nil, "", nil // The IOModule is unknown, so the tag has only its own settings.
	}
	if tag.Channel != "" {
		declared, part = c.named(tag.Channel)
		if declared == nil {
			problem = field.Invalid(field.NewPath("channel"), tag.Channel, "must be the name of a channel that the IOModule declares")
		}
		return declared, part, problem
	}
	// The tag has an address. It still inherits if the IOModule declares a channel there, or an array with that element.
	declared = c.at(tag.Address)
	if declared == nil {
		declared, part = c.arrayAt(tag)
	}
	return declared, part, nil
}

// applyDeclared completes r with the address and the settings of r.Declared. If part is invalid, it returns an error, but still fills in
// the settings.
func (c Channels) applyDeclared(r *Resolved, tag *Tag, part string) (problem *field.Error) {
	r.WordOrder = cmp.Or(r.WordOrder, r.Declared.WordOrder)
	// A tag that gives the address of the channel itself keeps that address. All others get theirs from the channel.
	derivesAddress := tag.Channel != "" || part != ""
	if derivesAddress {
		var rule string
		if r.Address, rule = c.addressOf(r.Declared, r.WordOrder, part); rule != "" {
			name, text := tag.reference()
			problem = field.Invalid(field.NewPath(name), text, rule)
		}
	}
	r.inherit(part, tag)
	if problem == nil && !tag.writes() {
		r.Whole = c.wholeOf(r, part)
		problem = r.inheritValidRange(part)
	}
	return problem
}

// checkExponent checks the channel that scaleFrom names, and that the tag is read-only.
func (r *Resolved) checkExponent(tag *Tag) *field.Error {
	scaleFrom := field.NewPath("scaleFrom")
	switch {
	case r.Exponent == nil:
		return field.Invalid(scaleFrom, r.ScaleFrom, "must be the name of a channel that the IOModule declares")
	case !driver.DataType(r.Exponent.DataType).Integer() || r.Exponent.ScaleFrom != "":
		return field.Invalid(scaleFrom, r.ScaleFrom, "must be a channel with an integer dataType and without scaleFrom")
	case tag.writes():
		return field.Invalid(scaleFrom, r.ScaleFrom,
			"the device scales this value, so it is read-only. Set access to Read, or set the tag's own scaling")
	}
	return nil
}

// checkEncoding returns an error if the tag, or the channel that it is a part of, lacks a data type or word order that it needs.
func (c Channels) checkEncoding(r *Resolved, part string) *field.Error {
	// A heartbeat is only compared with its previous value, so its encoding does not matter.
	if c.changesOnly {
		return nil
	}
	problem := protocol.CheckEncoding(c.module, &r.Channel, nil)
	if problem != nil || part == "" {
		return problem
	}
	parent := *r.Declared
	parent.WordOrder = r.WordOrder
	return protocol.CheckEncoding(c.module, &parent, nil)
}

// ResolveDeclared converts a tag from the API type, in which a ControlModule declares it, and calls Resolve. "Declared" refers to the tag
// here, so the tag need not have a declared channel.
func (c Channels) ResolveDeclared(controlModule string, tag *v1alpha1.Tag) (Resolved, *field.Error) {
	return c.Resolve(new(tagOf(controlModule, tag)))
}

// reference returns the name and the content of the field with which the tag refers to its value.
func (t *Tag) reference() (fieldName, text string) {
	if t.Channel != "" {
		return "channel", t.Channel
	}
	return "address", t.Address
}

// inherit fills the settings that the tag omits from the declared channel. part is "", or a selector such as "[3]" or ".5".
// A tag for a channel or an element inherits the data type and the engineering unit. The other settings depend on the kind of tag:
//
//	tag                noValue                     texts   scaling and range
//	number             unless the channel is text  yes     yes
//	text               if the channel is text      no      no
//	bool or watchdog   no                          yes     no
func (r *Resolved) inherit(part string, tag *Tag) {
	from := r.Declared
	// A bit, byte or member is another kind of value, so it inherits nothing here. A bit number, such as ".5", implies bool.
	if dot := strings.LastIndexByte(part, '.'); dot >= 0 {
		if _, err := strconv.ParseUint(part[dot+1:], 10, 8); err == nil {
			r.DataType = cmp.Or(r.DataType, v1alpha1.DataTypeBool)
		}
		return
	}
	r.DataType = cmp.Or(r.DataType, from.DataType)
	r.EngineeringUnit = cmp.Or(r.EngineeringUnit, from.EngineeringUnit)
	// An element is a single value, so it does not inherit the length of its array.
	if r.Count == nil && part == "" {
		r.Count = from.Count
	}
	// noValue lists the markers with which a device reports "no value", such as 65535. The markers of a number do not apply to a tag that
	// reads it as text, or the reverse. A bool and a watchdog inherit none.
	isText := r.DataType == v1alpha1.DataTypeString
	sameKind := isText == (from.DataType == v1alpha1.DataTypeString)
	usesRawValue := r.DataType == v1alpha1.DataTypeBool || tag.Role == v1alpha1.TagRoleWatchdog
	noValueApplies := sameKind && !usesRawValue
	if len(r.NoValue) == 0 && noValueApplies {
		r.NoValue = from.NoValue
	}
	if isText {
		return
	}
	if r.Texts == nil {
		r.Texts = from.Texts
	}
	if usesRawValue {
		return // A bool has no scaling, and a watchdog uses raw values.
	}
	// The tag's own scaling replaces both the scaling and the scaleFrom of the channel.
	if r.Scaling == nil {
		r.Scaling = from.Scaling
		r.ScaleFrom = cmp.Or(r.ScaleFrom, from.ScaleFrom)
	}
	r.Limits = limitsOf(from.Range, "channel "+from.Name, ScalingOf(from.Scaling))
}

// wholeOf returns the channel or element that contains a bit or byte. It returns nil for other parts, and for a channel without noValue.
func (c Channels) wholeOf(r *Resolved, part string) *v1alpha1.Channel {
	element, _, isPart := strings.Cut(part, ".")
	if !isPart || len(r.Declared.NoValue) == 0 {
		return nil
	}
	// The caller has validated the part, such as "[3].5", so its element "[3]" is valid too.
	address, _ := c.addressOf(r.Declared, r.WordOrder, element)
	return &v1alpha1.Channel{
		Name: r.Declared.Name, Address: address, DataType: r.Declared.DataType, WordOrder: r.WordOrder, NoValue: r.Declared.NoValue,
	}
}

// addressOf returns the address of a channel or of a part of it. If the part is invalid, it returns the rule that the part breaks.
func (c Channels) addressOf(channel *v1alpha1.Channel, order v1alpha1.WordOrder, part string) (address, rule string) {
	if part == "" {
		return channel.Address, ""
	}
	// Refuse an index after the end of the array, because it would address another channel.
	count := ptr.Deref(channel.Count, 1)
	// In raw memory, a channel without a count has one element. With other protocols, only the device knows the length.
	countKnown := channel.Count != nil || c.memory != nil
	if countKnown && selectsPastEnd(part, count) {
		return "", fmt.Sprintf("must be an element of channel %s: its count is %d, and the first element is [0]", channel.Name, count)
	}
	parent := protocol.DriverChannel(channel)
	parent.WordOrder = string(order)
	return protocol.Of(c.module).PartAddress(c.module, parent, part)
}

// selectsPastEnd reports whether a part begins with an index, such as "[4]", that an array of count elements does not have.
func selectsPastEnd(part string, count int32) bool {
	rest, isElement := strings.CutPrefix(part, "[")
	if !isElement {
		return false
	}
	digits, _, _ := strings.Cut(rest, "]")
	index, err := strconv.ParseUint(digits, 10, 32)
	return err == nil && int64(index) >= int64(count)
}

// fieldLimits returns the range of a bit field, or nil for other values.
func (c Channels) fieldLimits(r *Resolved) []Limit {
	if c.registers == nil {
		return nil
	}
	high := c.registers.FieldMax(protocol.DriverChannel(&r.Channel))
	if high == 0 {
		return nil
	}
	return []Limit{{Range: driver.Range{High: float64(high)}, Owner: "the bit field, before scaling"}}
}

func limitsOf(r *v1alpha1.ValueRange, owner string, s driver.Scaling) []Limit {
	if r == nil {
		return nil
	}
	return []Limit{{physicalrules.RangeOf(r), owner, s}}
}

// ScalingOf returns the scaling of a specification. The zero value does not scale.
func ScalingOf(s *v1alpha1.Scaling) driver.Scaling {
	if s == nil {
		return driver.Scaling{}
	}
	return driver.NewScaling(ptr.Deref(s.Factor, 1), ptr.Deref(s.Offset, 0))
}
