package console

import (
	"context"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Recoverable describes a Unit that only devices have held, and that the user may restart. The page restarts such Units together.
type Recoverable struct {
	// Hold is the frontend.HoldVersion of the Unit.
	Hold   string `json:"hold"`
	Causes string `json:"causes"`
	// Blocker is why the server would refuse RESTART now. It is empty if the Unit is ready.
	Blocker string `json:"blocker,omitempty"`
}

// recoverableOf returns nil if the Unit has another hold or none, or if the user may not restart it.
func recoverableOf(s *snapshot, unit *physical.Unit) *Recoverable {
	if frontend.ExcludedFromRecovery(unit) != "" || !s.permissions.allowCommand(string(physical.CommandRestart), unit.Name) {
		return nil
	}
	found := &Recoverable{Hold: frontend.HoldVersion(unit), Causes: frontend.DescribeCauses(unit.Status.Hold.Causes)}
	if len(unit.Status.Blockers) > 0 {
		found.Blocker = firstBlocker(unit)
	}
	return found
}

// recoverUnit sends a RESTART and waits for the end of its sequence, so that the page can then restart the next Unit.
func recoverUnit(ctx context.Context, c frontend.Command) error {
	if err := execute(ctx, c); err != nil {
		return err
	}
	unknown := frontend.NewUnfinished("RESTART was executed, but it is unknown whether the Unit runs", "Watch the Unit.")
	for started := c.Clock.Now(); ; {
		unit, err := frontend.GetUnit(ctx, c.Target, c.Unit)
		if err != nil {
			return unknown
		}
		switch state := unit.Status.State; state {
		case physical.UnitRunning, physical.UnitCompleting, physical.UnitComplete:
			return nil
		case physical.UnitRestarting:
		default:
			return frontend.NewUnfinished("the Unit did not reach Running: it is "+string(state), "Open the Unit.")
		}
		limit := c.Timeout + unit.Spec.Sequences.TotalWait(physical.SequenceRestart)
		if c.Clock.Since(started) >= limit || c.Pause(ctx, frontend.FollowEvery) != nil {
			return unknown
		}
	}
}
