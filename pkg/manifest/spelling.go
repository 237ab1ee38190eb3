package manifest

import (
	"slices"
	"strings"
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
	name = strings.ToLower(name[:min(len(name), 100)])
	edits := func(other string) int { return distance(name, strings.ToLower(other)) }
	nearest := slices.MinFunc(known, func(a, b string) int { return edits(a) - edits(b) })
	if edits(nearest) > max(2, len(nearest)/4) {
		return ""
	}
	return nearest
}

// distance returns the Levenshtein distance.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			if a[i] != b[j] {
				diagonal++
			}
			best := min(diagonal, row[j]+1, row[j+1]+1)
			diagonal = row[j+1]
			row[j+1] = best
		}
	}
	return row[len(b)]
}
