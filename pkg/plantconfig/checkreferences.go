package plantconfig

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/util/typo"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// This file checks that each tag which a Unit names exists, and fits its use. For example, a step cannot write a read-only tag. The
// validation of the Unit cannot check that, because tags are declared in other objects, the ControlModules.

// CheckReferences returns an error for each reference whose tag does not exist or does not fit its use. A reference is a place where the
// Unit names a tag. The error has the type field.ErrorTypeNotFound if the tag may come later, because its ControlModule or the IOModule of
// a tagsFrom does not exist yet.
//
// The result also has the errors of CheckStop and of a missing restart sequence. For these checks, references must include all references
// of the Unit's logic.
func (c Config) CheckReferences(references []Reference, specOf SpecLookup) field.ErrorList {
	channelsOf := specOf.Channels()
	tags := c.FindTags(references, channelsOf)
	// Collect the names only if a tag is unknown, because a Unit can have 120,000 tags.
	namesOf := sync.OnceValue(func() map[string][]string { return c.tagNames(channelsOf) })
	var errs field.ErrorList
	for _, r := range references {
		switch tag := tags[r.Tag]; {
		case !r.inKeyValues && slices.Contains(c.monitorOnly, r.Tag.ControlModule):
			// spec.keyValues only selects tags to display, so it is the only field that may use such a ControlModule.
			errs = append(errs, field.Invalid(r.Path, physicalrules.Cut(r.Tag.Path()),
				"is in a ControlModule with monitorOnly, which no condition or step can use: move the tag, or remove monitorOnly"))
		case tag == nil:
			errs = append(errs, c.unknownTag(r, namesOf()[r.Tag.ControlModule], channelsOf))
		case r.Write != nil:
			errs = append(errs, channelsOf(tag.IOModule).checkWriteStep(r, tag, c.Logic)...)
		case r.inAllows:
			errs = append(errs, checkAllowed(r, tag)...)
		default:
			errs = append(errs, channelsOf(tag.IOModule).checkRead(r, tag, c.Logic)...)
		}
	}
	// A Unit whose start sequence uses tags also needs steps for RESTART.
	inStart := func(r Reference) bool { return r.Sequence == v1alpha1.SequenceStart }
	if slices.ContainsFunc(references, inStart) && len(c.Logic.Sequences.Steps(v1alpha1.SequenceRestart)) == 0 {
		errs = append(errs, physicalrules.MissingRestart())
	}
	return append(errs, c.checkStop(references, tags, channelsOf, specOf)...)
}

// Messages returns the text of each error.
func Messages(errs field.ErrorList) []string {
	return xslices.Map(errs, (*field.Error).Error)
}

// tagNames returns the names of the tags of each ControlModule, including those of tagsFrom.
func (c Config) tagNames(channelsOf func(module string) Channels) map[string][]string {
	names := map[string][]string{}
	for tag := range c.allTags(channelsOf) {
		names[tag.ControlModule] = append(names[tag.ControlModule], tag.Name)
	}
	return names
}

// unknownTag returns the error for a reference without a tag. Its type is NotFound if an object that is applied later can add the tag.
// names are the tags of its ControlModule.
func (c Config) unknownTag(r Reference, names []string, channelsOf func(module string) Channels) *field.Error {
	name := physicalrules.Cut(r.Tag.Path())
	notYet := func(format string, args ...any) *field.Error {
		err := field.NotFound(r.Path, name)
		err.Detail = fmt.Sprintf(format, args...)
		return err
	}
	exists := len(names) > 0
	for _, source := range c.Sources {
		if source.ControlModule != r.Tag.ControlModule {
			continue
		}
		if channelsOf(source.IOModule).module == nil {
			return notYet("apply IOModule %s and its profile, or correct the name", source.IOModule)
		}
		exists = true
	}
	if !exists {
		return notYet("the Unit has no ControlModule %s. Apply it, or correct the name", physicalrules.Cut(r.Tag.ControlModule))
	}
	fix := ". For a new tag, apply the ControlModule first"
	if nearest := typo.Nearest(r.Tag.Name, names); nearest != "" {
		fix = fmt.Sprintf(". Did you mean %q?", r.Tag.ControlModule+"/"+nearest)
	}
	return field.Invalid(r.Path, name, fmt.Sprintf("must be a tag of ControlModule %s: %s%s",
		r.Tag.ControlModule, typo.List(r.Tag.Name, names), fix))
}

// checkAllowed checks an entry in the field allows of an interlock, which lists the tags with which an operator can clear the interlock.
func checkAllowed(r Reference, tag *Tag) field.ErrorList {
	if tag.role() != v1alpha1.TagRoleOutput && tag.role() != v1alpha1.TagRoleCommand {
		return field.ErrorList{
			field.Invalid(r.Path, tag.Path(), "must be an Output, a Command or a Trigger: list the tags that clear the interlock"),
		}
	}
	return nil
}

// checkWriteStep checks that a step may write its tag, and that the tag accepts the value. For a parameter, it tries the lowest, the
// highest and the default value.
func (c Channels) checkWriteStep(r Reference, tag *Tag, logic Logic) field.ErrorList {
	switch {
	case !tag.writes():
		return field.ErrorList{field.Invalid(r.Path, tag.Path(), "is read-only: set its access to Write or ReadWrite")}
	case tag.Role == v1alpha1.TagRoleWatchdog:
		return field.ErrorList{field.Invalid(r.Path, tag.Path(), "is a watchdog, which no step may write: use another tag")}
	}
	resolved, problem := c.Resolve(tag)
	if problem != nil {
		return nil // The tag itself is invalid, which the check of its ControlModule reports.
	}
	name := r.Write.ValueParameter
	if name == "" {
		return c.checkValue(&resolved, r.Write.Value, r.Parent.Child("value"))
	}
	for _, number := range logic.samplesOf(name) {
		value := v1alpha1.FormatNumber(number)
		if errs := c.checkValue(&resolved, value, r.Path); len(errs) > 0 {
			return field.ErrorList{field.Invalid(r.Parent.Child("valueParameter"), name,
				fmt.Sprintf("can be %s, but the value for tag %s %s", physicalrules.Cut(value), tag.Path(), errs[0].Detail))}
		}
	}
	return nil
}

// checkRead checks a tag that a condition reads, or that spec.keyValues displays. r.isLimit means that the tag supplies the limit for
// another tag, as in aboveTag. r.inSafeWhen means that the condition confirms that the equipment has stopped.
func (c Channels) checkRead(r Reference, tag *Tag, logic Logic) field.ErrorList {
	invalid := func(format string, args ...any) field.ErrorList {
		return field.ErrorList{field.Invalid(r.Path, tag.Path(), fmt.Sprintf(format, args...))}
	}
	if !tag.reads() {
		return invalid("is write-only: set its access to ReadWrite, or use another tag")
	}
	writtenDuringHold := tag.Role == v1alpha1.TagRoleWatchdog || tag.Role == v1alpha1.TagRoleSetpoint
	if r.inSafeWhen && writtenDuringHold {
		return invalid("is a %s, which is also written during a hold: use a tag that shows the state of the equipment", tag.Role)
	}
	resolved, problem := c.Resolve(tag)
	if r.Condition == nil || problem != nil {
		return nil
	}
	hasOrder := resolved.DataType != v1alpha1.DataTypeBool && resolved.DataType != v1alpha1.DataTypeString
	// Require a range only if the IOModule exists, because its channel may supply the range.
	needsRange := r.isLimit && c.module != nil
	alwaysTrue := resolved.DataType == v1alpha1.DataTypeBool && listsTrueAndFalse(r.Condition.In)
	switch {
	case r.isLimit && !hasOrder:
		return invalid("has dataType %s, but a limit must be a number: use another tag", resolved.DataType)
	case needsRange && !resolved.bounded():
		return invalid("is a limit, so it needs a range with low and high. Otherwise a wrong value in the device would hide the condition")
	case len(r.Condition.In) == 0 && !hasOrder:
		return invalid("has dataType %s, but above and below need a number: use in", resolved.DataType)
	case r.inSafeWhen && alwaysTrue:
		return field.ErrorList{field.Invalid(r.Parent.Child("in"), r.Condition.In, "is always true: list only the value that is safe")}
	}
	return slices.Concat(c.checkLimit(r, &resolved, logic), logic.checkValidRange(r, &resolved),
		c.checkIn(r.Condition.In, resolved, r.Parent))
}

func listsTrueAndFalse(in []string) bool {
	isTrue := func(text string) bool { return SameValue(text, "1") }
	isFalse := func(text string) bool { return SameValue(text, "0") }
	return slices.ContainsFunc(in, isTrue) && slices.ContainsFunc(in, isFalse)
}

// checkIn checks that the tag of a condition or an alarm can have each value of in.
func (c Channels) checkIn(in []string, resolved Resolved, parent *field.Path) field.ErrorList {
	// Ignore the declared ranges, because they limit only writes. A device can report values outside them.
	resolved.Limits = nil
	var errs field.ErrorList
	for i, value := range in {
		path := parent.Child("in").Index(i)
		if resolved.HasValidRange() && resolved.ValidReadings().Excludes(strings.TrimSpace(value)) {
			errs = append(errs, resolved.outsideValidRange(physicalrules.Cut(value), path))
		}
		if resolved.ScaleFrom == "" {
			errs = append(errs, c.checkValue(&resolved, value, path)...)
			errs = append(errs, checkReachable(&resolved, value, path)...)
		} else if _, err := strconv.ParseFloat(strings.TrimSpace(value), 64); err != nil {
			// With scaleFrom, the device chooses the scale at run time, so only the syntax can be checked.
			errs = append(errs, field.Invalid(path, physicalrules.Cut(value), "must be a decimal number without a unit"))
		}
	}
	return errs
}

// checkReachable refuses a number that a scaled integer can never equal, such as 0.25 with a factor of 0.1.
func checkReachable(r *Resolved, text string, path *field.Path) field.ErrorList {
	scaling := ScalingOf(r.Scaling)
	dataType := driver.DataType(r.DataType)
	raw, err := scaling.Raw(text, dataType)
	scaledInteger := scaling.On() && dataType.Integer()
	if err != nil || !scaledInteger {
		return nil
	}
	// raw is rounded to an integer. Scaling it back gives the nearest value that the tag can have.
	whole, err := strconv.ParseInt(fmt.Sprint(raw), 10, 64)
	if err != nil {
		return nil
	}
	nearest, _ := scaling.ScaleInt(whole, noExponent)
	if wanted, _ := strconv.ParseFloat(text, 64); wanted == nearest {
		return nil
	}
	return field.ErrorList{field.Invalid(path, physicalrules.Cut(text),
		fmt.Sprintf("must be a value that the scaled tag can have, such as %v. Or use above or below", nearest))}
}
