package v1alpha1

import (
	"slices"
	"time"

	// The container images have no time zone database.
	_ "time/tzdata"
)

// WindowStartLayout is the format of MaintenanceWindow.Start, for time.Parse.
const WindowStartLayout = "15:04"

// UpgradeBlocker returns why no machine may begin an upgrade now: a pause of upgrades, or a closed window. Otherwise it returns nil.
func (c *TalosCluster) UpgradeBlocker(now time.Time) *Blocker {
	policy := c.Spec.Upgrade
	if policy.PauseBeforeNextMachine {
		return &Blocker{Reason: ReasonUpgradePaused, Object: c.BlockerObject(), Message: "spec.upgrade.pauseBeforeNextMachine is true"}
	}
	if len(policy.Windows) == 0 {
		return nil
	}
	next := earliestOpening(policy.Windows, now)
	closed := &Blocker{Reason: ReasonWindowClosed, Object: c.BlockerObject()}
	switch {
	case next.IsZero():
		closed.Message = "no window in spec.upgrade.windows is valid"
	case next.After(now):
		closed.Message = "the next maintenance window opens on " + next.Format("Monday, 2006-01-02 15:04 MST")
	default: // A window is open now.
		return nil
	}
	return closed
}

// earliestOpening returns the earliest start of the windows that have not closed yet. That time is in the past if a window is open now. It
// is zero if no window is valid.
func earliestOpening(windows []MaintenanceWindow, now time.Time) time.Time {
	var next time.Time
	for _, window := range windows {
		opens := window.opening(now)
		earliest := next.IsZero() || opens.Before(next)
		if !opens.IsZero() && earliest {
			next = opens
		}
	}
	return next
}

// opening returns the start of the window that is open now, or else of the next one. It is zero if the window is invalid.
func (w MaintenanceWindow) opening(now time.Time) time.Time {
	const week = 7
	zone, zoneErr := time.LoadLocation(w.TimeZone)
	start, startErr := time.Parse(WindowStartLayout, w.Start)
	if zoneErr != nil || startErr != nil {
		return time.Time{}
	}
	year, month, today := now.In(zone).Date()
	// Begin more than a week ago, because a window can last a week and may still be open. time.Date normalizes days outside the month.
	for day := today - week - 1; day <= today+week; day++ {
		opens := time.Date(year, month, day, start.Hour(), start.Minute(), 0, 0, zone)
		// Take the weekday at noon, because a change of daylight saving time can move a time near midnight to another date.
		weekday := Weekday(time.Date(year, month, day, 12, 0, 0, 0, zone).Weekday().String())
		opensThatDay := len(w.Days) == 0 || slices.Contains(w.Days, weekday)
		if opensThatDay && now.Before(opens.Add(w.Duration.Duration)) {
			return opens
		}
	}
	return time.Time{}
}
