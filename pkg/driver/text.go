package driver

import (
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"

	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// Text decodes the text of a device. If it is not valid UTF-8, it is Windows-1252: ISO 8859-1 with more characters, such as €.
// Each byte then becomes one character, and the five unassigned ones become U+FFFD.
func Text(raw []byte) string {
	if utf8.Valid(raw) {
		return string(raw)
	}
	// The decoder has a character for each byte, so it cannot fail.
	text, _ := charmap.Windows1252.NewDecoder().Bytes(raw)
	return string(text)
}

// Printable decodes a name like Text, and returns at most limit characters. It removes control characters, because terminals show the name.
func Printable(raw []byte, limit int) string {
	return texts.FilterRunes(Text(raw), limit, unicode.IsGraphic)
}
