package adoption

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/plainyaml"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// To adopt a machine, the server generates the configuration that it would send, and compares it with the one that the machine runs. This
// file turns the differences into patches. A configuration is YAML: one main document without a kind, and further documents with kinds.
//
// Talos applies a patch with a strategic merge: it overwrites scalars, merges mappings, appends to lists, and removes a field or a
// document that is marked with "$patch: delete". So a patch that turns the list [a] into [b] must first delete the list and then set it.
// Setting it without the deletion would give [a, b].

// mainKind is the key of the main document in the result of documentsByKind.
const mainKind = ""

// errUnreadable does not wrap the error of the parser, because that error may quote secrets from a configuration.
var errUnreadable = errors.New("the configuration is not readable")

// change is the smallest part of a patch. It has one of three forms:
//
//	form                          example of its name    fields in use
//	a field of the main document  machine.time.servers   remove, value
//	a field of another document   KubeletConfig.image    document, remove, value
//	whole documents of one kind   LinkConfig             documents
//
// The documents of one kind stay together in one change, because their order can matter. The changes of one machine do not overlap, so
// they can be in different patches.
type change struct {
	// path begins with the name of the document, unless the field is in the main document. For whole documents, it is their kind.
	path []string
	// document is the generated document with the field. It is nil for the main document.
	document *yaml.Node
	// remove deletes the generated value first. value is nil if the change only deletes.
	remove bool
	value  *yaml.Node
	// documents has the deletions of generated documents, and then the new documents.
	documents []*yaml.Node

	// text is the change as a patch, and settings are its values.
	text     string
	settings []setting.Setting
}

func (c change) name() string { return strings.Join(c.path, ".") }

// public reports whether a change may be in an inline patch, which all viewers can read. Other changes go into a Secret. So do all parts
// of etcd's encryption, because they are valid only together.
func (c change) public() bool { return setting.AllPublic(c.settings) && !c.isEncryption() }

func (c change) isEncryption() bool {
	return slices.ContainsFunc(c.settings, func(s setting.Setting) bool { return s.Field().Kind == "KubeEtcdEncryptionConfig" })
}

// changesBetween returns the changes that turn a generated configuration into the running one. Both are normalized.
func changesBetween(generated, running []byte) ([]change, error) {
	from, err := documentsByKind(generated)
	if err != nil {
		return nil, err
	}
	to, err := documentsByKind(running)
	if err != nil {
		return nil, err
	}
	if len(from[mainKind]) != 1 || len(to[mainKind]) != 1 {
		return nil, errUnreadable
	}
	var inMainDocument *yaml.Node
	var rootPath []string
	changes := fieldChanges(inMainDocument, rootPath, from[mainKind][0], to[mainKind][0])
	kinds := maps.Clone(from)
	maps.Copy(kinds, to)
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		if kind != mainKind && !slices.EqualFunc(from[kind], to[kind], equal) {
			changes = append(changes, kindChanges(kind, from[kind], to[kind])...)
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

// kindChanges returns the changes that turn the generated documents of one kind, from, into the running ones, to. Where possible, it
// changes single fields, because then later edits of the TalosCluster and the TalosMachine still reach the other fields. Otherwise it
// deletes all generated documents and adds the running ones.
func kindChanges(kind string, from, to []*yaml.Node) []change {
	if !keepsDocuments(from, to) {
		return []change{replaceDocuments(kind, from, to)}
	}
	var changes []change
	for i, document := range from {
		name := kind
		if value := valueOf(document, "name"); value != nil {
			name += "/" + value.Value
		}
		changes = append(changes, fieldChanges(document, []string{name}, document, to[i])...)
	}
	// To delete a field and then set it again, one patch would need the same document twice. Replace the documents instead.
	deletesAndSets := func(c change) bool { return c.remove && c.value != nil }
	if slices.ContainsFunc(changes, deletesAndSets) {
		return []change{replaceDocuments(kind, from, to)}
	}
	if added := to[len(from):]; len(added) > 0 {
		changes = append(changes, change{path: []string{kind}, documents: added})
	}
	return changes
}

// keepsDocuments reports whether each generated document has a running one with the same header at the same position.
func keepsDocuments(from, to []*yaml.Node) bool {
	sameHeader := func(a, b *yaml.Node) bool { return equal(headerOf(a), headerOf(b)) }
	return len(from) <= len(to) && slices.EqualFunc(from, to[:len(from)], sameHeader)
}

// replaceDocuments returns the change that deletes all generated documents of a kind, and adds the running ones.
func replaceDocuments(kind string, from, to []*yaml.Node) change {
	var deletions []*yaml.Node
	for _, document := range from {
		deletion := headerOf(document)
		put(deletion, []string{"$patch"}, scalar("delete"))
		deletions = append(deletions, deletion)
	}
	return change{path: []string{kind}, documents: append(deletions, to...)}
}

// headerOf returns a new mapping with the apiVersion, kind and name of a document. A patch identifies its target by these fields.
func headerOf(document *yaml.Node) *yaml.Node {
	header := mapping()
	for _, key := range []string{"apiVersion", "kind", "name"} {
		if value := valueOf(document, key); value != nil {
			put(header, []string{key}, value)
		}
	}
	return header
}

// patchOf returns one patch with all given changes. The patch has up to two main documents: the first deletes fields, and the second sets
// fields. In this way a list is deleted before it is set again. The documents of other kinds follow.
func patchOf(changes []change) ([]byte, error) {
	mainDeletions := mapping()
	mainFields := mapping()
	documents := []*yaml.Node{mainDeletions, mainFields}
	byName := map[string]*yaml.Node{}
	for _, c := range changes {
		documents = append(documents, c.documents...)
		if c.document != nil {
			name := c.path[0]
			if byName[name] == nil {
				byName[name] = headerOf(c.document)
				documents = append(documents, byName[name])
			}
			// Set the field, or delete it if the change has no value. The first element of the path is the name of the document.
			put(byName[name], c.path[1:], cmp.Or(c.value, mapping("$patch", "delete")))
			continue
		}
		if c.remove {
			put(mainDeletions, c.path, mapping("$patch", "delete"))
		}
		if c.value != nil {
			put(mainFields, c.path, c.value)
		}
	}

	const indent = 2
	return plainyaml.Encode(slices.DeleteFunc(documents, isEmpty), indent)
}

// documentsByKind returns the documents of a configuration.
func documentsByKind(config []byte) (map[string][]*yaml.Node, error) {
	documents, err := plainyaml.Decode[yaml.Node](config)
	if err != nil {
		return nil, errUnreadable
	}
	out := map[string][]*yaml.Node{}
	for _, document := range documents {
		for _, root := range document.Content {
			kind := mainKind
			if value := valueOf(root, "kind"); value != nil {
				kind = value.Value
			}

			out[kind] = append(out[kind], root)
		}
	}
	return out, nil
}
