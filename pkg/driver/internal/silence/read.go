package silence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/call"
)

const (
	// Most trials wait only for latencies times the duration of a check, and at least minWait. Of fullEvery trials of an address, one has
	// the full timeout, because the address may only be slow.
	minWait   = 250 * time.Millisecond
	latencies = 4
	fullEvery = 4
	// After a failed trial of a silent address, the next one waits for restFactor times its duration, and at least minRest. Only
	// trialTimeouts count: a longer trial has waited for a busy line, and that must not delay the recovery of an address.
	minRest       = 5 * time.Second
	restFactor    = 5
	trialTimeouts = 2
	// joinAfter is the time between two trials to read all parts together.
	joinAfter = time.Minute
	// maxSearches and keptFor limit the memory for lists that are no longer read.
	maxSearches = 64
	keptFor     = time.Hour
)

// listKey identifies a list of channels. Holds have their own searches, because they have their own timeout.
type listKey struct {
	addresses uint64
	hold      bool
}

func keyOf(ctx context.Context, channels []driver.Channel) listKey {
	hash := fnv.New64a()
	for _, channel := range channels {
		_, _ = hash.Write([]byte(channel.Address + "\x00"))
	}
	return listKey{hash.Sum64(), driver.IsForHold(ctx)}
}

// part is a set of channels that are read together.
type part struct {
	indexes []int
	// shortTrials is the number of trials before the next one with the full timeout.
	shortTrials int
	// reason is that of the last failed read of the channels.
	reason driver.Reason
}

// search divides a list of channels into parts. Good parts stay separate, because a request for two could include a silent address.
type search struct {
	good, doubtful, silent  []part
	retryAt, joinAt, usedAt time.Time
}

// Read implements driver.Device. Channels that the device ignores get a Bad sample.
func (t *Tracker) Read(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	s, down, found := t.load(ctx, channels)
	timeout := call.Timeout(ctx, t.device.Timeout)
	if !found {
		started := time.Now()
		samples, err := t.device.Read(ctx, channels)
		timedOut := err != nil && time.Since(started) > timeout
		if len(channels) > 0 && (unusable(err) || timedOut) {
			all := whole(channels)
			all.reason = driver.ReasonOf(err)
			t.store(ctx, channels, search{doubtful: []part{all}}, err)
		}
		return samples, err
	}
	if down {
		// A device that garbles only its replies to checks must stay readable.
		if _, _, err := t.check(ctx); err != nil && driver.ReasonOf(err) != driver.ReasonProtocolError {
			return nil, err
		}
	}
	r := reading{tracker: t, search: s, timeout: timeout, channels: channels, samples: make([]driver.Sample, len(channels))}
	err := r.run(ctx)
	t.store(ctx, channels, r.search, err)
	if err != nil {
		return nil, err
	}
	return r.samples, nil
}

// whole returns the part with all channels. Neighbouring addresses are next to each other.
func whole(channels []driver.Channel) part {
	indexes := make([]int, len(channels))
	for i := range indexes {
		indexes[i] = i
	}
	slices.SortFunc(indexes, func(i, j int) int {
		a := channels[i].Address
		b := channels[j].Address
		return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
	})
	return part{indexes: indexes}
}

// load returns a copy of the search of a list.
func (t *Tracker) load(ctx context.Context, channels []driver.Channel) (s search, down, found bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.searches, func(_ listKey, s search) bool { return time.Since(s.usedAt) > keptFor })
	if len(t.searches) == 0 {
		return search{}, false, false
	}
	s, found = t.searches[keyOf(ctx, channels)]
	s.good = slices.Clone(s.good)
	s.doubtful = slices.Clone(s.doubtful)
	s.silent = slices.Clone(s.silent)
	return s, t.down, found
}

// store keeps a search, unless the device answers the whole list. err is the result of the read.
func (t *Tracker) store(ctx context.Context, channels []driver.Channel, s search, err error) {
	key := keyOf(ctx, channels)
	t.mu.Lock()
	defer t.mu.Unlock()
	if unusable(err) {
		t.down = true
		t.wanted = channels
	}
	delete(t.searches, key)
	if len(s.good) == 1 && len(s.doubtful)+len(s.silent) == 0 {
		return
	}
	if t.searches == nil || len(t.searches) >= maxSearches {
		t.searches = map[listKey]search{}
	}
	s.usedAt = time.Now()
	t.searches[key] = s
}

// reading is one Read of a list that has a search.
type reading struct {
	search
	tracker  *Tracker
	timeout  time.Duration
	channels []driver.Channel
	samples  []driver.Sample
}

func (r *reading) run(ctx context.Context) error {
	if err := r.readGood(ctx); err != nil {
		return err
	}
	if err := r.narrow(ctx); err != nil {
		return err
	}
	r.retry(ctx)
	r.join(ctx)
	unread := errors.New("not read yet: the device ignores requests for some addresses, and the search for them continues")
	for _, p := range r.doubtful {
		for _, i := range p.indexes {
			r.samples[i] = driver.Refused(&driver.Error{Reason: driver.ReasonTimeout, Err: unread})
		}
	}
	for _, p := range r.silent {
		i := p.indexes[0]
		r.samples[i] = driver.Refused(addressError(p.reason, r.channels[i].Address))
	}
	return nil
}

// addressError returns the error of an address whose trials fail for a reason.
func addressError(reason driver.Reason, address string) *driver.Error {
	var behavior string
	switch reason {
	case driver.ReasonConnectionLost:
		behavior = "closes the connection after requests"
	case driver.ReasonProtocolError:
		behavior = "sends malformed replies"
	default:
		reason = driver.ReasonTimeout
		behavior = "ignores requests"
	}
	return &driver.Error{Reason: reason, Err: fmt.Errorf("the device responds, but %s for %s: check the address", behavior, address)}
}

// readGood reads the parts that the device answered last time.
func (r *reading) readGood(ctx context.Context) error {
	for i, p := range r.good {
		err := r.read(ctx, p)
		if unusable(err) {
			r.good = slices.Delete(r.good, i, i+1)
			r.doubtful = append(r.doubtful, part{indexes: p.indexes, reason: driver.ReasonOf(err)})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// narrow reads the doubtful parts, and halves those that the device ignores. After about two timeouts it leaves the rest to the next call.
func (r *reading) narrow(ctx context.Context) error {
	var lost time.Duration
	for tried := len(r.good) > 0; len(r.doubtful) > 0 && lost < 2*r.timeout; tried = true {
		p := r.doubtful[0]
		wait := r.waitFor(p)
		if tried && !hasTime(ctx, wait) {
			return nil
		}
		started := time.Now()
		trialErr := r.try(ctx, p, wait)
		err := trialErr
		ignored := unusable(err)
		if ignored {
			_, _, err = r.tracker.check(ctx)
			lost += time.Since(started)
			if driver.ReasonOf(err) == driver.ReasonNotMeasured {
				// The line may never have time for both. If the trial was misleading, a later one corrects that.
				err = nil
			}
		}
		if err != nil {
			if tried && (ctx.Err() != nil || driver.ReasonOf(err) == driver.ReasonNotMeasured) {
				return nil
			}
			return err
		}
		r.doubtful = r.doubtful[1:]
		switch half := len(p.indexes) / 2; {
		case !ignored:
			r.good = append(r.good, p)
		case half == 0:
			r.recordSilent(p, started, trialErr)
		default:
			for _, indexes := range [][]int{p.indexes[:half], p.indexes[half:]} {
				r.doubtful = append(r.doubtful, part{indexes: indexes, shortTrials: 1, reason: driver.ReasonOf(trialErr)})
			}
		}
	}
	return nil
}

// retry reads the silent addresses in turn, until one is still silent.
func (r *reading) retry(ctx context.Context) {
	for len(r.silent) > 0 && !time.Now().Before(r.retryAt) {
		p := r.silent[0]
		if !hasTime(ctx, r.timeout) {
			p.shortTrials = max(p.shortTrials, 1)
		}
		wait := r.waitFor(p)
		if !hasTime(ctx, wait) {
			return
		}
		r.silent = r.silent[1:]
		started := time.Now()
		if err := r.try(ctx, p, wait); err != nil {
			r.recordSilent(p, started, err)
			return
		}
		r.good = append(r.good, p)
	}
}

// recordSilent records that the device ignored a trial of one channel.
func (r *reading) recordSilent(p part, started time.Time, err error) {
	if unusable(err) {
		p.reason = driver.ReasonOf(err)
	}
	p.shortTrials = (p.shortTrials + fullEvery - 1) % fullEvery
	r.silent = append(r.silent, p)
	duration := min(time.Since(started), trialTimeouts*r.timeout)
	r.retryAt = time.Now().Add(max(minRest, restFactor*duration))
}

// join tries to read all parts together if all are good.
func (r *reading) join(ctx context.Context) {
	if len(r.good) < 2 || len(r.doubtful)+len(r.silent) > 0 || time.Now().Before(r.joinAt) || !hasTime(ctx, r.timeout) {
		return
	}
	r.joinAt = time.Now().Add(joinAfter)
	if all := whole(r.channels); r.try(ctx, all, r.timeout) == nil {
		r.good = []part{all}
	}
}

// waitFor returns how long the next trial of a part waits for a response.
func (r *reading) waitFor(p part) time.Duration {
	if p.shortTrials == 0 {
		return r.timeout
	}
	r.tracker.mu.Lock()
	defer r.tracker.mu.Unlock()
	return min(r.timeout, max(minWait, latencies*r.tracker.latency))
}

// try reads a part that may have a silent address, and waits for its response for a limited time. Holds do not wait for other trials.
func (r *reading) try(ctx context.Context, p part, wait time.Duration) error {
	lock := r.tracker.device.TrialLock
	if lock != nil && breaksConnection(p.reason) && !driver.IsForHold(ctx) {
		waitCtx, cancel := context.WithTimeout(ctx, r.timeout)
		defer cancel()
		select {
		case lock <- struct{}{}:
			defer func() { <-lock }()
		case <-waitCtx.Done():
			return &driver.Error{Reason: driver.ReasonNotMeasured, Err: errors.New("other IOModules search for a faulty address")}
		}
	}
	return r.read(withTrial(ctx, wait), p)
}

// read reads a part and stores its samples.
func (r *reading) read(ctx context.Context, p part) error {
	channels := make([]driver.Channel, len(p.indexes))
	for n, i := range p.indexes {
		channels[n] = r.channels[i]
	}
	samples, err := r.tracker.device.Read(ctx, channels)
	for n, sample := range samples {
		r.samples[p.indexes[n]] = sample
	}
	return err
}
