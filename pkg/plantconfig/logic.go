package plantconfig

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
	"github.com/fieldplane/fieldplane/pkg/util/typo"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// DefaultPeriod is the period of a tag that sets none.
const DefaultPeriod = time.Second

// Logic is what a Unit's runtime decides and executes by itself. It is part of the hold plan. It has no descriptions.
type Logic struct {
	Interlocks   []v1alpha1.Interlock     `json:"interlocks,omitempty"`
	Parameters   []v1alpha1.UnitParameter `json:"parameters,omitempty"`
	CompleteWhen *v1alpha1.CompleteWhen   `json:"completeWhen,omitempty"`
	Sequences    *v1alpha1.Sequences      `json:"sequences,omitempty"`
	SafeWhen     []v1alpha1.TagCondition  `json:"safeWhen,omitempty"`
	SafeWithin   *scalar.Duration         `json:"safeWithin,omitempty"`
}

// LogicOf returns the logic of a Unit.
func LogicOf(spec *v1alpha1.UnitSpec) Logic {
	logic := Logic{
		Interlocks: slices.Clone(spec.Interlocks), CompleteWhen: spec.CompleteWhen, Sequences: spec.Sequences,
		SafeWhen: spec.SafeWhen, SafeWithin: spec.SafeWithin, Parameters: slices.Clone(spec.Parameters),
	}
	for i := range logic.Parameters {
		logic.Parameters[i].Description = ""
	}
	// Clear the fields that only the server's advice uses, so that an edit of them does not change the hold plan.
	for i := range logic.Interlocks {
		logic.Interlocks[i].Instruction = ""
		logic.Interlocks[i].NeedsReset = false
	}
	return logic
}

// Reference is a use of a tag in the spec of a Unit.
type Reference struct {
	// Path is the field that has the name of the tag.
	Path *field.Path
	Tag  runtimeapi.TagKey
	// Condition is set if the tag is compared, and Write if a step writes it. Entries of keyValues and allows have neither.
	// Condition.Tag is always this tag: each entry of the field "and", and each tag that serves as a limit, has its own Reference.
	Condition *v1alpha1.TagCondition
	Write     *v1alpha1.WriteStep
	// Sequence is set for a step.
	Sequence v1alpha1.SequenceName
	// Parent is the field of Condition or Write.
	Parent *field.Path

	// These flags record where the tag is named: in safeWhen, in an interlock's allows, in keyValues, or in aboveTag or belowTag.
	inSafeWhen, inAllows, inKeyValues, isLimit bool
}

// References returns all uses of tags, in the order of the spec.
func (l Logic) References() []Reference {
	var all []Reference
	spec := field.NewPath("spec")
	for i := range l.Interlocks {
		path := spec.Child("interlocks").Index(i)
		all = append(all, Reference{}.toTagsOf(&l.Interlocks[i].TagCondition, path)...)
		for j, tag := range l.Interlocks[i].Allows {
			all = append(all, Reference{inAllows: true}.to(tag, path.Child("allows").Index(j)))
		}
	}
	if l.CompleteWhen != nil {
		all = append(all, Reference{}.toTagsOf(&l.CompleteWhen.TagCondition, spec.Child("completeWhen"))...)
	}
	for i := range l.SafeWhen {
		all = append(all, Reference{inSafeWhen: true}.toTagsOf(&l.SafeWhen[i], spec.Child("safeWhen").Index(i))...)
	}
	for _, name := range v1alpha1.SequenceNames() {
		for i, step := range l.Sequences.Declared(name) {
			path := spec.Child("sequences", string(name)).Index(i)
			if write := step.Write; write != nil {
				r := Reference{Write: write, Sequence: name, Parent: path.Child("write")}
				all = append(all, r.to(write.Tag, r.Parent.Child("tag")))
			}
			if step.Until != nil {
				all = append(all, Reference{Sequence: name}.toTagsOf(&step.Until.TagCondition, path.Child("until"))...)
			}
		}
	}
	return all
}

// to returns a copy of r for the tag that a field names.
func (r Reference) to(tag string, path *field.Path) Reference {
	r.Tag = runtimeapi.ParseTagKey(tag)
	r.Path = path
	return r
}

// toTagsOf returns a copy of r for each tag that a condition reads.
func (r Reference) toTagsOf(condition *v1alpha1.TagCondition, path *field.Path) []Reference {
	r.Condition = condition
	r.Parent = path
	all := []Reference{r.to(condition.Tag, path.Child("tag"))}
	if own := condition.Comparisons()[0]; own.LimitTag() != "" {
		limit := r.to(own.LimitTag(), path.Child(SideOf(own)+"Tag"))
		limit.Condition = &v1alpha1.TagCondition{Tag: own.LimitTag()}
		limit.isLimit = true
		all = append(all, limit)
	}
	for i, c := range condition.And {
		all = append(all, r.toTagsOf(&v1alpha1.TagCondition{
			Tag: c.Tag, In: c.In, Above: c.Above, Below: c.Below,
			AboveParameter: c.AboveParameter, BelowParameter: c.BelowParameter, AboveTag: c.AboveTag, BelowTag: c.BelowTag,
		}, path.Child("and").Index(i))...)
	}
	return all
}

// SideOf returns "above" or "below": the prefix of the field that has a comparison's limit.
func SideOf(c v1alpha1.TagComparison) string {
	if c.IsAbove() {
		return "above"
	}
	return "below"
}

// Empty reports whether the Unit declares no logic.
func (l Logic) Empty() bool {
	hasSteps := func(name v1alpha1.SequenceName) bool { return len(l.Sequences.Steps(name)) > 0 }
	hasSettings := l.SafeWithin != nil || len(l.Parameters) > 0
	if hasSettings || l.HasConditions() {
		return false
	}
	return !slices.ContainsFunc(v1alpha1.SequenceNames(), hasSteps)
}

// HasConditions reports whether the Unit has interlocks, completeWhen or safeWhen.
func (l Logic) HasConditions() bool {
	endsRuns := len(l.Interlocks) > 0 || l.CompleteWhen != nil
	return endsRuns || len(l.SafeWhen) > 0
}

// TimeToStop returns safeWithin or its default.
func (l Logic) TimeToStop() time.Duration {
	if l.SafeWithin == nil {
		return v1alpha1.DefaultSafeWithin
	}
	return l.SafeWithin.Duration
}

// HasSteps reports whether a Unit has a sequence for a state.
func HasSteps[State ~string](unit *v1alpha1.Unit, state State) bool {
	return len(unit.Spec.Sequences.Steps(v1alpha1.UnitState(state).Sequence())) > 0
}

// StoppedFromIdle reports whether the Unit has left Idle by STOP or ABORT.
func StoppedFromIdle(unit *v1alpha1.Unit) bool {
	return unit.Status.Hold != nil && unit.Status.Hold.PreviousState == v1alpha1.UnitIdle
}

// StepsIn returns the steps that a Unit executes in a state. STOP and ABORT execute none until the Unit has been started.
func StepsIn(unit *v1alpha1.Unit, state isa88.State) []v1alpha1.Step {
	neverStarted := unit.Status.State == v1alpha1.UnitIdle || StoppedFromIdle(unit)
	if isa88.Holds(state) && neverStarted {
		return nil
	}
	return unit.Spec.Sequences.Steps(v1alpha1.UnitState(state).Sequence())
}

// WritesTag reports whether one of the steps writes a tag, given as CONTROLMODULE/TAG.
func WritesTag(steps []v1alpha1.Step, tag string) bool {
	return slices.ContainsFunc(steps, func(step v1alpha1.Step) bool { return step.Write != nil && step.Write.Tag == tag })
}

// ReferencesOf returns all uses of tags in the spec of a Unit: those of its logic, and its key values.
func ReferencesOf(spec *v1alpha1.UnitSpec) []Reference {
	all := LogicOf(spec).References()
	for i, tag := range spec.KeyValues {
		all = append(all, Reference{inKeyValues: true}.to(tag, field.NewPath("spec", "keyValues").Index(i)))
	}
	return all
}

// SpecLookup returns the specification of an IOModule with its profile, or nil. Its answer for an IOModule must not change.
type SpecLookup func(module string) *v1alpha1.IOModuleSpec

// NewSpecLookup returns the lookup for IOModules and their profiles. Both functions return nil for an object that does not exist.
// They may read a cache that changes, so the lookup keeps its first answer for each IOModule. It must not be called concurrently.
func NewSpecLookup(
	moduleOf func(name string) *v1alpha1.IOModule, profileOf func(namespace, name string) *v1alpha1.DeviceProfile,
) SpecLookup {
	specs := map[string]*v1alpha1.IOModuleSpec{}
	return func(name string) *v1alpha1.IOModuleSpec {
		spec, known := specs[name]
		if known {
			return spec
		}
		if module := moduleOf(name); module != nil {
			spec = &WithProfile(module, profileOf(module.Namespace, ProfileName(&module.Spec))).Spec
		}
		specs[name] = spec
		return spec
	}
}

// Channels returns a function that parses equal channels only once. An IOModule whose profile is missing is unknown.
func (specOf SpecLookup) Channels() func(module string) Channels {
	byModule := map[string]Channels{}
	distinct := map[ChannelsKey]Channels{}
	return func(module string) Channels {
		channels, known := byModule[module]
		if known {
			return channels
		}
		if spec := specOf(module); spec != nil && spec.ProfileRef == nil {
			if channels, known = distinct[ChannelsKeyOf(spec)]; !known {
				channels = ChannelsOf(spec)
				distinct[ChannelsKeyOf(spec)] = channels
			}
		}
		byModule[module] = channels
		return channels
	}
}

// FindTags returns the tags of references that exist, including those of tagsFrom.
func (c Config) FindTags(references []Reference, channelsOf func(module string) Channels) map[runtimeapi.TagKey]*Tag {
	found := map[runtimeapi.TagKey]*Tag{}
	missing := map[runtimeapi.TagKey]bool{}
	for _, r := range references {
		missing[r.Tag] = true
	}
	for i := 0; i < len(c.Tags) && len(missing) > 0; i++ {
		if tag := &c.Tags[i]; missing[tag.TagKey] {
			found[tag.TagKey] = tag
			delete(missing, tag.TagKey)
		}
	}
	for key := range missing {
		for _, source := range c.Sources {
			if tag, ok := channelsOf(source.IOModule).tagFrom(source, key); ok {
				found[key] = &tag
				break
			}
		}
	}
	return found
}

// CheckReferences returns an error for each reference whose tag does not exist or does not fit its use. The type is
// field.ErrorTypeNotFound if the tag may come later, because its ControlModule or the IOModule of a tagsFrom does not exist yet.
// The references must include all those of the Unit's logic. It also runs CheckStop, so a Unit without references can have errors.
func (c Config) CheckReferences(references []Reference, specOf SpecLookup) field.ErrorList {
	channelsOf := specOf.Channels()
	tags := c.FindTags(references, channelsOf)
	var errs field.ErrorList
	for _, r := range references {
		switch tag := tags[r.Tag]; {
		case !r.inKeyValues && slices.Contains(c.monitorOnly, r.Tag.ControlModule):
			errs = append(errs, field.Invalid(r.Path, physicalrules.Cut(r.Tag.Path()),
				"is in a ControlModule with monitorOnly, which no condition or step can use: move the tag, or remove monitorOnly"))
		case tag == nil:
			errs = append(errs, c.unknownTag(r, channelsOf))
		case r.Write != nil:
			errs = append(errs, channelsOf(tag.IOModule).checkWriteStep(r, tag, c.Logic)...)
		case !r.inAllows:
			errs = append(errs, channelsOf(tag.IOModule).checkRead(r, tag, c.Logic)...)
		case tag.role() != v1alpha1.TagRoleOutput && tag.role() != v1alpha1.TagRoleCommand:
			errs = append(errs, field.Invalid(r.Path, tag.Path(), "must be an Output or a Command: list the tags that clear the interlock"))
		}
	}
	inStart := func(r Reference) bool { return r.Sequence == v1alpha1.SequenceStart }
	if slices.ContainsFunc(references, inStart) && len(c.Logic.Sequences.Steps(v1alpha1.SequenceRestart)) == 0 {
		errs = append(errs, physicalrules.MissingRestart())
	}
	return append(errs, c.checkStop(references, tags, channelsOf, specOf)...)
}

// Messages returns the text of each error.
func Messages(errs field.ErrorList) []string {
	var messages []string
	for _, err := range errs {
		messages = append(messages, err.Error())
	}
	return messages
}

// TextsOf returns the texts for numbers of the referenced tags that have any.
func (c Config) TextsOf(references []Reference, specOf SpecLookup) map[runtimeapi.TagKey]map[string]string {
	channelsOf := specOf.Channels()
	texts := map[runtimeapi.TagKey]map[string]string{}
	for key, tag := range c.FindTags(references, channelsOf) {
		if len(tag.Texts) > 0 {
			texts[key] = tag.Texts
		} else if resolved, problem := channelsOf(tag.IOModule).Resolve(tag); problem == nil && len(resolved.Texts) > 0 {
			texts[key] = resolved.Texts
		}
	}
	return texts
}

// unknownTag returns the error for a reference without a tag. Its type is NotFound if an object that is applied later can add the tag.
func (c Config) unknownTag(r Reference, channelsOf func(module string) Channels) *field.Error {
	name := physicalrules.Cut(r.Tag.Path())
	notYet := func(format string, args ...any) *field.Error {
		err := field.NotFound(r.Path, name)
		err.Detail = fmt.Sprintf(format, args...)
		return err
	}
	var names []string
	for i := range c.Tags {
		if c.Tags[i].ControlModule == r.Tag.ControlModule {
			names = append(names, c.Tags[i].Name)
		}
	}
	for _, source := range c.Sources {
		if source.ControlModule != r.Tag.ControlModule {
			continue
		}
		if channelsOf(source.IOModule).module == nil {
			return notYet("apply IOModule %s and its profile, or correct the name", source.IOModule)
		}
		names = append(names, "those of tagsFrom")
	}
	if len(names) == 0 {
		return notYet("the Unit has no ControlModule %s. Apply it, or correct the name", physicalrules.Cut(r.Tag.ControlModule))
	}
	fix := cmp.Or(typo.Hint(r.Tag.Name, names), ". For a new tag, apply the ControlModule first")
	return field.Invalid(r.Path, name, fmt.Sprintf("must be a tag of ControlModule %s: %s%s",
		r.Tag.ControlModule, shortlist.Join(slices.Compact(names), 8), fix))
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
		return nil // Its ControlModule reports that.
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

// checkRead checks the tag of a condition or a key value.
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
	lists := func(value string) bool {
		return slices.ContainsFunc(r.Condition.In, func(text string) bool { return SameValue(text, value) })
	}
	needsRange := r.isLimit && c.module != nil
	listsBothValues := lists("0") && lists("1")
	alwaysTrue := resolved.DataType == v1alpha1.DataTypeBool && listsBothValues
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
	return append(c.checkLimit(r, &resolved, logic), c.checkIn(r.Condition.In, resolved, r.Parent)...)
}

// checkIn checks that the tag of a condition or an alarm can have each value of in.
func (c Channels) checkIn(in []string, resolved Resolved, parent *field.Path) field.ErrorList {
	// Ignore the declared ranges, because they limit only writes. A device can report values outside them.
	resolved.Limits = nil
	var errs field.ErrorList
	for i, value := range in {
		path := parent.Child("in").Index(i)
		if resolved.ScaleFrom == "" {
			errs = append(errs, c.checkValue(&resolved, value, path)...)
			errs = append(errs, checkReachable(&resolved, value, path)...)
		} else if _, err := strconv.ParseFloat(strings.TrimSpace(value), 64); err != nil {
			errs = append(errs, field.Invalid(path, physicalrules.Cut(value), "must be a number"))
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
	whole, err := strconv.ParseInt(fmt.Sprint(raw), 10, 64)
	nearest, _ := scaling.ScaleInt(whole, 0)
	if wanted, _ := strconv.ParseFloat(text, 64); err != nil || wanted == nearest {
		return nil
	}
	return field.ErrorList{field.Invalid(path, physicalrules.Cut(text),
		fmt.Sprintf("must be a value that the scaled tag can have, such as %v. Or use above or below", nearest))}
}

// SameValue reports whether two texts are the same value of a tag, such as "0" and "0.0", or "1" and "true".
func SameValue(a, b string) bool {
	x, aIsNumber := numberOf(a)
	y, bIsNumber := numberOf(b)
	if !aIsNumber || !bIsNumber {
		return a == b
	}
	return a == b || x == y
}

// numberOf parses a number, or a bool as 0 or 1.
func numberOf(text string) (float64, bool) {
	switch text = strings.ToLower(strings.TrimSpace(text)); text {
	case "false":
		return 0, true
	case "true":
		return 1, true
	}
	number, err := strconv.ParseFloat(text, 64)
	return number, err == nil
}
