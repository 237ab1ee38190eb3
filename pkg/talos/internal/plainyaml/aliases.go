package plainyaml

import (
	"bytes"
	"errors"
	"io"

	"go.yaml.in/yaml/v4"
	"go.yaml.in/yaml/v4/plugin/aliasdata"
)

// WithoutSharedAnchors replaces the aliases of a text in which one document uses an anchor of another. YAML does not allow that, but Talos
// did before 1.15, so running machines and their patches may have it. Any other text, or one that exceeds a limit, is returned unchanged.
func WithoutSharedAnchors(text []byte) []byte {
	if !bytes.Contains(text, []byte("&")) || !bytes.Contains(text, []byte("*")) {
		return text
	}
	if _, err := decode[yaml.Node](text); err == nil {
		return text
	}
	// These options are valid.
	sharing, _ := aliasdata.New(aliasdata.WithStream(true))
	loader, _ := yaml.NewLoader(bytes.NewReader(text), yaml.WithV3Defaults(), yaml.WithPlugin(sharing))
	checker := NewChecker(text)
	var documents []*yaml.Node
	for {
		document := &yaml.Node{}
		err := loader.Load(document)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil || checker.Check(document) != nil {
			return text
		}
		documents = append(documents, expand(document))
	}
	expanded, err := Encode(documents, 2)
	if err != nil {
		return text
	}
	return expanded
}

// expand returns a copy of a node without aliases and anchors.
func expand(node *yaml.Node) *yaml.Node {
	if node.Kind == yaml.AliasNode {
		node = node.Alias
	}
	expanded := &yaml.Node{Kind: node.Kind, Style: node.Style, Tag: node.Tag, Value: node.Value}
	for _, child := range node.Content {
		expanded.Content = append(expanded.Content, expand(child))
	}
	return expanded
}
