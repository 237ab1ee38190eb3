package console

import (
	"encoding/json"
	"hash/maphash"
	"slices"

	"github.com/fieldplane/fieldplane/pkg/console/view"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// Update is a message to the page. It has only what changed since the last one.
type Update struct {
	// Place is set when a view begins. The page then forgets the rows of the previous one.
	Place *Place                     `json:"place,omitempty"`
	Frame json.RawMessage            `json:"frame,omitempty" tstype:"Frame"`
	Head  json.RawMessage            `json:"head,omitempty"`
	Rows  map[string]json.RawMessage `json:"rows,omitempty"`
	// Order has the keys of all rows, if one was added, removed or moved.
	Order *[]string `json:"order,omitempty"`
	Reply *Reply    `json:"reply,omitempty"`
	// Refusal is the reason why the console closes the connection.
	Refusal string `json:"refusal,omitempty"`
	// Beat is the round-trip time to the cluster in milliseconds. It has a message of its own.
	Beat *int64 `json:"beat,omitempty"`
	// Uptime comes with Beat. It is the age of the connection in milliseconds, by the console's clock.
	Uptime int64 `json:"uptime,omitempty"`
}

// empty reports whether the update changes nothing that the page shows. It ignores Reply and Beat, which are sent separately.
func (u *Update) empty() bool {
	sameFrame := u.Place == nil && u.Frame == nil
	sameRows := u.Rows == nil && u.Order == nil
	sameView := sameRows && u.Head == nil
	return sameFrame && sameView
}

// pageState remembers what was sent to a page, so that each Update has only the differences. A page consists of a frame, which all views
// share, and of the head and the rows of its current view.
type pageState struct {
	frame, head string
	// rows has a hash of each row, so that a page keeps no copy of the site.
	rows  map[string]uint64
	seed  maphash.Seed
	order []string
}

// forgetView forgets the view, because another one begins.
func (s *pageState) forgetView() { *s = pageState{frame: s.frame} }

// FailedView is the head of a view that the console cannot compute.
type FailedView struct {
	Failure string `json:"failure"`
}

// advance records the frame and the view as sent, and returns the Update with their differences from the previous state. If the view
// fails, the page still gets the frame, which has the alarms.
func (s *pageState) advance(frame any, compute func() view.View) (Update, error) {
	var u Update
	err := panics.Catch(func() (err error) {
		u, err = s.advanceView(compute())
		return err
	})
	if err != nil {
		if u, err = s.advanceView(view.View{Head: FailedView{Failure: err.Error()}}); err != nil {
			return u, err
		}
	}
	u.Frame, err = replaceIfChanged(&s.frame, frame)
	return u, err
}

// advanceView records a view as sent. After an error, it has recorded nothing.
func (s *pageState) advanceView(v view.View) (Update, error) {
	var u Update
	firstUpdateOfView := s.rows == nil
	if firstUpdateOfView {
		s.seed = maphash.MakeSeed()
	}
	rows := make(map[string]uint64, len(v.Rows))
	order := make([]string, len(v.Rows))
	for i, row := range v.Rows {
		text, err := json.Marshal(row.Value)
		if err != nil {
			return u, err
		}
		rows[row.Key] = maphash.Bytes(s.seed, text)
		if sent, known := s.rows[row.Key]; !known || sent != rows[row.Key] {
			if u.Rows == nil {
				u.Rows = map[string]json.RawMessage{}
			}
			u.Rows[row.Key] = text
		}
		order[i] = row.Key
	}
	var err error
	if u.Head, err = replaceIfChanged(&s.head, v.Head); err != nil {
		return u, err
	}
	if firstUpdateOfView || !slices.Equal(s.order, order) {
		u.Order = &order
	}
	s.rows = rows
	s.order = order
	return u, nil
}

// replaceIfChanged stores the JSON of a value in last, and returns it. It returns nil if last already has that JSON.
func replaceIfChanged(last *string, value any) (json.RawMessage, error) {
	text, err := json.Marshal(value)
	if err != nil || string(text) == *last {
		return nil, err
	}
	*last = string(text)
	return text, nil
}
