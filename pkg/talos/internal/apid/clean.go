package apid

import (
	"strings"
	"unicode"
)

// MaxText is the maximum length of a cleaned text in bytes.
const MaxText = 256

// Clean makes a text from the network safe for objects, events and terminals. It removes all invisible characters, not only
// control characters, because those that change the direction of text could rearrange a terminal.
func Clean(text string) string {
	text = strings.Map(func(r rune) rune {
		if !unicode.IsGraphic(r) || r == unicode.ReplacementChar {
			return -1
		}
		return r
	}, strings.ToValidUTF8(text, ""))
	if len(text) > MaxText {
		text = strings.ToValidUTF8(text[:MaxText], "")
	}
	return strings.TrimSpace(text)
}
