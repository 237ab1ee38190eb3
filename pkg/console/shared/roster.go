package shared

import (
	"slices"
	"sync"
)

// roster limits the members of each group, such as the open pages of each station. If one more joins, the roster ends the oldest.
type roster struct {
	limit int

	mu     sync.Mutex
	groups map[string][]*member
}

type member struct{ end func() }

// join adds a member, and returns the function that removes it. end must return at once, and must not use the roster.
func (r *roster) join(group string, end func()) (leave func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.groups == nil {
		r.groups = map[string][]*member{}
	}
	joined := &member{end}
	members := append(r.groups[group], joined)
	if len(members) > r.limit {
		members[0].end()
		members = slices.Delete(members, 0, 1)
	}
	r.groups[group] = members
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.groups[group] = slices.DeleteFunc(r.groups[group], func(m *member) bool { return m == joined })
		if len(r.groups[group]) == 0 {
			delete(r.groups, group)
		}
	}
}
