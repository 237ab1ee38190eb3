package shape

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/strategicpatch"
)

// maxMergedItems limits the list items in a strategic merge patch, because the time of a merge grows with the square of their number. The
// limit allows a patch to name each of the 1024 tags of a ControlModule twice: once to change it, and once to set the order.
const maxMergedItems = 2500

var errMergesTooMuch = fmt.Errorf("merges or orders more than %d items of lists: use server-side apply or a merge patch", maxMergedItems)

// CheckStrategicPatch checks the lists that a strategic merge patch merges or orders. content is the result of ReadJSON.
func CheckStrategicPatch(content any, schema strategicpatch.LookupPatchMeta) error {
	return new(mergeCounter).object(content, schema)
}

// mergeCounter counts the items that a patch merges.
type mergeCounter struct{ items int }

// object checks the members of a value. It skips those that the schema lacks, because a patch does not merge them.
func (m *mergeCounter) object(value any, schema strategicpatch.LookupPatchMeta) error {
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

// list counts the items of a list that the patch merges into the stored list. key is either the name of the field, such as "tags", or a
// directive for that field, such as "$setElementOrder/tags".
func (m *mergeCounter) list(key string, items []any, schema strategicpatch.LookupPatchMeta) error {
	name := key
	_, subject, hasSubject := strings.Cut(key, "/")
	isDirective := strings.HasPrefix(key, "$") && hasSubject
	if isDirective {
		name = subject
	}
	inner, meta, lookupErr := schema.LookupPatchMetadataForSlice(name)
	// A list without the strategy "merge" is replaced as a whole. That is cheap, so its items do not count.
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
			return fmt.Errorf("has an item in %.64q that is null, or is identified by a list or a map: use a string", key)
		}
		if err := m.object(item, inner); err != nil {
			return err
		}
	}
	return nil
}

// isComparable reports whether the value that identifies a list item is a scalar. Package strategicpatch compares these values, and panics
// on a list or a map. The value is the item's merge key, or the item itself in a list of strings.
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
