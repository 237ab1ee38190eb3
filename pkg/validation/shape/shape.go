// Package shape limits the structure of the body of a request (I-12). The number of bytes does not limit the work of Kubernetes'
// libraries: three bytes decode to a struct of hundreds, lists are merged pair by pair, and each error repeats its path.
//
// The checks take time in proportion to the size of the body. Their errors continue the words "the body".
package shape

import (
	"fmt"
	"slices"
)

const (
	// maxValues is enough for the largest IOModule together with its managedFields.
	maxValues = 200_000
	// maxItems limits a list or a map. It is above the longest list of the API, so that validation can name the limit of a field.
	maxItems = 5000
	// maxMetadataItems limits the lists in metadata. Each entry of managedFields costs a conversion of the whole object.
	maxMetadataItems = 32
	// maxDepth is about twice the depth of the deepest object.
	maxDepth = 24
	// maxPathBytes limits the sum of the paths of all values.
	maxPathBytes = 32 << 20
)

var (
	errTooManyValues = fmt.Errorf("has more than %d values: split the object", maxValues)
	errTooDeep       = fmt.Errorf("has more than %d levels: remove some", maxDepth)
	errLongPaths     = fmt.Errorf("has too many values below long names or keys: shorten them to %d MiB in all paths", maxPathBytes>>20)
)

// budget counts what a body has used.
type budget struct{ values, pathBytes int }

func (b *budget) addValue(depth int) error {
	b.values++
	switch {
	case b.values > maxValues:
		return errTooManyValues
	case depth > maxDepth:
		return errTooDeep
	}
	return nil
}

// addPath counts a part of the path of some values.
func (b *budget) addPath(part, values int) error {
	if b.pathBytes += part * values; b.pathBytes > maxPathBytes {
		return errLongPaths
	}
	return nil
}

func isMetadataList(name string) bool {
	return slices.Contains([]string{"managedFields", "ownerReferences", "finalizers"}, name)
}

// checkItems checks the length of the list or map with this name.
func checkItems(name string, items int) error {
	limit := maxItems
	if isMetadataList(name) {
		limit = maxMetadataItems
	}
	if items > limit {
		return fmt.Errorf("has more than %d items in %.64q: remove some", limit, name)
	}
	return nil
}
