package shape

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/strategicpatch"
)

// maxMergedItems is enough to change and to order all tags of a ControlModule. A merge compares all pairs of items several times.
const maxMergedItems = 2500

var errMergesTooMuch = fmt.Errorf("merges or orders more than %d items of lists: use server-side apply or a merge patch", maxMergedItems)

// CheckStrategicPatch checks the lists that a strategic merge patch merges or orders. content is the result of ReadJSON.
func CheckStrategicPatch(content any, schema strategicpatch.LookupPatchMeta) error {
	return new(merger).object(content, schema)
}

// merger counts the items that a patch merges.
type merger struct{ items int }

// object checks the members of a value. It skips those that the schema lacks, because a patch does not merge them.
func (m *merger) object(value any, schema strategicpatch.LookupPatchMeta) error {
	members, _ := value.(map[string]any)
	for key, member := range members {
		var err error
		switch member := member.(type) {
		case []any:
			err = m.list(key, member, schema)
		case map[string]any:
			if inner, _, lookupErr := schema.LookupPatchMetadataForStruct(key); lookupErr == nil {
				err = m.object(member, inner)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// list checks a list, or a directive for one such as $setElementOrder/tags.
func (m *merger) list(key string, items []any, schema strategicpatch.LookupPatchMeta) error {
	name := key
	_, subject, hasSubject := strings.Cut(key, "/")
	isDirective := strings.HasPrefix(key, "$") && hasSubject
	if isDirective {
		name = subject
	}
	inner, meta, lookupErr := schema.LookupPatchMetadataForSlice(name)
	if lookupErr != nil || !slices.Contains(meta.GetPatchStrategies(), "merge") {
		if isDirective {
			return fmt.Errorf("has %.64q, but a patch replaces this field: send its whole value", key)
		}
		return nil
	}
	m.items += len(items)
	if m.items > maxMergedItems {
		return errMergesTooMuch
	}
	for _, item := range items {
		if !isComparable(item, meta.GetPatchMergeKey()) {
			return fmt.Errorf("has an item in %.64q that is null, or is identified by a list or a map: use a text", key)
		}
		if err := m.object(item, inner); err != nil {
			return err
		}
	}
	return nil
}

// isComparable reports whether the value that identifies a list item is a scalar. Package strategicpatch compares these values, and panics
// on a list or a map. The value is the item's merge key, or the item itself in a list of texts.
func isComparable(item any, mergeKey string) bool {
	if item == nil {
		return false
	}
	if members, isMap := item.(map[string]any); isMap && mergeKey != "" {
		item = members[mergeKey]
	}
	switch item.(type) {
	case map[string]any, []any:
		return false
	}
	return true
}
