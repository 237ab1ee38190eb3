package decision

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

type connectionState uint8

const (
	// connectionUnknown means that the runtime does not report, or does not know yet whether it reaches the device.
	connectionUnknown connectionState = iota
	connectionEstablished
	connectionLost
)

// connection describes the runtime's connection to the device of an IOModule. The status of the IOModule shows only what the probe
// measures. The runtime can lose a device that the probe still reaches, and that holds the Unit too.
type connection struct {
	state connectionState
	// responds is whether the device responded to the last request. The state lags behind it: a lost device must respond for some seconds
	// before its connection is established again.
	responds bool
	// reason is why the runtime cannot reach the device, such as Timeout.
	reason string
	// throughProbe: the runtime shares the connection of the probe.
	throughProbe bool
	// problem is why the Unit must not rely on the device although it may respond. detail explains it.
	problem runtimeapi.DeviceProblem
	detail  string
	// unreadableTags names single tags whose reads keep failing. oldTags names those that are read too rarely. Neither holds a Unit.
	unreadableTags, oldTags string
	// subscription explains why the runtime no longer trusts the device to report changed values by itself. It is usually "".
	subscription string
}

// advice returns the end of a message about a slow line, or "" if the line is fast enough.
func (c connection) advice() string {
	if c.oldTags == "" {
		return ""
	}
	return ". Raise spec.probe.period, and the period of tags that no condition or step reads"
}

// unreachable reports whether the runtime cannot reach the device now.
func (c connection) unreachable() bool { return c.state == connectionLost && !c.responds }

// usable reports whether the connection is established and the device has no problem.
func (c connection) usable() bool { return c.state == connectionEstablished && c.problem == "" }

// replaced reports whether a different device now responds at the address. No override covers a replacement, because the user may have
// meant the override for the previous device.
func (c connection) replaced() bool { return c.problem == runtimeapi.DeviceReplaced }

// halted reports whether the device reports a failure or a stopped program.
func (c connection) halted() bool { return c.problem == runtimeapi.DeviceHalted }

// unproven reports whether the runtime reaches the device, but has not yet seen its heartbeat change.
func (c connection) unproven() bool {
	return c.problem == runtimeapi.DeviceUnproven && !c.unreachable()
}

// failed reports whether a Unit may not start with the device.
func (c connection) failed() bool { return c.unreachable() || c.problem != "" }

// describe returns a text about a device that has failed.
func (c connection) describe(module string) string {
	switch {
	case c.replaced():
		return fmt.Sprintf("%s: %s. If it is the right one, run: kubectl fieldplane device accept %[1]s", module, c.detail)
	case c.halted(), c.unproven():
		return module + ": " + c.detail
	case !c.unreachable():
		// The device is not lost, so its problem is that all reads fail.
		return fmt.Sprintf("no tag of %s can be read (%s)", module, c.detail) + c.advice()
	default:
		return c.describeLoss(module)
	}
}

func (c connection) describeLoss(module string) string {
	if c.reason == "" {
		return "the runtime could not reach " + module
	}
	return fmt.Sprintf("the runtime could not reach %s (%s)", module, c.reason)
}

// describeLossWithAdvice returns a text about a device that the runtime has lost. Some devices accept very few connections. If the probe
// may have taken the last free one, the text advises the setting with which the runtime shares the connection of the probe.
func (m Module) describeLossWithAdvice() string {
	text := m.connection.describeLoss(m.Name)
	reason := driver.Reason(m.connection.reason)
	// A timeout counts too, because some devices accept a connection beyond their limit, and then ignore it.
	turnedAway := reason.MayBeConnectionLimit() || reason == driver.ReasonTimeout
	ownConnectionFails := m.connection.unreachable() && !m.connection.throughProbe
	onlyProbeConnects := m.state == v1alpha1.ModuleOnline && ownConnectionFails
	if turnedAway && onlyProbeConnects {
		text += ", but the probe can. If the device has few connections, set its maxConnections to 1"
	}
	return text
}

// connectionOf returns the connection that the runtime reported.
func connectionOf(reported runtimeapi.ModuleConnection) connection {
	var state connectionState
	switch {
	case !reported.Known:
		state = connectionUnknown
	case reported.Connected:
		state = connectionEstablished
	default:
		state = connectionLost
	}
	return connection{
		state:          state,
		responds:       reported.Responds,
		reason:         reported.Reason,
		throughProbe:   reported.Via != "",
		problem:        reported.Problem,
		detail:         notice.Printable(reported.ProblemMessage, maxReportedName),
		unreadableTags: notice.Printable(reported.UnreadableTags, maxReportedName),
		oldTags:        notice.Printable(reported.OldTags, maxReportedName),
		subscription:   notice.Printable(reported.SubscriptionProblem, maxReportedName),
	}
}

// setConnection adds what the runtime has reported. If the runtime measures the device in place of a missing probe, its report also
// decides whether the device was measured since the server started (confirmed), and whether that was for an older spec (outdated).
func (m *Module) setConnection(reported runtimeapi.ModuleConnection) {
	m.connection = connectionOf(reported)
	if m.measuredByRuntime() {
		m.Confirmed = true
		m.outdated = reported.Generation < m.generation
	}
}

// addConnections adds the runtime's connections to the IOModules.
func (f *Facts) addConnections() {
	for i := range f.Modules {
		f.Modules[i].connection = connection{}
	}
	if !f.runtimeReports() {
		return
	}
	for _, reported := range f.Runtime.Reported.Modules {
		// Search the sorted IOModules in logarithmic time, because a compromised runtime may send a very long list.
		i, required := slices.BinarySearchFunc(f.Modules, reported.Name, func(m Module, name string) int {
			return strings.Compare(m.Name, name)
		})
		if !required {
			continue
		}
		if m := &f.Modules[i]; m.found && string(m.UID) == reported.UID {
			m.setConnection(reported)
		}
	}
}
