package conditions

import (
	"cmp"
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// An implausible reading is far outside the range of its tag. It comes from a failed sensor or from a real excursion, and the runtime
// cannot know which. So such a reading may stop equipment, but it never shows that all is well:
//
//	condition      the reading makes it true          the reading makes it false
//	interlock      trips as usual                     bad quality
//	completeWhen   holds the Unit                     bad quality
//	safeWhen       bad quality                        contradicts the stop as usual
//	until          two in a row fail the step         two in a row fail the step
//
// If the reading trips an interlock, that interlock explains it. The operator then has one cause to clear, such as an overfilled tank, and
// the other interlocks and completeWhen take the reading as it is. The hold may end a comparison such as "and the inlet is open". The
// interlock then stays true until the reading is plausible again.

// implausibleProblem has no live value, because the server stores each change of a message.
const implausibleProblem = "it is far outside its range"

// purpose is what a true condition does.
type purpose int

const (
	// proves is the purpose of safeWhen and of a step.
	proves purpose = iota
	protects
	completes
)

// doubts reports whether the watch takes the value of an input as bad quality, because it is implausible.
func (w *watch) doubts(in input) bool {
	switch {
	case !in.implausible || in.explained:
		return false
	case w.purpose == protects:
		return !w.matchesAll() && !w.staysTrueBy(in)
	case w.purpose == proves:
		return w.matches()
	default:
		return true
	}
}

// staysTrueBy reports whether the implausible value of an input keeps the watch true, whatever its other tags are.
func (w *watch) staysTrueBy(in input) bool {
	fails := func(c v1alpha1.TagComparison) bool {
		isTrue, _ := Compare(c, in.value, w.limit(c))
		return runtimeapi.ParseTagKey(c.Tag) == in.key && !isTrue
	}
	return w.mayExplain && in.implausible && !slices.ContainsFunc(w.comparisons, fails)
}

// canEvaluate reports whether the values of all inputs give a result.
func (w *watch) canEvaluate() bool {
	if slices.ContainsFunc(w.inputs, func(in input) bool { return in.unusable || !in.value.Exists() }) {
		return false
	}
	// The delay of completeWhen runs on a doubted value, so that the equipment does not stop later than it would with a good one.
	delayRuns := w.purpose == completes && w.matches()
	return delayRuns || !slices.ContainsFunc(w.inputs, w.doubts)
}

// implausibleInput returns the first input with an implausible value that no interlock explains, or nil.
func (w *watch) implausibleInput() *input {
	if n := slices.IndexFunc(w.inputs, func(in input) bool { return in.implausible && !in.explained }); n >= 0 {
		return &w.inputs[n]
	}
	return nil
}

// makesTrue reports whether the implausible value of a tag makes an interlock true that is not bypassed, and for which counts is true.
func (m *Monitor) makesTrue(key runtimeapi.TagKey, counts func(*interlock) bool) bool {
	return slices.ContainsFunc(m.interlocks, func(i *interlock) bool {
		in := i.input(key)
		isTrue := in != nil && in.implausible && i.isTrue() && !i.unusable()
		return isTrue && !m.bypassed(i, m.clock.Now()) && counts(i)
	})
}

// permitsManualRun reports whether a manual run can begin on an implausible value that makes the interlock true. The value may come from a
// broken wire, so the interlock must limit that run to the tags that it allows.
func (i *interlock) permitsManualRun() bool { return i.hasAllows && !i.ignoredInManual }

// explains reports whether a true interlock holds the Unit, or is what a manual run is to clear. At rest, it needs no trip: the hold
// disarms an interlock with "armed: Running", and a manual run may begin before a delay ends.
func (m *Monitor) explains(i *interlock) bool {
	waits := (i.whileRunning || i.hasAllows) && !isa88.Holdable(m.run.State)
	return i.trippedByValue() || i.tolerated || waits
}

// explainImplausible lets the interlocks and completeWhen use the implausible values that an interlock explains.
func (m *Monitor) explainImplausible() {
	for _, i := range m.holdConditions() {
		if !slices.ContainsFunc(i.inputs, func(in input) bool { return in.implausible }) {
			continue
		}
		hadResult := i.canEvaluate()
		for n := range i.inputs {
			in := &i.inputs[n]
			// An interlock must not explain a value to itself. It would clear while another tag of its condition is false.
			in.explained = in.implausible && m.makesTrue(in.key, func(other *interlock) bool { return other != i && m.explains(other) })
		}
		if !hadResult && i.canEvaluate() {
			i.evaluate()
		}
	}
}

// holdIfImplausiblyComplete holds the Unit if an implausible value has made completeWhen true. If the condition was already true, and its
// delay is running, the value is bad quality until the delay ends.
func (m *Monitor) holdIfImplausiblyComplete(wasTrue bool) {
	c := m.completion
	in := c.implausibleInput()
	if in == nil || !c.canEvaluate() || !m.mayComplete() {
		return
	}
	switch {
	case m.run.Manual != nil && c.met():
		// A manual run never completes. It is held at this point with any value.
		m.completed = cmp.Or(m.completed, m.describe(&c.watch))
	case c.armed(m.run) && (c.met() || !wasTrue):
		now := m.clock.Now()
		message := describeProblem(in.key, m.withReading(in.key, implausibleProblem))
		c.setTripped(now, onset{since: in.readAt, earliest: c.falseAt, latest: now}, message, in.key.Path())
	}
}

// lacksPlausibleValue reports whether a tag has an implausible value that would refuse a start as bad quality.
func (m *Monitor) lacksPlausibleValue(key runtimeapi.TagKey) bool {
	applies := func(i *interlock) bool { return i.armed(m.run) || i.permitsManualRun() }
	return m.store.Current(key).Implausible != "" && !m.makesTrue(key, applies)
}

// unexplainedAtStart returns why an implausible value of a watch refuses a start, or "". A value that makes an interlock true is left to
// that interlock, if it refuses the start or permits the manual run.
func (m *Monitor) unexplainedAtStart(w *watch, start Start) string {
	decides := func(i *interlock) bool {
		refuses := !i.whileRunning && i.matchesAll()
		permits := start.Manual && i.permitsManualRun()
		return !start.Bypassed(i.name) && (refuses || permits)
	}
	for _, in := range w.inputs {
		if in.implausible && !m.makesTrue(in.key, decides) {
			return describeProblem(in.key, m.withReading(in.key, implausibleProblem))
		}
	}
	return ""
}

// implausibleInStep reports whether the implausible value of a tag counts against a step. A step that waits for the end of an excursion,
// such as an overpressure that has held the Unit, keeps waiting.
func (m *Monitor) implausibleInStep(w *watch, key runtimeapi.TagKey) bool {
	excursion := func(i *interlock) bool { return !isa88.Holdable(m.run.State) || m.explains(i) }
	return w.input(key).implausible && (w.matches() || !m.makesTrue(key, excursion))
}
