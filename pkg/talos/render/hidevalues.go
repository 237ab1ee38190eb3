package render

import (
	"regexp"
	"slices"
	"strings"

	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// partOfURL matches the parts of a URL that an error quotes. If a password has a "/" or a "#", its beginning counts as the port.
var partOfURL = regexp.MustCompile(`(://|invalid port ")[^\s"]+`)

// HideValues masks the values of a patch in an error of Talos, because they may be passwords. Talos prints the values of unknown keys as
// YAML, and quotes the beginning of a value that has the wrong type.
func HideValues(message string, patch []byte) string {
	// Shorter words could also be a part of the explanation.
	const minWordLength, quotedLength = 6, 7
	var hidden []string
	settings, _ := setting.List(patch)
	for _, s := range settings {
		if s.IsPublic() || s.NamesDocument() || s.Value == "" {
			continue
		}
		hidden = append(hidden, "`"+s.Value+"`", "`"+s.Value[:min(len(s.Value), quotedLength)]+"...`")
		for line := range strings.FieldsFuncSeq(s.Value, func(r rune) bool { return r == '\n' }) {
			hidden = append(hidden, `"`+line+`"`, "'"+line+"'", " "+line+"\n")
		}
		hidden = append(hidden, slices.DeleteFunc(strings.Fields(s.Value), func(word string) bool { return len(word) < minWordLength })...)
	}
	// Mask longer texts first, because a password may begin with the user name.
	slices.SortFunc(hidden, func(a, b string) int { return len(b) - len(a) })
	var pairs []string
	for _, text := range hidden {
		// Keep the white space around a value.
		pairs = append(pairs, text, strings.Replace(text, strings.TrimSpace(text), "***", 1))
	}
	message = strings.NewReplacer(pairs...).Replace(message + "\n")
	return partOfURL.ReplaceAllString(strings.TrimSpace(message), "${1}***")
}
