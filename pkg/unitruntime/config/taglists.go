package config

import (
	"slices"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file selects and groups tags. A Unit can have very many tags, so the functions avoid copying a list where they can.

// maxPublished is the maximum number of tags whose values are published. It limits the load on the metrics collector.
const maxPublished = 2000

// selectTags returns the first maxPublished tags that a pattern matches, and how many more match.
func selectTags(tags []*Tag, patterns []string) (selected []runtimeapi.TagKey, more int) {
	if len(patterns) == 0 {
		return nil, 0
	}
	matching := Matching(tags, patterns)
	for _, t := range matching[:min(len(matching), maxPublished)] {
		selected = append(selected, t.TagKey)
	}
	return selected, len(matching) - len(selected)
}

// Matching returns the tags that a pattern matches, or all without patterns. The tags must be sorted.
func Matching(tags []*Tag, patterns []string) []*Tag {
	if len(patterns) == 0 {
		return tags
	}
	indices := runtimeapi.Select(len(tags), func(i int) runtimeapi.TagKey { return tags[i].TagKey }, patterns)
	return xslices.Map(indices, func(i int) *Tag { return tags[i] })
}

// ByModule groups tags by the name of their IOModule. See GroupBy.
func ByModule(tags []*Tag) map[string][]*Tag {
	return GroupBy(tags, func(t *Tag) string { return t.IOModule })
}

// GroupBy groups tags by a key, and keeps their order. The caller must not change a group: it can be a part of tags.
func GroupBy[K comparable](tags []*Tag, keyOf func(*Tag) K) map[K][]*Tag {
	groups := map[K][]*Tag{}
	for len(tags) > 0 {
		// Take the leading tags that have the same key: tags[:end].
		key := keyOf(tags[0])
		end := 1
		for end < len(tags) && keyOf(tags[end]) == key {
			end++
		}
		if groups[key] == nil {
			// Share the memory of tags. Clip makes a later append copy the group instead of overwriting the following tags.
			groups[key] = slices.Clip(tags[:end])
		} else {
			groups[key] = append(groups[key], tags[:end]...)
		}
		tags = tags[end:]
	}
	return groups
}

// Filter returns the tags for which keep is true. The caller must not change the result: it can be tags itself.
func Filter(tags []*Tag, keep func(*Tag) bool) []*Tag {
	first := slices.IndexFunc(tags, func(t *Tag) bool { return !keep(t) })
	if first < 0 {
		return tags
	}
	kept := append([]*Tag(nil), tags[:first]...)
	for _, t := range tags[first+1:] {
		if keep(t) {
			kept = append(kept, t)
		}
	}
	return kept
}
