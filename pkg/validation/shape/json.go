package shape

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
)

// ReadJSON returns the content of valid JSON, with numbers as json.Number. It stops at the first value that exceeds a limit.
func ReadJSON(body []byte) (any, error) { return readJSON(body, &budget{}) }

func readJSON(body []byte, used *budget) (any, error) {
	// Read token by token, because a decoded map would hide the first value of a repeated key.
	reader := jsonReader{budget: used, decoder: json.NewDecoder(bytes.NewReader(body))}
	reader.decoder.UseNumber()
	return reader.value("", 0)
}

type jsonReader struct {
	*budget
	decoder *json.Decoder
}

// value reads the next value. name is the key above it.
func (r *jsonReader) value(name string, depth int) (any, error) {
	if err := r.addValue(depth); err != nil {
		return nil, err
	}
	token, err := r.decoder.Token()
	switch token {
	case json.Delim('{'):
		return r.object(name, depth)
	case json.Delim('['):
		return r.list(name, depth)
	}
	return token, err
}

func (r *jsonReader) object(name string, depth int) (any, error) {
	members := map[string]any{}
	for r.decoder.More() {
		token, err := r.decoder.Token()
		if err != nil {
			return nil, err
		}
		key, _ := token.(string)
		before := r.values
		if members[key], err = r.value(key, depth+1); err != nil {
			return nil, err
		}
		// The key is part of the path of each value that was read below it.
		if err := errors.Join(checkItems(name, len(members)), r.addPath(len(key), r.values-before)); err != nil {
			return nil, err
		}
	}
	_, err := r.decoder.Token()
	return members, err
}

func (r *jsonReader) list(name string, depth int) (any, error) {
	items := []any{}
	for r.decoder.More() {
		before := r.values
		item, err := r.value(name, depth+1)
		if err != nil {
			return nil, err
		}
		items = append(items, item)
		// Server-side apply puts the key of an item, such as its name, into the paths of all its values. The key field is unknown here, so
		// assume that it is the item's longest text.
		if err := errors.Join(checkItems(name, len(items)), r.addPath(longestText(item), r.values-before)); err != nil {
			return nil, err
		}
	}
	_, err := r.decoder.Token()
	return items, err
}

func longestText(item any) int {
	longest := 0
	members, _ := item.(map[string]any)
	for _, member := range members {
		text, _ := member.(string)
		longest = max(longest, len(text))
	}
	return longest
}

var errMovesMetadata = errors.New("moves or copies a value over metadata or one of its lists: use add or replace")

// CheckJSONPatch checks the size of a JSON patch. It also checks the result that its operations can build, because many small operations
// can nest values deeply or make a list in metadata long.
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
		list, inList := metadataListOf(path)
		if operation["op"] == "move" || operation["op"] == "copy" {
			// Refuse a move or copy that replaces a list in metadata, because the patch does not show the length of the new list.
			isMetadata := len(path) == 1 && path[0] == "metadata"
			isList := inList && len(path) == 2
			containsLists := len(path) == 0 || isMetadata
			if containsLists || isList {
				return errMovesMetadata
			}
			// A move from /a to /b/c/d puts everything below /a two levels deeper.
			addedLevels += max(0, len(path)-len(segments(operation["from"])))
		}
		if len(path)+addedLevels > maxDepth {
			return errTooDeep
		}
		if inList {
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

// segments returns the parts of a JSON pointer: "/a/b" gives a and b. It drops the empty text before the first slash. It stops at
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
