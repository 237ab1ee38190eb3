// Package setting lists the values of a Talos configuration or patch by path, and decides which of them users may see.
package setting

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/plainyaml"
)

// errUnreadable has no cause, because the cause may quote the text.
var errUnreadable = errors.New("the configuration is not readable")

// Setting is one value of a configuration.
type Setting struct {
	// Path is like machine.files[].content in the main document, and like LinkConfig/eth0.mtu in the others.
	Path string
	// Value is the text of a scalar. It is "" for an empty list or mapping.
	Value string
}

// Located is a setting with its place in lists.
type Located struct {
	Setting
	// Location is the path with indexes, like machine.files[0].content.
	Location string
}

// Locate is like List, but also returns the indexes. It decodes values that YAML has in base64.
func Locate(text []byte) ([]Located, error) {
	var all []Located
	_, err := walk(text, func(s Located, node *yaml.Node) {
		var decoded string
		if node.Tag == "!!binary" && node.Decode(&decoded) == nil {
			s.Value = decoded
		}
		all = append(all, s)
	})
	return all, err
}

// List returns the settings of YAML documents in their order.
func List(text []byte) ([]Setting, error) {
	var all []Setting
	_, err := walk(text, func(s Located, _ *yaml.Node) { all = append(all, s.Setting) })
	return all, err
}

// Replace returns the documents with other values, and without comments. It keeps the values for which replacement returns "".
func Replace(text []byte, replacement func(Setting) string) ([]byte, error) {
	documents, err := walk(text, func(s Located, node *yaml.Node) {
		if value := replacement(s.Setting); value != "" && node.Kind == yaml.ScalarNode {
			*node = yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value}
		}
	})
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	for _, document := range documents {
		if encoder.Encode(document) != nil {
			return nil, errUnreadable
		}
	}
	if encoder.Close() != nil {
		return nil, errUnreadable
	}
	return out.Bytes(), nil
}

// ChangedPaths returns the paths at which two configurations differ, sorted. A path ends at the first list.
func ChangedPaths(a, b []byte) ([]string, error) {
	before, err := byList(a)
	if err != nil {
		return nil, err
	}
	after, err := byList(b)
	if err != nil {
		return nil, err
	}
	all := maps.Clone(before)
	maps.Copy(all, after)
	maps.DeleteFunc(all, func(path string, _ []Located) bool { return slices.Equal(before[path], after[path]) })
	return slices.Sorted(maps.Keys(all)), nil
}

// Paths returns the paths of settings without repetitions, sorted. A path ends at the first list.
func Paths(settings []Setting) []string {
	paths := make([]string, len(settings))
	for i, s := range settings {
		paths[i] = s.upToList()
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

func (s Setting) upToList() string {
	path, _, _ := strings.Cut(s.Path, "[]")
	return path
}

func byList(text []byte) (map[string][]Located, error) {
	out := map[string][]Located{}
	_, err := walk(text, func(s Located, _ *yaml.Node) { out[s.upToList()] = append(out[s.upToList()], s) })
	return out, err
}

// walk calls visit for each setting, and returns the documents.
func walk(text []byte, visit func(Located, *yaml.Node)) ([]*yaml.Node, error) {
	// This limits the expansion of aliases.
	if plainyaml.CheckDocuments(text) != nil {
		return nil, errUnreadable
	}
	var documents []*yaml.Node
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		document := &yaml.Node{}
		switch err := decoder.Decode(document); {
		case errors.Is(err, io.EOF):
			return documents, nil
		case err != nil:
			return nil, errUnreadable
		}
		for _, root := range document.Content {
			name := nameOf(root)
			walkNode(name, name, root, visit)
			documents = append(documents, root)
		}
	}
}

// nameOf returns the beginning of the paths in a document. It is "" for the main document.
func nameOf(root *yaml.Node) string {
	var header struct{ Kind, Name string }
	if root.Decode(&header) != nil || header.Kind == "" {
		return ""
	}
	// Each path repeats the name, so it must be short.
	return strings.TrimSuffix(fmt.Sprintf("%.64s/%.256s", header.Kind, header.Name), "/")
}

func walkNode(path, location string, node *yaml.Node, visit func(Located, *yaml.Node)) {
	dropComments(node)
	switch {
	case node.Kind == yaml.AliasNode:
		walkNode(path, location, node.Alias, visit)
	case len(node.Content) == 0:
		visit(Located{Setting: Setting{Path: path, Value: node.Value}, Location: location}, node)
	case node.Kind == yaml.MappingNode:
		for pair := range slices.Chunk(node.Content, 2) {
			dropComments(pair[0])
			key := "." + pair[0].Value
			walkNode(strings.TrimPrefix(path+key, "."), strings.TrimPrefix(location+key, "."), pair[1], visit)
		}
	default:
		for i, item := range node.Content {
			walkNode(path+"[]", fmt.Sprintf("%s[%d]", location, i), item, visit)
		}
	}
}

func dropComments(node *yaml.Node) {
	node.HeadComment = ""
	node.LineComment = ""
	node.FootComment = ""
}
