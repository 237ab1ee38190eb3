package shape

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"go.yaml.in/yaml/v4"
	kubeyaml "sigs.k8s.io/yaml"
)

// maxExpandedBytes limits the strings of YAML after its aliases are replaced. It is the limit of a body.
const maxExpandedBytes = 3 << 20

var errExpands = fmt.Errorf("has more than %d MiB when its aliases are replaced: use fewer aliases", maxExpandedBytes>>20)

// ReadYAML returns the content of YAML like ReadJSON.
func ReadYAML(body []byte) (any, error) {
	// The parser cannot limit the number of values, so estimate it before parsing: each value needs one of these punctuation marks.
	indicators := 0
	for _, b := range body {
		if strings.IndexByte(",[{-?:", b) >= 0 {
			indicators++
		}
	}
	if indicators > maxValues {
		return nil, fmt.Errorf("is YAML that may have more than %d values: send it as JSON", maxValues)
	}
	var document yaml.Node
	if err := yaml.NewDecoder(bytes.NewReader(body)).Decode(&document); err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("is not YAML: %.200s", err)
	}
	if err := new(expansion).add(&document, 0); err != nil {
		return nil, err
	}
	converted, err := kubeyaml.YAMLToJSON(body)
	if err != nil {
		return nil, fmt.Errorf("is not YAML: %.200s", err)
	}
	return ReadJSON(converted)
}

// expansion measures a document with its aliases replaced. Keys count as values.
type expansion struct {
	budget
	bytes int
}

func (e *expansion) add(node *yaml.Node, depth int) error {
	if node.Kind == yaml.AliasNode {
		node = node.Alias
	}
	e.bytes += len(node.Value)
	if e.bytes > maxExpandedBytes {
		return errExpands
	}
	if err := e.addValue(depth); err != nil {
		return err
	}
	for _, child := range node.Content {
		if err := e.add(child, depth+1); err != nil {
			return err
		}
	}
	return nil
}
