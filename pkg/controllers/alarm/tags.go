package alarm

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// The runtime of a Unit reads the tags, and so it is the runtime that detects their alarms, such as a level above its limit. The rules in
// this file check the runtime's list and turn it into findings.

const (
	// maxTagPathLength is more than the length of any CONTROLMODULE/TAG.
	maxTagPathLength = 512
	// maxOccurrenceIDLength is the longest id that an acknowledgement can name.
	maxOccurrenceIDLength = 128
)

// tagsOf returns the subject for all tags of a Unit.
func tagsOf(unit string) v1alpha1.AlarmSpec {
	return v1alpha1.AlarmSpec{Kind: isa18.KindUnit, Name: unit, Tag: allTags}
}

// addRuntime adds what the active runtime of a Unit reports about tags and devices.
func (e *evaluation) addRuntime(name string) {
	key := types.NamespacedName{Namespace: e.namespace, Name: name}
	unit := e.Units.ByKey(key)
	if unit == nil {
		return
	}
	// Missing IOModules are checked here, because the deletion of an optional IOModule changes only the runtime's report. The Unit stays
	// the same, so addUnit would not run.
	e.addMissingDevices(unit)
	contacts := e.Contacts(key)
	active := slices.IndexFunc(contacts, func(c runtimelink.Contact) bool { return hasReliableAlarms(&c, unit) })
	if active < 0 {
		// No runtime has a reliable list now. A missing report does not show that an alarm has ended.
		e.leaveAsIs(tagsOf(name))
		return
	}
	reported := &contacts[active].Reported
	e.reporting = append(e.reporting, name)
	// Each Unit may add MaxAlarms alarms, and more up to maxFindings.
	limit := max(maxFindings-len(e.findings), runtimeapi.MaxAlarms)
	alarms := reported.Alarms[:min(len(reported.Alarms), limit)]
	if reported.AlarmCount > len(alarms) {
		// The list is incomplete, so an alarm that it lacks may still be active.
		e.leaveAsIs(tagsOf(name))
		e.raise(tooMany(e.namespace))
	}
	for i := range alarms {
		e.addTag(unit, &alarms[i])
	}
	e.addConnections(unit, reported, blamedDevices(alarms))
}

// blamedDevices returns the IOModules that an active alarm names as the reason for a missing value.
func blamedDevices(alarms []runtimeapi.Alarm) map[string]bool {
	blamed := map[string]bool{}
	for i := range alarms {
		if alarms[i].Active() {
			blamed[alarms[i].Cause.IOModule] = true
		}
	}
	return blamed
}

// addConnections adds what a runtime reports about its connection to each device.
func (e *evaluation) addConnections(unit *v1alpha1.Unit, reported *runtimeapi.ReportedState, blamed map[string]bool) {
	holding := e.holdingDevices(unit)
	for i := range reported.Modules {
		c := &reported.Modules[i]
		// A missing value can hold the Unit a moment before its device counts as failed. Treat the device as failed already, so that its
		// alarm can explain the hold.
		unresponsive := c.Known && !c.Responds
		failing := unresponsive || c.Problem == runtimeapi.DeviceWithoutValues
		causedHold := failing && slices.Contains(holding, c.Name)
		lacksValue := blamed[c.Name] || causedHold
		e.addConnection(unit, c, lacksValue)
	}
}

// addTag adds the alarm of a tag, unless it is invalid. The runtime may be compromised.
func (e *evaluation) addTag(unit *v1alpha1.Unit, a *runtimeapi.Alarm) {
	source := sourceOf(isa18.KindUnit, unit.Name, a.Reason)
	source.Tag = a.Path()
	storableID := a.Occurrence != "" && notice.Printable(a.Occurrence, maxOccurrenceIDLength) == a.Occurrence
	storableTag := notice.Printable(source.Tag, maxTagPathLength) == source.Tag
	if !storableID || !storableTag {
		return
	}
	f := finding{
		priority: v1alpha1.AlarmPriority(a.Priority), summary: cmp.Or(a.Summary, source.Tag), instruction: a.Instruction,
		details: a.Details, id: a.Occurrence, since: a.Since,
	}
	if f.priority != v1alpha1.AlarmHigh && f.priority != v1alpha1.AlarmMedium {
		f.priority = v1alpha1.AlarmLow
	}
	if !a.Active() {
		f.until = cmp.Or(storable(a.Until), e.now)
	}
	switch a.Reason {
	case v1alpha1.ReasonOutsideLimits:
		// A value above HighHigh is above High too. Name the outer limit as the cause, so that the operator sees only one Alarm.
		source.Limit = a.Limit
		outer, isLimit := outerLimit(source)
		if !isLimit {
			return
		}
		f.causes = outer
		// Cause.Limit is set if the runtime itself attributes this alarm to the outer limit.
		f.symptomOnly = a.Cause.Limit != "" && outer != nil
	case v1alpha1.ReasonBadMeasurement:
		// Bad measurements of a Unit share one Alarm: sensors that fail together usually share a cable, a card or a power supply.
		f.group = unit.Name + "/" + a.Reason
		f.wait = detectionDelay
		if module := a.Cause.IOModule; module != "" {
			// The wait only gives an alarm of the device time to appear as the cause. Here the runtime already names the device.
			f.causes = []v1alpha1.AlarmSpec{deviceSource(module)}
			f.symptomOnly = true
			f.wait = 0
		}
	case v1alpha1.ReasonValueLost:
		// Lost values share one Alarm, because a device that restarts loses all its values at once. They block the RESTART of a held Unit,
		// so the Held alarm covers them.
		f.group = unit.Name + "/" + a.Reason
		f.causes = []v1alpha1.AlarmSpec{sourceOf(isa18.KindUnit, unit.Name, isa18.ReasonHeld)}
		f.wait = detectionDelay
	case v1alpha1.ReasonAbnormalState:
		// This alarm has no cause and no wait.
	default:
		return // the API has no such reason
	}
	e.raise(source, f)
}

// hasReliableAlarms reports whether a runtime's list of alarms can be trusted. The server must have chosen it as the active runtime, and
// the runtime must know that. It must also have received the stored Alarms (AlarmsKnown), because the list of a new runtime lacks the
// alarms that its predecessor has raised.
func hasReliableAlarms(c *runtimelink.Contact, unit *v1alpha1.Unit) bool {
	if !c.InContact || c.Gone {
		return false
	}
	chosen := c.UID == unit.Status.RuntimePodUID && c.Reported.Runtime.UID == string(unit.UID)
	accepted := c.Reported.Desired != nil && c.Reported.Desired.ActiveRuntime == string(c.UID)
	active := chosen && accepted
	return active && c.Reported.AlarmsKnown
}

// outerLimit returns the source of HighHigh for High, and that of LowLow for Low. valid is false if the source names no limit of the API.
func outerLimit(source v1alpha1.AlarmSpec) (outer []v1alpha1.AlarmSpec, valid bool) {
	switch source.Limit {
	case v1alpha1.LimitHigh:
		source.Limit = v1alpha1.LimitHighHigh
	case v1alpha1.LimitLow:
		source.Limit = v1alpha1.LimitLowLow
	case v1alpha1.LimitHighHigh, v1alpha1.LimitLowLow:
		return nil, true
	default:
		return nil, false
	}
	return []v1alpha1.AlarmSpec{source}, true
}
