package outputs

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/util/digits"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// At the end of each run, the runtime records a result for the journal: the outcome, the counted amount, and the final values of the
// Unit's most important tags (key values). Liquid still flows while a valve closes, so the result waits until the equipment is at rest. It
// waits at most for safeWithin.

const (
	// defaultKeyValues is the number of key values of a Unit that names none.
	defaultKeyValues = 4
	// restPeriod is the time between two checks whether a run has come to rest.
	restPeriod = 500 * time.Millisecond
	// maxResultAge is how long after the end of a run a runtime still reports its result. The journal stores only the first report.
	maxResultAge = time.Hour
)

// recordResults records the result of each run when its equipment is at rest, or after safeWithin, until ctx ends.
func (o *Outputs) recordResults(ctx context.Context) {
	modeChanged, cancel := o.modes.Subscribe()
	defer cancel()
	for ctx.Err() == nil {
		var result runResult
		o.locked(func() { result = o.result })
		wait := idleWait
		if result.pending() {
			o.recordResultAtRest(ctx, result)
			wait = restPeriod
		}
		wakeup.Wait(ctx, o.options.Clock, wait, modeChanged)
	}
}

// recordResultAtRest reads the key values and records the result if the equipment is safe and the counted amount no longer rises. After
// safeWithin, it records the result in any case.
func (o *Outputs) recordResultAtRest(ctx context.Context, result runResult) {
	m := o.mode()
	began := o.now()
	overdue := began.Sub(result.stoppedAt) >= m.config.Logic.TimeToStop()
	var safe bool
	o.locked(func() { safe = result.outcomeFinal && o.assessSafeState().AtGoal() })
	if !safe && !overdue {
		return
	}
	var keys []runtimeapi.TagKey
	for _, t := range m.keyTags {
		// Skip unresponsive devices, because a request would delay the safe values of other devices on the same line.
		if d := m.devices[t.IOModule]; d != nil && !d.State().Failing {
			keys = append(keys, t.TagKey)
		}
	}
	m.readAll(ctx, keys)
	o.confirmCounter(ctx, m, keys, began)
	if !overdue && !o.options.Conditions.AmountIsSteady(began) {
		return
	}
	o.locked(func() {
		// The reads ran without the lock. Record nothing if a command or a new run has changed the result meanwhile.
		if o.result == result && ctx.Err() == nil {
			o.recordResult()
		}
	})
}

// recordResultIfFinished records a pending result at once if the Unit is in a state that ends a run, such as Complete. It is called before
// the Unit leaves that state, because RESET or a new run is about to change the values.
func (o *Outputs) recordResultIfFinished() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.current.Desired != nil && isa88.Holds(o.current.Desired.State) {
		o.recordResult()
	}
}

// recordResult records a pending result with the amount and the key values. The caller holds the lock.
func (o *Outputs) recordResult() {
	result := &o.result
	if !result.pending() {
		return
	}
	result.recorded = true
	count := o.options.Conditions.FinishCount()
	// A runtime that starts long after the run must not report the current values as the result.
	if finishedAt := o.current.Desired.RunFinishedAt; !finishedAt.IsZero() && o.now().Sub(finishedAt) > maxResultAge {
		return
	}
	event := runtimeapi.Event{
		ID: result.runID + "/result", RunID: result.runID, Type: v1alpha1.RecordRun, Action: v1alpha1.ActionResult,
		Outcome: string(result.outcome), Message: result.why,
	}
	if count != nil {
		amount := runtimeapi.FormatAmount(count)
		if !count.Timed {
			amount = strings.TrimSpace(amount + " " + o.options.Store.Current(runtimeapi.ParseTagKey(count.Tag)).Unit)
		}
		if count.Uncertain {
			amount = "about " + amount
		}
		event.Changes = append(event.Changes, v1alpha1.RecordChange{Field: runtimeapi.AmountField, To: amount})
	}
	for _, tag := range o.options.Store.List(o.current.keyTags) {
		change := v1alpha1.RecordChange{Field: tag.Key().Path(), To: "no value"}
		if tag.Value != nil {
			change.To = cmp.Or(tag.Text, strings.TrimSpace(digits.Shorten(*tag.Value)+" "+tag.Unit))
		}
		if !tag.Status.Good() {
			change.To += " (" + tag.Status.String() + ")"
		}
		event.Changes = append(event.Changes, change)
	}
	o.options.Events.Add(event)
}

// keyTagsOf returns the tags whose values are in a result: the Unit's key values, and the tag of its completeWhen condition.
func keyTagsOf(c *config.Config) []*config.Tag {
	var tags []*config.Tag
	add := func(t *config.Tag) {
		readable := t != nil && t.Readable()
		if readable && !slices.Contains(tags, t) {
			tags = append(tags, t)
		}
	}
	for _, key := range c.KeyValues {
		add(c.Tag(key))
	}
	if len(c.KeyValues) == 0 {
		tags = defaultKeyTags(c)
	}
	if condition := c.Logic.CompleteWhen; condition != nil {
		add(c.Tag(runtimeapi.ParseTagKey(condition.Tag)))
	}
	return tags
}

// defaultKeyTags picks up to defaultKeyValues readable tags: first those with an alarm or a range, then those with a unit, then any.
func defaultKeyTags(c *config.Config) []*config.Tag {
	var tags []*config.Tag
	fillWith := func(qualifies func(*config.Tag) bool) {
		for _, t := range c.Tags {
			if len(tags) == defaultKeyValues {
				return
			}
			available := t.Readable() && !slices.Contains(tags, t)
			if available && qualifies(t) {
				tags = append(tags, t)
			}
		}
	}
	fillWith(func(t *config.Tag) bool { return t.Alarm != nil || len(t.Limits) > 0 })
	fillWith(func(t *config.Tag) bool { return t.Unit != "" })
	fillWith(func(*config.Tag) bool { return true })
	return tags
}
