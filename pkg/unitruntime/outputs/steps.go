package outputs

import (
	"context"
	"fmt"
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
)

// This file executes a Unit's sequences, such as "open the valve, wait until the flow is above 5, start the pump". A sequence runs once,
// and ends at its first failed step. The single steps are in writestep.go and waitstep.go.
//
// The end of the epoch, for example by HOLD, cancels the running step.

// runSequences executes each sequence that the mode begins, and the stop commands after it, until ctx ends.
func (o *Outputs) runSequences(ctx context.Context) {
	modeChanged, cancel := o.modes.Subscribe()
	defer cancel()
	for ctx.Err() == nil {
		if worked := o.runDueSteps(ctx); worked {
			continue
		}
		select {
		case <-ctx.Done():
		case <-modeChanged:
		case <-o.commandsDue:
		}
	}
}

// runDueSteps executes the current sequence, or else the stop commands that are due. It returns false if there was nothing to do.
func (o *Outputs) runDueSteps(ctx context.Context) (worked bool) {
	m := o.mode()
	if !m.stored {
		// Send nothing until the mode is stored in the state file.
		return false
	}
	ctx, cancel := m.bind(ctx)
	defer cancel()
	if m.activity == stepping {
		o.execute(ctx, m)
		return true
	}
	return o.repeatStopCommands(ctx, m, nil /* busy */)
}

// execute runs the steps of m.execution in order, and records the sequence as Done or Failed. If ctx ends first, it records neither.
func (o *Outputs) execute(ctx context.Context, m *mode) {
	// Wait for canceled writes to end, because a user's value or a step of an interrupted sequence must not arrive after the first step.
	o.await(ctx, DrainTime, func() bool { return o.current.drained() })
	e := m.execution
	if problem := o.recheckPermissive(ctx, m); problem != "" && ctx.Err() == nil {
		o.advance(m.epoch, v1alpha1.SequenceFailed, beforeFirstStep, problem, nil /* failedWrite */)
		return
	}
	for i := range e.steps {
		step := &e.steps[i]
		number := int32(i + 1)
		if ctx.Err() != nil {
			return
		}
		if current := o.advance(m.epoch, v1alpha1.SequenceRunning, number, m.config.DescribeStep(step), nil); !current {
			return
		}
		written, err := o.executeStep(ctx, m, step)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			o.advance(m.epoch, v1alpha1.SequenceFailed, number, m.config.DescribeStep(step)+": "+err.Error(), written)
			return
		}
	}
	o.advance(m.epoch, v1alpha1.SequenceDone, e.Steps, "" /* message */, nil /* failedWrite */)
}

// executeStep executes one step of m.execution, and records it as an event. written is nil for a step that only waits.
func (o *Outputs) executeStep(ctx context.Context, m *mode, step *v1alpha1.Step) (written *delivery.Result, err error) {
	sequence := m.execution.Name
	event := runtimeapi.Event{Type: v1alpha1.RecordStep, Action: string(sequence), At: o.now()}
	if step.Write == nil {
		err = o.waitStep(ctx, step, sequence.EndsWithSafeValues())
		o.recordEvent(o.stepEvent(ctx, event, step, false /* uncertain */, err))
		return nil, err
	}
	if m.stopping() {
		// A Unit without a complete sequence completes with its stop steps, whose writes must follow the rules of a stop.
		sequence = v1alpha1.SequenceStop
	}
	result := o.writeStep(ctx, m.epoch, sequence, step, event, o.recordEvent)
	return &result, result.StepError()
}

// recheckPermissive repeats the check whether the equipment may start, because the plant may have changed since the server accepted START
// or RESTART. It returns what forbids the start, or "". Other sequences need no check.
func (o *Outputs) recheckPermissive(ctx context.Context, m *mode) string {
	command := v1alpha1.CommandStart
	if m.execution.Name == v1alpha1.SequenceRestart {
		command = v1alpha1.CommandRestart
	} else if m.execution.Name != v1alpha1.SequenceStart {
		return ""
	}
	if !o.await(ctx, setpointWait, func() bool { return !o.current.awaitsSetpoints() }) {
		return fmt.Sprintf("Setpoints were still being written after %s. Write them again", setpointWait)
	}
	var problems []string
	for _, blocker := range o.checkPermissive(ctx, o.mode(), runtimeapi.Check{Command: command}).Blockers {
		problems = append(problems, blocker.Message)
	}
	// Evaluate the new readings before the first step, because they may complete or hold the run.
	o.decideIfDue()
	return strings.Join(problems, "; ")
}

// advance records the progress of the sequence that runs in epoch e. If e has ended, it records nothing and returns false. step counts
// from 1, and is 0 for a failure before the first step. failedWrite is nil unless a write has failed.
func (o *Outputs) advance(e *epoch, phase v1alpha1.SequencePhase, step int32, message string, failedWrite *delivery.Result) (current bool) {
	var name v1alpha1.SequenceName
	o.update(func(m *mode) {
		current = m.epoch == e
		if current {
			m.execution = m.execution.advanced(phase, step, message, o.now())
			m.execution.failedWrite = failedWrite
			name = m.execution.Name
		}
	})
	if current {
		o.options.Log.Info("Sequence", "name", name, "phase", phase, "step", step, "message", message)
		// Wake the supervision, because the end of a start sequence arms interlocks, and its failure holds the Unit.
		o.options.Conditions.Changes.Notify()
	}
	return current
}
