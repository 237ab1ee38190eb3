package v1alpha1

import "slices"

// Stops reports whether the command is HOLD, STOP or ABORT. All other commands lead towards a start.
func (c UnitCommandName) Stops() bool {
	return slices.Contains([]UnitCommandName{CommandHold, CommandStop, CommandAbort}, c)
}
