package runtimeapi

import (
	"slices"
	"sort"
	"strings"

	"github.com/fieldplane/fieldplane/pkg/util/wildcard"
)

// Select returns the indices of the tags that a pattern matches, in ascending order. Without patterns it returns all indices.
// key returns the key at each index below count. The keys must be sorted: Select only visits the tags that begin like a pattern.
func Select(count int, key func(index int) TagKey, patterns []string) []int {
	var indices []int
	if len(patterns) == 0 {
		indices = make([]int, count)
		for i := range indices {
			indices[i] = i
		}
		return indices
	}
	selected := make([]bool, count)
	for _, pattern := range patterns {
		// The text before the first * narrows the search. For "pump/sp*", the ControlModule is pump, and the name begins with "sp". For
		// "pu*", only the beginning of the ControlModule is known. first is the lowest key that can match.
		prefix, _, hasWildcard := strings.Cut(pattern, "*")
		first := ParseTagKey(prefix)
		wholeModule := strings.Contains(prefix, "/")
		// Keys with this prefix are adjacent. Find the first one, and stop after the last.
		start := sort.Search(count, func(i int) bool { return key(i).Compare(first) >= 0 })
		for i := start; i < count; i++ {
			k := key(i)
			pastExactMatch := !hasWildcard && k != first
			if !k.begins(first, wholeModule) || pastExactMatch {
				break
			}
			if !selected[i] && (wildcard.Patterns{pattern}).Match(k.Path()) {
				selected[i] = true
				indices = append(indices, i)
			}
		}
	}
	slices.Sort(indices)
	return indices
}

// begins reports whether a key begins with a prefix. If wholeModule is true, the prefix has the whole name of a ControlModule.
func (k TagKey) begins(prefix TagKey, wholeModule bool) bool {
	if wholeModule {
		return k.ControlModule == prefix.ControlModule && strings.HasPrefix(k.Name, prefix.Name)
	}
	return strings.HasPrefix(k.ControlModule, prefix.ControlModule)
}
