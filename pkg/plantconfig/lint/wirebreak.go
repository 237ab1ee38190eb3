package lint

import (
	"fmt"
	"math"
	"slices"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// A broken wire gives the raw value 0. With a live zero, as in a 4 to 20 mA loop, a working sensor never has that value. This file finds
// the conditions that would take it for a normal reading.

// brokenWire is what a tag reads from the raw value 0.
type brokenWire struct {
	tag plantconfig.Resolved
	// input is the same for all tags of one sensor.
	input    string
	reading  float64
	bad      bool
	declared driver.Range
	// owner is what declares the settings of the tag.
	owner string
}

// brokenWires has an entry for each tag, by its path.
type brokenWires map[string]brokenWire

// WireBreaks returns an error for each condition with a sensor whose wire break trips no interlock, or confirms a stop. An edit of only the
// tag always solves it.
func WireBreaks(config plantconfig.Config, channelsOf func(string) plantconfig.Channels) (errs field.ErrorList) {
	logic := config.Logic
	references := plantconfig.Logic{Interlocks: logic.Interlocks, CompleteWhen: logic.CompleteWhen, SafeWhen: logic.SafeWhen}.References()
	tags := config.FindTags(references, channelsOf)
	wires := brokenWires{}
	for _, r := range references {
		tag := tags[r.Tag]
		if tag == nil {
			return nil // The missing tag may be the one that notices the break.
		}
		// A missing IOModule or profile may have the validRange.
		channels := channelsOf(tag.IOModule)
		if resolved, problem := channels.Resolve(tag); problem == nil && channels.Known() {
			wires[tag.Path()] = brokenWireOf(config, tag, resolved)
		}
	}
	check := func(path *field.Path, condition *v1alpha1.TagCondition, effect string, unnoticed func(input string) bool) {
		for _, comparison := range condition.Comparisons() {
			if w, known := wires[comparison.Tag]; known && w.passesAsGood() && unnoticed(w.input) {
				errs = append(errs, field.Invalid(path, comparison.Tag, fmt.Sprintf(
					`reads %.15g as Good on a wire break, which %s: give %s "validRange: {%s}", or "validRange: {}" if no wire can break`,
					w.reading, effect, w.owner, w.advisedBounds())))
				return
			}
		}
	}
	tripsNone := func(input string) bool {
		return !slices.ContainsFunc(logic.Interlocks, func(interlock v1alpha1.Interlock) bool {
			bad, met := wires.evaluate(interlock.Comparisons(), input)
			return bad || met
		})
	}
	spec := field.NewPath("spec")
	for i := range logic.Interlocks {
		check(spec.Child("interlocks").Index(i), &logic.Interlocks[i].TagCondition, "trips no interlock", tripsNone)
	}
	if end := logic.CompleteWhen; end != nil {
		check(spec.Child("completeWhen"), &end.TagCondition, "ends a run early or never", func(input string) bool {
			bad, _ := wires.evaluate(end.Comparisons(), input)
			counts := end.Counter != "" && wires[end.Tag].input == input // A counter outside its range has bad quality.
			return !bad && !counts && tripsNone(input)
		})
	}
	for i := range logic.SafeWhen {
		check(spec.Child("safeWhen").Index(i), &logic.SafeWhen[i], "confirms a stop", func(input string) bool {
			bad, met := wires.evaluate(safeComparisons(logic), input)
			return !bad && met
		})
	}
	return errs
}

func brokenWireOf(config plantconfig.Config, tag *plantconfig.Tag, r plantconfig.Resolved) brokenWire {
	w := brokenWire{tag: r, input: tag.IOModule + "/" + r.Address, declared: declaredValues(&r), owner: "the tag"}
	w.reading, _ = plantconfig.ScalingOf(r.Scaling).ScaleInt(0, 0)
	valid := r.ValidReadings()
	w.bad = w.reading < valid.Low || w.reading > valid.High || driver.IsNoValue(0.0, r.NoValue)
	if !slices.ContainsFunc(config.Tags, func(declared plantconfig.Tag) bool { return declared.TagKey == tag.TagKey }) {
		w.owner = "its channel" // The tag comes from tagsFrom.
	}
	return w
}

// passesAsGood reports whether the tag is an input with a live zero that stays Good, and the user has not chosen that.
func (w brokenWire) passesAsGood() bool {
	liveZero := w.reading != 0 && (w.reading < w.declared.Low || w.reading > w.declared.High)
	optedOut := w.tag.ValidRange != nil && !w.tag.HasValidRange()
	return liveZero && !w.tag.Access.Writable() && !w.bad && !optedOut
}

// evaluate applies a wire break to the comparisons that read an input. met reports whether there are some, and all of them are true.
func (wires brokenWires) evaluate(comparisons []v1alpha1.TagComparison, input string) (bad, met bool) {
	own := slices.DeleteFunc(comparisons, func(c v1alpha1.TagComparison) bool { return wires[c.Tag].input != input })
	bad = slices.ContainsFunc(own, func(c v1alpha1.TagComparison) bool { return wires[c.Tag].bad })
	return bad, len(own) > 0 && !slices.ContainsFunc(own, func(c v1alpha1.TagComparison) bool { return !wires[c.Tag].meets(c) })
}

func (w brokenWire) meets(c v1alpha1.TagComparison) bool {
	switch {
	case len(c.In) > 0:
		return lists(c, v1alpha1.FormatNumber(w.reading))
	case c.Above != nil:
		return w.reading > *c.Above
	case c.Below != nil:
		return w.reading < *c.Below
	default:
		// A parameter or a limit tag is within the range, so the side of the reading decides.
		return c.IsAbove() == (w.reading > w.declared.High)
	}
}

// advisedBounds returns the content of a validRange that excludes the reading. It keeps a bound on the other side.
func (w brokenWire) advisedBounds() string {
	// NAMUR NE 43 defines a failure as 2.5% of the span below the range. The bound must also come before a reading that is closer.
	const ofSpan = 0.024
	distance := max(w.declared.Low-w.reading, w.reading-w.declared.High)
	margin := min(ofSpan*math.Abs(w.declared.High-w.declared.Low), distance/2)
	valid := w.tag.ValidReadings()
	text, other, otherBound := fmt.Sprintf("low: %.10g", w.declared.Low-margin), "high", valid.High
	if w.reading > w.declared.High {
		text, other, otherBound = fmt.Sprintf("high: %.10g", w.declared.High+margin), "low", valid.Low
	}
	if driver.Finite(otherBound) {
		text += ", " + other + ": " + v1alpha1.FormatNumber(otherBound)
	}
	return text
}
