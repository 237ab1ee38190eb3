package adoption

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// errUnreadable has no cause, because the cause may quote a configuration.
var errUnreadable = errors.New("the configuration is not readable")

// change is the smallest part of a patch. It is either one field of the main document, or all documents of one kind, because their order
// matters. The changes of one machine do not overlap, so they can be in different patches.
type change struct {
	kind string
	path []string
	// remove deletes the generated value first.
	remove bool
	// values has the value of the field, or the documents. It is empty if the change only deletes.
	values []*yaml.Node

	// text is the change as a patch, and settings are its values.
	text     string
	settings []setting.Setting
}

func (c change) name() string { return c.kind + strings.Join(c.path, ".") }

func (c change) public() bool { return setting.AllPublic(c.settings) }

// changesBetween returns the changes that turn a generated configuration into the running one. Both are normalised.
func changesBetween(generated, running []byte) ([]change, error) {
	from, err := documentsByKind(generated)
	if err != nil {
		return nil, err
	}
	to, err := documentsByKind(running)
	if err != nil || len(from[""]) != 1 || len(to[""]) != 1 {
		return nil, errUnreadable
	}
	changes := fieldChanges(nil, from[""][0], to[""][0])
	kinds := maps.Clone(from)
	maps.Copy(kinds, to)
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		if kind != "" && !slices.EqualFunc(from[kind], to[kind], equal) {
			changes = append(changes, change{kind: kind, remove: len(from[kind]) > 0, values: to[kind]})
		}
	}
	for i := range changes {
		text, err := patchOf(changes[i : i+1])
		if err != nil {
			return nil, err
		}
		changes[i].text = string(text)
		if changes[i].settings, err = setting.List(text); err != nil {
			return nil, err
		}
	}
	return changes, nil
}

// fieldDepth is the depth of fields such as machine.network.interfaces. Their parts are often valid only together.
const fieldDepth = 3

// fieldChanges compares two values of the main document. nil is a missing value.
func fieldChanges(path []string, from, to *yaml.Node) []change {
	name := strings.Join(path, ".")
	if name == "machine.nodeLabels" && to == nil {
		// Deleting the whole section would also delete later labels from spec.nodeLabels.
		to = &yaml.Node{Kind: yaml.MappingNode}
	}
	// A patch replaces these fields. It appends to other lists and merges other mappings.
	replaced := name == "cluster.network.podSubnets" || name == "cluster.network.serviceSubnets" || name == "cluster.apiServer.auditPolicy"
	newMapping := from == nil && len(path) < fieldDepth && !isEmpty(to)
	switch {
	case equal(from, to):
		return nil
	case isMapping(to) && !replaced && (isMapping(from) || newMapping):
		var changes []change
		for _, key := range keysOf(from, to) {
			changes = append(changes, fieldChanges(append(slices.Clip(path), key), valueOf(from, key), valueOf(to, key))...)
		}
		return changes
	case to == nil, isEmpty(to) && !isEmpty(from):
		// A merge ignores empty values.
		return []change{{path: path, remove: true}}
	}
	return []change{{path: path, remove: !replaced && from != nil && len(from.Content) > 0, values: []*yaml.Node{to}}}
}

// patchOf returns the patch that makes changes. Its deletions come first, in documents of their own.
func patchOf(changes []change) ([]byte, error) {
	deletions := mapping()
	fields := mapping()
	var deletedDocuments, documents []*yaml.Node
	for _, c := range changes {
		switch {
		case c.remove && c.kind != "":
			deletedDocuments = append(deletedDocuments, mapping("apiVersion", "v1alpha1", "kind", c.kind, "$patch", "delete"))
		case c.remove:
			put(deletions, c.path, mapping("$patch", "delete"))
		}
		switch {
		case c.kind != "":
			documents = append(documents, c.values...)
		case len(c.values) > 0:
			put(fields, c.path, c.values[0])
		}
	}

	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	for _, document := range slices.Concat([]*yaml.Node{deletions, fields}, deletedDocuments, documents) {
		if !isEmpty(document) && encoder.Encode(document) != nil {
			return nil, errUnreadable
		}
	}
	if encoder.Close() != nil {
		return nil, errUnreadable
	}
	return out.Bytes(), nil
}

// documentsByKind returns the documents of a configuration. The main document has the kind "".
func documentsByKind(config []byte) (map[string][]*yaml.Node, error) {
	out := map[string][]*yaml.Node{}
	for decoder := yaml.NewDecoder(bytes.NewReader(config)); ; {
		var document yaml.Node
		switch err := decoder.Decode(&document); {
		case errors.Is(err, io.EOF):
			return out, nil
		case err != nil:
			return nil, errUnreadable
		}
		for _, root := range document.Content {
			kind := ""
			if value := valueOf(root, "kind"); value != nil {
				kind = value.Value
			}
			out[kind] = append(out[kind], root)
		}
	}
}

func equal(a, b *yaml.Node) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Kind == b.Kind && a.ShortTag() == b.ShortTag() && a.Value == b.Value && slices.EqualFunc(a.Content, b.Content, equal)
}

func isMapping(node *yaml.Node) bool { return node != nil && node.Kind == yaml.MappingNode }

func isEmpty(node *yaml.Node) bool {
	return node == nil || (len(node.Content) == 0 && (node.Value == "" || node.ShortTag() == "!!null"))
}

// keysOf returns the keys of mappings, sorted and without repetitions.
func keysOf(nodes ...*yaml.Node) []string {
	var keys []string
	for _, node := range nodes {
		if isMapping(node) {
			for pair := range slices.Chunk(node.Content, 2) {
				keys = append(keys, pair[0].Value)
			}
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

func valueOf(node *yaml.Node, key string) *yaml.Node {
	if isMapping(node) {
		for pair := range slices.Chunk(node.Content, 2) {
			if pair[0].Value == key {
				return pair[1]
			}
		}
	}
	return nil
}

// put adds a value to a mapping, with the mappings on its path.
func put(node *yaml.Node, path []string, value *yaml.Node) {
	for _, key := range path[:len(path)-1] {
		if valueOf(node, key) == nil {
			node.Content = append(node.Content, scalar(key), mapping())
		}
		node = valueOf(node, key)
	}
	node.Content = append(node.Content, scalar(path[len(path)-1]), value)
}

func mapping(keysAndValues ...string) *yaml.Node {
	node := &yaml.Node{Kind: yaml.MappingNode}
	for _, text := range keysAndValues {
		node.Content = append(node.Content, scalar(text))
	}
	return node
}

func scalar(text string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
}
