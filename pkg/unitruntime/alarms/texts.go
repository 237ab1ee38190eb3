package alarms

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/conditions"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// take returns the tag's active occurrences and those that have ended since the last call, with their texts for operators.
// An occurrence that only the previous runtime has measured has no summary.
func (t *tagAlarms) take(current values.Current) (all []runtimeapi.Alarm) {
	for _, o := range t.bad.take() {
		a := t.alarmFor(o, v1alpha1.ReasonBadMeasurement, "" /* limit */)
		a.Instruction = "Check the real value locally, then the sensor and its wiring. Until it works, watch the equipment."
		if o.problem != "" {
			a.Summary = t.generatedSummary(current, "has no valid value")
			a.Details = t.details("has no valid value: " + o.problem)
		}
		all = append(all, a)
	}
	for _, l := range t.limits {
		for _, o := range l.take() {
			all = append(all, t.alarmOfLimit(l.limit, o, current))
		}
	}
	return all
}

func (t *tagAlarms) alarmFor(o occurrence, reason string, limit v1alpha1.AlarmLimit) runtimeapi.Alarm {
	return runtimeapi.Alarm{
		TagKey: t.tag.TagKey, Reason: reason, Limit: limit, Since: o.since, Until: o.until, Cause: o.cause,
		Priority: string(cmp.Or(t.tag.Alarm.Priority, v1alpha1.AlarmLow)), Instruction: t.tag.Alarm.Instruction,
	}
}

// alarmOfLimit returns the alarm for a value that is beyond a threshold, or is an abnormal state.
func (t *tagAlarms) alarmOfLimit(l limit, o occurrence, current values.Current) runtimeapi.Alarm {
	reason := v1alpha1.ReasonAbnormalState
	if l.isThreshold() {
		reason = v1alpha1.ReasonOutsideLimits
	}
	a := t.alarmFor(o, reason, l.name)
	// There is no value if only the previous runtime has measured the occurrence. Set no texts then, so that its texts are kept.
	if o.value.Exists() {
		predicates := t.predicatesFor(l, o.value, current.Unit)
		a.Summary = cmp.Or(t.configuredSummary(l, o.value), t.generatedSummary(current, predicates...))
		// Keep all digits of a value that is very near its limit. The details would otherwise be "was 90, above 90".
		if rounded := o.first.Rounded(); l.positionOf(rounded, inside) == outside {
			o.first = rounded
		}
		a.Value = conditions.Display(t.tag, o.first, current.Unit)
		a.Details = t.details(predicates[0])
		if l.isThreshold() {
			a.Details = t.details("was " + a.Value + ", " + strings.TrimPrefix(predicates[0], "is "))
		}
	}
	// The settings of a single limit override those of the tag.
	for _, perLimit := range t.tag.Alarm.PerLimit {
		if perLimit.Limit == l.name {
			a.Priority = cmp.Or(string(perLimit.Priority), a.Priority)
			a.Instruction = cmp.Or(perLimit.Instruction, a.Instruction)
		}
	}
	return a
}

// predicatesFor returns the part of the sentence after the tag's name. The best wording comes first, then a fallback if it is too long.
func (t *tagAlarms) predicatesFor(l limit, value reading.Value, unit string) []string {
	if l.isThreshold() {
		amount := strings.TrimSpace(reading.FormatReal(l.value, 64) + " " + unit)
		if l.isUpper() {
			return []string{"is above " + amount, "is too high"}
		}
		return []string{"is below " + amount, "is too low"}
	}
	if text := t.tag.TextFor(value.Text()); text != "" {
		return []string{"is " + text, "is " + value.Text()}
	}
	return []string{"is " + value.Text()}
}

// configuredSummary returns the summary that the user has written for the limit, or else for the tag. If there is neither, a set bit uses
// its description, which states what is true then, such as "Motor overheated". Otherwise the result is "".
func (t *tagAlarms) configuredSummary(l limit, value reading.Value) string {
	var ofLimit, ofSetBit string
	for _, perLimit := range t.tag.Alarm.PerLimit {
		if perLimit.Limit == l.name && perLimit.Summary != "" {
			ofLimit = perLimit.Summary
		}
	}
	isSetBit := !l.isThreshold() && value.Text() == "true"
	if isSetBit && utf8.RuneCountInString(t.tag.Description) <= v1alpha1.MaxSummary {
		ofSetBit = t.tag.Description
	}
	return strings.TrimSuffix(cmp.Or(ofLimit, t.tag.Alarm.Summary, ofSetBit), ".")
}

// generatedSummary returns a short text such as "Tank level – above 90 %", or else "tank/level is above 90 %". It uses the first of the
// predicates that fits.
//
// A tag's description can be any text, so no verb follows it. The description of a bit is never combined with a predicate, because the two
// could contradict each other, as in "Motor overheated – false".
func (t *tagAlarms) generatedSummary(current values.Current, predicates ...string) string {
	_, hasBoolValue := current.Raw.(bool)
	alarmsOnBool := slices.Contains(t.tag.Alarm.In, "true") || slices.Contains(t.tag.Alarm.In, "false")
	isBit := hasBoolValue || alarmsOnBool
	if t.tag.Description != "" && !isBit {
		for _, predicate := range predicates {
			_, withoutVerb, _ := strings.Cut(predicate, " ")
			text := strings.TrimSuffix(t.tag.Description, ".") + " – " + withoutVerb
			if utf8.RuneCountInString(text) <= v1alpha1.MaxSummary {
				return text
			}
		}
	}
	return sentence([]string{t.tag.Path(), t.tag.Name}, predicates...)
}

func (t *tagAlarms) details(predicate string) string {
	return strings.TrimSpace(t.tag.Path() + " " + predicate + ". " + t.tag.Description)
}

// sentence returns the first combination that fits into a summary. If none does, it cuts the last one.
func sentence(subjects []string, predicates ...string) string {
	var text []rune
	for _, subject := range subjects {
		for _, predicate := range predicates {
			if text = []rune(subject + " " + predicate); len(text) <= v1alpha1.MaxSummary {
				return string(text)
			}
		}
	}
	// Cut the beginning, because the end names the problem.
	return "…" + string(text[len(text)-v1alpha1.MaxSummary+1:])
}
