package modbus

import (
	"bytes"
	"slices"
	"sync"
	"time"
)

// This file decides to which request a Modbus RTU reply belongs. The reply to a read has the ID of the device (unit), the function and the
// size of the data, but no register address and no request number. Suppose that a read of register 10 times out, and we then read register
// 20. The late reply to the first read would pass for the second reply, and a tag would get the value of the wrong register.
//
// So unanswered requests are kept in groups whose replies look the same (lookalikes). Each request takes three steps: mustWait delays it
// while a similar reply is still expected, add puts it into a group, and attribute evaluates each frame that arrives. With a timeout of
// 1 s, an unanswered request goes through these stages:
//
//	 0 s    The request is sent. Its reply is "expected".
//	 1 s    The caller gets a timeout. A reply is now "late", but still expected, so similar requests wait.
//	 2.5 s  The request is "overdue", and counts as "ignored". Similar requests are sent again, but get at best a likelyReply.
//	12.5 s  The group is removed, and no longer makes other replies ambiguous.
//
// In every frame, byte 0 is the unit ID, and byte 1 is the function. rtuHead is the length of these two bytes. An optional request is a
// request that the unit may ignore without a fault.

const (
	// A reply is expected for lateTimeouts times the timeout, and at least for minLate. This is short enough that, with the default period,
	// the other tags of the unit do not become too old while their reads wait.
	lateTimeouts = 2.5
	minLate      = 2500 * time.Millisecond
	// A unit that has replied late may do so again. So for the time slowFor, its replies are expected for twice its longest delay, but at
	// most for maxLate.
	maxLate = 20 * time.Second
	slowFor = 10 * time.Minute
	// overdueFor is how long a group is kept after it has become overdue.
	overdueFor = 10 * time.Second
	// optionalDelay is how much longer an optional request waits for a missing reply, so that the ordinary requests go first.
	optionalDelay = 2 * listenPeriod
	// ignoredRetryDelay replaces optionalDelay for the retry of an ignored request. Such a retry will probably stay unanswered, and make
	// similar requests wait again. The delay leaves time for a whole read of the other tags between two retries.
	ignoredRetryDelay = time.Second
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
// can be its cause. A serial server (the converter between TCP and the serial bus) passes a late reply to whichever connection is open
// by then. So a serialLine outlives connections and devices.
type serialLine struct {
	mu    sync.Mutex
	units map[byte]*serialUnit
	// usedAt is the time of the last request.
	usedAt time.Time
}

// serialUnit is what we know about the replies of one unit. It is created with the first request to the unit.
type serialUnit struct {
	// unanswered has the groups of requests whose replies are missing, oldest first.
	unanswered []*lookalikes
	// unresponsive is true if the unit has sent nothing since our last ordinary (not optional) request. The unit may be dead.
	unresponsive bool
	// ignored has the requests that have become overdue, and have had no reply since. The key is the bytes of the request.
	ignored map[string]bool
	// rightSize has an entry for each read that has returned data. The value is true if the last reply had the requested size.
	rightSize map[string]bool
	// latency is the longest recent time for a reply that was not late.
	latency time.Duration
	// lastReply is the last reply that was not late, and lastLatency the time that it took.
	lastReply   []byte
	lastLatency time.Duration
	// longestDelay is the longest time that a late reply took. The last late reply came at lateAt.
	longestDelay time.Duration
	lateAt       time.Time
}

// lookalikes is a group of unanswered requests whose replies begin with the same bytes, and so cannot be distinguished. Normally a group
// has one request, and ends with its reply. A group grows only through requests that do not wait: the reads of an unresponsive unit, and
// the writes of a hold.
type lookalikes struct {
	// prefix is the bytes with which all replies of the group begin.
	prefix []byte
	// missing is the number of replies that have not arrived.
	missing int
	// request is the newest request of the group.
	request []byte
	// firstSent is when the oldest request of the group was sent, and lastSent is when the newest was sent.
	firstSent, lastSent time.Time
	// outdated is how many of the missing replies confirm a write that a later write has replaced. For example, after unanswered writes of
	// 0 and 1, we write 0 again. The late reply to the first 0 does not show that the register is 0 now.
	outdated int
	// lastReply is the last frame that was counted as a reply to one of the requests.
	lastReply []byte
	// retriesIgnored is true if the newest request is the retry of an ignored request. A reply is then unlikely. So the group gets no extra
	// time for a slow unit, and once overdue it does not make other replies ambiguous.
	retriesIgnored bool
	// expectedFor is how long replies are expected after the last request or reply of the group.
	expectedFor time.Duration
	// overdueAt is when expectedFor ends.
	overdueAt time.Time
}

// matchesFrame reports whether a frame of the unit can be a reply to the group. An exception has neither a size nor an address, so it
// matches every group with the same function.
func (l *lookalikes) matchesFrame(frame []byte) bool {
	return frame[1] == l.prefix[1]|functionException || bytes.HasPrefix(frame, l.prefix)
}

// resembles reports whether a reply that begins with prefix could be confused with a reply to the group.
func (l *lookalikes) resembles(prefix []byte) bool {
	return bytes.HasPrefix(prefix, l.prefix) || bytes.HasPrefix(l.prefix, prefix)
}

// attribution is what a frame means for the current request.
type attribution int

const (
	// otherReply does not belong to the request.
	otherReply attribution = iota
	// ownReply certainly belongs to the request.
	ownReply
	// likelyReply belongs to the request, unless a second reply follows: the frame may belong to an overdue request, or be a duplicate of
	// the last reply.
	likelyReply
	// ambiguousReply may be the reply to an earlier request.
	ambiguousReply
)

// asked reports whether we have ever sent a request to the unit.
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

// prefixOf returns the bytes with which a reply to a request must begin.
//
// Some devices respond to a read with another size than requested. So the prefix of a read has only the unit ID and the function, until a
// reply has had the right size. Such a short prefix makes all reads with that function wait. A read that the unit has always ignored is
// unlikely to get any reply, so it keeps the full prefix.
func (u *serialUnit) prefixOf(request []byte) []byte {
	rightSize, responded := u.rightSize[string(request)]
	alwaysIgnored := !responded && u.ignored[string(request)]
	mayHaveAnySize := !rightSize && !alwaysIgnored
	if isRead(request[1]) && mayHaveAnySize {
		return request[:rtuHead]
	}
	return replyPrefix(request)
}

// isIgnoredRetry reports whether a request is optional, and the unit has ignored the same request before.
func (u *serialUnit) isIgnoredRetry(request []byte, q query) bool {
	return q.optional && u.ignored[string(request)]
}

// mustWait reports whether a request must not be sent yet, because a reply that looks like its own is still expected. The reads of an
// unresponsive unit never wait, because waiting would delay the detection of a dead unit.
func (s *serialLine) mustWait(request []byte, q query, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := s.units[request[0]]
	if u == nil {
		return false
	}
	if u.unresponsive && !q.writes {
		return false
	}
	var delay time.Duration
	if u.isIgnoredRetry(request, q) {
		delay = ignoredRetryDelay
	} else if q.optional {
		delay = optionalDelay
	}
	prefix := u.prefixOf(request)
	return slices.ContainsFunc(u.unanswered, func(l *lookalikes) bool {
		replyExpected := l.missing > 0 && now.Before(l.overdueAt.Add(delay))
		return replyExpected && l.resembles(prefix)
	})
}

// add records a request before it is sent, and returns the group that the request has joined.
func (s *serialLine) add(request []byte, q query, timeout time.Duration, now time.Time) *lookalikes {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.usedAt = now
	u := s.units[request[0]]
	if u == nil {
		u = &serialUnit{ignored: map[string]bool{}, rightSize: map[string]bool{}}
		s.units[request[0]] = u
	}
	// The unit counts as unresponsive from now until attribute sees its next frame.
	if !q.optional {
		u.unresponsive = true
	}
	u.forgetOld(now)

	if q.writes {
		u.outdateOlderWrites(request)
	}
	own := u.joinGroup(u.prefixOf(request), now)
	own.missing++
	own.request = request
	own.lastSent = now
	own.retriesIgnored = u.isIgnoredRetry(request, q)
	own.expectedFor = max(own.expectedFor, toleratedDelay(timeout))
	if !own.retriesIgnored {
		own.expectedFor = max(own.expectedFor, min(maxLate, 2*u.recentDelay(now)))
	}
	own.overdueAt = now.Add(own.expectedFor)
	return own
}

// outdateOlderWrites marks the unanswered writes of another value to the address of request. Their missing replies must not pass for a
// confirmation of the new value.
func (u *serialUnit) outdateOlderWrites(request []byte) {
	for _, l := range u.unanswered {
		if sameAddress(l.request, request) && !bytes.Equal(l.request, request) {
			l.outdated = l.missing
		}
	}
}

// joinGroup returns the newest group whose replies resemble prefix and are still expected. If there is none, it begins a new group.
func (u *serialUnit) joinGroup(prefix []byte, now time.Time) *lookalikes {
	for _, l := range slices.Backward(u.unanswered) {
		if l.resembles(prefix) && now.Before(l.overdueAt) {
			// Keep the shorter prefix, which matches the replies to all requests of the group.
			l.prefix = l.prefix[:min(len(l.prefix), len(prefix))]
			return l
		}
	}
	group := &lookalikes{prefix: prefix, firstSent: now}
	u.unanswered = append(u.unanswered, group)
	return group
}

// forgetOld marks overdue requests as ignored. Then it removes the groups that have all their replies, or have long been overdue.
func (u *serialUnit) forgetOld(now time.Time) {
	// Limit the memory of both maps. Their entries are learned again from later requests.
	if len(u.ignored) >= maxRememberedReads {
		clear(u.ignored)
	}
	if len(u.rightSize) >= maxRememberedReads {
		clear(u.rightSize)
	}
	for _, l := range u.unanswered {
		if l.missing > 0 && !now.Before(l.overdueAt) {
			u.ignored[string(l.request)] = true
		}
	}
	u.unanswered = slices.DeleteFunc(u.unanswered, func(l *lookalikes) bool { return l.missing == 0 || now.Sub(l.overdueAt) > overdueFor })
}

// attributeNow is attribute for a frame that has just arrived.
func (s *serialLine) attributeNow(frame []byte, current *lookalikes) attribution {
	return s.attribute(frame, current, time.Now(), time.Now())
}

// attributeBetweenRequests is attribute for a frame that has arrived at earliest or later, while no request was in progress.
func (s *serialLine) attributeBetweenRequests(frame []byte, earliest time.Time) {
	s.attribute(frame, nil, earliest, time.Now())
}

// attribute finds the group to which a frame belongs, counts the frame as its reply, and returns what that means for the request in
// progress. current is the group of that request, or nil between two requests. The frame has arrived at some time between earliest and now.
// These times differ if the frame was waiting in the socket.
func (s *serialLine) attribute(frame []byte, current *lookalikes, earliest, now time.Time) attribution {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := s.units[frame[0]]
	if u == nil {
		return otherReply
	}
	u.unresponsive = false
	expected, overdue := u.possibleCauses(frame, current, now)
	fitsOverdue := slices.ContainsFunc(overdue, func(l *lookalikes) bool { return !l.retriesIgnored })
	fitsCurrent := slices.Contains(expected, current)
	switch {
	case fitsCurrent && len(expected) > 1:
		// The frame may belong to the current request or to another expected group, so it is counted for neither.
		if isRead(current.request[1]) {
			// Shorten the prefix to unit and function, so that all such reads wait. Otherwise two refused reads, whose exceptions look the
			// same, could keep each other ambiguous forever.
			current.prefix = current.request[:rtuHead]
		}
		return ambiguousReply
	case fitsCurrent && fitsOverdue:
		// The only other candidates are overdue, and a reply to them is unlikely.
		return u.attributeToCurrent(frame, current, likelyReply, now)
	case fitsCurrent:
		return u.attributeToCurrent(frame, current, ownReply, now)
	case len(expected) == 1:
		// The frame is the late reply to exactly one older group.
		u.recordLate(expected[0], frame, earliest, now)
		// Extend the wait, because more late replies may be queued behind this one.
		expected[0].overdueAt = now.Add(expected[0].expectedFor)
	case len(expected) > 1:
		// The frame fits several older requests, so all of them stay unanswered.
	case len(overdue) > 0:
		// The frame is even later than expected. Count it for the newest overdue group, so that the delay of the unit is not overestimated.
		u.recordLate(overdue[len(overdue)-1], frame, earliest, now)
	case current == nil:
		// No request explains the frame, and none is in progress. Ignore the frame.
	default:
		return u.attributeMismatch(frame, current, now)
	}
	return otherReply
}

// attributeMismatch evaluates a frame that fits no group, but may be a faulty reply to the current request.
func (u *serialUnit) attributeMismatch(frame []byte, current *lookalikes, now time.Time) attribution {
	switch {
	case isRead(frame[1]) && bytes.HasPrefix(current.request, frame[:rtuHead]):
		// Unit and function match, but the size does not. Skip the frame, because it may be a stray one, but accept any size from now on.
		u.rightSize[string(current.request)] = false
		current.prefix = current.request[:rtuHead]
	case sameAddress(frame, current.request):
		// The unit confirms the address with another value. Accept the frame as the reply, so that the write fails with that mismatch.
		return u.attributeToCurrent(frame, current, ownReply, now)
	}
	return otherReply
}

// possibleCauses returns the groups of unanswered requests to which a frame can be the reply. The current group is never overdue.
func (u *serialUnit) possibleCauses(frame []byte, current *lookalikes, now time.Time) (expected, overdue []*lookalikes) {
	for _, l := range u.unanswered {
		if l.missing == 0 || !l.matchesFrame(frame) {
			continue
		}
		if l == current || now.Before(l.overdueAt) {
			expected = append(expected, l)
		} else {
			overdue = append(overdue, l)
		}
	}
	return expected, overdue
}

// sameAddress reports whether two writes or their replies have the same unit, function and address.
func sameAddress(a, b []byte) bool { return bytes.Equal(a[:rtuHead+2], b[:rtuHead+2]) }

// attributeToCurrent counts a frame as a reply to the current group, and decides whether the current request may use the frame. atBest is
// the result in the normal case: the frame was the only missing reply, has the right size, and does not look like a duplicate.
func (u *serialUnit) attributeToCurrent(frame []byte, current *lookalikes, atBest attribution, now time.Time) attribution {
	current.missing--
	current.lastReply = frame
	if current.missing == 0 {
		delete(u.ignored, string(current.request))
		wrongSize := u.recordSize(frame, current.request)
		mayBeDuplicate := u.recordReply(frame, now.Sub(current.lastSent))
		if mayBeDuplicate || wrongSize {
			return likelyReply
		}
		return atBest
	}
	// More replies of the group are missing, so this frame may belong to an earlier request. Data in it cannot be trusted.
	current.overdueAt = now.Add(current.expectedFor)
	if isRead(current.request[1]) || current.request[1] == functionEncapsulated {
		return ambiguousReply
	}
	// The request is a write. A hold repeats its write without waiting for late replies, and the reply to any repetition confirms the
	// value. Only the outdated replies, which come first, must be skipped: another value was written after their requests.
	if current.outdated == 0 {
		return ownReply
	}
	current.outdated--
	return ambiguousReply
}

// recordSize records whether the data in the reply to a read has the requested size. It ignores exceptions and other requests.
func (u *serialUnit) recordSize(frame, request []byte) (wrongSize bool) {
	isException := frame[1]&functionException != 0
	if !isRead(request[1]) || isException {
		return false
	}
	rightSize := bytes.HasPrefix(frame, replyPrefix(request))
	u.rightSize[string(request)] = rightSize
	return !rightSize
}

// recordReply records a reply that was not late. It reports whether the frame may be a duplicate of the previous reply: it has the same
// bytes, and has arrived in less than about half the time that the previous reply took.
func (u *serialUnit) recordReply(frame []byte, latency time.Duration) (mayBeDuplicate bool) {
	mayBeDuplicate = bytes.Equal(frame, u.lastReply) && latency < u.lastLatency/2+time.Millisecond
	u.lastReply = frame
	u.lastLatency = latency
	// Follow a longer latency at once, and a shorter one slowly: by an eighth with each reply.
	u.latency = max(latency, u.latency*7/8)
	return mayBeDuplicate
}

// recordLate records a late reply to one of the requests in l, and how long that reply took at least.
func (u *serialUnit) recordLate(l *lookalikes, frame []byte, earliest, now time.Time) {
	// Do not count a duplicate of the last frame. Otherwise the next request would get the reply that is still on its way.
	if !bytes.Equal(frame, l.lastReply) {
		l.missing--
	}
	l.lastReply = frame
	delete(u.ignored, string(l.request))
	l.outdated = min(l.outdated, l.missing)
	// While replies are missing, the first request may have been lost, so measure the delay from the last request. Once all replies have
	// come, no request was lost, so measure from the first one.
	sent := l.lastSent
	if l.missing == 0 {
		sent = l.firstSent
	}
	u.longestDelay = max(u.recentDelay(now), earliest.Sub(sent))
	u.lateAt = now
}
