package validate

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"
	"k8s.io/apimachinery/pkg/util/validation/field"
	kubeyaml "sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/pkg/plantconfig/lint"
)

// maxDepth is far above the depth of any object of Kubernetes.
const maxDepth = 200

// document is a YAML document. JSON is YAML too.
type document struct {
	file file
	// linesBefore counts the lines of the file above the document.
	linesBefore int
	text        []byte
	root        *yaml.Node
}

// split returns the documents of a file. Like kubectl, it splits before it parses, so a syntax error affects only one document.
func split(f file) []*document {
	last := &document{file: f}
	documents := []*document{last}
	lines := 0
	for line := range bytes.Lines(f.text) {
		lines++
		rest, isSeparator := bytes.CutPrefix(line, []byte("---"))
		rest, _, _ = bytes.Cut(rest, []byte("#")) // A comment may follow the separator.
		if isSeparator && len(bytes.TrimSpace(rest)) == 0 {
			last = &document{file: f, linesBefore: lines}
			documents = append(documents, last)
		} else {
			last.text = append(last.text, line...)
		}
	}
	return documents
}

// parse returns the JSON that kubectl sends for the document.
func (d *document) parse() ([]byte, error) {
	var parsed yaml.Node
	decoder := yaml.NewDecoder(bytes.NewReader(d.text))
	if err := decoder.Decode(&parsed); errors.Is(err, io.EOF) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	// Refuse a second document. split does not recognize every separator that YAML allows, and the conversion below would ignore the
	// rest.
	if err := decoder.Decode(&yaml.Node{}); !errors.Is(err, io.EOF) {
		return nil, cmp.Or(err, errors.New("put a line with only --- between two objects"))
	}
	d.root = parsed.Content[0]
	if remainingBudget(d.root, maxFileBytes, 0) < 0 {
		return nil, errors.New("the document is too large or too deep when its aliases are replaced: use fewer aliases")
	}
	return kubeyaml.YAMLToJSON(d.text)
}

// remainingBudget subtracts the size of a node, with its aliases expanded, from left bytes. The result is negative if the node is too
// large or too deep. This protects against a small file whose aliases expand to a huge document.
func remainingBudget(node *yaml.Node, left, depth int) int {
	if node.Alias != nil {
		node = node.Alias
	}
	const bytesPerNode = 8
	left -= len(node.Value) + bytesPerNode
	if depth > maxDepth {
		return -1
	}
	for i := 0; i < len(node.Content) && left >= 0; i++ {
		left = remainingBudget(node.Content[i], left, depth+1)
	}
	return left
}

// syntaxError returns the finding for an error of parse.
func (d *document) syntaxError(err error) finding {
	marked, ok := errors.AsType[*yaml.LoadError](err)
	if !ok || marked.Mark.Line == 0 {
		return finding{d.file.name, d.linesBefore + 1, 1, lint.Error, fmt.Sprintf("%.300s", err), ""}
	}
	offset := d.linesBefore
	text := "invalid YAML: " + marked.Message
	if marked.ContextMsg != "" {
		text += fmt.Sprintf(" %s from line %d", marked.ContextMsg, offset+marked.ContextMark.Line)
	}
	text += "; check quotes and brackets, and indent with spaces"
	return finding{d.file.name, offset + marked.Mark.Line, marked.Mark.Column, lint.Error, text, ""}
}

// firstDuplicate returns the first key that a mapping has twice, or a nil path. The conversion to JSON silently keeps the last value.
func firstDuplicate(node *yaml.Node, parent *field.Path) (path *field.Path, first, second *yaml.Node) {
	keys := map[string]*yaml.Node{}
	for i := 0; i < len(node.Content) && path == nil; i++ {
		switch child := node.Content[i]; {
		case node.Kind == yaml.SequenceNode:
			path, first, second = firstDuplicate(child, parent.Index(i))
		case i%2 == 1:
			// In a mapping, keys and values alternate. This child is a value.
			path, first, second = firstDuplicate(child, parent.Child(node.Content[i-1].Value))
		case keys[child.Value] != nil && child.Value != "<<":
			// This child is a key that has appeared before. Only YAML's merge key "<<" may be repeated.
			return parent.Child(child.Value), keys[child.Value], child
		default:
			keys[child.Value] = child
		}
	}
	return path, first, second
}

// find returns the key or the item that a path such as spec.tags[0].name leads to, or its nearest parent.
func (d *document) find(path string) *yaml.Node {
	found, _ := descend(d.root, d.root, strings.NewReplacer("[", ".", "]", "").Replace(path)+".")
	return found
}

// descend follows a path such as "spec.tags.0.name." as far as the nodes below node have it. Each part of the path ends with a dot.
// found is the key or list item of the last part that exists, and unmatched is the number of characters after that part. If no part
// exists, found is start, which is the key of node itself.
func descend(node, start *yaml.Node, path string) (found *yaml.Node, unmatched int) {
	if node.Alias != nil {
		node = node.Alias
	}
	found = start
	unmatched = len(path)
	for i, child := range node.Content {
		key := child
		name := strconv.Itoa(i)
		if node.Kind == yaml.MappingNode {
			// Keys and values alternate, so the key of this child has the even index.
			key = node.Content[i-i%2]
			name = key.Value
		}
		// Try all children, because a key may contain dots, so several can match. Also look into YAML's merge key "<<".
		rest, matches := strings.CutPrefix(path, name+".")
		isMerge := name == "<<"
		if !matches && !isMerge {
			continue
		}
		// Keep the child that matches most of the path. Among equals the last one wins, as in kubectl.
		deeper, unmatchedBelow := descend(child, key, rest)
		advanced := unmatchedBelow < len(path)
		if advanced && unmatchedBelow <= unmatched {
			found = deeper
			unmatched = unmatchedBelow
		}
	}
	return found, unmatched
}
