package publish

import (
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/queue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	// maxUnit is the maximum length of an engineering unit in bytes. A device can report any text.
	maxUnit = 64
	// repeatAtOnce is the number of metrics after which repeat releases the lock.
	repeatAtOnce = 1024
)

// recorder has the latest sample of each metric, and queues the changes. A metric is a published tag, or a part of the Unit's state.
// The readers of devices wait for the recorder's lock, so never hold it during network I/O.
type recorder struct {
	clock clock.PassiveClock
	// queued has an element if changes were queued since the last call of next.
	queued chan struct{}

	mu     sync.Mutex
	layout *layout
	// latest has an element for each metric of layout.
	latest      []tracked
	sourceTimes sourceTimes
	queue       queue.Queue
	target      target
	// queueing is true while the Unit has a target, and this is its active runtime.
	isActiveRuntime, queueing bool
	// sampledAt is the last time at which the recorder itself has put a time on samples.
	sampledAt int64
	// alarms are those that operators see. The slice never changes.
	alarms []runtimeapi.StoredAlarm
}

// tracked is the latest sample of a metric. Its time is that of its last publication.
type tracked struct {
	queue.Sample
	// published is the last published number. It is only set with a deadband.
	deadband, published float64
}

// view is what a consumer knows: a sample for each metric of a layout.
type view struct {
	// target is the consumer. After an edit of the target, the previous one gets nothing more.
	target target
	*layout
	samples     []queue.Sample
	sourceTimes sourceTimes
}

func newRecorder(c clock.PassiveClock) *recorder {
	r := &recorder{clock: c, queued: make(chan struct{}, 1), layout: unitLayout(), latest: make([]tracked, firstTagIndex)}
	r.latest[alarmCountIndex].Kind = reading.KindInt
	r.latest[alarmIndex].Kind = reading.KindString
	return r
}

// apply sets the tags. Call it while there is no subscription, and not concurrently.
func (r *recorder) apply(s *Selection) {
	// Only apply changes the layout, so it needs no lock to read it.
	next := r.layout.with(s.tags)
	latest := r.latest
	// previousIndexes has the index of each metric in the previous layout, or -1 for a new metric.
	var previousIndexes []int32
	if next != r.layout {
		latest = make([]tracked, len(next.metrics))
		previousIndexes = make([]int32, len(next.metrics))
		for i, m := range next.metrics {
			index, existed := r.layout.indexes[m.id]
			if !existed {
				index = -1
				latest[i].Status = driver.StatusBadWaitingForInitialData
			}
			previousIndexes[i] = index
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	for i, index := range previousIndexes {
		if index >= 0 {
			latest[i] = r.latest[index]
		}
	}
	r.sourceTimes = r.sourceTimes.moved(s.target.includeSourceTime, len(latest), previousIndexes)
	r.layout = next
	r.latest = latest
	r.target = s.target
	// Compute queueing again, because it also depends on the target.
	r.setActiveRuntime(r.isActiveRuntime)
	for i := range s.tags {
		r.setDeadband(firstTagIndex+i, s.deadband(i))
	}
	if r.target == (target{}) {
		r.queue.Clear()
	}
	r.queue.SetLimit(s.queueSize)
}

// setDeadband sets the deadband of a metric. It publishes a change that the previous deadband has held back.
func (r *recorder) setDeadband(index int, deadband float64) {
	t := &r.latest[index]
	if t.deadband == deadband {
		return
	}
	number, _ := numberOf(&t.Sample)
	heldBack := t.deadband > 0 && number != t.published
	t.deadband = deadband
	t.published = number
	if heldBack {
		t.Time = r.clock.Now().UnixMilli()
		r.enqueue(index, false)
	}
}

// record is the subscriber of the store.
func (r *recorder) record(changes []values.Change) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range changes {
		c := &changes[i]
		index := firstTagIndex + c.Index
		s := queue.Sample{Time: c.At.UnixMilli(), Status: c.Status, Unit: r.latest[index].Unit}
		s.Kind, s.Bits, s.Text = c.Value.Parts()
		if s.Status.Bad() {
			s.Bits = 0
			s.Text = ""
		}
		if s.Text != "" {
			s.Text = strings.ToValidUTF8(s.Text, "\uFFFD")
		}
		if c.Unit != s.Unit {
			s.Unit = strings.ToValidUTF8(c.Unit[:min(len(c.Unit), maxUnit)], "")
		}
		if r.sourceTimes != nil {
			r.sourceTimes[index] = sourceTimeOf(c)
		}
		r.note(index, &s)
	}
}

// recordUnit records the state of the Unit.
func (r *recorder) recordUnit(u Unit) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.clock.Now().UnixMilli()
	state := queue.Sample{Time: now, Kind: reading.KindString, Text: string(u.State)}
	if !u.InContact {
		state.Status = driver.StatusUncertainLastUsableValue
	}
	r.setActiveRuntime(u.IsActiveRuntime)
	noteText := func(index int, text string) {
		r.note(index, &queue.Sample{Time: now, Kind: reading.KindString, Text: strings.ToValidUTF8(text, "\uFFFD")})
	}
	noteBool := func(index int, value bool) {
		sample := queue.Sample{Time: now, Kind: reading.KindBool}
		if value {
			sample.Bits = 1
		}
		r.note(index, &sample)
	}
	// The state comes after its cause and its run, so that a consumer that reacts to the state already has them.
	noteText(causeIndex, string(u.Cause.Cause))
	noteText(causeObjectIndex, u.Cause.Object)
	noteText(causeMessageIndex, u.Cause.Message)
	noteText(runIndex, u.RunID)
	noteText(batchIndex, u.BatchID)
	noteText(modeIndex, u.mode())
	noteText(parametersIndex, parametersAsJSON(u.Parameters))
	r.note(stateIndex, &state)
	noteBool(latchIndex, u.Latched)
	noteBool(stopFailedIndex, u.StopFailed)
	noteText(safeStateIndex, u.safeState())
}

func (r *recorder) setActiveRuntime(isActiveRuntime bool) {
	r.isActiveRuntime = isActiveRuntime
	r.queueing = isActiveRuntime && r.target != target{}
}

// note queues a sample if it differs enough from the last one. The caller holds the lock.
func (r *recorder) note(index int, s *queue.Sample) {
	t := &r.latest[index]
	newUnit := s.Unit != t.Unit
	sameValue := s.Bits == t.Bits && s.Text == t.Text
	sameMeaning := s.Kind == t.Kind && !newUnit
	sameDetails := sameMeaning && s.Status == t.Status
	negligible := sameValue || t.suppresses(s)
	if sameDetails && negligible {
		// Publish nothing, but keep the exact value for the next snapshot or repetition.
		t.Bits = s.Bits
		t.Text = s.Text
		return
	}
	// The store reads its clock before it calls the recorder, so a snapshot in between can have a later time than this change. Move the
	// change to that time, so that it does not look older. Leave differences of a second or more, as after a change of the clock.
	if early := r.sampledAt - s.Time; early > 0 && early < time.Second.Milliseconds() {
		s.Time = r.sampledAt
	}
	t.Sample = *s
	r.enqueue(index, newUnit)
}

// enqueue queues the latest sample of a metric. The caller holds the lock.
func (r *recorder) enqueue(index int, newUnit bool) {
	t := &r.latest[index]
	t.markPublished()
	if r.queueing {
		r.queue.Add(&queue.Entry{Sample: t.Sample, SourceTime: r.sourceTimes.at(index), ID: r.layout.metrics[index].id, NewUnit: newUnit})
		wakeup.Send(r.queued)
	}
}

func (t *tracked) markPublished() {
	if t.deadband > 0 {
		t.published, _ = numberOf(&t.Sample)
	}
}

// suppresses reports whether a sample is within the deadband.
func (t *tracked) suppresses(s *queue.Sample) bool {
	if t.deadband <= 0 {
		return false
	}
	// In binary, 20.1 - 20 is more than 0.1.
	const rounding = 1 + 1e-9
	number, ok := numberOf(s)
	return ok && math.Abs(number-t.published) <= t.deadband*rounding
}

func numberOf(s *queue.Sample) (number float64, ok bool) {
	switch s.Kind {
	case reading.KindInt:
		return float64(int64(s.Bits)), true
	case reading.KindUint:
		return float64(s.Bits), true
	case reading.KindFloat32:
		return driver.Widen(math.Float32frombits(uint32(s.Bits))), true
	case reading.KindFloat64:
		return math.Float64frombits(s.Bits), true
	default:
		return 0, false
	}
}

// snapshot fills a view with all samples at the present time. The queued changes become the backlog. It fails for a previous target.
func (r *recorder) snapshot(v *view) (ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if v.target != r.target {
		return false
	}
	r.queue.Cut()
	r.sampledAt = r.clock.Now().UnixMilli()
	v.layout = r.layout
	v.sourceTimes = slices.Clone(r.sourceTimes)
	if len(v.samples) != len(r.latest) {
		v.samples = make([]queue.Sample, len(r.latest))
	}
	for i := range r.latest {
		t := &r.latest[i]
		t.Time = r.sampledAt
		t.markPublished()
		v.samples[i] = t.Sample
	}
	return true
}

// repeat queues the samples that were not published for some time again, with the present time.
func (r *recorder) repeat(age time.Duration) {
	first := 0
	for r.repeatFrom(first, age) {
		first += repeatAtOnce
	}
}

func (r *recorder) repeatFrom(first int, age time.Duration) (more bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.clock.Now().UnixMilli()
	for index := first; index < min(first+repeatAtOnce, len(r.latest)); index++ {
		t := &r.latest[index]
		clockWentBack := t.Time > now
		due := now-t.Time >= age.Milliseconds() || clockWentBack
		if due && index != alarmIndex {
			r.sampledAt = now
			t.Time = now
			r.enqueue(index, false)
		}
	}
	return first+repeatAtOnce < len(r.latest)
}

// outdated reports whether the layout is no longer that of a view, and whether changes since the view were dropped.
func (r *recorder) outdated(v view) (otherLayout, gap bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return v.layout != r.layout, r.queue.Gap()
}

// next returns the blocks to send to a consumer with a view. It returns none for a previous target or layout.
func (r *recorder) next(v view, replay bool) queue.Batch {
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-r.queued:
	default:
	}
	switch {
	case v.target != r.target:
		return queue.Batch{}
	case v.layout != r.layout:
		// Report that more is waiting, so that the session comes back at once and sends the new layout first.
		return queue.Batch{MoreLive: true, MoreBacklog: true}
	default:
		return r.queue.Next(replay)
	}
}

func (r *recorder) confirm(b queue.Batch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.queue.Confirm(b)
}

func (r *recorder) counts() queue.Counts {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.queue.Counts()
}

// clear discards the queued changes.
func (r *recorder) clear() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.queue.Clear()
}
