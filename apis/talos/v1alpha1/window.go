package v1alpha1

import (
	"fmt"
	"slices"
	"time"

	// The images have no time zones.
	_ "time/tzdata"
)

// WindowStartLayout is the format of MaintenanceWindow.Start, for time.Parse.
const WindowStartLayout = "15:04"

// Obstacle returns why no machine may begin an upgrade now: a pause, or a closed window. The phase is empty if there is no obstacle.
func (u *ClusterUpgrade) Obstacle(now time.Time) (phase UpgradePhase, message string) {
	if u.Paused {
		return UpgradePaused, "spec.upgrade.paused is true"
	}
	var next time.Time
	for _, window := range u.Windows {
		opens := window.opening(now)
		if !opens.IsZero() && (next.IsZero() || opens.Before(next)) {
			next = opens
		}
	}
	switch {
	case len(u.Windows) == 0 || !next.IsZero() && !next.After(now):
		return "", ""
	case next.IsZero():
		return UpgradeWaiting, "no window in spec.upgrade.windows is valid"
	}
	return UpgradeWaiting, fmt.Sprintf("the next maintenance window opens on %s", next.Format("Monday, 2006-01-02 15:04 MST"))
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
	for day := today - week - 1; day <= today+week; day++ {
		opens := time.Date(year, month, day, start.Hour(), start.Minute(), 0, 0, zone)
		// At noon no clock changes, so the weekday is that of the date.
		weekday := Weekday(time.Date(year, month, day, 12, 0, 0, 0, zone).Weekday().String())
		if (len(w.Days) == 0 || slices.Contains(w.Days, weekday)) && now.Before(opens.Add(w.Duration.Duration)) {
			return opens
		}
	}
	return time.Time{}
}
