package apid

import (
	"strings"

	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// MaxText is the maximum length of a cleaned text in bytes.
const MaxText = 256

// Clean makes a text from the network safe for objects, events and terminals. It removes all invisible characters, not only
// control characters, because those that change the direction of text could rearrange a terminal.
func Clean(text string) string {
	visible := texts.FilterRunes(text, MaxText, texts.IsValidGraphic)
	return strings.TrimSpace(texts.CutBytes(visible, MaxText))
}
