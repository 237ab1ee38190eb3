// Package shortlist shortens lists for messages: it shows the first items and counts the others.
package shortlist

import (
	"fmt"
	"strings"
)

// Join joins at most limit items: "a, b and 3 more".
func Join(items []string, limit int) string {
	return AndMore(strings.Join(items[:min(len(items), limit)], ", "), len(items)-limit)
}

// JoinWith joins at most limit items, and also puts the separator before the count: "a; b; and 3 more".
func JoinWith(items []string, limit int, separator string) string {
	return withCount(strings.Join(items[:min(len(items), limit)], separator), separator, len(items)-limit)
}

// AndMore appends the number of omitted items to a string, if that number is positive.
func AndMore(text string, omitted int) string {
	return withCount(text, " ", omitted)
}

func withCount(text, separator string, omitted int) string {
	if omitted <= 0 {
		return text
	}
	return fmt.Sprintf("%s%sand %d more", text, separator, omitted)
}
