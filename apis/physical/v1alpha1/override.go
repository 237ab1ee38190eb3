package v1alpha1

import (
	"slices"
	"time"
)

// An expired override stays in the status until the server removes it, so the functions that look for one take the current time.

// ActiveAt reports whether the override is in effect at the given time.
func (o *TimedOverride) ActiveAt(now time.Time) bool { return now.Before(o.Until.Time) }

// BypassAt returns the bypass of an interlock or a tag of safeWhen that is in effect at the given time, or nil.
func (u *Unit) BypassAt(subject string, now time.Time) *TimedOverride {
	return activeOverride(u.Status.TimedOverrides, OverrideBypass, subject, now)
}

// BypassSubjects returns all that a bypass can name: the interlocks, then the tags of safeWhen.
func (u *Unit) BypassSubjects() []string {
	var names []string
	for _, interlock := range u.Spec.Interlocks {
		names = append(names, interlock.Name)
	}
	return append(names, u.SafeWhenTags()...)
}

// BypassedAt returns the interlocks and the tags of safeWhen that are bypassed at the given time.
func (u *Unit) BypassedAt(now time.Time) []string {
	var bypassed []string
	for _, subject := range u.BypassSubjects() {
		if u.BypassAt(subject, now) != nil {
			bypassed = append(bypassed, subject)
		}
	}
	return bypassed
}

// SafeWhenTags returns the tags in spec.safeWhen, without duplicates. Their values show whether the equipment is safe.
func (u *Unit) SafeWhenTags() []string {
	var tags []string
	for _, condition := range u.Spec.SafeWhen {
		if !slices.Contains(tags, condition.Tag) {
			tags = append(tags, condition.Tag)
		}
	}
	return tags
}

// FindDevice returns the entry of an IOModule in a list, or else an entry with only its name.
func FindDevice(devices []DeviceOutOfService, name string) (entry DeviceOutOfService, listed bool) {
	for _, device := range devices {
		if device.Name == name {
			return device, true
		}
	}
	return DeviceOutOfService{Name: name}, false
}

// PendingStops returns the names of the IOModules that have missed a stop.
func (s *UnitStatus) PendingStops() []string {
	var names []string
	for _, device := range s.OutOfService {
		if device.PendingStop != "" {
			names = append(names, device.Name)
		}
	}
	return names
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
		o := &overrides[i]
		matches := o.Type == kind && o.Subject == subject
		if matches && o.ActiveAt(now) {
			return o
		}
	}
	return nil
}
