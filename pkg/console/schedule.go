package console

import "time"

const (
	// updateEvery is the shortest time between two updates of a page. After a request of the page, it is respondEvery.
	updateEvery  = 200 * time.Millisecond
	respondEvery = 50 * time.Millisecond
	// collectFor is how long an update waits for more changes. A command or a fault changes several objects in a row.
	collectFor = 50 * time.Millisecond
)

// updateUrgency selects how long an update of a page may wait.
type updateUrgency int

const (
	// afterChange is for events that the user has not caused on this page, such as a new tag value, and for the results of actions.
	afterChange updateUrgency = iota
	// afterRequest is for a request of the page, whose user waits for the result.
	afterRequest
)

// updateSchedule limits the rate at which a page is updated, however often the plant changes.
type updateSchedule struct {
	// timer fires when the page must be updated.
	timer *time.Timer
	// last is when the timer has last fired.
	last time.Time
	// next is the time of the requested update. It is zero if no update was requested since the last one.
	next time.Time
}

// markFired records that the timer has fired, and that the caller now updates the page.
func (u *updateSchedule) markFired() {
	u.last = time.Now()
	u.next = time.Time{}
}

// request schedules an update. For example, after an update at 0 ms, a change at 10 ms is sent at 200 ms (updateEvery), and a change at
// 190 ms is sent at 240 ms (collectFor).
func (u *updateSchedule) request(urgency updateUrgency) {
	minInterval := updateEvery
	delay := collectFor
	if urgency == afterRequest {
		minInterval = respondEvery
		delay = 0
	}
	restOfInterval := minInterval - time.Since(u.last)
	at := time.Now().Add(max(delay, restOfInterval))
	// Never postpone an update that is already scheduled, because constant changes would then delay it forever.
	if u.next.IsZero() || at.Before(u.next) {
		u.next = at
		u.timer.Reset(time.Until(u.next))
	}
}
