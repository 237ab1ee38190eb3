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
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/queue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	// maxEngineeringUnit is the maximum length of an engineering unit in bytes. A device can report any text.
	maxEngineeringUnit = 64
	// repeatAtOnce is the number of metrics after which repeat releases the lock.
	repeatAtOnce = 1024
)

// recorder decouples the reading of devices from the MQTT broker. It keeps the latest sample of each metric, and queues each change. A
// session, which serves one connection to the broker, first takes a snapshot of all samples, and then sends the queued changes.
//
//	metric     a published tag, or a part of the Unit's state
//	layout     the list of all metrics; an edit of the published tags creates a new layout
//	target     the broker with its connection settings; the zero target turns publishing off
//	deadband   how far a number may move from its last published value without being published
//
// All times are in milliseconds since 1970. The readers of devices wait for the recorder's lock, so never hold it during network I/O.
type recorder struct {
	clock clock.PassiveClock
	// queued wakes the session. It has an element if changes were queued since the last call of next.
	queued chan struct{}

	mu     sync.Mutex
	layout *layout
	// latest has an element for each metric of layout.
	latest []tracked
	// sourceTimes has the device's own time stamp of each metric. It is nil unless the target asks for these times.
	sourceTimes sourceTimes
	queue       queue.Queue
	target      target
	// queueing is true while the Unit has a target, and this is the Unit's active runtime (isActiveRuntime). Otherwise changes only
	// update latest.
	isActiveRuntime, queueing bool
	// sampledAt is when snapshot or repeat last stamped samples with the current time. Later changes should not carry an earlier time.
	sampledAt int64
	// alarms are the Unit's current alarms. The slice is replaced but never modified, so it can be used after the lock is released.
	alarms []runtimeapi.StoredAlarm
}

// tracked is the latest sample of a metric. Its time is that of its last publication.
type tracked struct {
	queue.Sample
	// deadband is 0 if every change is published. Otherwise published is the last published number, the centre of the deadband.
	deadband, published float64
}

// view is a session's copy of what it has sent to the broker: a sample for each metric of a layout. If an edit changes the recorder's
// layout, the session needs a new snapshot. If an edit changes the target, the session gets no further data.
type view struct {
	// target is the broker to which the session is connected.
	target target
	*layout
	samples     []queue.Sample
	sourceTimes sourceTimes
}

func newRecorder(c clock.PassiveClock) *recorder {
	r := &recorder{clock: c, queued: make(chan struct{}, 1), layout: unitLayout(), latest: make([]tracked, firstTagIndex)}
	// The alarm metrics begin as 0 and "". Without a Kind, they would be published as null.
	r.latest[alarmCountIndex].Kind = reading.KindInt
	r.latest[alarmIndex].Kind = reading.KindString
	return r
}

// apply switches to the tags and the target of a new selection. Tags that stay selected keep their latest samples. The caller must end the
// subscription of record first, because the indexes of tags change. Calls of apply must not overlap.
func (r *recorder) apply(s *Selection) {
	// Prepare the new layout before taking the lock, so that the readers of devices need not wait. Only apply changes r.layout, so reading
	// it is safe. previousIndexes stays nil if the layout is the same.
	next := r.layout.with(s.tags)
	latest := r.latest
	var previousIndexes []int32
	if next != r.layout {
		latest, previousIndexes = prepareLayout(r.layout, next)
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

// prepareLayout returns empty samples for the metrics of next, and the index of each metric in previous. A new metric has the index -1,
// and waits for its first value.
func prepareLayout(previous, next *layout) (latest []tracked, previousIndexes []int32) {
	latest = make([]tracked, len(next.metrics))
	previousIndexes = make([]int32, len(next.metrics))
	for i, m := range next.metrics {
		index, existed := previous.indexes[m.id]
		if !existed {
			index = -1
			latest[i].Status = driver.StatusBadWaitingForInitialData
		}
		previousIndexes[i] = index
	}
	return latest, previousIndexes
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
		r.enqueue(index, false /* newUnit */)
	}
}

// record receives the changes of the selected tags from the runtime's store of values. Here, Unit is the engineering unit, such as "rpm".
func (r *recorder) record(changes []values.Change) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range changes {
		c := &changes[i]
		index := firstTagIndex + c.Index
		s := queue.Sample{Time: c.At.UnixMilli(), Status: c.Status, Unit: r.latest[index].Unit}
		s.Kind, s.Bits, s.Text = c.Value.Parts()
		if s.Status.Bad() {
			// A Bad value is published as null, so only its Kind matters.
			s.Bits = 0
			s.Text = ""
		}
		if s.Text != "" {
			s.Text = strings.ToValidUTF8(s.Text, "\uFFFD")
		}
		if c.Unit != s.Unit {
			s.Unit = texts.CutBytes(c.Unit, maxEngineeringUnit)
		}
		if r.sourceTimes != nil {
			r.sourceTimes[index] = sourceTimeOf(c)
		}
		r.note(index, &s)
	}
}

// recordUnit records the state of the Unit.
func (r *recorder) recordUnit(u outputs.UnitStatus) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.clock.Now().UnixMilli()
	state := queue.Sample{Time: now, Kind: reading.KindString, Text: string(u.State)}
	if !u.InContact {
		// The state comes from the server, so it may be out of date while the server is unreachable.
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
	noteText(modeIndex, modeOf(u))
	noteText(parametersIndex, parametersAsJSON(u.Parameters))
	r.note(stateIndex, &state)
	noteBool(heldLocallyIndex, u.HeldLocally)
	noteBool(stopFailedIndex, u.StopFailed)
	noteText(safeStateIndex, safeStateOf(u))
}

func (r *recorder) setActiveRuntime(isActiveRuntime bool) {
	r.isActiveRuntime = isActiveRuntime
	r.queueing = isActiveRuntime && r.target != target{}
}

// note updates the latest sample of a metric. It queues the sample if the type, the engineering unit or the status has changed, or if the
// value has changed by more than the deadband. The caller holds the lock.
func (r *recorder) note(index int, s *queue.Sample) {
	t := &r.latest[index]
	newUnit := s.Unit != t.Unit
	if !newUnit && t.isNegligible(s) {
		// Publish nothing, but keep the exact value for the next snapshot or repetition.
		t.Bits = s.Bits
		t.Text = s.Text
		return
	}
	// A change can be stamped at 100 ms, but arrive here only after a snapshot has stamped the old value with 102 ms. Consumers would then
	// take the old value for the newer one, so move the change to 102 ms. A difference of a second or more suggests that the system clock
	// was set back, and is left as it is.
	if early := r.sampledAt - s.Time; early > 0 && early < time.Second.Milliseconds() {
		s.Time = r.sampledAt
	}
	t.Sample = *s
	r.enqueue(index, newUnit)
}

// isNegligible reports whether a sample has the same type and status, and a value that is equal or within the deadband.
func (t *tracked) isNegligible(s *queue.Sample) bool {
	if s.Kind != t.Kind || s.Status != t.Status {
		return false
	}
	sameValue := s.Bits == t.Bits && s.Text == t.Text
	return sameValue || t.suppresses(s)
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

// markPublished centres the deadband on the current value.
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
	// Allow for rounding errors. In floating point, 20.1 - 20 is slightly more than 0.1, but must be within a deadband of 0.1.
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

// snapshot fills a view with the latest samples, stamped with the current time. The changes in the queue are older than the snapshot, so
// they become the backlog, which is sent as history. snapshot returns false if the view's target is no longer the current target.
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

// repeat queues each sample again whose last publication is at least age old, so that new subscribers also get values that never change.
func (r *recorder) repeat(age time.Duration) {
	first := 0
	for r.repeatFrom(first, age) {
		first += repeatAtOnce
	}
}

// repeatFrom does the work of repeat for repeatAtOnce metrics from the index first. It reports whether more metrics follow.
func (r *recorder) repeatFrom(first int, age time.Duration) (more bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.clock.Now().UnixMilli()
	for index := first; index < min(first+repeatAtOnce, len(r.latest)); index++ {
		t := &r.latest[index]
		clockWentBack := t.Time > now
		due := now-t.Time >= age.Milliseconds() || clockWentBack
		// Skip the metric Alarm, because it carries events, and has no current value to repeat.
		if due && index != alarmIndex {
			r.sampledAt = now
			t.Time = now
			r.enqueue(index, false /* newUnit */)
		}
	}
	return first+repeatAtOnce < len(r.latest)
}

// outdated reports the two reasons why a view needs a new snapshot: the layout has changed, or the full queue has dropped changes that came
// after the last snapshot (gap).
func (r *recorder) outdated(v view) (otherLayout, gap bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return v.layout != r.layout, r.queue.Gap()
}

// next returns the queued changes to send next, with a part of the backlog if replay is true. That part is smaller after halvings. The
// changes stay queued until confirm. The batch has no changes if the target or the layout of the view is out of date.
func (r *recorder) next(v view, replay bool, halvings int) queue.Batch {
	r.mu.Lock()
	defer r.mu.Unlock()
	// Consume the wake-up signal, because this batch covers the changes that it stands for.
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
	case halvings > 0:
		r.queue.SplitOldest(max(int64(valuesPerBlock)>>halvings, 1))
	}
	return r.queue.Next(replay)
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
