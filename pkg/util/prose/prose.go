// Package prose turns messages into sentences, and builds their common parts.
package prose

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// Capitalize converts the first letter to upper case.
func Capitalize(text string) string {
	_, size := utf8.DecodeRuneInString(text)
	return strings.ToUpper(text[:size]) + text[size:]
}

// WithFullStop returns a message as the end of a sentence. An empty one stays empty.
func WithFullStop(message string) string {
	message = strings.TrimSpace(message)
	if message == "" || strings.ContainsAny(message[len(message)-1:], ".!?") {
		return message
	}
	return message + "."
}

// Sentence returns a message with a capital letter and a full stop.
func Sentence(message string) string { return Capitalize(WithFullStop(message)) }

// Or joins alternatives: "a, b or c".
func Or(items []string) string {
	last := len(items) - 1
	if last < 1 {
		return strings.Join(items, "")
	}
	return strings.Join(items[:last], ", ") + " or " + items[last]
}

// Count returns a number with a regular noun: "1 tag", "2 tags" or "2 addresses".
func Count[N int | int32 | int64](n N, noun string) string {
	switch {
	case n == 1:
		return "1 " + noun
	case strings.HasSuffix(noun, "s"):
		return fmt.Sprintf("%d %ses", n, noun)
	default:
		return fmt.Sprintf("%d %ss", n, noun)
	}
}

// PluginCommand returns a command line of the kubectl plugin that a user can copy.
func PluginCommand(namespace string, words ...string) string {
	return "kubectl fieldplane -n " + namespace + " " + strings.Join(words, " ")
}
