package plantconfig

import (
	"fmt"
	"iter"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/wildcard"
)

// MaxTags is the maximum number of tags of a ControlModule, including those of tagsFrom.
const MaxTags = 10_000

// MaxUnitTags is the maximum number of tags of a Unit. It bounds the memory of a runtime.
const MaxUnitTags = 120_000

// Source is an entry of tagsFrom in the runtime's config file. Channels.TagsFrom makes its tags.
type Source struct {
	ControlModule string           `json:"controlModule"`
	IOModule      string           `json:"ioModule"`
	Channels      []string         `json:"channels"`
	Prefix        string           `json:"prefix,omitempty"`
	Period        *scalar.Duration `json:"period,omitempty"`
}

// SourcesOf returns the entries of tagsFrom.
func SourcesOf(controlModule *v1alpha1.ControlModule) []Source {
	sources := make([]Source, len(controlModule.Spec.TagsFrom))
	for i, from := range controlModule.Spec.TagsFrom {
		sources[i] = Source{
			ControlModule: controlModule.Name,
			IOModule:      from.IOModuleRef.Name,
			Channels:      from.Channels,
			Prefix:        from.Prefix,
			Period:        from.Period,
		}
	}
	return sources
}

// TagsFrom returns a read-only tag for each declared channel that matches a source, in the order of the channels. An array has a tag for
// each element. Channels that cannot be read have none. There may be millions: the caller stops at MaxTags.
func (c Channels) TagsFrom(source Source) iter.Seq[Tag] {
	return func(yield func(Tag) bool) {
		if c.module == nil {
			return
		}
		for i := range c.module.Channels {
			channel := &c.module.Channels[i]
			if !source.matches(channel) {
				continue
			}
			for name := range c.elements(channel) {
				if !yield(source.tagOf(name)) {
					return
				}
			}
		}
	}
}

// tagFrom returns one of the tags of TagsFrom, or false.
func (c Channels) tagFrom(source Source, key runtimeapi.TagKey) (Tag, bool) {
	name, hasPrefix := strings.CutPrefix(key.Name, source.Prefix)
	if key.ControlModule != source.ControlModule || !hasPrefix {
		return Tag{}, false
	}
	channel, _ := c.named(name)
	if channel == nil || !source.matches(channel) {
		return Tag{}, false
	}
	for element := range c.elements(channel) {
		if element == name {
			return source.tagOf(name), true
		}
	}
	return Tag{}, false
}

func (s Source) matches(channel *v1alpha1.Channel) bool {
	return channel.Access != v1alpha1.AccessWrite && wildcard.Patterns(s.Channels).Match(channel.Name)
}

// tagOf returns the tag for a channel or an array element.
func (s Source) tagOf(name string) Tag {
	return Tag{
		TagKey:   runtimeapi.TagKey{ControlModule: s.ControlModule, Name: s.Prefix + name},
		IOModule: s.IOModule, Channel: name, Access: v1alpha1.AccessRead, Period: s.Period,
	}
}

// elements returns the names of the elements of an array, such as "temperatures[0]", or the name of another channel.
func (c Channels) elements(channel *v1alpha1.Channel) iter.Seq[string] {
	return func(yield func(string) bool) {
		count := int(ptr.Deref(channel.Count, 1))
		if count <= 1 || c.isSizedText(channel.DataType) {
			yield(channel.Name)
			return
		}
		for i := range count {
			if !yield(channel.Name + "[" + strconv.Itoa(i) + "]") {
				return
			}
		}
	}
}

// TagsOf returns the tags that sources add to the explicit ones. An explicit tag keeps its name. Sources add no more tags when
// their ControlModule has MaxTags, or the Unit has MaxUnitTags. channels returns the channels of an IOModule.
func TagsOf(sources []Source, explicit []runtimeapi.TagKey, channels func(module string) Channels) iter.Seq[Tag] {
	return func(yield func(Tag) bool) {
		names := tagNames{}
		lastSource := map[string]int{}
		for i, source := range sources {
			lastSource[source.ControlModule] = i
		}
		for _, tag := range explicit {
			names.getOrCreate(tag.ControlModule).Insert(tag.Name)
		}
		count := len(explicit)
		for i, source := range sources {
			known := names.getOrCreate(source.ControlModule)
			for tag := range channels(source.IOModule).TagsFrom(source) {
				if count >= MaxUnitTags {
					return
				}
				if known.Len() >= MaxTags {
					break
				}
				if known.Has(tag.Name) {
					continue
				}
				known.Insert(tag.Name)
				count++
				if !yield(tag) {
					return
				}
			}
			// Free the names of a ControlModule after its last source, because they can take megabytes.
			if lastSource[source.ControlModule] == i {
				delete(names, source.ControlModule)
			}
		}
	}
}

// tagNames has the names that are already in use in each ControlModule.
type tagNames map[string]sets.Set[string]

func (n tagNames) getOrCreate(controlModule string) sets.Set[string] {
	if n[controlModule] == nil {
		n[controlModule] = sets.New[string]()
	}
	return n[controlModule]
}

// AllTags returns the explicit tags, and then those of the sources. specs has the existing IOModules by name, with their profiles.
func (c Config) AllTags(specs map[string]*v1alpha1.IOModuleSpec) iter.Seq[Tag] {
	// Sources need no index of the channels.
	return c.allTags(func(module string) Channels { return unindexedChannels(specs[module]) })
}

func (c Config) allTags(channelsOf func(module string) Channels) iter.Seq[Tag] {
	return func(yield func(Tag) bool) {
		explicit := make([]runtimeapi.TagKey, len(c.Tags))
		for i, tag := range c.Tags {
			explicit[i] = tag.TagKey
			if !yield(tag) {
				return
			}
		}
		TagsOf(c.Sources, explicit, channelsOf)(yield)
	}
}

// sourcedTags returns the tags that tagsFrom adds to a ControlModule.
func sourcedTags(controlModule *v1alpha1.ControlModule, modules moduleLookup) iter.Seq[Tag] {
	explicit := make([]runtimeapi.TagKey, len(controlModule.Spec.Tags))
	for i := range explicit {
		explicit[i] = runtimeapi.TagKey{ControlModule: controlModule.Name, Name: controlModule.Spec.Tags[i].Name}
	}
	return TagsOf(SourcesOf(controlModule), explicit, func(name string) Channels {
		if module := modules(name); module != nil {
			return unindexedChannels(&module.Spec)
		}
		return Channels{}
	})
}

// countTags returns the number of tags of a ControlModule.
func countTags(controlModule *v1alpha1.ControlModule, modules moduleLookup) int {
	count := len(controlModule.Spec.Tags)
	for range sourcedTags(controlModule, modules) {
		count++
	}
	return count
}

// CheckSources returns the number of tags that tagsFrom adds, and why some of its channels have no tag. It skips unknown IOModules.
func CheckSources(controlModule *v1alpha1.ControlModule, channelsOf func(module string) Channels) (count int, errs field.ErrorList) {
	// owners has the field that defines each tag name: "tags", or an entry such as "tagsFrom[0]".
	owners := map[string]string{}
	for i := range controlModule.Spec.Tags {
		owners[controlModule.Spec.Tags[i].Name] = "tags"
	}
	maxSourced := MaxTags - len(controlModule.Spec.Tags)
	for i, source := range SourcesOf(controlModule) {
		declared := channelsOf(source.IOModule)
		if declared.module == nil {
			continue
		}
		entry := fmt.Sprintf("tagsFrom[%d]", i)
		fail := func(format string, args ...any) {
			errs = append(errs, field.Invalid(field.NewPath("spec", entry), field.OmitValueType{}, fmt.Sprintf(format, args...)))
		}
		matches := 0
		for tag := range declared.TagsFrom(source) {
			matches++
			switch owner := owners[tag.Name]; {
			case owner == "tags", owner == entry: // No error: an explicit tag, or an earlier one of this entry, takes precedence.
			case owner != "":
				fail("tag %s already comes from %s: set another prefix", tag.Name, owner)
			case count == maxSourced:
				fail("the ControlModule has more than %d tags: distribute them over several ControlModules", MaxTags)
				return count, errs
			default:
				owners[tag.Name] = entry
				count++
			}
			if matches > MaxTags || len(errs) > MaxTags {
				break // Bound the work: duplicates do not raise count, and there may be millions.
			}
		}
		if matches == 0 {
			fail("IOModule %s declares no readable channel that matches %s", source.IOModule, strings.Join(source.Channels, ", "))
		}
	}
	return count, errs
}
