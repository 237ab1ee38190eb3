// Package wildcard matches names with patterns in which * matches any text, including none.
package wildcard

import (
	"slices"
	"strings"
)

// Patterns is a list of patterns.
type Patterns []string

// Match reports whether a pattern matches the whole name. Without patterns, no name matches.
func (p Patterns) Match(name string) bool {
	return slices.ContainsFunc(p, func(pattern string) bool { return match(pattern, name) })
}

// match takes time proportional to the length of the name. It finds each part between two * at its first place, which leaves the most text
// for the other parts.
func match(pattern, name string) bool {
	first, rest, wild := strings.Cut(pattern, "*")
	if !wild {
		return pattern == name
	}
	name, ok := strings.CutPrefix(name, first)
	for ok {
		part, next, more := strings.Cut(rest, "*")
		if !more {
			return strings.HasSuffix(name, part)
		}
		rest = next
		_, name, ok = strings.Cut(name, part)
	}
	return false
}
