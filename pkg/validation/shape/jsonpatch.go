package shape

import (
	"errors"
	"strings"
)

var errMovesMetadata = errors.New("moves or copies a value over metadata or one of its lists: use add or replace")

// CheckJSONPatch checks the size of a JSON patch (RFC 6902), and of the object that it can build. Many small operations can nest values
// deeply, or make a list in metadata long. The patch is not applied here, so the check assumes the worst case for each operation.
func CheckJSONPatch(body []byte) error {
	content, err := ReadJSON(body)
	if err != nil {
		return err
	}
	// addedLevels is how much deeper the moves and copies so far can have nested a value.
	addedLevels := 0
	addedItems := map[string]int{}
	operations, _ := content.([]any)
	for _, item := range operations {
		operation, _ := item.(map[string]any)
		path := segments(operation["path"])
		if operation["op"] == "move" || operation["op"] == "copy" {
			// Refuse a move or copy that replaces a list in metadata, because the patch does not show the length of the new list.
			if replacesMetadataList(path) {
				return errMovesMetadata
			}
			// A move from /a to /b/c/d puts everything below /a two levels deeper.
			addedLevels += max(0, len(path)-len(segments(operation["from"])))
		}
		if len(path)+addedLevels > maxDepth {
			return errTooDeep
		}
		if list, inList := metadataListOf(path); inList {
			items, _ := operation["value"].([]any)
			// Assume that each operation adds to the list: one item, or all items if its value is a list.
			addedItems[list] += max(1, len(items))
			if err := checkItems(list, addedItems[list]); err != nil {
				return err
			}
		}
	}
	return nil
}

// replacesMetadataList reports whether a value that is written to the path replaces a whole list in metadata, such as the finalizers.
func replacesMetadataList(path []string) bool {
	switch len(path) {
	case 0: // The whole object.
		return true
	case 1:
		return path[0] == "metadata"
	case 2:
		return path[0] == "metadata" && isMetadataList(path[1])
	default:
		return false
	}
}

// segments returns the parts of a JSON pointer: "/a/b" gives a and b. It drops the empty string before the first slash. It stops at
// maxDepth+1 parts, which is enough to show that a path is too deep.
func segments(pointer any) []string {
	text, _ := pointer.(string)
	return strings.SplitN(text, "/", maxDepth+2)[1:]
}

// metadataListOf returns the list in metadata that a path leads to or into.
func metadataListOf(path []string) (string, bool) {
	if len(path) < 2 || path[0] != "metadata" {
		return "", false
	}
	return path[1], isMetadataList(path[1])
}
