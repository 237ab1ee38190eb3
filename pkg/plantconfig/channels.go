package plantconfig

import (
	"cmp"
	"slices"
	"strings"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/util/typo"
)

// Channels are the channels that an IOModule declares. The zero value is for an unknown IOModule.
type Channels struct {
	module     *v1alpha1.IOModuleSpec
	byLocation map[string]*v1alpha1.Channel
	byName     map[string]*v1alpha1.Channel
	// memory is set for protocols that address raw memory (Modbus and S7), and registers only for Modbus.
	memory    *protocol.Memory
	registers protocol.Registers
	// changesOnly is true for a heartbeat: only its changes count, so it needs no data type and no word order.
	changesOnly bool
}

// ChannelsOf returns the channels of an IOModule. If two have the same address, the first one is used.
func ChannelsOf(module *v1alpha1.IOModuleSpec) Channels {
	c := unindexedChannels(module)
	c.byLocation = make(map[string]*v1alpha1.Channel, len(module.Channels))
	c.byName = make(map[string]*v1alpha1.Channel, len(module.Channels))
	for i := range module.Channels {
		channel := &module.Channels[i]
		if location := locationOf(channel.Address, module); c.byLocation[location] == nil {
			c.byLocation[location] = channel
		}
		c.byName[channel.Name] = channel
	}
	return c
}

// Known reports whether the IOModule and its profile exist.
func (c Channels) Known() bool { return c.module != nil }

// unindexedChannels returns channels that can be listed, but not looked up. module may be nil.
func unindexedChannels(module *v1alpha1.IOModuleSpec) Channels {
	c := Channels{module: module}
	if module == nil {
		return c
	}
	support := protocol.Of(module)
	c.memory = support.Memory
	if support.Registers != nil {
		c.registers = support.Registers(module)
	}
	return c
}

// ChannelsKey is a cache key for Channels. IOModules that use the same profile and add no channels share one slice of channels, so the
// address of its first element and its length identify the channels without comparing them.
type ChannelsKey struct {
	protocol v1alpha1.Protocol
	first    *v1alpha1.Channel
	count    int
	layout   protocol.Layout
}

// ChannelsKeyOf returns the ChannelsKey of an IOModule.
func ChannelsKeyOf(module *v1alpha1.IOModuleSpec) ChannelsKey {
	key := ChannelsKey{protocol: module.Protocol, count: len(module.Channels), layout: protocol.SettingsOf(module).Layout}
	if key.count > 0 {
		key.first = &module.Channels[0]
	}
	return key
}

// at returns the channel at an address in any notation, or nil.
func (c Channels) at(address string) *v1alpha1.Channel {
	if len(c.byLocation) == 0 {
		return nil
	}
	return c.byLocation[locationOf(address, c.module)]
}

// arrayAt splits a tag's address of the form ADDRESS[3] into the array declared at ADDRESS and the part "[3]". It returns nil if there is
// no such array. It also returns nil if the tag reads a whole element with another data type, because the array's data type decides where
// the elements are.
func (c Channels) arrayAt(tag *Tag) (channel *v1alpha1.Channel, part string) {
	start := strings.LastIndexByte(tag.Address, '[')
	if c.memory == nil || start < 0 {
		return nil, ""
	}
	part = tag.Address[start:]
	array := c.at(tag.Address[:start])
	if array == nil || ptr.Deref(array.Count, 1) == 1 {
		return nil, ""
	}
	partOfElement := strings.Contains(part, ".")
	otherType := tag.DataType != "" && tag.DataType != array.DataType
	if otherType && !partOfElement {
		return nil, ""
	}
	return array, part
}

// named returns the channel with a name and the part after it: "[3]", ".5" or ".Speed". The longest matching name is used.
func (c Channels) named(text string) (channel *v1alpha1.Channel, part string) {
	for end := len(text); end > 0; end = strings.LastIndexAny(text[:end], "[.") {
		if channel := c.byName[text[:end]]; channel != nil {
			return channel, text[end:]
		}
	}
	return nil, ""
}

// nearest returns up to three channel names with the longest common prefix and suffix.
func (c Channels) nearest(name string) []string {
	type candidate struct {
		name       string
		similarity int
	}
	candidates := make([]candidate, 0, len(c.module.Channels))
	for i := range c.module.Channels {
		declared := c.module.Channels[i].Name
		candidates = append(candidates, candidate{declared, typo.Similarity(declared, name)})
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int { return cmp.Or(b.similarity-a.similarity, len(a.name)-len(b.name)) })
	return xslices.Map(candidates[:min(len(candidates), 3)], func(c candidate) string { return c.name })
}
