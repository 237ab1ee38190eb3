package frontend

import (
	"cmp"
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
	return cmp.Or(Clean(text), "unknown")
}

// DescribeNamespace returns "namespace NAME", or "any namespace" without a name.
func DescribeNamespace(namespace string) string {
	if namespace == "" {
		return "any namespace"
	}
	return "namespace " + namespace
}

// join joins the texts that are not empty.
func join(separator string, texts ...string) string {
	return strings.Join(slices.DeleteFunc(texts, func(text string) bool { return text == "" }), separator)
}
