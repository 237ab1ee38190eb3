package v1alpha1

import (
	"slices"
	"time"
)

// Stops reports whether the command is HOLD, STOP or ABORT. All other commands lead towards a start.
func (c UnitCommandName) Stops() bool {
	return slices.Contains([]UnitCommandName{CommandHold, CommandStop, CommandAbort}, c)
}

// CommandRecord returns the record of a command, or nil.
func (u *Unit) CommandRecord(id string) *UnitCommandRecord {
	if last := u.Status.LastCommand; last != nil && last.ID == id {
		return last
	}
	for i := range u.Status.RecentCommands {
		if u.Status.RecentCommands[i].ID == id {
			return &u.Status.RecentCommands[i]
		}
	}
	return nil
}

// DefaultManualFor is the default duration of a manual run.
const DefaultManualFor = 15 * time.Minute
