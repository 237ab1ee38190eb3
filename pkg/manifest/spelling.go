package manifest

import (
	"slices"
	"strings"

	"github.com/fieldplane/fieldplane/pkg/util/typo"
)

// Suggest returns advice for an unknown name: the nearest known one, or all of them.
func Suggest(name string, known []string) string {
	if nearest := Nearest(name, known); nearest != "" {
		return "did you mean " + nearest + "?"
	}
	return "use one of " + strings.Join(known, ", ")
}

// Nearest returns the known name of which a name may be a misspelling, or "".
func Nearest(name string, known []string) string {
	edits := func(other string) int { return max(len(name), len(other)) - typo.Similarity(name, other) }
	nearest := slices.MinFunc(known, func(a, b string) int { return edits(a) - edits(b) })
	if edits(nearest) > max(2, len(nearest)/4) {
		return ""
	}
	return nearest
}
