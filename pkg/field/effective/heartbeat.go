package effective

import (
	"maps"
	"slices"
)

// WithoutHeartbeat returns the IOModules with an output or a tag of the logic that no interlock watches with unchangedFor, sorted.
func (c Config) WithoutHeartbeat(specOf SpecLookup) []string {
	modules := map[string]bool{}
	for i := range c.Tags {
		if tag := &c.Tags[i]; tag.writes() {
			modules[tag.IOModule] = true
		}
	}
	tags := c.findTags(c.Logic.References(), specOf.channels())
	for _, tag := range tags {
		modules[tag.IOModule] = true
	}
	for _, r := range (Logic{Interlocks: c.Logic.Interlocks}).References() {
		if tag := tags[r.Tag]; tag != nil && r.Condition.UnchangedFor != nil {
			delete(modules, tag.IOModule)
		}
	}
	return slices.Sorted(maps.Keys(modules))
}
