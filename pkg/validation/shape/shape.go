// Package shape limits the number, the depth and the path lengths of the values in a request body (requirement I-12). A limit on bytes does
// not bound the work of Kubernetes' libraries: the three bytes "{}," decode to a struct of hundreds of bytes, a merge compares all pairs of
// list items, and each error repeats the path of its field. The checks here take linear time. Their error messages are written to follow
// the words "the body", as in "the body has more than 24 levels".
package shape

import (
	"fmt"
	"slices"
)

const (
	// maxValues is enough for the largest IOModule together with its managedFields.
	maxValues = 200_000
	// longestList is the highest limit of a list or a map in the API.
	longestList = 4096
	// maxItems limits a list or a map. It is above longestList, so that validation can name the limit of a field.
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

// addPath counts a key that appears in the paths of several values. A key of 10 bytes with 5 values below it adds 50 bytes.
func (b *budget) addPath(keyBytes, values int) error {
	b.pathBytes += keyBytes * values
	if b.pathBytes > maxPathBytes {
		return errLongPaths
	}
	return nil
}

func isMetadataList(name string) bool {
	return slices.Contains([]string{"managedFields", "ownerReferences", "finalizers"}, name)
}

// checkItems checks the length of the list or map with this name.
func checkItems(name string, items int) error {
	switch {
	case isMetadataList(name) && items > maxMetadataItems:
		return fmt.Errorf("has more than %d items in %q: remove some", maxMetadataItems, name)
	case items > maxItems:
		return fmt.Errorf("has more than %d items in %.64q: remove some, or split the object", longestList, name)
	}
	return nil
}
