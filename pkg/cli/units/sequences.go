package units

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// sequences returns the sequences that can run until the command has reached its state.
func (c *unitCommand) sequences() []v1alpha1.SequenceName {
	// With --manual, the Unit changes its state without a sequence.
	if c.manual {
		return nil
	}
	names := map[v1alpha1.UnitCommandName][]v1alpha1.SequenceName{
		v1alpha1.CommandStart:   {v1alpha1.SequenceStart},
		v1alpha1.CommandRestart: {v1alpha1.SequenceRestart},
		v1alpha1.CommandReset:   {v1alpha1.SequenceReset},
		v1alpha1.CommandHold:    {v1alpha1.SequenceHold},
		v1alpha1.CommandStop:    {v1alpha1.SequenceHold, v1alpha1.SequenceStop}, // STOP waits for a hold that has begun.
		v1alpha1.CommandAbort:   {v1alpha1.SequenceAbort},
	}[c.command]
	if c.completes {
		names = append(names, v1alpha1.SequenceComplete)
	}
	return names
}

// hasSteps reports whether the command can run steps. The Unit may be nil.
func (c *unitCommand) hasSteps(unit *v1alpha1.Unit) bool {
	return unit != nil && slices.ContainsFunc(c.sequences(), func(name v1alpha1.SequenceName) bool {
		return len(unit.Spec.Sequences.Steps(name)) > 0
	})
}

// waitLimit returns the longest time to wait for the result of the command. An explicit --timeout is used as it is. The default is
// extended by the waits in the sequences and, if the command ends in the safe state, by the time that the equipment has to stop. unit
// is nil if it could not be read.
func (c *unitCommand) waitLimit(unit *v1alpha1.Unit) time.Duration {
	limit := c.timeout
	if unit != nil && !c.timeoutGiven {
		for _, name := range c.sequences() {
			limit += unit.Spec.Sequences.TotalWait(name)
		}
		if c.endsSafe() {
			limit += plantconfig.LogicOf(&unit.Spec).TimeToStop()
		}
	}
	return limit
}
