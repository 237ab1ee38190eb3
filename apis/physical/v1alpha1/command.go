package v1alpha1

import (
	"slices"
	"time"
)

// Stops reports whether the command is HOLD, STOP or ABORT. All other commands lead towards a start.
func (c UnitCommandName) Stops() bool {
	return slices.Contains([]UnitCommandName{CommandHold, CommandStop, CommandAbort}, c)
}

// DefaultManualFor is the default duration of a manual run.
const DefaultManualFor = 15 * time.Minute
