package outputs

import (
	"context"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
)

// stepEvent completes the event of a step that has ended. For a write, event has the time at which it was sent.
func (o *Outputs) stepEvent(
	ctx context.Context, event runtimeapi.Event, step *v1alpha1.Step, uncertain bool, failure error,
) runtimeapi.Event {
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
	// A wait step returns no error if it is interrupted, so only the context shows whether it has finished.
	mayBeUnfinished := failure != nil || step.Wait != nil
	switch {
	case uncertain:
		event.Outcome = "Uncertain"
	case ctx.Err() != nil && mayBeUnfinished:
		event.Outcome = "Interrupted"
	case failure != nil:
		event.Outcome = "Failed"
		event.Message += ": " + failure.Error()
	default:
		event.Outcome = "Done"
	}
	return event
}

func (o *Outputs) recordEvent(event runtimeapi.Event) { o.options.Events.Add(event) }

// recordSafeValue records a safe value that a device has accepted or refused. The log merges the refusals of one device, and keeps the
// first message.
func (o *Outputs) recordSafeValue(r *request, result delivery.Result) {
	event := runtimeapi.Event{
		Type: v1alpha1.RecordStop, Action: v1alpha1.ActionSafeValues, At: r.sentAt,
		Changes: []v1alpha1.RecordChange{{Field: r.tag.Path(), To: r.value}},
	}
	if err := result.StepError(); err != nil {
		event.Subject = r.tag.IOModule
		event.Outcome = "Failed"
		event.Message = r.tag.Path() + ": " + err.Error()
	}
	o.recordEvent(event)
}
