package machines

import (
	"context"
	"fmt"
	"slices"

	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
)

func (u *upgradeCommand) pause(ctx context.Context) error {
	if u.cluster.Spec.Upgrade.PauseBeforeNextMachine {
		fmt.Fprintf(u.Out, "Upgrades of cluster %s are already paused. Nothing to do.\n", u.cluster.Name)
		return nil
	}
	if err := u.setPause(ctx, "pause the upgrade", true); err != nil {
		return err
	}
	fmt.Fprintf(u.Out, "Upgrades of cluster %s are paused. A reboot in progress will finish.\nTo continue: %s\n",
		u.cluster.Name, machinestate.ResumeCommand(u.Namespace, u.cluster.Name))
	return nil
}

// resume continues work that has stopped for one of three reasons: a user has paused it, an upgrade has failed, or a change of the
// configuration did not succeed on its first machine. In all cases, the end of a pause is the signal for the server.
func (u *upgradeCommand) resume(ctx context.Context) error {
	paused := u.cluster.Spec.Upgrade.PauseBeforeNextMachine
	failed := slices.ContainsFunc(frontend.UpgradesOf(u.cluster), frontend.Upgrade.Failed)
	// The server tries a change of the configuration on one machine first. The change stays unverified if that machine rolls it back, or
	// is removed before it is healthy. A machine holds the cluster's lock while it works on the change. So if there is no lock, the
	// work has stopped.
	change := u.cluster.Status.UnverifiedChange
	changeStopped := change != nil && (change.RolledBack || u.cluster.Status.Lock == nil)
	stuck := failed || changeStopped
	if !paused && !stuck {
		if u.cluster.Spec.Paused {
			return frontend.NewError("spec.paused stops all work on TalosCluster "+u.cluster.Name, "Set spec.paused to false.")
		}
		fmt.Fprintf(u.Out, "Upgrades of cluster %s are not paused, and none has failed. Nothing to do.\n", u.cluster.Name)
		return u.followUpgrade(ctx, unfinishedVersions(u.cluster))
	}
	// The server repeats a failed step only when a pause ends. So begin a pause if there is none.
	if !paused {
		if err := u.setPause(ctx, "resume the upgrade", true); err != nil {
			return err
		}
	}
	if err := u.setPause(ctx, "resume the upgrade", false); err != nil {
		return err
	}
	fmt.Fprintf(u.Out, "Upgrades of cluster %s continue.\n", u.cluster.Name)
	return u.followUpgrade(ctx, unfinishedVersions(u.cluster))
}

// setPause sets spec.upgrade.pauseBeforeNextMachine to true, or removes the field.
func (u *upgradeCommand) setPause(ctx context.Context, operation string, paused bool) error {
	var value any // In a merge patch, null removes the field.
	if paused {
		value = true
	}
	return u.patch(ctx, operation, map[string]any{"upgrade": map[string]any{"pauseBeforeNextMachine": value}})
}
