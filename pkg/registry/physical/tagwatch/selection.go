package tagwatch

import (
	"slices"
	"strings"

	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/util/wildcard"
)

// A stream asks for all tags if its patterns have more bytes than this, or if more of them make the runtime search all tags.
const (
	// maxSelectionSize leaves room for JSON, which can take six bytes for one.
	maxSelectionSize = wire.MaxRequest / 8
	maxSearches      = 64
)

// selection has patterns for tags. Without patterns it selects all tags.
type selection []string

// unionOf returns a sorted selection that covers those of all watchers.
func unionOf(watchers map[*watcher]bool) selection {
	var union selection
	for w := range watchers {
		if len(w.patterns) == 0 {
			return nil
		}
		union = append(union, w.patterns...)
	}
	slices.Sort(union)
	union = slices.Compact(union)
	if union.size() > maxSelectionSize || union.searches() > maxSearches {
		return nil
	}
	return union
}

// covers reports whether s certainly selects each tag that other selects. A pattern that matches the text of another one, with its stars,
// matches all that the other one matches.
func (s selection) covers(other selection) bool {
	if len(s) == 0 || len(other) == 0 {
		return len(s) == 0
	}
	return !slices.ContainsFunc(other, func(pattern string) bool {
		_, found := slices.BinarySearch(s, pattern)
		return !found && !wildcard.Patterns(s).Match(pattern)
	})
}

func (s selection) size() int {
	size := 0
	for _, pattern := range s {
		size += len(pattern) + len(`"",`)
	}
	return size
}

// searches counts the patterns that do not name a ControlModule.
func (s selection) searches() int {
	count := 0
	for _, pattern := range s {
		if prefix, _, wild := strings.Cut(pattern, "*"); wild && !strings.Contains(prefix, "/") {
			count++
		}
	}
	return count
}
