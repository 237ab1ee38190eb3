package console

import (
	"encoding/json"
	"slices"
)

// row is a row of a view. Its key never changes.
type row struct {
	key   string
	value any
}

// encoded is a value in JSON.
type encoded string

// view is what the page shows of a site.
type view struct {
	head any
	rows []row
}

func viewOf[T any](head any, rows []T, key func(T) string) view {
	v := view{head: head, rows: make([]row, len(rows))}
	for i := range rows {
		v.rows[i] = row{key(rows[i]), rows[i]}
	}
	return v
}

// Update is a message to the page. It has only what changed since the last one.
type Update struct {
	// Place is that of a view that begins: the page forgets the rows of the former one.
	Place *Place                     `json:"place,omitempty"`
	Frame json.RawMessage            `json:"frame,omitempty" tstype:"Frame"`
	Head  json.RawMessage            `json:"head,omitempty"`
	Rows  map[string]json.RawMessage `json:"rows,omitempty"`
	// Order has the keys of all rows, if one was added, removed or moved.
	Order *[]string `json:"order,omitempty"`
	Reply *Reply    `json:"reply,omitempty"`
	// Beat is the round-trip time to the cluster in milliseconds. It has a message of its own.
	Beat *int64 `json:"beat,omitempty"`
}

func (u *Update) empty() bool {
	return u.Place == nil && u.Frame == nil && u.Head == nil && u.Rows == nil && u.Order == nil && u.Reply == nil
}

// pageState remembers what the page has.
type pageState struct {
	frame, head string
	rows        map[string]string
	order       []string
}

// begin forgets the view, because another one begins.
func (s *pageState) begin() { *s = pageState{frame: s.frame} }

// changes returns what the page does not have yet, and remembers it.
func (s *pageState) changes(frame any, v view) (Update, error) {
	var u Update
	var err error
	if u.Frame, err = changed(&s.frame, frame); err != nil {
		return u, err
	}
	if u.Head, err = changed(&s.head, v.head); err != nil {
		return u, err
	}
	rows := make(map[string]string, len(v.rows))
	order := make([]string, len(v.rows))
	for i, row := range v.rows {
		text := s.rows[row.key]
		different, err := changed(&text, row.value)
		if err != nil {
			return u, err
		}
		if different != nil {
			if u.Rows == nil {
				u.Rows = map[string]json.RawMessage{}
			}
			u.Rows[row.key] = different
		}
		rows[row.key] = text
		order[i] = row.key
	}
	if s.rows == nil || !slices.Equal(s.order, order) {
		u.Order = &order
	}
	s.rows = rows
	s.order = order
	return u, nil
}

// changed returns the JSON of a value if it differs from the last one.
func changed(last *string, value any) (json.RawMessage, error) {
	text, isEncoded := value.(encoded)
	if !isEncoded {
		data, err := json.Marshal(value)
		if err != nil {
			return nil, err
		}
		text = encoded(data)
	}
	if string(text) == *last {
		return nil, nil
	}
	*last = string(text)
	return json.RawMessage(text), nil
}
