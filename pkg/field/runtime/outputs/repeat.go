package outputs

import (
	"context"
	"maps"
	"slices"
	"time"
)

// sendDueCommands ends pulses and repeats stop commands if that is due. It returns the time until its next call.
func (o *Outputs) sendDueCommands(ctx context.Context, m controlMode) time.Duration {
	if !m.isActiveRuntime(o.options.PodUID) || !m.stored {
		return idleWait
	}
	// A new round may find pulses.
	o.stops.assess(m, o.plan.Load())
	open := o.endPulses(ctx, m)
	now := o.stops.assess(m, o.plan.Load())
	if len(now.due) > 0 {
		o.repeat(ctx, m, now.round, now.due)
	}
	if now.equipment == nil && !open {
		return idleWait
	}
	return tick
}

// repeat makes one repetition for the devices in due. After a failed command, its device gets no later one. A later command may depend on
// it, as a strobe depends on its code.
func (o *Outputs) repeat(ctx context.Context, m controlMode, r *round, due map[string]int) {
	first := slices.Min(slices.Collect(maps.Values(due)))
	for i := first; i < len(r.steps) && len(due) > 0 && ctx.Err() == nil; i++ {
		if r.steps[i].Write == nil {
			// The commands are due even if the condition does not come.
			_ = o.waitStep(ctx, &r.steps[i], true)
			continue
		}
		module := r.modules[i]
		if from, isDue := due[module]; !isDue || i < from {
			continue
		}
		result := o.writeStep(ctx, m, stopSequence(m.goal), r.steps[i:])
		if ctx.Err() != nil {
			return
		}
		if result.response == accepted {
			o.options.Log.Info("Stop command sent", "tag", r.steps[i].Write.Tag, "value", r.steps[i].Write.Value)
		}
		if result.response != accepted || !slices.Contains(r.modules[i+1:], module) {
			o.stops.record(r, module, i, result)
			delete(due, module)
		}
	}
}
