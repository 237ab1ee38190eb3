package frontend

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Limits of spec.tags of a ControlModule.
const (
	MaxTags       = 1024
	maxTagName    = 253
	maxAddress    = 1024
	maxDimensions = 3
	// maxIndexText is the longest index of an element, with its brackets.
	maxIndexText = 34
)

// Pick is a channel that a user has chosen for a ControlModule.
type Pick struct {
	Channel physical.ModuleChannel
	// Elements selects elements of an array, such as "3", "0-9 20" or, with two dimensions, "1,0-2". Empty means all.
	Elements string
	// SafeValue makes the tags outputs.
	SafeValue *string
}

func infoOf(channel physical.ModuleChannel) driver.ChannelInfo {
	return driver.ChannelInfo{Name: channel.Name, Address: channel.Address, DeviceType: channel.DeviceType, Count: int(channel.Count)}
}

// Dimensions returns the lengths of an array, with 0 for an unknown one. It returns nil for a single value.
func Dimensions(channel physical.ModuleChannel) []uint32 { return infoOf(channel).Dimensions() }

// ChannelType returns the type of a channel with the lengths of an array, such as int16[2,3].
func ChannelType(channel physical.ModuleChannel) string {
	name := cmp.Or(string(channel.DataType), channel.DeviceType)
	if dimensions := Dimensions(channel); dimensions != nil {
		return strings.TrimSuffix(name, driver.Shape(dimensions)) + driver.Shape(dimensions)
	}
	return name
}

// Obstacle returns why the picked channel can have no tag, or "".
func (p Pick) Obstacle() string {
	channel := p.Channel
	switch {
	case channel.Problem == string(driver.ReasonElementsListed):
		return "its elements are listed as channels, so select those"
	case channel.Problem != "":
		return "the device refuses it"
	case channel.Access == physical.AccessWrite && p.SafeValue == nil:
		return "it is write-only"
	case channel.DataType == "" && channel.DeviceType != "":
		return "it is not a number, a bool or a string"
	case len(Dimensions(channel)) > maxDimensions:
		return fmt.Sprintf("it has more than %d dimensions", maxDimensions)
	case channel.Source == physical.ChannelFromDevice && len(channel.Address) > maxAddress-maxIndexText:
		return "its address is too long"
	}
	return ""
}

// TagCount returns the number of values of a channel. It returns 0 if that is unknown, or more than MaxTags.
func TagCount(channel physical.ModuleChannel) int {
	count := int64(1)
	for _, length := range Dimensions(channel) {
		if count *= int64(length); count > MaxTags {
			return 0
		}
	}
	return int(count)
}

// isWholeArray reports whether the pick is an array without a selection of elements.
func (p Pick) isWholeArray() bool {
	return strings.TrimSpace(p.Elements) == "" && Dimensions(p.Channel) != nil
}

// tagsOf returns a tag for each picked value, in the order of the picks. leftOut has the channels without a tag, each with its reason.
func tagsOf(module string, picks []Pick) (tags []physical.Tag, leftOut []string, err error) {
	indexes := make([][]string, len(picks))
	room := MaxTags
	// Whole arrays get the room that the other picks leave, so that one long array does not block all other channels.
	for _, wholeArrays := range []bool{false, true} {
		for i, pick := range picks {
			if pick.isWholeArray() != wholeArrays {
				continue
			}
			reason := pick.Obstacle()
			count := TagCount(pick.Channel)
			switch {
			case reason != "":
			case wholeArrays && slices.Contains(Dimensions(pick.Channel), 0):
				reason = "its length is unknown, so select its elements"
			case wholeArrays && (count == 0 || count > room):
				reason = fmt.Sprintf("it does not fit into %d tags, so select its elements", MaxTags)
			}
			if reason != "" {
				leftOut = append(leftOut, fmt.Sprintf("%s (%s)", Clean(pick.Channel.Name), reason))
				continue
			}
			if indexes[i], err = pick.indexes(); err != nil {
				return nil, nil, err
			}
			room -= len(indexes[i])
		}
	}
	if tags, err = distinctTags(module, picks, indexes); err != nil {
		return nil, nil, err
	}
	if len(tags) > MaxTags {
		return nil, nil, tooManyTags()
	}
	nameUniquely(tags)
	return tags, leftOut, nil
}

// distinctTags returns the tags for indexes[i] of each picks[i]. A value that is picked twice gets only its first tag.
func distinctTags(module string, picks []Pick, indexes [][]string) (tags []physical.Tag, err error) {
	seen := map[string]bool{}
	for i, pick := range picks {
		for _, index := range indexes[i] {
			tag := pick.tag(module, index)
			switch source := sourceOf(tag); {
			case !seen[source]:
				seen[source] = true
				tags = append(tags, tag)
			case tag.SafeValue != nil:
				return nil, NewError(Clean(tag.Name)+" has two safe values", "Remove one of them.")
			}
		}
	}
	return tags, nil
}

func tooManyTags() error {
	return NewError(fmt.Sprintf("a ControlModule lists at most %d tags: select fewer channels or elements", MaxTags),
		"Use --filter or --channel. For declared channels, you can use spec.tagsFrom instead.")
}

// sourceOf identifies the value that a tag reads.
func sourceOf(tag physical.Tag) string { return fmt.Sprintf("%q %q", tag.Channel, tag.Address) }

// tag returns the tag for the element with an index such as "[3]". The index of a single value is empty.
func (p Pick) tag(module, index string) physical.Tag {
	channel := p.Channel
	tag := physical.Tag{Name: cmp.Or(channel.Name, channel.Address) + index, IOModuleRef: physical.IOModuleReference{Name: module}}
	discovered := channel.Source == physical.ChannelFromDevice
	switch {
	case !discovered:
		tag.Channel = channel.Name + index
	case index == "":
		tag.Address = channel.Address
	default:
		tag.Address = infoOf(channel).Element(index)
	}
	if p.SafeValue != nil {
		tag.Access = cmp.Or(channel.Access, physical.AccessReadWrite)
		tag.SafeValue = p.SafeValue
		if discovered {
			// With the type, the server can check the safe value, and HOLD needs no read.
			tag.DataType = channel.DataType
		}
	}
	return tag
}

var (
	spacedSign = regexp.MustCompile(`\s*([,-])\s*`)
	indexRange = regexp.MustCompile(`^(\d{1,9})(?:-(\d{1,9}))?$`)
)

// indexes returns the index of each selected element, such as "[1,2]". A single value has one empty index.
func (p Pick) indexes() (all []string, err error) {
	dimensions := Dimensions(p.Channel)
	text := spacedSign.ReplaceAllString(strings.TrimSpace(p.Elements), "$1")
	switch {
	case dimensions == nil && text == "":
		return []string{""}, nil
	case dimensions == nil:
		return nil, NewError(Clean(p.Channel.Name)+" is not an array", "Remove its index.")
	case text == "":
		text = AllElements(p.Channel)
	case len(dimensions) == 1:
		text = strings.ReplaceAll(text, ",", " ")
	}
	for block := range strings.FieldsSeq(text) {
		indexes, err := p.expand(block, dimensions)
		if err != nil {
			return nil, err
		}
		if all = append(all, indexes...); len(all) > MaxTags {
			return nil, tooManyTags()
		}
	}
	return all, nil
}

// expand returns the indexes of a block, which has a number or a range for each dimension, such as "1,0-2".
func (p Pick) expand(block string, dimensions []uint32) ([]string, error) {
	invalid := NewError(
		fmt.Sprintf("%s%s has no elements %q: write indexes such as %s",
			Clean(p.Channel.Name), driver.Shape(dimensions), block, AllElements(p.Channel)),
		"Correct the indexes. The first one is 0.")
	ranges := strings.Split(block, ",")
	if len(ranges) != len(dimensions) {
		return nil, invalid
	}
	indexes := []string{""}
	for d, text := range ranges {
		match := indexRange.FindStringSubmatch(text)
		if match == nil {
			return nil, invalid
		}
		first, _ := strconv.Atoi(match[1])
		last, _ := strconv.Atoi(cmp.Or(match[2], match[1]))
		if pastEnd := dimensions[d] > 0 && last >= int(dimensions[d]); pastEnd || last < first {
			return nil, invalid
		}
		if last-first+1 > MaxTags/len(indexes) {
			return nil, tooManyTags()
		}
		var longer []string
		for _, start := range indexes {
			for n := first; n <= last; n++ {
				longer = append(longer, start+","+strconv.Itoa(n))
			}
		}
		indexes = longer
	}
	for i, index := range indexes {
		indexes[i] = "[" + index[1:] + "]"
	}
	return indexes, nil
}

// AllElements returns the selection of a whole array, such as "0-1,0-2". If TagCount is 0, it returns the first elements as an example.
func AllElements(channel physical.ModuleChannel) string {
	const example = 10
	var ranges []string
	for _, length := range Dimensions(channel) {
		if TagCount(channel) == 0 {
			length = min(cmp.Or(length, example), example)
		}
		ranges = append(ranges, fmt.Sprintf("0-%d", length-1))
	}
	return strings.Join(ranges, ",")
}

// nameUniquely shortens long names, and adds "-2", "-3" and so on to repeated ones. Two nodes of an OPC UA server can have one path.
func nameUniquely(tags []physical.Tag) {
	// Keep the end of a path, which differs most.
	fit := func(name string) string { return strings.ToValidUTF8(name[max(len(name)-maxTagName, 0):], "") }
	for i := range tags {
		tags[i].Name = fit(tags[i].Name)
	}
	used := map[string]bool{}
	for _, tag := range tags {
		used[tag.Name] = true
	}
	for i := range tags {
		name := tags[i].Name
		if !slices.ContainsFunc(tags[:i], func(earlier physical.Tag) bool { return earlier.Name == name }) {
			continue
		}
		for n := 2; used[tags[i].Name]; n++ {
			tags[i].Name = fit(fmt.Sprintf("%s-%d", name, n))
		}
		used[tags[i].Name] = true
	}
}
