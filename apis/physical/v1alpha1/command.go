package v1alpha1

// Stops reports whether the command is HOLD, STOP or ABORT. All other commands lead towards a start.
func (c UnitCommandName) Stops() bool {
	return c == CommandHold || c == CommandStop || c == CommandAbort
}
