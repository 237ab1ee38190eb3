package decision

import (
	"fmt"
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// This file finds the blockers in the devices that a Unit requires.

// moduleBlockers returns a blocker for each required device that is in service and has a problem.
func (b *statusBuilder) moduleBlockers() []v1alpha1.UnitBlocker {
	var all []v1alpha1.UnitBlocker
	for _, m := range b.Modules {
		if reason, message := m.problem(); reason != "" && !b.outOfService(m) {
			all = append(all, v1alpha1.UnitBlocker{
				Reason: reason, Object: m.Name, Overridable: !m.connection.replaced(), Message: message,
			})
		}
	}
	return all
}

// moduleBlockersOf returns moduleBlockers for a command. No override ignores a device at which the command's sequence would fail, because
// the Unit would only be held again.
func (b *statusBuilder) moduleBlockersOf(c *v1alpha1.UnitCommandRecord) []v1alpha1.UnitBlocker {
	all := b.moduleBlockers()
	for i := range all {
		all[i].Overridable = all[i].Overridable && b.unusableTag(c, all[i].Object) == ""
	}
	return all
}

// unusableTag returns the tag of an unresponsive device at which the sequence of a command is certain to fail, or "". Only the first
// write counts, because it may switch the device on. A step that waits for the device also gives it time to return.
func (b *statusBuilder) unusableTag(c *v1alpha1.UnitCommandRecord, device string) string {
	sequences := sequencesOf(c)
	if len(sequences) == 0 || b.moduleNamed(device).connection.responds {
		return ""
	}
	atDevice := func(tag string) bool { return b.TagOf(tag).IOModuleRef.Name == device }
	// Leave out the complete sequence, because the device may have returned by the end of the run.
	for _, step := range b.Unit.Spec.Sequences.Declared(sequences[0]) {
		usesDevice := slices.ContainsFunc(plantconfig.TagsOfStep(step), atDevice)
		switch {
		case step.Write != nil && usesDevice:
			return step.Write.Tag
		case step.Write != nil, usesDevice:
			return ""
		}
	}
	return ""
}

// describeUselessOverride returns the end of the refusal for an override that cannot ignore a device, or "".
func (b *statusBuilder) describeUselessOverride(c *v1alpha1.UnitCommandRecord) string {
	if !c.Override || !SetsInMotion(b.Unit, c) {
		return ""
	}
	for _, blocker := range b.moduleBlockers() {
		if tag := b.unusableTag(c, blocker.Object); tag != "" && blocker.Overridable {
			return fmt.Sprintf("; an override does not help, because the %s sequence needs %s. A manual %s skips that sequence",
				sequencesOf(c)[0], tag, c.Command)
		}
	}
	return ""
}

// problem returns why a Unit may not start with the device. The reason is empty if it may.
func (m Module) problem() (reason, message string) {
	switch {
	case !m.found:
		return v1alpha1.ReasonModuleMissing, m.describe()
	case m.connection.replaced():
		return v1alpha1.ReasonDeviceReplaced, m.connection.describe(m.Name)
	case m.state == v1alpha1.ModuleFault, m.state == v1alpha1.ModuleOffline:
		return v1alpha1.ReasonModuleFault, m.describe()
	case m.Unknown():
		return v1alpha1.ReasonModuleUnknown, m.describe()
	case m.outdated:
		return v1alpha1.ReasonModuleNotMeasured, m.Name + " was not measured after its specification changed"
	case m.connection.halted():
		return v1alpha1.ReasonDeviceHalted, m.connection.describe(m.Name)
	case m.connection.unproven():
		return v1alpha1.ReasonModuleNotMeasured, m.connection.describe(m.Name)
	case m.connection.unreachable():
		return v1alpha1.ReasonDeviceLost, m.describeLossWithAdvice()
	case m.connection.failed():
		return v1alpha1.ReasonDeviceUnreadable, m.connection.describe(m.Name)
	default:
		return "", ""
	}
}

// ready reports whether a Unit may start with the IOModule. Use it only with facts from the store, because cached facts do not show whether
// this server has confirmed the state Online.
func (m Module) ready() bool {
	reason, _ := m.problem()
	return reason == "" && m.Confirmed
}

// unconfirmedModules returns a blocker for each IOModule whose state Online was stored before this server started, and was not measured
// again since. Only real commands get these blockers. They end within seconds, so showing them in the status would only cost two writes for
// each Unit at each start of the server.
func (b *statusBuilder) unconfirmedModules() []v1alpha1.UnitBlocker {
	if !b.Live {
		return nil
	}
	var all []v1alpha1.UnitBlocker
	for _, m := range b.Modules {
		reason, _ := m.problem()
		onlyUnconfirmed := reason == "" && !m.Confirmed
		if onlyUnconfirmed && !b.outOfService(m) {
			all = append(all, v1alpha1.UnitBlocker{
				Reason: v1alpha1.ReasonModuleNotMeasured, Object: m.Name, Overridable: true,
				Message: m.Name + " was not measured after the server started",
			})
		}
	}
	return all
}
