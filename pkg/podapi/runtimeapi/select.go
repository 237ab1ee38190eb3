package runtimeapi

import (
	"slices"
	"sort"
	"strings"

	"github.com/fieldplane/fieldplane/pkg/util/wildcard"
)

// Select returns the places of the tags that a pattern matches, in ascending order. Without patterns it returns all places. key returns the
// key at each of count places; the keys must be sorted. Select only visits the tags that begin like a pattern.
func Select(count int, key func(place int) TagKey, patterns []string) []int {
	var places []int
	if len(patterns) == 0 {
		places = make([]int, count)
		for i := range places {
			places[i] = i
		}
		return places
	}
	selected := make([]bool, count)
	for _, pattern := range patterns {
		prefix, _, wild := strings.Cut(pattern, "*")
		first := ParseTagKey(prefix)
		wholeModule := strings.Contains(prefix, "/")
		for i := sort.Search(count, func(i int) bool { return key(i).Compare(first) >= 0 }); i < count; i++ {
			k := key(i)
			pastKey := !wild && k != first
			if !k.begins(first, wholeModule) || pastKey {
				break
			}
			if !selected[i] && (wildcard.Patterns{pattern}).Match(k.Path()) {
				selected[i] = true
				places = append(places, i)
			}
		}
	}
	slices.Sort(places)
	return places
}

// begins reports whether a key begins with a prefix. If wholeModule is true, the prefix has the whole name of a ControlModule.
func (k TagKey) begins(prefix TagKey, wholeModule bool) bool {
	if wholeModule {
		return k.ControlModule == prefix.ControlModule && strings.HasPrefix(k.Name, prefix.Name)
	}
	return strings.HasPrefix(k.ControlModule, prefix.ControlModule)
}
