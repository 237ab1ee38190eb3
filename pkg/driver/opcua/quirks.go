package opcua

import (
	"errors"
	"fmt"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/quirk"
)

// This file detects two faults of servers, and explains them to the user. A subscription may miss changes. Or the server may refresh values
// only for subscribers, so that a plain read returns a frozen value with a Good status.

const (
	// An item is a value that the driver reads, and it is monitored once it is part of the subscription. An item is suspect if its value
	// seemed frozen before, and changes as soon as it is monitored. It seemed frozen if it was 0, or had not changed for frozenAfter.
	frozenAfter = time.Minute
	// The server counts as faulty if at least one in 20 items is suspect. A smaller share of the values can change at that moment by
	// chance.
	itemsPerSuspect = 20
)

// observation is a value with its source time. known is true only for a Good number or bool.
type observation struct {
	known  bool
	number float64
	source time.Time
}

func observationOf(s sample) observation {
	number, isNumber := numberOf(s.value)
	return observation{known: isNumber && s.severity() == 0, number: number, source: s.source}
}

// differsFrom reports whether both observations are known, and have different values.
func (o observation) differsFrom(other observation) bool {
	bothKnown := o.known && other.known
	return bothKnown && o.number != other.number
}

// evidence shows whether a server misses changes, or refreshes values only for subscribers.
type evidence struct {
	// missed is the address whose change was the first without a notification, or "". It outlasts the session.
	missed string
	// items counts the monitored items of the session, and suspects those whose value seemed frozen until it was monitored.
	items, suspects int
	// example describes one suspect item, once there are enough suspects to regard the server as faulty. So a non-empty example is also the
	// verdict (needsSubscription). It outlasts the session.
	example string
	// suspect identifies the item that example describes.
	suspect item
	// refusal is why the server last did not monitor an item, or "".
	refusal string
	// refreshes is true if a value has changed without a monitored item.
	refreshes bool
}

// needsSubscription reports whether the server seems to refresh values only for subscribers.
func (e *evidence) needsSubscription() bool { return e.example != "" }

// recordUnmonitored records a value that was read without a monitored item.
func (e *evidence) recordUnmonitored(it *item, read sample) {
	current := observationOf(read)
	if current.differsFrom(it.unmonitored) {
		e.refreshes = true
		// A value has changed without our subscription. That clears the server of the suspicion only if it is the item in e.example,
		// because other values may be refreshed for the subscription of another client.
		if it.attribute == e.suspect.attribute {
			e.example = ""
			e.suspects = 0
		}
	}
	it.unmonitored = current
}

// recordFirst records a notification of an item that has just been created, and compares it with the read before.
func (e *evidence) recordFirst(it *item, notified sample) {
	before := it.unmonitored
	after := observationOf(notified)
	if !after.differsFrom(before) {
		return
	}
	// Forget the read, so that further notifications do not count the item again.
	it.unmonitored = observation{}
	// A number that the server has never refreshed is typically 0. For a bool, false is too common to be a hint.
	wasZero := before.number == 0 && notified.typeID != ua.TypeIDBoolean
	rested := !before.source.IsZero() && after.source.Sub(before.source) >= frozenAfter
	if wasZero || rested {
		e.suspects++
	}
	enoughSuspects := e.suspects > 0 && e.suspects*itemsPerSuspect >= e.items
	if enoughSuspects && e.example == "" {
		// The server now counts as faulty, which overrules the changes that were seen earlier without a subscription.
		e.refreshes = false
		e.suspect = item{attribute: it.attribute}
		e.example = fmt.Sprintf("%s went from %v to %v", printable(it.node.Address(nil /* no URIs */)), before.number, after.number)
	}
}

func (e *evidence) recordRefusal(cause error) {
	e.refusal = "the connection fails"
	if status, ok := errors.AsType[ua.StatusCode](cause); ok {
		e.refusal = statusText(status)
	} else if errors.Is(cause, errMissingKeepAlive) || errors.Is(cause, errMissingMessage) {
		e.refusal = cause.Error()
	}
}

var errNotRefreshed = errors.New("the server refreshes only subscribed values: enable spec.opcua.subscriptions, or raise its limits")

// markIfMayBeFrozen makes a Good sample Uncertain if the server refreshes values only for subscribers.
func (e *evidence) markIfMayBeFrozen(sample *driver.Sample) {
	if e.needsSubscription() && sample.Status.Good() {
		sample.Status = driver.StatusUncertainLastUsableValue
		sample.Err = &driver.Error{Reason: driver.ReasonDeviceBusy, Responded: true, Err: errNotRefreshed}
	}
}

// expectChange forgets the last read of a node that is about to be written. Otherwise our own write would look like a frozen value that
// changes once it is monitored.
func (m *monitor) expectChange(written attribute) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if it := m.byAttribute[written]; it != nil {
		it.unmonitored = observation{}
	}
}

func (m *monitor) currentEvidence() evidence {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.evidence
}

// missedChange returns the finding about a missed change.
func (e *evidence) missedChange() quirk.Finding {
	remedy := "Set spec.opcua.subscriptions: Disabled"
	if e.needsSubscription() {
		remedy = "Update the server. Do not disable subscriptions: it seems to refresh values only for subscribers"
	}
	return quirk.Finding{Evidence: "the subscription missed a change of " + e.missed + ", so all values are read", Remedy: remedy}
}

// Quirks implements quirk.Observer.
func (d *device) Quirks() []quirk.Finding {
	e := d.connection.monitor.currentEvidence()
	var found quirk.Finding
	mayBeFrozen := e.refusal != "" && !e.refreshes
	switch {
	case e.missed != "" && !d.polls:
		found = e.missedChange()
	case e.needsSubscription():
		found.Evidence = "the server probably refreshes values only for subscribers: " + e.example + " as soon as it was subscribed"
		found.Remedy = "Use spec.opcua.subscriptions: Enabled. The server needs a free subscription for the probe, and one for each Unit"
		if e.refusal != "" {
			found.Evidence += ". Now a subscription fails (" + e.refusal + ")"
		}
	case mayBeFrozen && !d.polls:
		found.Evidence = "a subscription fails (" + e.refusal + "), and no value has changed. The values may be frozen"
		found.Remedy = "Compare a value with the device's display. Allow more subscriptions in the server, or disconnect other clients"
	default:
		return nil
	}
	return []quirk.Finding{found}
}
