package effective

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/physical/validation"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// DefaultPeriod is the period of a tag that sets none.
const DefaultPeriod = time.Second

// Logic is what a Unit's runtime decides and executes by itself. It is part of the hold plan. It has no bypasses, which are in the desired
// state.
type Logic struct {
	Interlocks   []v1alpha1.Interlock     `json:"interlocks,omitempty"`
	Parameters   []v1alpha1.UnitParameter `json:"parameters,omitempty"`
	CompleteWhen *v1alpha1.CompleteWhen   `json:"completeWhen,omitempty"`
	Sequences    *v1alpha1.Sequences      `json:"sequences,omitempty"`
	SafeWhen     []v1alpha1.TagCondition  `json:"safeWhen,omitempty"`
	SafeWithin   *metav1.Duration         `json:"safeWithin,omitempty"`
}

// LogicOf returns the logic of a Unit.
func LogicOf(spec *v1alpha1.UnitSpec) Logic {
	logic := Logic{
		Interlocks: slices.Clone(spec.Interlocks), CompleteWhen: spec.CompleteWhen, Sequences: spec.Sequences,
		SafeWhen: spec.SafeWhen, SafeWithin: spec.SafeWithin, Parameters: spec.Parameters,
	}
	for i := range logic.Interlocks {
		logic.Interlocks[i].Bypass = nil
	}
	return logic
}

// Reference is a use of a tag in the spec of a Unit.
type Reference struct {
	// Path is the field that has the name of the tag.
	Path *field.Path
	Tag  runtimeapi.TagKey
	// Condition or Write is the use. A key value has neither.
	Condition *v1alpha1.TagCondition
	Write     *v1alpha1.WriteStep
	// Sequence is set for a step.
	Sequence v1alpha1.SequenceName
	// parent is the field of Condition or Write.
	parent     *field.Path
	inSafeWhen bool
}

// References returns all uses of tags, in the order of the spec.
func (l Logic) References() []Reference {
	var all []Reference
	add := func(parent *field.Path, tag string, r Reference) {
		r.parent = parent
		r.Path = parent.Child("tag")
		r.Tag = runtimeapi.ParseTagKey(tag)
		all = append(all, r)
	}
	spec := field.NewPath("spec")
	for i := range l.Interlocks {
		condition := &l.Interlocks[i].TagCondition
		add(spec.Child("interlocks").Index(i), condition.Tag, Reference{Condition: condition})
	}
	if l.CompleteWhen != nil {
		add(spec.Child("completeWhen"), l.CompleteWhen.Tag, Reference{Condition: &l.CompleteWhen.TagCondition})
	}
	for i := range l.SafeWhen {
		add(spec.Child("safeWhen").Index(i), l.SafeWhen[i].Tag, Reference{Condition: &l.SafeWhen[i], inSafeWhen: true})
	}
	for _, name := range v1alpha1.SequenceNames() {
		for i, step := range l.Sequences.Declared(name) {
			path := spec.Child("sequences", string(name)).Index(i)
			if step.Write != nil {
				add(path.Child("write"), step.Write.Tag, Reference{Write: step.Write, Sequence: name})
			}
			if step.Until != nil {
				add(path.Child("until"), step.Until.Tag, Reference{Condition: &step.Until.TagCondition, Sequence: name})
			}
		}
	}
	return all
}

// Empty reports whether the Unit has no condition and no step.
func (l Logic) Empty() bool {
	hasSteps := func(name v1alpha1.SequenceName) bool { return len(l.Sequences.Steps(name)) > 0 }
	return !l.HasConditions() && !slices.ContainsFunc(v1alpha1.SequenceNames(), hasSteps)
}

// HasConditions reports whether the Unit has interlocks, completeWhen or safeWhen.
func (l Logic) HasConditions() bool {
	return len(l.Interlocks) > 0 || l.CompleteWhen != nil || len(l.SafeWhen) > 0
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
	if isa88.Holds(state) && (unit.Status.State == v1alpha1.UnitIdle || StoppedFromIdle(unit)) {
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
		all = append(all, Reference{Path: field.NewPath("spec", "keyValues").Index(i), Tag: runtimeapi.ParseTagKey(tag)})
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

// channels returns a function that parses equal channels only once. An IOModule whose profile is missing is unknown.
func (specOf SpecLookup) channels() func(module string) Channels {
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

// findTags returns the tags of references that exist, including those of tagsFrom.
func (c Config) findTags(references []Reference, channelsOf func(module string) Channels) map[runtimeapi.TagKey]*Tag {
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
// If the references have steps, they must be all those of the Unit's logic: it then also checks that the sequences fit together.
func (c Config) CheckReferences(references []Reference, specOf SpecLookup) field.ErrorList {
	channelsOf := specOf.channels()
	tags := c.findTags(references, channelsOf)
	pulsed := PulsedTags(references)
	var errs field.ErrorList
	for _, r := range references {
		if tag := tags[r.Tag]; tag == nil {
			errs = append(errs, c.unknownTag(r, channelsOf))
		} else if r.Write != nil {
			errs = append(errs, channelsOf(tag.IOModule).checkWriteStep(r, tag, pulsed[r.Tag])...)
		} else {
			errs = append(errs, channelsOf(tag.IOModule).checkRead(r, tag)...)
		}
	}
	inStart := func(r Reference) bool { return r.Sequence == v1alpha1.SequenceStart }
	if slices.ContainsFunc(references, inStart) && len(c.Logic.Sequences.Steps(v1alpha1.SequenceRestart)) == 0 {
		errs = append(errs, validation.MissingRestart())
	}
	return append(errs, c.checkCommands(references, tags, channelsOf, specOf)...)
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
	channelsOf := specOf.channels()
	texts := map[runtimeapi.TagKey]map[string]string{}
	for key, tag := range c.findTags(references, channelsOf) {
		if len(tag.Texts) > 0 {
			texts[key] = tag.Texts
		} else if resolved, problem := channelsOf(tag.IOModule).Resolve(tag); problem == nil && len(resolved.Texts) > 0 {
			texts[key] = resolved.Texts
		}
	}
	return texts
}

func (c Config) unknownTag(r Reference, channelsOf func(module string) Channels) *field.Error {
	name := validation.Cut(r.Tag.Path())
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
		return notYet("the Unit has no ControlModule %s. Apply it, or correct the name", validation.Cut(r.Tag.ControlModule))
	}
	return field.Invalid(r.Path, name, fmt.Sprintf("must be a tag of ControlModule %s: %s. For a new tag, apply the ControlModule first",
		r.Tag.ControlModule, shortlist.Join(slices.Compact(names), 8)))
}

func (c Channels) checkWriteStep(r Reference, tag *Tag, pulsed bool) field.ErrorList {
	rule := ""
	switch {
	case !tag.writes():
		rule = "is read-only: set its access to Write or ReadWrite"
	case tag.Role == v1alpha1.TagRoleWatchdog:
		rule = "is a watchdog, which no step may write: use another tag"
	case tag.Role == v1alpha1.TagRoleSetpoint:
		rule = "is a parameter, which no step may write: use another tag, or remove the role of this one"
	case tag.RefreshPeriod != nil && pulsed:
		rule = "gets a pulse, which must not be repeated: remove its refreshPeriod"
	case tag.RefreshPeriod != nil && tag.HoldValue == nil:
		rule = "is a command, which must not be repeated: remove its refreshPeriod, or give it a holdValue"
	}
	if rule != "" {
		return field.ErrorList{field.Invalid(r.Path, tag.Path(), rule)}
	}
	resolved, problem := c.Resolve(tag)
	if problem != nil {
		return nil // Its ControlModule reports that.
	}
	return c.checkValue(&resolved, r.Write.Value, r.parent.Child("value"))
}

// checkRead checks the tag of a condition or a key value.
func (c Channels) checkRead(r Reference, tag *Tag) field.ErrorList {
	if !tag.reads() {
		return field.ErrorList{field.Invalid(r.Path, tag.Path(), "is write-only: set its access to ReadWrite, or use another tag")}
	}
	if r.inSafeWhen && tag.Role != "" {
		return field.ErrorList{field.Invalid(r.Path, tag.Path(),
			"is a watchdog or a parameter, which is also written during a hold: use a tag that shows the state of the equipment")}
	}
	resolved, problem := c.Resolve(tag)
	if r.Condition == nil || problem != nil {
		return nil
	}
	hasOrder := resolved.DataType != v1alpha1.DataTypeBool && resolved.DataType != v1alpha1.DataTypeString
	switch condition := r.Condition; {
	case (condition.Above != nil || condition.Below != nil) && !hasOrder:
		return field.ErrorList{field.Invalid(r.Path, tag.Path(),
			fmt.Sprintf("has dataType %s, but above and below need a number: use in", resolved.DataType))}
	case r.inSafeWhen && resolved.DataType == v1alpha1.DataTypeBool && accepts(condition, "0") && accepts(condition, "1"):
		return field.ErrorList{field.Invalid(r.parent.Child("in"), condition.In, "is always true: list only the value that is safe")}
	}
	return append(c.checkLimit(r, &resolved), c.checkIn(r, resolved)...)
}

// checkIn checks that the tag of a condition can have each value of in.
func (c Channels) checkIn(r Reference, resolved Resolved) field.ErrorList {
	// A device can report values outside the range for writes.
	resolved.Limits = nil
	var errs field.ErrorList
	for i, value := range r.Condition.In {
		path := r.parent.Child("in").Index(i)
		if resolved.ScaleFrom == "" {
			errs = append(errs, c.checkValue(&resolved, value, path)...)
			errs = append(errs, checkReachable(&resolved, value, path)...)
		} else if _, err := strconv.ParseFloat(strings.TrimSpace(value), 64); err != nil {
			errs = append(errs, field.Invalid(path, validation.Cut(value), "must be a number"))
		}
	}
	return errs
}

// checkReachable refuses a number between two values of a scaled integer. A write rounds it, but a reading never equals it.
func checkReachable(r *Resolved, text string, path *field.Path) field.ErrorList {
	scaling := ScalingOf(r.Scaling)
	dataType := driver.DataType(r.DataType)
	raw, err := scaling.Raw(text, dataType)
	if err != nil || !scaling.On() || !dataType.Integer() {
		return nil
	}
	whole, err := strconv.ParseInt(fmt.Sprint(raw), 10, 64)
	nearest, _ := scaling.ScaleInt(whole, 0)
	if wanted, _ := strconv.ParseFloat(text, 64); err != nil || wanted == nearest {
		return nil
	}
	return field.ErrorList{field.Invalid(path, validation.Cut(text),
		fmt.Sprintf("must be a value that the scaled tag can have, such as %v. Or use above or below", nearest))}
}
