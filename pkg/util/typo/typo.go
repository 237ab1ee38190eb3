// Package typo finds the name that a user has probably meant.
package typo

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// maxDistance is the number of letters in which a typo may differ. Two swapped letters count as 2.
const maxDistance = 2

// numbering matches a number, or a single letter after a hyphen, as in pump-1 and pump-b.
var numbering = regexp.MustCompile(`\d+|-[a-z]\b`)

// Similarity returns the length of the common prefix and suffix of two names. It ignores case.
func Similarity(a, b string) int {
	const lowerCaseBit = 0x20 // In ASCII, the two cases of a letter differ only in this bit.
	prefix := 0
	suffix := 0
	shortest := min(len(a), len(b))
	for prefix < shortest && a[prefix]|lowerCaseBit == b[prefix]|lowerCaseBit {
		prefix++
	}
	for suffix < shortest-prefix && a[len(a)-1-suffix]|lowerCaseBit == b[len(b)-1-suffix]|lowerCaseBit {
		suffix++
	}
	return prefix + suffix
}

// Nearest returns the candidate that a user has probably meant, or "". Of equally near candidates, it returns the first in the alphabet. It
// never proposes pump-2 for pump-1, because a name with another number means other equipment.
func Nearest(name string, candidates []string) string {
	best := ""
	bestDistance := maxDistance + 1
	for _, candidate := range candidates {
		common := Similarity(name, candidate)
		// The distance is the part between the common prefix and suffix: 2 for "valve" and "vlave".
		distance := max(len(name), len(candidate)) - common
		winsTie := distance == bestDistance && candidate < best
		closer := distance < bestDistance || winsTie
		// Also skip a candidate with more different letters than common ones. Otherwise all very short names would be similar.
		if !closer || common < distance {
			continue
		}
		differsOnlyInNumbering := numbering.ReplaceAllString(name, "#") == numbering.ReplaceAllString(candidate, "#")
		if !differsOnlyInNumbering {
			best = candidate
			bestDistance = distance
		}
	}
	return best
}

// Hint returns the end of a message, such as `. Did you mean "pump"?`, or "" if no candidate is similar.
func Hint(name string, candidates []string) string {
	if nearest := Nearest(name, candidates); nearest != "" {
		return fmt.Sprintf(". Did you mean %q?", nearest)
	}
	return ""
}

// List returns the 8 candidates that are most similar to a wrong name, the most similar first. Without candidates, it returns "none".
func List(name string, candidates []string) string {
	const maxListed = 8
	// Do not sort them all: a request can have a thousand wrong names, each with 10,000 candidates.
	var listed []string
	for _, candidate := range candidates {
		at := len(listed)
		for at > 0 && Similarity(name, candidate) > Similarity(name, listed[at-1]) {
			at--
		}
		listed = slices.Insert(listed, at, candidate)
		listed = listed[:min(len(listed), maxListed)]
	}
	return cmp.Or(shortlist.AndMore(strings.Join(listed, ", "), len(candidates)-maxListed), "none")
}
