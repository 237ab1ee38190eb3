// Package texts limits and filters texts. A limit in bytes protects storage and messages. A limit in runes is for readers.
package texts

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

const ellipsis = "…"

// CutBytes returns the valid UTF-8 in the first limit bytes of a text. The result does not keep the rest in memory.
func CutBytes(text string, limit int) string {
	if len(text) > limit {
		text = strings.Clone(text[:limit])
	}
	return strings.ToValidUTF8(text, "")
}

// ShortenBytes ends a longer text with an ellipsis, so that it has at most limit bytes. The limit must be at least 3.
func ShortenBytes(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return CutBytes(text, limit-len(ellipsis)) + ellipsis
}

// ShortenRunes ends a longer text with an ellipsis, so that it has limit runes. The limit must be at least 1.
func ShortenRunes(text string, limit int) string {
	if runes := []rune(text); len(runes) > limit {
		return string(runes[:limit-1]) + ellipsis
	}
	return text
}

// FirstRunes returns the first limit runes of a text, and then an ellipsis if there are more.
func FirstRunes(text string, limit int) string {
	count := 0
	for i := range text {
		count++
		if count > limit {
			return text[:i] + ellipsis
		}
	}
	return text
}

// FilterRunes returns the first limit runes that are allowed. An invalid byte counts as U+FFFD.
func FilterRunes(text string, limit int, allowed func(rune) bool) string {
	needsChange := func(r rune) bool { return r == utf8.RuneError || !allowed(r) }
	if len(text) <= limit && !strings.ContainsFunc(text, needsChange) {
		return text
	}
	var kept []rune
	for _, r := range text {
		if len(kept) == limit {
			break
		}
		if allowed(r) {
			kept = append(kept, r)
		}
	}
	return string(kept)
}

// IsValidGraphic reports whether a rune is visible or a space, and is not U+FFFD, which stands for invalid UTF-8.
func IsValidGraphic(r rune) bool { return unicode.IsGraphic(r) && r != utf8.RuneError }

// IsValidPrint is like IsValidGraphic, but its only space is U+0020.
func IsValidPrint(r rune) bool { return unicode.IsPrint(r) && r != utf8.RuneError }
