package v1alpha1

import "time"

// ActiveAt reports whether the override is in effect at the given time.
func (o *TimedOverride) ActiveAt(now time.Time) bool { return now.Before(o.Until.Time) }

// BypassAt returns the bypass of an interlock that is in effect at the given time, or nil.
func (u *Unit) BypassAt(interlock string, now time.Time) *TimedOverride {
	return activeOverride(u.Status.TimedOverrides, OverrideBypass, interlock, now)
}

// UnlockAt returns the unlock for a user that is in effect at the given time, or nil.
func (u *Unit) UnlockAt(user string, now time.Time) *TimedOverride {
	return activeOverride(u.Status.TimedOverrides, OverrideUnlock, user, now)
}

// OutOfServiceAt returns the override that takes the device out of service at the given time, or nil.
func (m *IOModule) OutOfServiceAt(now time.Time) *TimedOverride {
	return activeOverride(m.Status.TimedOverrides, OverrideOutOfService, "", now)
}

func activeOverride(overrides []TimedOverride, kind OverrideType, subject string, now time.Time) *TimedOverride {
	for i := range overrides {
		if o := &overrides[i]; o.Type == kind && o.Subject == subject && o.ActiveAt(now) {
			return o
		}
	}
	return nil
}
