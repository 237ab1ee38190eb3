package opcua

import (
	"errors"
	"fmt"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/quirk"
)

const (
	// A value is suspect if it changes as soon as it is monitored. Before that, it must have been 0, or constant for restTime.
	restTime = time.Minute
	// One suspect in suspectShare items is evidence. Fewer can be chance.
	suspectShare = 20
)

// observation is a Good number or bool.
type observation struct {
	known, isBool bool
	number        float64
	source        time.Time
}

func observationOf(s sample) observation {
	number, isNumber := numberOf(s.value)
	return observation{known: isNumber && s.severity() == 0, isBool: s.typeID == ua.TypeIDBoolean, number: number, source: s.source}
}

// evidence shows whether a server refreshes values only for subscribers.
type evidence struct {
	// items and suspects count the items of the session.
	items, suspects int
	// example describes a suspect if there are too many. It outlasts the session.
	example string
	// suspect is the attribute of the example.
	suspect attribute
	// refusal is why the server last did not monitor an item, or "".
	refusal string
	// refreshes is true if a value has changed without a monitored item.
	refreshes bool
}

func (e *evidence) restart() {
	e.items = 0
	e.suspects = 0
}

func (e *evidence) needsSubscription() bool { return e.example != "" }

// recordUnmonitored records a value that was read without a monitored item.
func (e *evidence) recordUnmonitored(it *item, read sample) {
	now := observationOf(read)
	if it.unmonitored.known && now.known && it.unmonitored.number != now.number {
		e.refreshes = true
		// Another value proves nothing, because another client may subscribe to it.
		if it.attribute == e.suspect {
			e.example = ""
			e.suspects = 0
		}
	}
	it.unmonitored = now
}

// recordFirst records a notification of an item that is not live yet.
func (e *evidence) recordFirst(it *item, notified sample) {
	before := it.unmonitored
	after := observationOf(notified)
	if !before.known || !after.known || before.number == after.number {
		return
	}
	it.unmonitored = observation{}
	wasZero := before.number == 0 && !before.isBool
	rested := !before.source.IsZero() && after.source.Sub(before.source) >= restTime
	if wasZero || rested {
		e.suspects++
	}
	if e.suspects > 0 && e.suspects*suspectShare >= e.items && e.example == "" {
		e.refreshes = false
		e.suspect = it.attribute
		e.example = fmt.Sprintf("%s went from %v to %v", printable(it.node.Address(nil)), before.number, after.number)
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

var errNotRefreshed = errors.New("the server refreshes values only for subscribers, but does not monitor this one often enough: " +
	"raise its limits for subscriptions and monitored items")

// qualify makes a Good sample Uncertain if the server refreshes values only for subscribers.
func (e *evidence) qualify(sample *driver.Sample) {
	if e.needsSubscription() && sample.Status.Good() {
		sample.Status = driver.StatusUncertainLastUsableValue
		sample.Err = &driver.Error{Reason: driver.ReasonDeviceBusy, Answered: true, Err: errNotRefreshed}
	}
}

// expectChange records that a node is about to be written, which explains a change.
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

// Quirks implements quirk.Observer.
func (d *device) Quirks() []quirk.Finding {
	const raiseLimits = "Enable subscriptions in the server, raise its limits, or disconnect other clients"
	const lazy = "the server probably refreshes values only for subscribers: %s as soon as it was subscribed"
	switch e := d.connection.monitor.currentEvidence(); {
	case e.needsSubscription() && e.refusal != "":
		return []quirk.Finding{{Evidence: fmt.Sprintf(lazy+". Now a subscription fails (%s)", e.example, e.refusal), Remedy: raiseLimits}}
	case e.needsSubscription():
		return []quirk.Finding{{
			Evidence: fmt.Sprintf(lazy, e.example),
			Remedy:   "Keep one subscription of the server free for the probe, and one for each Unit that uses the IOModule",
		}}
	case e.refusal != "" && !e.refreshes:
		return []quirk.Finding{{
			Evidence: fmt.Sprintf("a subscription fails (%s), and no value has changed. Some servers refresh values only for subscribers",
				e.refusal),
			Remedy: "Compare a value with the device's display. " + raiseLimits,
		}}
	default:
		return nil
	}
}
