// Package isa18 has the states of an alarm by ISA-18.2, and the names of Alarms (requirement R-05).
//
// An alarm is over when its cause has ended and a user has acknowledged it, in either order:
//
//	Normal --Begin--> Unacknowledged --Acknowledge--> Acknowledged --End----------> Normal
//	                  Unacknowledged --End----------> Returned     --Acknowledge--> Normal
//
// ReturnedAt is the time at which the cause ended ("returned to normal"). Normal is not a value of State: it is either the zero status, or
// Acknowledged with ReturnedAt. Each function for an event returns the new status, and does not change its argument.
package isa18

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Normal reports whether an alarm has ended and is acknowledged. The server stores that for the journal, and then deletes the Alarm.
func Normal(alarm *v1alpha1.Alarm) bool { return normal(alarm.Status) }

func normal(s v1alpha1.AlarmStatus) bool {
	settled := s.State == v1alpha1.AlarmAcknowledged && s.ReturnedAt != nil
	return s.State == "" || settled
}

// Begin returns the status of a new occurrence. A shelved alarm stays shelved.
func Begin(s v1alpha1.AlarmStatus, id string, at time.Time) v1alpha1.AlarmStatus {
	next := v1alpha1.AlarmStatus{State: v1alpha1.AlarmUnacknowledged, OccurrenceID: id, Count: 1, RaisedAt: stored(at)}
	// Count is the number of occurrences since the alarm was last Normal.
	if !normal(s) {
		next.Count += s.Count
	}
	if s.Shelf != nil {
		next.State = v1alpha1.AlarmShelved
		next.Shelf = s.Shelf
	}
	return next
}

// End returns the status after the cause has ended.
func End(s v1alpha1.AlarmStatus, at time.Time) v1alpha1.AlarmStatus {
	if s.State == "" || s.ReturnedAt != nil {
		return s
	}
	s.ReturnedAt = stored(at)
	if s.State == v1alpha1.AlarmUnacknowledged {
		s.State = v1alpha1.AlarmReturned
	}
	return s
}

// Acknowledge returns the status after a user has seen the alarm. Without a note, it changes only an alarm that waits for that.
func Acknowledge(s v1alpha1.AlarmStatus, actor, note string, at time.Time) v1alpha1.AlarmStatus {
	switch earlier := s.Acknowledgement; {
	case s.State == v1alpha1.AlarmUnacknowledged || s.State == v1alpha1.AlarmReturned:
		s.State = v1alpha1.AlarmAcknowledged
	case note == "" || earlier != nil && earlier.Actor == actor && earlier.Reason == note:
		return s
	}
	// Store a new note even if another user was first, so that it reaches the journal.
	s.Acknowledgement = &v1alpha1.AlarmAcknowledgement{Actor: actor, AcknowledgedAt: *stored(at), Reason: note}
	return s
}

// Escalate returns the status of an active alarm that has become worse. It needs a new acknowledgement.
func Escalate(s v1alpha1.AlarmStatus) v1alpha1.AlarmStatus {
	if s.State == v1alpha1.AlarmAcknowledged && s.ReturnedAt == nil {
		s.State = v1alpha1.AlarmUnacknowledged
		s.Acknowledgement = nil
	}
	return s
}

// Shelve returns the status after a user has shelved the alarm: set it aside until a time, so that it demands no attention.
func Shelve(s v1alpha1.AlarmStatus, actor, reason string, until time.Time) v1alpha1.AlarmStatus {
	s.State = v1alpha1.AlarmShelved
	s.Shelf = &v1alpha1.AlarmShelf{Actor: actor, Reason: reason, Until: *stored(until)}
	return s
}

// Unshelve returns the status after a user has ended the shelving early. That also acknowledges the alarm, because the user has seen it.
func Unshelve(s v1alpha1.AlarmStatus, actor string, at time.Time) v1alpha1.AlarmStatus {
	if s.State != v1alpha1.AlarmShelved {
		return s
	}
	s.State = v1alpha1.AlarmAcknowledged
	s.Shelf = nil
	if s.Acknowledgement == nil {
		s.Acknowledgement = &v1alpha1.AlarmAcknowledgement{Actor: actor, AcknowledgedAt: *stored(at)}
	}
	return s
}

// Expire ends the shelving of an alarm if its time is over. An alarm that is still active then needs a new acknowledgement.
func Expire(s v1alpha1.AlarmStatus, now time.Time) v1alpha1.AlarmStatus {
	if s.Shelf == nil || now.Before(s.Shelf.Until.Time) {
		return s
	}
	s.Shelf = nil
	s.State = v1alpha1.AlarmAcknowledged
	if s.ReturnedAt == nil {
		s.State = v1alpha1.AlarmUnacknowledged
		s.Acknowledgement = nil
	}
	return s
}

// stored returns a time with the precision of the store.
func stored(at time.Time) *metav1.Time { return &metav1.Time{Time: at.Truncate(time.Second)} }
