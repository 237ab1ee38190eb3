package modbus

import (
	"bytes"
	"slices"
	"sync"
	"time"
)

const (
	// A reply may take lateTimeouts times the timeout, and at least minLate. With the default period, the other values of its unit do not
	// become too old while they wait for that long.
	lateTimeouts = 2.5
	minLate      = 2500 * time.Millisecond
	// After a late reply, its unit gets twice its delay, at most maxLate, for slowFor.
	maxLate = 20 * time.Second
	slowFor = 10 * time.Minute
	// overdueFor is how long a request is remembered after its reply should have come.
	overdueFor = 10 * time.Second
	// Optional requests wait a little longer, so that the others go first. One more trial of an ignored request waits until a whole read
	// has had its time. Otherwise trials could follow each other, and the others would wait again.
	optionalDelay = 2 * listenPeriod
	hopelessDelay = time.Second
)

// toleratedDelay returns how long a reply may take.
func toleratedDelay(timeout time.Duration) time.Duration {
	return max(minLate, time.Duration(lateTimeouts*float64(timeout)))
}

// LostReplyWait returns how long similar requests wait after the timeout of a request over Modbus RTU.
func LostReplyWait(timeout time.Duration) time.Duration {
	return toleratedDelay(timeout) - timeout + listenPeriod
}

// serialLine has the unanswered requests to the units behind one address with Modbus RTU.
//
// RTU does not number its replies. Two reads of the same size get replies that look the same, so a reply is used only if no other request
// can be its cause. A serial server gives a late reply to any connection, so a serialLine outlives connections and devices.
type serialLine struct {
	mu    sync.Mutex
	units map[byte]*serialUnit
	// usedAt is the time of the last request.
	usedAt time.Time
}

// serialUnit is a unit that has got requests.
type serialUnit struct {
	unanswered []*lookalikes
	// silent is true if no frame of the unit has come since the last request that it must answer.
	silent bool
	// ignored are the requests that have become overdue, and have had no reply since.
	ignored map[string]bool
	// rightSize reports for a read whether its last reply had the requested size.
	rightSize map[string]bool
	// latency is the longest recent time for a reply that was not late.
	latency time.Duration
	// lastReply took lastLatency.
	lastReply   []byte
	lastLatency time.Duration
	// longestDelay is that of the late replies. The last one came at lateAt.
	longestDelay time.Duration
	lateAt       time.Time
}

// lookalikes are unanswered requests whose replies begin with the same bytes.
type lookalikes struct {
	prefix []byte
	count  int
	// request and sent describe the last one.
	request         []byte
	firstSent, sent time.Time
	// outdated counts the writes among them that another value for their address has followed.
	outdated int
	// lastReply is the last frame that was counted as a reply to one of them.
	lastReply []byte
	// hopeless is true if the last one is another trial of an ignored request. Silent addresses must not slow down the others.
	hopeless bool
	// They are overdue if there was neither a request nor a reply for the time limit.
	limit     time.Duration
	overdueAt time.Time
}

// fits reports whether a frame of the unit can be a reply to the requests. An exception shows only their function.
func (l *lookalikes) fits(frame []byte) bool {
	return frame[1] == l.prefix[1]|functionException || bytes.HasPrefix(frame, l.prefix)
}

// resembles reports whether a reply with a prefix can be a reply to the requests.
func (l *lookalikes) resembles(prefix []byte) bool {
	return bytes.HasPrefix(prefix, l.prefix) || bytes.HasPrefix(l.prefix, prefix)
}

// attribution is what a frame means for the current request.
type attribution int

const (
	otherReply attribution = iota
	ownReply
	// likelyReply is its reply, unless a second one follows: the frame may belong to an overdue request, or be a copy of the last one.
	likelyReply
	// ambiguousReply may be the reply to an earlier request.
	ambiguousReply
)

func (s *serialLine) asked(id byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.units[id] != nil
}

func (s *serialLine) lastUse() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.usedAt
}

// timing returns the usual latency of a unit, and the longest delay of its recent late replies or 0.
func (s *serialLine) timing(id byte, now time.Time) (latency, longestDelay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := s.units[id]
	if u == nil {
		return 0, 0
	}
	return u.latency, u.recentDelay(now)
}

func (u *serialUnit) recentDelay(now time.Time) time.Duration {
	if now.Sub(u.lateAt) > slowFor {
		return 0
	}
	return u.longestDelay
}

// prefixOf returns the first bytes of each reply to a request. A new read can get a reply of any size.
func (u *serialUnit) prefixOf(request []byte) []byte {
	rightSize, answered := u.rightSize[string(request)]
	alwaysIgnored := !answered && u.ignored[string(request)]
	if isRead(request[1]) && !rightSize && !alwaysIgnored {
		return request[:rtuHead]
	}
	return replyPrefix(request)
}

// isHopeless reports whether a request is another trial of an ignored one.
func (u *serialUnit) isHopeless(request []byte, q query) bool {
	return q.optional && u.ignored[string(request)]
}

// mustWait reports whether the reply to a request would be ambiguous. A silent unit is read anyway, so that its fault is found in time.
func (s *serialLine) mustWait(request []byte, q query, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := s.units[request[0]]
	if u == nil || (u.silent && !q.writes) {
		return false
	}
	var delay time.Duration
	if u.isHopeless(request, q) {
		delay = hopelessDelay
	} else if q.optional {
		delay = optionalDelay
	}
	prefix := u.prefixOf(request)
	return slices.ContainsFunc(u.unanswered, func(l *lookalikes) bool {
		return l.resembles(prefix) && l.count > 0 && now.Before(l.overdueAt.Add(delay))
	})
}

// add records a request before it is sent, and returns it with its lookalikes.
func (s *serialLine) add(request []byte, q query, timeout time.Duration, now time.Time) *lookalikes {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.usedAt = now
	u := s.units[request[0]]
	if u == nil {
		u = &serialUnit{ignored: map[string]bool{}, rightSize: map[string]bool{}}
		s.units[request[0]] = u
	}
	u.silent = u.silent || !q.optional
	u.forgetOld(now)

	prefix := u.prefixOf(request)
	var own *lookalikes
	for _, l := range u.unanswered {
		if l.resembles(prefix) && now.Before(l.overdueAt) {
			own = l
		}
		if q.writes && sameAddress(l.request, request) && !bytes.Equal(l.request, request) {
			l.outdated = l.count
		}
	}
	if own == nil {
		own = &lookalikes{prefix: prefix, firstSent: now}
		u.unanswered = append(u.unanswered, own)
	}
	own.prefix = own.prefix[:min(len(own.prefix), len(prefix))]
	own.count++
	own.request = request
	own.sent = now
	own.hopeless = u.isHopeless(request, q)
	own.limit = max(own.limit, toleratedDelay(timeout))
	if !own.hopeless {
		own.limit = max(own.limit, min(maxLate, 2*u.recentDelay(now)))
	}
	own.overdueAt = now.Add(own.limit)
	return own
}

// forgetOld removes answered and old requests, and remembers those that the unit has ignored.
func (u *serialUnit) forgetOld(now time.Time) {
	if len(u.ignored) >= maxRememberedRuns {
		clear(u.ignored)
	}
	if len(u.rightSize) >= maxRememberedRuns {
		clear(u.rightSize)
	}
	for _, l := range u.unanswered {
		if l.count > 0 && !now.Before(l.overdueAt) {
			u.ignored[string(l.request)] = true
		}
	}
	u.unanswered = slices.DeleteFunc(u.unanswered, func(l *lookalikes) bool { return l.count == 0 || now.Sub(l.overdueAt) > overdueFor })
}

// attribute records a frame that has come between earliest and now. current is the result of add, or nil between two requests.
func (s *serialLine) attribute(frame []byte, current *lookalikes, earliest, now time.Time) attribution {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := s.units[frame[0]]
	if u == nil {
		return otherReply
	}
	u.silent = false
	var expected, overdue []*lookalikes
	for _, l := range u.unanswered {
		switch {
		case l.count == 0 || !l.fits(frame):
		case l == current || now.Before(l.overdueAt):
			expected = append(expected, l)
		default:
			overdue = append(overdue, l)
		}
	}
	fitsOverdue := slices.ContainsFunc(overdue, func(l *lookalikes) bool { return !l.hopeless })
	switch {
	case slices.Contains(expected, current):
		return u.attributeToCurrent(frame, current, len(expected) > 1, fitsOverdue, now)
	case len(expected) == 1:
		u.recordLate(expected[0], frame, earliest, now)
		// Other replies may wait in the same queue.
		expected[0].overdueAt = now.Add(expected[0].limit)
	case len(expected) > 1:
	case len(overdue) > 0:
		u.recordLate(overdue[len(overdue)-1], frame, earliest, now)
	case current != nil && isRead(frame[1]) && bytes.HasPrefix(current.request, frame[:rtuHead]):
		// The size has changed, or this is a stray frame and the reply follows.
		u.rightSize[string(current.request)] = false
		current.prefix = current.request[:rtuHead]
	case current != nil && sameAddress(frame, current.request):
		// The unit confirms another value.
		return u.attributeToCurrent(frame, current, false, false, now)
	}
	return otherReply
}

// sameAddress reports whether two writes or their replies have the same unit, function and address.
func sameAddress(a, b []byte) bool { return bytes.Equal(a[:rtuHead+2], b[:rtuHead+2]) }

// attributeToCurrent records a frame that fits the current request. fitsOthers means that it also fits requests with another prefix.
func (u *serialUnit) attributeToCurrent(frame []byte, current *lookalikes, fitsOthers, fitsOverdue bool, now time.Time) attribution {
	read := isRead(current.request[1])
	if fitsOthers {
		if read {
			// All reads of this function wait now. Otherwise two refused reads could keep each other ambiguous for ever.
			current.prefix = current.request[:rtuHead]
		}
		return ambiguousReply
	}
	current.count--
	current.lastReply = frame
	if current.count == 0 {
		delete(u.ignored, string(current.request))
		wrongSize := false
		if read && frame[1]&functionException == 0 {
			wrongSize = !bytes.HasPrefix(frame, replyPrefix(current.request))
			u.rightSize[string(current.request)] = !wrongSize
		}
		if mayBeCopy := u.recordReply(frame, now.Sub(current.sent)); mayBeCopy || fitsOverdue || wrongSize {
			return likelyReply
		}
		return ownReply
	}
	current.overdueAt = now.Add(current.limit)
	if read || current.request[1] == functionEncapsulated {
		return ambiguousReply
	}
	// A hold repeats its write without waiting. Any reply to one of these writes shows what the unit does with the value.
	if current.outdated == 0 {
		return ownReply
	}
	current.outdated--
	return ambiguousReply
}

// recordReply records a reply that was not late. It reports whether that equals the last one, and came sooner than the unit can answer.
func (u *serialUnit) recordReply(frame []byte, latency time.Duration) (mayBeCopy bool) {
	mayBeCopy = bytes.Equal(frame, u.lastReply) && latency < u.lastLatency/2+time.Millisecond
	u.lastReply = frame
	u.lastLatency = latency
	u.latency = max(latency, u.latency*7/8)
	return mayBeCopy
}

// recordLate records a reply to one of the requests. Only the last reply shows that the first request was not lost.
func (u *serialUnit) recordLate(l *lookalikes, frame []byte, earliest, now time.Time) {
	// If a copy counted, the next request would get the reply that is still on its way.
	if !bytes.Equal(frame, l.lastReply) {
		l.count--
	}
	l.lastReply = frame
	delete(u.ignored, string(l.request))
	l.outdated = min(l.outdated, l.count)
	sent := l.sent
	if l.count == 0 {
		sent = l.firstSent
	}
	u.longestDelay = max(u.recentDelay(now), earliest.Sub(sent))
	u.lateAt = now
}
