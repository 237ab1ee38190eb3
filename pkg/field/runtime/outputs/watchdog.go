package outputs

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/values"
)

// watchdogSilences is how many values in a row may get no response before that is reported. By then a lost device is known to be lost.
const watchdogSilences = 5

// watchdog is a tag with a changing value. The device uses it to check that this runtime works.
type watchdog struct {
	tag *config.Tag
	// count is the number of values that the device has accepted.
	count uint64
	due   time.Time
	// failure explains why the last value failed. silences is the number of failed attempts in a row.
	failure  outputProblem
	silences int
}

// watchdogsOf returns the watchdogs among tags. Previous ones go on counting, because the device must see a value that differs from the
// last.
func watchdogsOf(tags []*config.Tag, previous []*watchdog) []*watchdog {
	var all []*watchdog
	for _, t := range tags {
		if !t.Watchdog {
			continue
		}
		dog := &watchdog{}
		if i := slices.IndexFunc(previous, func(old *watchdog) bool { return old.tag.TagKey == t.TagKey }); i >= 0 {
			dog = previous[i]
		}
		dog.tag = t
		dog.due = time.Time{}
		all = append(all, dog)
	}
	return all
}

// nextValue returns the value after count others: a bool toggles, and an integer counts up from 0 to the largest value of its type.
func nextValue(dataType driver.DataType, count uint64) string {
	next := count + 1
	switch dataType {
	case driver.Bool:
		return strconv.FormatBool(next%2 == 1)
	case driver.Int8:
		next %= 1 << 7
	case driver.Uint8:
		next %= 1 << 8
	case driver.Int16:
		next %= 1 << 15
	case driver.Uint16:
		next %= 1 << 16
	case driver.Int32:
		next %= 1 << 31
	case driver.Uint32:
		next %= 1 << 32
	case driver.BCD16:
		next %= 10_000
	case driver.BCD32:
		next %= 100_000_000
	case driver.Int64:
		next %= 1 << 63
	}
	return strconv.FormatUint(next, 10)
}

// record records the result of a write that began at a time.
func (dog *watchdog) record(started time.Time, result writeResult) {
	switch {
	case result.superseded():
		// A desired state came first. If the value is still needed, it is still due.
	case result.response == accepted:
		*dog = watchdog{tag: dog.tag, count: dog.count + 1, due: started.Add(dog.tag.Period)}
	default:
		dog.due = started.Add(min(dog.tag.Period, retryDelay))
		dog.silences++
		if result.response == refused || dog.silences >= watchdogSilences {
			dog.failure = outputProblem{result.outcome(), result.problem().message}
		}
	}
}

// supervises reports whether the device may rely on this runtime. Only then its watchdogs get new values. The conditions are:
//   - A desired state since the start of the program names this pod as the active runtime. A replaced one must not vouch for the next.
//   - The device answers, and was not exchanged.
//   - While the Unit holds, each output that would be rewritten has its hold value. Otherwise the device must use its own safe state.
//   - The equipment has not failed to stop, for the same reason.
//
// The last two do not apply to a device that is out of service.
// A lost server does not stop watchdogs, because the runtime can still hold the Unit. The caller holds the lock.
func (w *writer) supervises(m controlMode) bool {
	s := w.device.State()
	lost := s.Lost() && s.Failing
	if !m.fresh || !m.isActiveRuntime(w.options.PodUID) || lost || w.device.Exchanged() != nil {
		return false
	}
	if w.outOfService() {
		return true
	}
	if w.stops.hasFailed(w.device.Module().Name, len(w.outputs) > 0) {
		return false
	}
	for o, c := range w.compareAll(m) {
		exempt := o.writeOnce() && o.response == accepted
		if !c.safe && !exempt {
			return false
		}
	}
	return true
}

// feedWatchdogs writes the watchdog that is due first. It returns the time until its next call.
func (w *writer) feedWatchdogs(ctx context.Context, d *values.Device, m controlMode) time.Duration {
	w.mu.Lock()
	if len(w.watchdogs) == 0 {
		w.mu.Unlock()
		return idleWait
	}
	dog := slices.MinFunc(w.watchdogs, func(a, b *watchdog) int { return a.due.Compare(b.due) })
	next := *dog
	supervises := w.supervises(m)
	w.mu.Unlock()

	started := w.options.Clock.Now()
	switch {
	case !supervises:
		return tick
	case next.due.After(started):
		return next.due.Sub(started)
	}
	result := writeResult{notSent, d.VerifyRecent(ctx)}
	if result.err == nil {
		value := nextValue(next.tag.Channel.DataType, next.count)
		result = w.write(ctx, target{device: d, path: d.Driver, epoch: m.epoch}, kindWatchdog, next.tag, value)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	dog.record(started, result)
	return 0
}
