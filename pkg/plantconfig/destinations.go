package plantconfig

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// This file determines whether an edit changes where or how tags write. Admission needs to know that, because the runtime writes some tags
// without a command: safe values and watchdogs.
//
// Each write gets a string key, made of its device, address and encoding. The keys before and after the edit are then compared. For
// example, if a valve moves from coil 1 to coil 2, the key of coil 1 disappears, which shows that this coil no longer gets a safe value.

// resolver finds where tags write. It parses the channels of each IOModule once.
type resolver struct {
	modules  moduleLookup
	channels map[string]Channels
	devices  map[string]string
}

func newResolver(modules moduleLookup) resolver {
	return resolver{modules: modules, channels: map[string]Channels{}, devices: map[string]string{}}
}

// channelsOf returns the channels of an IOModule, and notes its device in r.devices. For a missing IOModule it returns the zero value.
func (r resolver) channelsOf(name string) Channels {
	if _, known := r.channels[name]; !known {
		if module := r.modules(name); module != nil {
			r.channels[name] = ChannelsOf(&module.Spec)
			r.devices[name] = deviceOf(module)
		}
	}
	return r.channels[name]
}

// destinations maps the key of each write to the name of its tag.
type destinations struct {
	// safeValues has a key for each output that gets a safe value, and watchdogs one for each watchdog.
	safeValues, watchdogs map[string]string
	// The keys of these two maps also include the written value. atRest has the tags that the runtime writes automatically while the Unit
	// is at rest, such as in Stopped. inSteps has the other writable tags, which only the step of a sequence or a user writes.
	atRest, inSteps map[string]string
	// reaching has the writes of both maps whose IOModule and profile exist.
	reaching map[string]deviceWrite
	// unresolved are the tags with a safe value that have no address on their IOModule. The runtime keeps their previous outputs.
	unresolved []string
}

// destinationsOf returns the keys of all writes of a ControlModule.
func (r resolver) destinationsOf(controlModule *v1alpha1.ControlModule) destinations {
	d := destinations{
		safeValues: map[string]string{}, watchdogs: map[string]string{}, atRest: map[string]string{}, inSteps: map[string]string{},
		reaching: map[string]deviceWrite{},
	}
	for _, declared := range controlModule.Spec.Tags {
		tag := tagOf(controlModule.Name, &declared)
		if writtenAtRest(declared) {
			d.atRest[r.writeKey(&tag, &declared)] = nameOf(&tag)
		} else if tag.writes() {
			d.inSteps[r.writeKey(&tag, &declared)] = nameOf(&tag)
		}
		if module := r.channelsOf(tag.IOModule).module; tag.writes() && module != nil && module.ProfileRef == nil {
			always := tag.SafeValue != nil || tag.Pulse != nil
			d.reaching[tag.IOModule+r.writeKey(&tag, &declared)] = deviceWrite{tag: nameOf(&tag), module: tag.IOModule, always: always}
		}
		switch {
		case tag.Role == v1alpha1.TagRoleWatchdog:
			d.watchdogs[r.watchdogKey(&tag, &declared)] = nameOf(&tag)
		case tag.SafeValue != nil:
			r.addSafeValue(&d, &tag)
		}
	}
	return d
}

// addSafeValue adds a key to d for each output that gets the safe value of a tag. It adds nothing if the IOModule is missing.
func (r resolver) addSafeValue(d *destinations, tag *Tag) {
	channels := r.channelsOf(tag.IOModule)
	if channels.module == nil {
		return
	}
	outputs := outputsAt(tag, channels)
	if len(outputs) == 0 {
		d.unresolved = append(d.unresolved, nameOf(tag))
	}
	for _, written := range outputs {
		d.safeValues[fmt.Sprintln(r.devices[tag.IOModule], written)] = nameOf(tag)
	}
}

// watchdogKey returns a text that changes if a watchdog gets another address or encoding, or becomes valid.
func (r resolver) watchdogKey(tag *Tag, declared *v1alpha1.Tag) string {
	channels := r.channelsOf(tag.IOModule)
	if channels.module == nil {
		// Without the IOModule, no address can be resolved. Use the declared address, so that a new watchdog is still noticed.
		return fmt.Sprintf("%s %q %q", tag.IOModule, tag.Address, tag.Channel)
	}
	resolved, _ := channels.Resolve(tag)
	location := locationOf(resolved.Address, channels.module)
	order := cmp.Or(resolved.WordOrder, v1alpha1.WordOrderABCD)
	// Validity is part of the key, because an edit that repairs an invalid watchdog starts its writes.
	valid := len(channels.Check(declared, nil)) == 0
	return fmt.Sprintln(r.devices[tag.IOModule], location, resolved.DataType, order, valid)
}

// writeKey returns a text that changes if a tag writes another value, or to another address, or becomes valid.
func (r resolver) writeKey(tag *Tag, declared *v1alpha1.Tag) string {
	write := []any{tag.TagKey, tag.role(), tag.SafeValue, tag.Pulse != nil, tag.RefreshPeriod != nil}
	if channels := r.channelsOf(tag.IOModule); channels.module != nil {
		resolved, _ := channels.Resolve(tag)
		write = append(write, r.devices[tag.IOModule], locationOf(resolved.Address, channels.module),
			resolved.DataType, resolved.Count, resolved.WordOrder, resolved.Scaling, len(channels.Check(declared, nil)) == 0)
	}
	text, _ := json.Marshal(write) // It fails only for numbers that the API refuses.
	return string(text)
}

// compareOutputs adds to the effects the outputs that lose their safe value, those that get a watchdog, and those that are written
// differently. The outputs of a deleted IOModule count as losing their safe value.
func (e *Effects) compareOutputs(before, after destinations) {
	for _, name := range onlyIn(before.safeValues, after.safeValues) {
		// Skip a tag whose new address cannot be resolved, because the runtime keeps writing its safe value to the previous output.
		if !slices.Contains(after.unresolved, name) {
			e.Leaving = append(e.Leaving, name)
		}
	}
	e.Watchdogs = append(e.Watchdogs, onlyIn(after.watchdogs, before.watchdogs)...)
	e.rewritten = append(e.rewritten, onlyIn(after.atRest, before.atRest)...)
	e.rewrittenInSteps = append(e.rewrittenInSteps, onlyIn(after.inSteps, before.inSteps)...)
	e.compareWrites(before.reaching, after.reaching)
}

// onlyIn returns the sorted names of the tags of a whose destination is not in b.
func onlyIn(a, b map[string]string) []string {
	var names []string
	for destination, name := range a {
		if b[destination] == "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
