package render

import (
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/fieldplane/fieldplane/pkg/talos/setting"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// withoutValues returns an error of the machinery about a patch, without values that may be passwords.
func withoutValues(message string, patch []byte) string {
	const unknownKeys, maxKeys = "unknown keys found during decoding:", 10
	before, settings, found := strings.Cut(message, unknownKeys)
	if !found {
		return HideValues(message, patch)
	}
	// The machinery prints these settings as YAML, including their comments. Any value may be secret, because the key is unknown.
	var document yaml.Node
	_ = yaml.Unmarshal([]byte(settings), &document) // The message is still true without the keys.
	return before + unknownKeys + " " + shortlist.Join(slices.Compact(pathsIn(&document, "")), maxKeys)
}

// pathsIn returns the paths of all values below a node, such as machine.sysctls. The items of a list share its path.
func pathsIn(node *yaml.Node, path string) []string {
	if len(node.Content) == 0 {
		return []string{strings.TrimPrefix(path, ".")}
	}
	var paths []string
	for i, child := range node.Content {
		switch {
		case node.Kind != yaml.MappingNode:
			paths = append(paths, pathsIn(child, path)...)
		case i%2 == 1:
			paths = append(paths, pathsIn(child, path+"."+node.Content[i-1].Value)...)
		}
	}
	return paths
}

// backquoted matches the beginning of a value that has the wrong type.
var backquoted = regexp.MustCompile("`[^`]*`")

// partOfURL matches the parts of a URL that an error quotes. If a password has a "/" or a "#", its beginning counts as the port.
var partOfURL = regexp.MustCompile(`(://|invalid port ")[^\s"]+`)

// HideValues masks the values of a patch in an error of Talos, because they may be passwords.
func HideValues(message string, patch []byte) string {
	// Shorter words could also be a part of the explanation.
	const minWordLength, quotedLength = 6, 7
	var hidden []string
	settings, err := setting.List(patch)
	if err != nil {
		message = backquoted.ReplaceAllString(message, "***")
	}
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
