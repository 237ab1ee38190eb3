// Package plainyaml refuses YAML for which Talos's machinery would need minutes or gigabytes of memory. Such YAML can come from
// users who may write a TalosCluster, and from nodes.
package plainyaml

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"go.yaml.in/yaml/v4"
)

// maxKeys limits the number of keys in a mapping, because the machinery compares all pairs of keys. Otherwise a few kilobytes
// could occupy a core of the server for minutes or fill its memory.
const maxKeys = 1024

// maxNodes limits the keys and values of a text, because the machinery compares all pairs of items in some lists. A generated
// configuration has about 300.
const maxNodes = 10_000

// maxPath limits the bytes of the keys that lead to a value, because the path of each value repeats them.
const maxPath = 1024

// maxDepth limits nesting. An alias inside its own anchor nests without end, and a stack overflow crashes the process.
const maxDepth = 64

// With its aliases replaced and its lines indented, a text may have maxGrowth times its size, plus freeGrowth bytes.
const (
	maxGrowth  = 4
	freeGrowth = 64 << 10
)

// Checker checks the documents of one text.
type Checker struct {
	// remaining is the number of bytes that the remaining nodes may take.
	remaining int
	nodes     int
}

// NewChecker returns the checker for a text.
func NewChecker(text []byte) *Checker { return &Checker{remaining: maxGrowth*len(text) + freeGrowth} }

// Check refuses a document that exceeds a limit. It also refuses duplicate keys, because the machinery creates an error for each
// pair of equal keys. Its errors do not quote the text.
func (c *Checker) Check(document *yaml.Node) error { return c.check(document, 0, 0) }

// check checks a node below keys that have pathLength bytes together.
func (c *Checker) check(node *yaml.Node, depth, pathLength int) error {
	if node.Kind == yaml.AliasNode {
		node = node.Alias
	}
	if depth > maxDepth {
		return fmt.Errorf("must have at most %d levels, but has more in line %d: remove levels, or an alias inside its anchor",
			maxDepth, node.Line)
	}
	// Estimate the size of the node when it is written out: its text, and the indentation of each of its lines.
	lines := 1 + strings.Count(node.Value, "\n")
	c.remaining -= len(node.Value) + lines*depth
	if c.remaining < 0 {
		return fmt.Errorf("must not grow to more than %d times its size by aliases and indentation: use fewer aliases or levels", maxGrowth)
	}

	c.nodes++
	if c.nodes > maxNodes {
		return fmt.Errorf("must have at most %d keys and values: remove some", maxNodes)
	}
	if pathLength > maxPath {
		return fmt.Errorf("must have at most %d bytes in the keys above a value, but has more in line %d: shorten them", maxPath, node.Line)
	}

	if node.Kind == yaml.MappingNode {
		if keys := len(node.Content) / 2; keys > maxKeys {
			return fmt.Errorf("must have at most %d keys in a mapping, but has %d in line %d", maxKeys, keys, node.Line)
		}
		seen := make(map[string]struct{}, len(node.Content)/2)
		for i := 0; i < len(node.Content); i += 2 {
			key := node.Content[i]
			if key.Kind != yaml.ScalarNode {
				return fmt.Errorf("must have only text as keys, but has another type in line %d", key.Line)
			}
			if _, dup := seen[key.Value]; dup {
				return fmt.Errorf("must not have duplicate keys in a mapping, but has one in line %d", key.Line)
			}
			seen[key.Value] = struct{}{}
		}
	}

	for i, child := range node.Content {
		// A mapping has keys and values in turn. The path of a value includes the key before it.
		keyLength := 0
		if node.Kind == yaml.MappingNode && i%2 == 1 {
			keyLength = len(node.Content[i-1].Value)
		}
		if err := c.check(child, depth+1, pathLength+keyLength); err != nil {
			return err
		}
	}
	return nil
}

// CheckDocuments checks all documents of a text. It also refuses invalid YAML.
func CheckDocuments(text []byte) error {
	text = WithoutSharedAnchors(text)
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	checker := NewChecker(text)
	for {
		var document yaml.Node
		switch err := decoder.Decode(&document); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return errors.New("must be YAML") // The cause is left out: it may quote secrets.
		}
		if err := checker.Check(&document); err != nil {
			return err
		}
	}
}

// Decode returns the documents of a text. It does not check them, and its error may quote them.
func Decode[T any](text []byte) ([]T, error) { return decode[T](WithoutSharedAnchors(text)) }

func decode[T any](text []byte) ([]T, error) {
	var documents []T
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document T
		switch err := decoder.Decode(&document); {
		case errors.Is(err, io.EOF):
			return documents, nil
		case err != nil:
			return nil, err
		}
		documents = append(documents, document)
	}
}

var errUnwritable = errors.New("the configuration cannot be written as YAML")

// Encode writes documents into one text. Its error does not quote them.
func Encode[T any](documents []T, indent int) ([]byte, error) {
	if len(documents) == 0 {
		// The encoder fails without a document.
		return nil, nil
	}
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(indent)
	for _, document := range documents {
		if encoder.Encode(document) != nil {
			return nil, errUnwritable
		}
	}
	if encoder.Close() != nil {
		return nil, errUnwritable
	}
	return out.Bytes(), nil
}
