package device

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

const (
	// certainty is in bits. A changing value can look the same in many readings by chance. Enough readings are required that the risk of
	// taking a running program for a stopped one is 1 in 2^30.
	certainty = 30
	// maxValues limits how many distinct values are remembered for requiredReadings. A higher limit would hardly lower its result.
	maxValues = 16
	// longPauseDivisor defines a long pause: two successful readings that are more than 1/8 of the heartbeat's timeout apart.
	longPauseDivisor = 8
)

// Program is what a heartbeat shows about the program of a device. Without a heartbeat, it is the zero value.
type Program struct {
	// Stopped is the message that explains why the program counts as stopped, or empty. The device is then called halted. Only a change of
	// the heartbeat's value clears Stopped.
	Stopped string
	// StoodStill is true if the device was halted because its heartbeat kept the same value, and false if it only could not be read.
	StoodStill bool
	// Unproven is true until the heartbeat has changed once.
	Unproven bool
}

// AwaitedHeartbeat describes an unproven Program.
const AwaitedHeartbeat = "its heartbeat has not changed yet"

// Apply adds the state of the program to a check result. If the device itself reports that it is halted, the result stays as it is.
func (p Program) Apply(result driver.CheckResult) driver.CheckResult {
	switch {
	case result.Halted():
	case p.Stopped != "":
		result.Mode = driver.ModeStop
		result.Health = driver.HealthFunctionCheck
		result.Reason = driver.ReasonProgramStopped
		result.Message = p.Stopped
	case p.Unproven:
		result.Reason = driver.ReasonNotMeasured
		result.Message = "the device responds, but " + AwaitedHeartbeat
	}
	return result
}

// heartbeatSource is where a heartbeat is. Values from different sources cannot be compared.
type heartbeatSource struct {
	channel driver.Channel
	layout  protocol.Layout
}

// heartbeat detects a PLC whose program has stopped, although the PLC still responds to requests with frozen values. The program changes
// one value all the time, such as a counter or a toggling bit (spec.heartbeat). This type decides from readings of that value whether the
// program runs, and when the next reading is due. The states are:
//
//	unproven   no change has been seen yet
//	running    the value has changed recently; every change leads back to this state
//	uncertain  the value has been frozen for half of the timeout, so the readings become frequent
//	overdue    the value has been frozen for the whole timeout, but chance or long pauses could still explain that
//	halted     the program counts as stopped; also if the value cannot be read for the device's fault time
//
// Chance: a bit that toggles as fast as it is read looks constant. So the readings are irregular, and requiredReadings of them must agree:
//
//	readings   |     |    |      |  | || | |||| ||
//	           ^ last change     ^ timeout/2      ^ halted: the timeout has passed, and enough readings agree
//
// Long pauses: between two readings that are far apart, the value can change and change back. So after a long pause of 2 s, the value must
// be observed for 2 s more. On a slow line, every pause is long, and the observation would never end. So it also ends once the
// number of long pauses reaches requiredReadings.
//
// A caller can also ask for a proof of life, which is a change of the value after the time of the request.
type heartbeat struct {
	source    heartbeatSource
	timeout   time.Duration
	tolerance Tolerance
	// invalid is set if spec.heartbeat names no valid channel. Each reading then fails with this error.
	invalid error

	Program
	// aliveAt is the latest time at which the program is known to have run: the start of the reading before the last change.
	aliveAt time.Time
	// proofRequestedAt is when a proof of life was last requested. The proof is complete once aliveAt has reached it.
	proofRequestedAt time.Time

	// value is the result of the last successful reading.
	value string
	// readAt is the start of that reading, or zero before the first successful reading.
	readAt time.Time
	// values has the distinct values seen so far. Their number tells a bit from a counter.
	values []string
	// changedAt is the end of the first reading with the current value.
	changedAt time.Time
	// observeUntil is the time until which the value must be observed to make up for long pauses. A long pause of 2 s sets it to 2 s after
	// the long pause.
	observeUntil time.Time
	// repetitions counts the readings that have repeated the value since changedAt. longPauses counts those among them that followed a long
	// pause.
	repetitions, longPauses int
	// unreadable measures for how long the readings have failed.
	unreadable Gap

	// started and ended are the times of the last attempt to read, whether it succeeded or not.
	started, ended time.Time
	// jitter is a random number from 0 to 1, which varies the pause before the next reading.
	jitter float64
}

// heartbeatOf returns the heartbeat of an IOModule before its first reading, or nil.
func heartbeatOf(spec *v1alpha1.IOModuleSpec) *heartbeat {
	declared := spec.Heartbeat
	if declared == nil {
		return nil
	}
	h := &heartbeat{timeout: declared.Timeout.Duration, tolerance: toleranceOf(spec), Program: Program{Unproven: true}}
	tag := plantconfig.Tag{Address: declared.Address, Channel: declared.Channel, DataType: declared.DataType}
	resolved, problem := plantconfig.ChannelsOf(spec).ForHeartbeat().Resolve(&tag)
	if problem != nil {
		h.invalid = problem
	}
	h.source = heartbeatSource{protocol.DriverChannel(&resolved.Channel), protocol.SettingsOf(spec).Layout}
	h.source.channel.Name = "heartbeat"
	return h
}

// inherit takes over the state from before an edit of the IOModule. A halted device stays halted, even if the edit names another source,
// because only a changing value shows that the program runs again.
func (h *heartbeat) inherit(previous heartbeat) {
	// The earlier readings stay valid only if they are from the same source. Then keep all of them, with the new settings.
	if previous.source == h.source {
		previous.timeout = h.timeout
		previous.tolerance = h.tolerance
		previous.invalid = h.invalid
		previous.values = slices.Clone(previous.values)
		*h = previous
	}
	// What is known about the program stays valid for any source.
	h.Stopped = previous.Stopped
	h.StoodStill = previous.StoodStill
	h.aliveAt = previous.aliveAt
}

// heartbeatValue returns the value in the result of a read. It is a string, because NaN would differ from itself.
func heartbeatValue(samples []driver.Sample, err error) (string, error) {
	switch {
	case err != nil:
		return "", err
	case len(samples) != 1:
		return "", errors.New("the driver returned no value")
	case samples[0].Err != nil:
		return "", samples[0].Err
	case samples[0].Value == nil || !samples[0].Status.Good():
		return "", fmt.Errorf("its status is %s", samples[0].Status)
	}
	return fmt.Sprint(samples[0].Value), nil
}

// record records an attempt to read the heartbeat. NotMeasured, as on a busy line, is neither a success nor a failure.
func (h *heartbeat) record(value string, err error, started, ended time.Time) {
	h.started = started
	h.ended = ended
	switch {
	case err == nil:
		h.unreadable = Gap{}
		h.recordValue(value)
	case driver.ReasonOf(err) != driver.ReasonNotMeasured:
		h.recordFailure(err)
	}
}

func (h *heartbeat) recordFailure(err error) {
	h.unreadable.Record(Failure{Started: h.started, Ended: h.ended, Err: err}, h.tolerance)
	if h.unreadable.Exceeded {
		h.Stopped = "the program counts as stopped, because spec.heartbeat cannot be read: " + driver.CauseOf(err)
	}
}

func (h *heartbeat) recordValue(value string) {
	switch {
	case h.readAt.IsZero(): // This is the first reading.
		h.beginObserving(value)
	case value != h.value:
		h.recordAlive()
		h.beginObserving(value)
	default:
		h.recordRepetition()
	}
	h.value = value
	h.readAt = h.started
	h.haltIfStill()
}

// recordAlive records that the value has changed. So the program runs: it is neither stopped nor unproven.
func (h *heartbeat) recordAlive() {
	h.Program = Program{}
	// The change happened between the previous reading and this reading, so the program ran after the earlier of their starts. That
	// is usually readAt. But a runtime can read both directly and through the probe, and such readings may overlap.
	ranAfter := times.Earlier(h.readAt, h.started)
	h.aliveAt = times.Later(h.aliveAt, ranAfter)
}

// beginObserving begins to measure for how long a new value stays unchanged.
func (h *heartbeat) beginObserving(value string) {
	if len(h.values) < maxValues && !slices.Contains(h.values, value) {
		h.values = append(h.values, value)
	}
	h.changedAt = h.ended
	h.observeUntil = h.ended
	h.repetitions = 0
	h.longPauses = 0
}

// recordRepetition counts a reading that has the same value as the previous reading.
func (h *heartbeat) recordRepetition() {
	h.repetitions++
	if pause := h.ended.Sub(h.readAt); pause > h.timeout/longPauseDivisor {
		// The value may have changed and changed back during this long pause, so extend the observation.
		h.observeUntil = times.Later(h.observeUntil, h.ended.Add(min(pause, h.timeout)))
		h.longPauses++
	}
}

// haltIfStill halts the device if the value has not changed for the whole timeout, and neither chance nor long pauses can explain that.
func (h *heartbeat) haltIfStill() {
	agreed := h.repetitions >= h.requiredReadings()
	pausesMadeUpFor := !h.started.Before(h.observeUntil) || h.longPauses >= h.requiredReadings()
	certain := agreed && pausesMadeUpFor
	if certain && h.started.Sub(h.changedAt) >= h.timeout {
		h.Stopped = fmt.Sprintf("the program is stopped (its heartbeat has been frozen for %s)", h.timeout)
		h.StoodStill = true
	}
}

// requiredReadings returns how many readings must agree: 30 for a bit, and 8 for a counter.
// A value with n possible states repeats by chance with probability 1/n, so each reading adds log2(n) bits of certainty.
func (h *heartbeat) requiredReadings() int {
	return int(math.Ceil(certainty / math.Log2(float64(max(2, len(h.values))))))
}
