package render

import (
	"bytes"
	"regexp"

	"go.yaml.in/yaml/v4"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/plainyaml"
)

// ambiguous matches a text in single quotes that YAML 1.1 would otherwise read as a boolean, a number with base 60, or a merge key.
var ambiguous = regexp.MustCompile(`'(y|Y|yes|Yes|YES|on|On|ON|n|N|no|No|NO|off|Off|OFF|<<|[-+]?[0-9][0-9_]*(:[0-5]?[0-9])+(\.[0-9_]*)?)'`)

// trailingSpace matches a space at the end of a line. Without quotes, only a literal block can have one.
var trailingSpace = regexp.MustCompile(`(?m) $`)

// withDoubleQuotes writes ambiguous strings, and texts with a space at the end of a line, in double quotes: 'off' becomes "off". Versions
// of the YAML library choose different styles, so without this an update of the library would change the hashes of running configurations.
func withDoubleQuotes(text []byte) ([]byte, error) {
	if !ambiguous.Match(text) && !trailingSpace.Match(text) {
		return text, nil
	}
	parsed, err := plainyaml.Decode[yaml.Node](text)
	if err != nil {
		return nil, err
	}
	documents := make([][]byte, len(parsed))
	for i, document := range parsed {
		requote(&document)
		if documents[i], err = yaml.Marshal(&document); err != nil {
			return nil, err
		}
	}
	return bytes.Join(documents, []byte("---\n")), nil
}

func requote(node *yaml.Node) {
	quoted := "'" + node.Value + "'"
	isAmbiguous := node.Style == yaml.SingleQuotedStyle && ambiguous.FindString(quoted) == quoted
	if isAmbiguous || node.Style == yaml.LiteralStyle && trailingSpace.MatchString(node.Value) {
		node.Style = yaml.DoubleQuotedStyle
	}
	for _, child := range node.Content {
		requote(child)
	}
}
