// Package prose turns messages into sentences.
package prose

import (
	"strings"
	"unicode/utf8"
)

// Capitalize returns a text that begins with a capital letter.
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
