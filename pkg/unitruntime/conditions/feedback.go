package conditions

import (
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// FeedbackPeriod is the time between two reads of a tag of safeWhen while the Unit holds, if its line has time for that.
const FeedbackPeriod = time.Second

// Feedback is the state of one condition of safeWhen. Such a condition proves by a sensor that the equipment has really stopped.
type Feedback struct {
	Tag runtimeapi.TagKey
	// Device is nil if the tag has none.
	Device *values.Device
	// Met is true if a recent good value shows the condition. It was requested at ReadAt.
	Met    bool
	ReadAt time.Time
	// False is true if that value contradicts the condition. BadQuality is true without a usable value. If neither is, and the condition is
	// not met, the first reading or the end of the delay is still to come.
	False, BadQuality bool
	// Message explains why the condition is not met. It does not contain the value.
	Message string
	// PastMessage is the Message of a false condition in the past tense, for a record that outlasts the reading.
	PastMessage string
}

// Feedback returns the state of each condition of safeWhen.
func (m *Monitor) Feedback() []Feedback {
	m.mu.Lock()
	defer m.mu.Unlock()
	var all []Feedback
	for _, w := range m.safeWhen {
		key := w.inputs[0].key
		_, d := m.source(key)
		f := Feedback{Tag: key, Device: d, ReadAt: w.readAt}
		switch problem := m.feedbackProblem(w, d); {
		case problem != "":
			f.BadQuality = true
			f.Message = describeProblem(key, problem)
		case w.met():
			f.Met = true
		default:
			f.False = w.isFalse()
			f.Message = fmt.Sprintf("%s is not %s", w.condition.Tag, w.condition.Comparison())
			f.PastMessage = fmt.Sprintf("%s was not %s", w.condition.Tag, w.condition.Comparison())
		}
		all = append(all, f)
	}
	return all
}

// feedbackProblem returns why a condition of safeWhen has no usable value, or "". The quality of its tag is not enough to decide that:
// during a hold, the tag is also read on the fallback path to its device, and more often than its period.
func (m *Monitor) feedbackProblem(w *watch, d *values.Device) string {
	switch {
	case d == nil:
		return "its IOModule cannot be used"
	case d.Replaced() != nil:
		return driver.CauseOf(d.Replaced())
	}
	uncertain := w.unusable() || m.store.Current(w.inputs[0].key).UncertainReason != ""
	// A failure of the usual path does not end a condition that is met, because the fallback path may still read the tag.
	lostBeforeProof := !w.met() && d.State().Failing
	if uncertain || lostBeforeProof {
		_, problem := m.problem(w)
		return problem
	}
	// A value expires after two periods and the time of one read. A slow line extends the period, but only while the device responds.
	period := FeedbackPeriod
	if !d.State().Failing {
		period = max(period, d.Pace().Period)
	}
	age := m.clock.Since(times.Later(w.readAt, w.began))
	maxAge := 2*period + d.HoldCallTime(len(m.safeWhen))
	if age > maxAge {
		return "it cannot be read"
	}
	return ""
}
