package shape

import (
	"bytes"
	"encoding/json"
	"errors"
)

// ReadJSON returns the content of valid JSON, with numbers as json.Number. It stops at the first value that exceeds a limit.
func ReadJSON(body []byte) (any, error) { return readJSON(body, &budget{}) }

func readJSON(body []byte, used *budget) (any, error) {
	// Count while reading token by token. Counting after json.Unmarshal would miss values, because a map keeps only the last value of a
	// repeated key.
	reader := jsonReader{budget: used, decoder: json.NewDecoder(bytes.NewReader(body))}
	reader.decoder.UseNumber()
	return reader.value("", 0)
}

// jsonReader decodes JSON and charges each value to a budget. The budget limits the number of values, their depth, and the total length of
// their paths, such as spec.tags[level].period. Paths count because Kubernetes repeats them in errors and for server-side apply, so one
// long key above many values costs far more than its own length.
type jsonReader struct {
	*budget
	decoder *json.Decoder
}

// value reads the next value. name is the key under which it appears. The name selects the limit for the length of a list or map.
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
		valuesBefore := r.values
		if members[key], err = r.value(key, depth+1); err != nil {
			return nil, err
		}
		valuesRead := r.values - valuesBefore
		// The key is part of the path of each value that was read below it.
		if err := errors.Join(checkItems(name, len(members)), r.addPath(len(key), valuesRead)); err != nil {
			return nil, err
		}
	}
	_, err := r.decoder.Token() // The closing bracket.
	return members, err
}

func (r *jsonReader) list(name string, depth int) (any, error) {
	items := []any{}
	for r.decoder.More() {
		valuesBefore := r.values
		item, err := r.value(name, depth+1)
		if err != nil {
			return nil, err
		}
		items = append(items, item)
		valuesRead := r.values - valuesBefore
		// Server-side apply puts the key of an item, such as its name, into the paths of all its values. The key field is unknown here, so
		// assume that it is the item's longest string.
		if err := errors.Join(checkItems(name, len(items)), r.addPath(longestText(item), valuesRead)); err != nil {
			return nil, err
		}
	}
	_, err := r.decoder.Token() // The closing bracket.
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
