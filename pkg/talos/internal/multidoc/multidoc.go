// Package multidoc separates the documents of a Talos configuration that this build can read from those of a newer Talos.
package multidoc

import (
	"bytes"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"go.yaml.in/yaml/v4"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/plainyaml"
)

// Load parses the documents that Talos's library, the machinery, knows. It returns the others unchanged, with their kinds.
func Load(text []byte) (known config.Provider, unknown []byte, kinds []string, err error) {
	text = plainyaml.WithoutSharedAnchors(text)
	if known, err = configloader.NewFromBytes(text); err == nil {
		return known, nil, nil, nil
	}
	rest, unknown, kinds := split(text)
	if len(kinds) == 0 {
		return nil, nil, nil, err
	}
	known, err = configloader.NewFromBytes(rest)
	return known, unknown, kinds, err
}

// split separates the documents. It returns a text that is not YAML unchanged as known.
func split(text []byte) (known, unknown []byte, kinds []string) {
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var (
			node   yaml.Node
			header struct{ Kind string }
		)
		if decoder.Decode(&node) != nil {
			break
		}
		document, err := yaml.Marshal(&node)
		if err != nil {
			return text, nil, nil
		}
		// The main document has no kind. It always counts as known, so that Load returns its errors.
		hasKind := func() bool { return node.Decode(&header) == nil && header.Kind != "" }
		if _, err := configloader.NewFromBytes(document); err == nil || !hasKind() {
			known = Join(known, document)
			continue
		}
		unknown = Join(unknown, document)
		kinds = append(kinds, header.Kind)
	}

	if len(known) == 0 {
		return text, nil, nil
	}
	return known, unknown, kinds
}

// Join appends documents to others.
func Join(first, second []byte) []byte {
	if len(first) == 0 || len(second) == 0 {
		return append(bytes.Clone(first), second...)
	}
	return bytes.Join([][]byte{bytes.TrimRight(first, "\n"), second}, []byte("\n---\n"))
}
