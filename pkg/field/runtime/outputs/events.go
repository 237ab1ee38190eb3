package outputs

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// defaultKeyValues is the number of key values of a Unit that names none.
const defaultKeyValues = 4

// recordStep records a step that has ended. For a write, event has the time at which it was sent.
func (o *Outputs) recordStep(ctx context.Context, event runtimeapi.Event, step *v1alpha1.Step, uncertain bool, failure error) {
	event.Message = o.mode().config.DescribeStep(step)
	if step.Write != nil {
		event.Subject = step.Write.Tag
		event.Changes = []v1alpha1.RecordChange{{Field: step.Write.Tag, To: step.Write.Value}}
	} else {
		event.Until = o.now()
	}
	if step.Until != nil {
		event.Subject = step.Until.Tag
	}
	switch interrupted := ctx.Err() != nil; {
	case uncertain:
		event.Outcome = "Uncertain"
	case interrupted && (failure != nil || step.Wait != nil):
		event.Outcome = "Interrupted"
	case failure != nil:
		event.Outcome = "Failed"
		event.Message += ": " + failure.Error()
	default:
		event.Outcome = "Done"
	}
	o.options.Events.Add(event)
}

// recordResult records why a run leaves its course, and its key values. The caller holds the lock.
func (o *Outputs) recordResult(before *mode) {
	m := &o.current
	if m.goal == before.goal || !m.goal.EndsWithHoldValues() || before.desired == nil {
		return
	}
	finished := []v1alpha1.SequenceName{v1alpha1.SequenceStop, v1alpha1.SequenceAbort, v1alpha1.SequenceReset}
	// A runtime that was out of contact can learn of the end when the run is already finished.
	run := cmp.Or(m.desired.OpenRun(), before.desired.OpenRun())
	if run == "" || slices.Contains(finished, before.goal) || before.desired.State == isa88.Complete {
		return
	}
	event := runtimeapi.Event{
		Type: v1alpha1.RecordRun, Action: v1alpha1.ActionResult, Outcome: string(isa88.HoldOf(m.observedState())), Message: m.whyEnding(),
		RunID: run,
	}
	for _, tag := range o.options.Store.List(m.keyTags) {
		change := v1alpha1.RecordChange{Field: tag.Key().Path(), To: "no value"}
		if tag.Value != nil {
			change.To = cmp.Or(tag.Text, strings.TrimSpace(*tag.Value+" "+tag.Unit))
		}
		if !tag.Status.Good() {
			change.To += " (" + tag.Status.String() + ")"
		}
		event.Changes = append(event.Changes, change)
	}
	o.options.Events.Add(event)
}

// whyEnding returns the reason for a goal that ends with hold values.
func (m *mode) whyEnding() string {
	switch {
	case m.goal == v1alpha1.SequenceComplete && m.latch != nil:
		return "completeWhen: " + m.latch.Completion
	case m.goal != v1alpha1.SequenceHold:
		return strings.ToUpper(string(m.goal)) + " command"
	case !m.latch.Holds():
		return m.desired.Cause.Message
	}
	var causes []string
	for _, cause := range m.latch.Causes {
		causes = append(causes, cause.Message)
	}
	return strings.Join(causes, "; ")
}

// keyTagsOf returns the tags of completeWhen and of the key values. By default, these are the first with an alarm or a range, or a unit.
func keyTagsOf(c *config.Config) []*config.Tag {
	var tags []*config.Tag
	add := func(t *config.Tag) {
		if t != nil && t.Readable() && !slices.Contains(tags, t) {
			tags = append(tags, t)
		}
	}
	for _, key := range c.KeyValues {
		add(c.Tag(key))
	}
	for _, fits := range []func(*config.Tag) bool{
		func(t *config.Tag) bool { return t.Alarm != nil || len(t.Limits) > 0 },
		func(t *config.Tag) bool { return t.Unit != "" },
		func(*config.Tag) bool { return true },
	} {
		for _, t := range c.Tags {
			if len(c.KeyValues) == 0 && len(tags) < defaultKeyValues && fits(t) {
				add(t)
			}
		}
	}
	if condition := c.Logic.CompleteWhen; condition != nil {
		add(c.Tag(runtimeapi.ParseTagKey(condition.Tag)))
	}
	return tags
}

// recordHoldValue records a hold value that a device has accepted.
func (o *Outputs) recordHoldValue(r *request) {
	o.options.Events.Add(runtimeapi.Event{
		Type: v1alpha1.RecordStop, Action: v1alpha1.ActionHoldValues, At: r.sentAt,
		Changes: []v1alpha1.RecordChange{{Field: r.tag.Path(), To: r.value}},
	})
}
