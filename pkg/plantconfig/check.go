package plantconfig

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// This file checks a tag against the channels and the protocol of its IOModule. It has two entry points:
//
//	CheckAdmitted   the errors for which admission refuses a ControlModule: those of CheckAddress, CheckWritten and CheckAlarm
//	Check           also the errors that an edit of the IOModule can solve
//
// Both first resolve the tag, which merges the tag with the settings of its channel. In all functions, tag is the API object, t is the same
// tag in the form of the config file, and r is the resolved tag. r.Declared is its channel in the IOModule, or nil.

// anyControlModule replaces the name of a tag's ControlModule, which these checks do not need.
const anyControlModule = ""

// Check returns why a tag does not work on its IOModule. The result is for the ControlModule's status, because a ControlModule may be
// stored before its IOModules.
func (c Channels) Check(tag *v1alpha1.Tag, path *field.Path) field.ErrorList {
	t := tagOf(anyControlModule, tag)
	r, problem := c.Resolve(&t)
	if problem != nil {
		c.addSimilarNames(problem, &r)
		problem.Field = path.Child(problem.Field).String()
		return field.ErrorList{problem}
	}
	if errs := c.checkUse(&t, &r, path); len(errs) > 0 {
		return errs
	}
	if errs := physicalrules.ValidateChannel(&r.Channel, c.module, path); len(errs) > 0 {
		return errs
	}
	if errs := c.CheckAlarm(tag, path); len(errs) > 0 {
		return errs
	}
	if errs := c.checkOuterLimits(t.Alarm, &r, path.Child("alarm")); len(errs) > 0 {
		return errs
	}
	if errs := c.checkRegisterWrite(&t, &r, path); len(errs) > 0 {
		return errs
	}
	return c.CheckWritten(tag, path)
}

// addSimilarNames adds suggestions to an error of Resolve, if the error is about an unknown channel.
func (c Channels) addSimilarNames(problem *field.Error, r *Resolved) {
	unknownChannel := problem.Field == "channel" && r.Declared == nil
	unknownExponent := problem.Field == "scaleFrom" && r.Exponent == nil
	if unknownChannel || unknownExponent {
		if names := c.nearest(fmt.Sprint(problem.BadValue)); len(names) > 0 {
			problem.Detail += "; similar names: " + strings.Join(names, ", ")
		}
	}
}

// checkRegisterWrite checks that a write damages no neighbouring value, because Modbus writes whole registers or blocks.
func (c Channels) checkRegisterWrite(t *Tag, r *Resolved, path *field.Path) field.ErrorList {
	if !t.writes() || !c.isModbus() {
		return nil
	}
	fieldName, text := t.reference()
	if overlapped := c.registers.PartlyWritten(protocol.DriverChannel(&r.Channel)); overlapped != nil {
		return field.ErrorList{field.Invalid(path.Child(fieldName), text, fmt.Sprintf(
			"cannot be written: it is only a part of channel %s at %s. Write the whole channel, or correct its dataType",
			overlapped.Name, overlapped.Address))}
	}
	if rule := c.registers.CheckRewrite(protocol.DriverChannel(&r.Channel)); rule != "" {
		return field.ErrorList{field.Invalid(path.Child(fieldName), text, "cannot be written: "+rule)}
	}
	return nil
}

// checkUse checks that the channel and the device allow the access, the role and the refresh period of a tag.
func (c Channels) checkUse(t *Tag, r *Resolved, path *field.Path) field.ErrorList {
	declared := r.Declared
	fitsWatchdog := r.DataType == v1alpha1.DataTypeBool || driver.DataType(r.DataType).Integer()
	switch {
	case declared == nil && c.module.Protocol == v1alpha1.ProtocolSimulation:
		return field.ErrorList{
			field.Invalid(path.Child("address"), t.Address,
				"must be the address of a channel that the IOModule declares: a simulation has no others"),
		}
	case declared != nil && t.exceeds(declared.Access):
		return field.ErrorList{
			field.Invalid(path.Child("access"), r.Access,
				fmt.Sprintf("must be %s, because the IOModule declares channel %s so", declared.Access, declared.Name)),
		}
	case c.isArray(r):
		return arrayError(t, *r.Count, path)
	case t.Role == v1alpha1.TagRoleWatchdog && !fitsWatchdog:
		return field.ErrorList{field.Invalid(path.Child("dataType"), r.DataType, "must be bool or an integer type for a watchdog")}
	case t.Role == v1alpha1.TagRoleWatchdog && c.fieldLimits(r) != nil:
		return field.ErrorList{
			field.Forbidden(path.Child("role"), "must not be Watchdog for a bit field. Use a bit, a byte or a register"),
		}
	case t.RefreshPeriod != nil && t.RefreshPeriod.Duration < minRefreshPeriod(c.module):
		return field.ErrorList{field.Invalid(path.Child("refreshPeriod"), t.RefreshPeriod.Duration.String(), fmt.Sprintf(
			"must be at least %s: lower the IOModule's probe.timeout or delays, or raise refreshPeriod within the fallback timeout",
			minRefreshPeriod(c.module)))}
	}
	return nil
}

// exceeds reports whether the tag needs more access than its channel allows.
func (t *Tag) exceeds(allowed v1alpha1.Access) bool {
	writesReadOnly := allowed == v1alpha1.AccessRead && t.writes()
	readsWriteOnly := allowed == v1alpha1.AccessWrite && t.reads()
	return writesReadOnly || readsWriteOnly
}

// minRefreshPeriod returns how long one refresh of an output takes if one of its requests gets no reply. A refresh has three requests: it
// identifies the device, reads the output and writes it.
func minRefreshPeriod(spec *v1alpha1.IOModuleSpec) time.Duration {
	const requests = 3
	connection := protocol.SettingsOf(spec)
	timeout := RequestTimeout(spec)
	return timeout + connection.LostReplyWait(timeout) + connection.ConnectDelay + requests*connection.RequestDelay
}

// CheckAddress returns why a tag can never be read or written. It tolerates a channel that is not declared yet. For Modbus it checks only
// the data type and the count, because the validity of an address depends on settings of the IOModule, and the same `kubectl apply` may
// still change those.
func (c Channels) CheckAddress(tag *v1alpha1.Tag, path *field.Path) field.ErrorList {
	// Skip a missing IOModule, and a protocol without a network, such as a simulation.
	if c.module == nil || protocol.Of(c.module).Network == nil {
		return nil
	}
	t := tagOf(anyControlModule, tag)
	r, problem := c.Resolve(&t)
	untyped := problem != nil && problem.Field == "dataType"
	if untyped && c.module.ProfileRef == nil {
		// ProfileRef is set only while the profile is missing. Here all channels are known, so the tag itself must give the data type.
		return field.ErrorList{field.Required(path.Child("dataType"), problem.Detail)}
	}
	if c.isModbus() {
		return c.checkOwnCount(tag, &r, path)
	}
	fieldName, _ := t.reference()
	invalidReference := problem != nil && problem.Field == fieldName
	switch {
	case invalidReference && r.Declared != nil:
		// The channel exists, but not the part that the tag selects, such as element [9] of an array of four.
		return field.ErrorList{field.Invalid(path.Child(fieldName), problem.BadValue, problem.Detail)}
	case problem != nil:
		// Tolerate all other problems, such as an unknown channel, because an edit of the IOModule can still solve them.
		return nil
	case c.isArray(&r):
		return arrayError(&t, *r.Count, path)
	}
	errs := physicalrules.ValidateChannel(&r.Channel, c.module, path)
	// Report an error of the resolved address at the field that the user wrote: address or channel.
	for _, err := range errs {
		if err.Field == path.Child("address").String() {
			err.Field = path.Child(fieldName).String()
		}
	}
	return errs
}

// checkOwnCount returns the errors of the field count, if the tag sets it.
func (c Channels) checkOwnCount(tag *v1alpha1.Tag, r *Resolved, path *field.Path) field.ErrorList {
	if tag.Count == nil {
		return nil
	}
	otherField := func(err *field.Error) bool { return err.Field != path.Child("count").String() }
	return slices.DeleteFunc(physicalrules.ValidateChannel(&r.Channel, c.module, path), otherField)
}

func (c Channels) isModbus() bool { return c.registers != nil }

// isArray reports whether a tag refers to several values.
func (c Channels) isArray(r *Resolved) bool {
	return ptr.Deref(r.Count, 1) > 1 && !c.isSizedText(r.DataType)
}

func arrayError(t *Tag, count int32, path *field.Path) field.ErrorList {
	fieldName, text := t.reference()
	return field.ErrorList{field.Invalid(path.Child(fieldName), text,
		fmt.Sprintf("is an array of %d elements, but a tag has one value: write %s[0] for the first one", count, text))}
}

// CheckAlarm returns errors of an alarm that does not fit its tag's type or validRange. A tag that cannot be resolved has no such errors.
func (c Channels) CheckAlarm(tag *v1alpha1.Tag, path *field.Path) field.ErrorList {
	if tag.Alarm == nil {
		return nil
	}
	r, problem := c.Resolve(new(tagOf(anyControlModule, tag)))
	if problem != nil {
		return nil
	}
	path = path.Child("alarm")
	return slices.Concat(physicalrules.ValidateAlarmType(tag.Alarm, r.DataType, path), c.checkIn(tag.Alarm.In, r, path),
		r.checkValidAlarmLimits(tag.Alarm, path))
}

// CheckAdmitted returns the errors for which the server refuses a tag. The IOModule may be missing.
func (c Channels) CheckAdmitted(tag *v1alpha1.Tag, path *field.Path) field.ErrorList {
	return slices.Concat(c.CheckAddress(tag, path), c.CheckWritten(tag, path), c.CheckAlarm(tag, path))
}

// CheckWritten returns errors of the safe value, the pulse and the range of a tag, so that HOLD does not fail on them later. It also
// refuses a tag that writes the heartbeat. A tag that cannot be resolved has no such errors.
func (c Channels) CheckWritten(tag *v1alpha1.Tag, path *field.Path) field.ErrorList {
	t := tagOf(anyControlModule, tag)
	r, problem := c.Resolve(&t)
	if problem != nil {
		return nil
	}
	var errs field.ErrorList
	if tag.SafeValue != nil {
		errs = append(errs, c.checkValue(&r, *tag.SafeValue, path.Child("safeValue"))...)
	}
	if tag.Pulse != nil && !c.acceptsZero(&r) {
		errs = append(errs, field.Forbidden(path.Child("pulse"), "ends with 0 or false, which must fit the tag's dataType and range"))
	}
	if c.WritesHeartbeat(tag) {
		fieldName, text := t.reference()
		errs = append(errs, field.Invalid(path.Child(fieldName), text,
			"is the heartbeat of the IOModule, which only the program of the device may change: set access to Read"))
	}
	return append(errs, checkOwnRange(tag, &r, path)...)
}

// checkOwnRange checks that the range of a tag is within the ranges of its channel and of its bit field.
func checkOwnRange(tag *v1alpha1.Tag, r *Resolved, path *field.Path) (errs field.ErrorList) {
	if tag.Range == nil {
		return nil
	}
	for _, end := range []struct {
		name  string
		value *float64
	}{{"low", tag.Range.Low}, {"high", tag.Range.High}} {
		if end.value == nil {
			continue
		}
		text := strconv.FormatFloat(*end.value, 'g', -1, 64)
		// Skip the first limit, because Resolve puts the tag's own range there.
		for _, limit := range r.Limits[1:] {
			if limit.In(ScalingOf(r.Scaling)).Excludes(text) {
				errs = append(errs, field.Invalid(path.Child("range", end.name), text,
					fmt.Sprintf("must not widen the range of %s: %s", limit.Owner, limit.Range)))
			}
		}
	}
	return errs
}

// isSizedText reports whether a data type is a string in raw memory (Modbus or S7). Its count is then its size, and does not make it an
// array.
func (c Channels) isSizedText(dataType v1alpha1.DataType) bool {
	return c.memory != nil && dataType == v1alpha1.DataTypeString
}
