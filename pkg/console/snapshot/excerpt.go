package snapshot

import (
	"maps"
	"slices"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

const (
	// KeyValues is the number of values that the plant shows of a Unit.
	KeyValues = 4
	// MaxTagRows is the number of tags that the page of a Unit shows. A Unit with more tags is large.
	MaxTagRows = 5000
)

// Excerpt selects the count most important tags of a Unit, and adds spec.keyValues, its Outputs and the tags of its conditions. count is
// at most MaxTagRows. If the Unit has at most that many tags, the result is nil, which means all tags.
func (d *Dependencies) Excerpt(unit *physical.Unit, count int) []physical.TagReference {
	// This call also fills d.excerpts.
	if len(d.Declarations(unit.Name)) <= count {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	keys := slices.Clone(d.excerpts[unit.Name][:count])
	add := func(name string) {
		if key := (physical.TagReference{Tag: name}); !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	for _, name := range unit.Spec.KeyValues {
		add(name)
	}
	for _, blocker := range unit.Status.Blockers {
		if blocker.Reason == physical.ReasonOutputDiffers {
			add(blocker.Object)
		}
	}
	// Take the conditions of all steps. Otherwise each step would need a new stream.
	for _, reference := range plantconfig.LogicOf(&unit.Spec).References() {
		if reference.Write == nil {
			add(reference.Tag.Path())
		}
	}
	// With more tags, the stream would carry all tags of the Unit.
	for _, key := range d.excerpts[unit.Name] {
		if d.tags[unit.Name][key].compared && len(keys) < runtimeapi.MaxPatterns {
			add(key.Tag)
		}
	}
	return keys
}

// KeyRank returns the rank of a tag as a default key value, from 0 (best) to 5. Measurements with limits show the most about a Unit.
func KeyRank(tag physical.TagValue, declared Declaration) int {
	hasRange := declared.Low != nil && declared.High != nil
	switch {
	case declared.Role == physical.TagRoleWatchdog:
		return 5
	case declared.Alarm != nil || hasRange:
		return 0
	case declared.Low != nil || declared.High != nil:
		return 1
	case tag.EngineeringUnit != "" || declared.EngineeringUnit != "":
		return 2
	case declared.Type != physical.DataTypeBool:
		return 3
	default:
		return 4
	}
}

// excerptOf chooses up to MaxTagRows tags of a Unit, the most important first. It returns nil if all tags fit on a tile.
// The best candidates for the overview come first. The writable tags follow, because an operator needs them in a manual run.
func excerptOf(declared map[physical.TagReference]Declaration) []physical.TagReference {
	if len(declared) <= KeyValues {
		return nil
	}
	// Sort by rank, and by name within a rank. No values are known here, so the rank depends only on the declaration.
	var byRank [6][]physical.TagReference
	for _, key := range slices.SortedFunc(maps.Keys(declared), frontend.CompareTags) {
		rank := KeyRank(physical.TagValue{}, declared[key])
		byRank[rank] = append(byRank[rank], key)
	}
	ranked := slices.Concat(byRank[:]...)
	var writable, others []physical.TagReference
	for _, key := range ranked[KeyValues:] {
		if declared[key].Role != "" {
			writable = append(writable, key)
		} else {
			others = append(others, key)
		}
	}
	return slices.Concat(ranked[:KeyValues], writable, others)[:min(len(ranked), MaxTagRows)]
}
