package client

import (
	"slices"
	"strings"
	"unicode"
)

// Clean replaces control characters. Without this, a machine could use its product name to change what the approver reads.
func Clean(text string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == ' ' || unicode.IsPrint(r):
			return r
		case unicode.IsSpace(r):
			return ' '
		default:
			return '\uFFFD'
		}
	}, text)
}

// OrUnknown returns the clean text, or "unknown" for an empty one.
func OrUnknown(text string) string {
	if text == "" {
		return "unknown"
	}
	return Clean(text)
}

// join joins the texts that are not empty.
func join(separator string, texts ...string) string {
	return strings.Join(slices.DeleteFunc(texts, func(text string) bool { return text == "" }), separator)
}
