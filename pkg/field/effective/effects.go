package effective

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// These lists name the harmless fields. A change of any other field is guarded.
var (
	// Admission has its own rules for bypass and outOfService.
	harmlessInUnit   = []string{"keyValues", "metrics", "publish", "interlocks.bypass"}
	harmlessInTag    = []string{"unit", "texts", "alarm.response"}
	harmlessInModule = []string{"channels.unit", "channels.texts", "outOfService"}

	// At rest, no fault holds the Unit and users write no values. Sequences have their own rule.
	harmlessInUnitAtRest = append([]string{
		"holdOn", "unknownHoldAfter", "holdTimeout", "onRuntimeLost", "interlocks", "completeWhen", "sequences",
	}, harmlessInUnit...)
	harmlessInTagAtRest = append([]string{"range", "alarm"}, harmlessInTag...)

	// harmlessInNewTag are the fields that a new read-only tag may set.
	harmlessInNewTag = append([]string{
		"name", "ioModuleRef.name", "address", "channel", "dataType", "count", "wordOrder", "period", "scaling", "scaleFrom", "noValue",
	}, harmlessInTagAtRest...)
)

// minNewTagPeriod limits the load that a harmless new tag puts on a line.
const minNewTagPeriod = time.Second

// Effects are the effects of an edit on one Unit.
type Effects struct {
	// Active describes all changes that are not known to be harmless.
	Active []string
	// AtRest describes those that concern outputs which the runtime still writes in Stopped, Aborted and Complete.
	AtRest []string
	// Watchdogs are the watchdog tags that are new or have a new location.
	Watchdogs []string
	// Leaving are the tags whose former output no longer gets a hold value.
	Leaving []string
	// Growth is the change of the number of tags.
	Growth int
	// NewInputs are the new tags that are harmless, unless the Unit's logic names them.
	NewInputs []runtimeapi.TagKey

	// onSteps describes the changes of a Unit that concern its steps at rest.
	onSteps []string
	// onOutputs describes the changes of where and how each writable tag is written.
	onOutputs map[runtimeapi.TagKey][]string
}

// OnLogic describes the new tags that the logic of a Unit names. Such a tag would give an interlock a value that the editor chooses.
func (e *Effects) OnLogic(spec *v1alpha1.UnitSpec) []string {
	var found []string
	for _, r := range LogicOf(spec).References() {
		if slices.Contains(e.NewInputs, r.Tag) {
			found = append(found, fmt.Sprintf("tag %s: new (affects %s)", r.Tag.Path(), r.parent))
		}
	}
	return found
}

// OnStepsAtRest describes the changes that concern steps which can run from Stopped, Aborted or Complete.
func (e *Effects) OnStepsAtRest(spec *v1alpha1.UnitSpec) []string {
	found := slices.Clone(e.onSteps)
	for _, tag := range writtenByStepsAtRest(spec) {
		for _, text := range e.onOutputs[tag] {
			if !slices.Contains(found, text) {
				found = append(found, text)
			}
		}
	}
	return found
}

// writtenByStepsAtRest returns the tags that the abort and reset sequences write.
func writtenByStepsAtRest(spec *v1alpha1.UnitSpec) []runtimeapi.TagKey {
	var tags []runtimeapi.TagKey
	for _, r := range LogicOf(spec).References() {
		if r.Write != nil && (r.Sequence == v1alpha1.SequenceAbort || r.Sequence == v1alpha1.SequenceReset) {
			tags = append(tags, r.Tag)
		}
	}
	return tags
}

// addOutput records the changes of a tag, if a step can write it.
func (e *Effects) addOutput(controlModule string, tag *v1alpha1.Tag, changes []string) {
	if !writes(tag) || len(changes) == 0 {
		return
	}
	if e.onOutputs == nil {
		e.onOutputs = map[runtimeapi.TagKey][]string{}
	}
	e.onOutputs[runtimeapi.TagKey{ControlModule: controlModule, Name: tag.Name}] = changes
}

// EffectsOf returns the effects of an edit by the name of the Unit. before is nil for a creation, after for a deletion.
func (x *Index) EffectsOf(before, after metav1.Object) map[string]*Effects {
	switch cmp.Or(after, before).(type) {
	case *v1alpha1.Unit:
		return x.unitEffects(before, after)
	case *v1alpha1.ControlModule:
		effects := map[string]*Effects{}
		for _, version := range []metav1.Object{before, after} {
			if c, ok := version.(*v1alpha1.ControlModule); ok && effects[unitOf(c).Name] == nil {
				effects[unitOf(c).Name] = x.controlModuleEffects(inUnitOf(c, before), inUnitOf(c, after))
			}
		}
		return effects
	default:
		return x.deviceEffects(before, after)
	}
}

// describe returns one message with the changed fields of a subject and their effect, or none without changes.
func describe(subject string, changes []string, effect string) []string {
	if len(changes) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s: %s (affects %s)", subject, ShortList(changes, ", "), effect)}
}

// specChanges returns the changes of an object of any kind.
func specChanges(before, after metav1.Object, harmless ...string) []string {
	switch {
	case before == nil:
		return []string{"created"}
	case after == nil:
		return []string{"deleted"}
	}
	spec := func(object metav1.Object) any { return reflect.ValueOf(object).Elem().FieldByName("Spec").Interface() }
	return differences(spec(before), spec(after), harmless...)
}

func (x *Index) unitEffects(before, after metav1.Object) map[string]*Effects {
	if before == nil {
		return nil // A new Unit is Idle.
	}
	if after == nil {
		return map[string]*Effects{before.GetName(): {Active: []string{"its runtime writes the hold values and ends"}}}
	}
	const effect = "when and from where the Unit is held"
	e := &Effects{Active: describe("spec", specChanges(before, after, harmlessInUnit...), effect)}
	atRest := describe("spec", specChanges(before, after, harmlessInUnitAtRest...), effect)
	for _, m := range x.membersOf(keyOf(before)) {
		if slices.ContainsFunc(m.Spec.Tags, writtenAtRest) {
			e.AtRest = atRest
			break
		}
	}
	updated := &after.(*v1alpha1.Unit).Spec
	e.onSteps = describe("spec.sequences", sequenceChangesAtRest(&before.(*v1alpha1.Unit).Spec, updated), "what commands write")
	if len(writtenByStepsAtRest(updated)) > 0 {
		e.onSteps = append(e.onSteps, atRest...)
	}
	return map[string]*Effects{before.GetName(): e}
}

// sequenceChangesAtRest leaves out the removal of the reset sequence. Users need it to reach Idle if a device has failed.
func sequenceChangesAtRest(before, after *v1alpha1.UnitSpec) []string {
	former := ptr.Deref(before.Sequences, v1alpha1.Sequences{})
	updated := ptr.Deref(after.Sequences, v1alpha1.Sequences{})
	if len(updated.ResetSteps) == 0 {
		former.ResetSteps = nil
	}
	return differences(former, updated)
}

func writtenAtRest(tag v1alpha1.Tag) bool { return tag.HoldValue != nil || tag.Watchdog }

// inUnitOf returns a version of a ControlModule if it exists and belongs to the same Unit. Otherwise it returns an empty one.
func inUnitOf(c *v1alpha1.ControlModule, version metav1.Object) *v1alpha1.ControlModule {
	if other, ok := version.(*v1alpha1.ControlModule); ok && unitOf(other) == unitOf(c) {
		return other
	}
	return &v1alpha1.ControlModule{ObjectMeta: c.ObjectMeta, Spec: v1alpha1.ControlModuleSpec{UnitRef: c.Spec.UnitRef}}
}

func (x *Index) controlModuleEffects(before, after *v1alpha1.ControlModule) *Effects {
	subject := "ControlModule " + after.Name
	modules := x.modulesIn(after.Namespace)
	e := &Effects{
		Active: describe(subject, specChanges(before, after, "tags"), "the tags of the Unit"),
		AtRest: describe(subject, specChanges(before, after, "tags", "tagsFrom"), "the tags of the Unit"),
		Growth: countTags(after, modules) - countTags(before, modules),
	}
	resolver := newResolver(modules)
	e.compareOutputs(resolver.outputsOf(before), resolver.outputsOf(after))

	// remaining has the positions of the former tags that were not found yet.
	remaining := map[string]int{}
	for i, tag := range before.Spec.Tags {
		remaining[tag.Name] = i
	}
	checkNew := x.newTagCheck(before, resolver)
	lastOutput := -1
	for _, tag := range after.Spec.Tags {
		var changes, atRest []string
		effect := "what the Unit reads or writes"
		if i, existed := remaining[tag.Name]; existed {
			delete(remaining, tag.Name)
			former := before.Spec.Tags[i]
			changes = differences(former, tag, harmlessInTag...)
			atRest = differences(former, tag, harmlessInTagAtRest...)
			if former.HoldValue != nil && tag.HoldValue != nil {
				if i < lastOutput {
					changes = append(changes, "another order in tags")
					atRest = changes
				}
				lastOutput = i
			}
		} else {
			changes = checkNew(tag)
			atRest = changes
			if len(changes) == 0 {
				e.NewInputs = append(e.NewInputs, runtimeapi.TagKey{ControlModule: after.Name, Name: tag.Name})
			}
		}
		if tag.HoldValue != nil {
			effect = "how hold values are written"
		}
		name := "tag " + after.Name + "/" + tag.Name
		e.Active = append(e.Active, describe(name, changes, effect)...)
		e.addOutput(after.Name, &tag, describe(name, atRest, effect))
		if writtenAtRest(tag) {
			e.AtRest = append(e.AtRest, describe(name, atRest, effect)...)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(remaining)) {
		e.Active = append(e.Active, fmt.Sprintf("tag %s/%s is removed", before.Name, name))
	}
	return e
}

// newTagCheck returns a function that reports why a new tag of a ControlModule is not harmless.
func (x *Index) newTagCheck(c *v1alpha1.ControlModule, r resolver) func(v1alpha1.Tag) []string {
	read := map[string]bool{}
	sourced := map[string]bool{}
	for _, m := range x.membersOf(unitOf(c)) {
		for _, tag := range m.Spec.Tags {
			if tag.Access != v1alpha1.AccessWrite {
				read[tag.IOModuleRef.Name] = true
			}
		}
		for _, source := range m.Spec.TagsFrom {
			read[source.IOModuleRef.Name] = true
		}
	}
	for tag := range sourcedTags(c, r.modules) {
		sourced[tag.Name] = true
	}
	return func(tag v1alpha1.Tag) []string {
		v1alpha1.SetDefaults_Tag(&tag)
		var plain v1alpha1.Tag
		v1alpha1.SetDefaults_Tag(&plain)
		module := tag.IOModuleRef.Name
		switch fields := differences(plain, tag, harmlessInNewTag...); {
		case len(fields) > 0:
			return append([]string{"new and not read-only"}, fields...)
		case !read[module] || r.channelsOf(module).module == nil:
			// The new tag would decide whether the device counts as readable.
			return []string{"new, and the Unit does not read IOModule " + module + " yet"}
		case sourced[tag.Name]:
			return []string{"replaces a tag of tagsFrom"}
		case len(c.Spec.Tags)+len(sourced) >= MaxTags:
			return []string{"displaces a tag of tagsFrom, because the ControlModule is full"}
		case tag.Period.Duration < minNewTagPeriod:
			return []string{fmt.Sprintf("new with a period below %s", minNewTagPeriod)}
		}
		if errs := r.channelsOf(module).Check(&tag, nil); len(errs) > 0 {
			return []string{"new with an invalid " + errs[0].Field}
		}
		return nil
	}
}

// deviceEffects returns the effects of an edit of an IOModule, DeviceProfile or Controller.
func (x *Index) deviceEffects(before, after metav1.Object) map[string]*Effects {
	changes := specChanges(before, after, harmlessInModule...)
	if len(changes) == 0 {
		return nil
	}
	object := cmp.Or(after, before)
	subject := reflect.TypeOf(object).Elem().Name() + " " + object.GetName()
	oldModules, newModules := x.editedModules(before, after)
	onLines := x.onLinesOf(slices.AppendSeq(slices.Collect(maps.Values(oldModules)), maps.Values(newModules)))
	users := map[string]*v1alpha1.ControlModule{}
	direct := map[string]bool{}
	for name := range onLines {
		_, edited := newModules[name]
		for _, user := range x.Users(types.NamespacedName{Namespace: object.GetNamespace(), Name: name}) {
			users[user.Name] = user
			direct[user.Name] = direct[user.Name] || edited
		}
	}
	stored := x.modulesIn(object.GetNamespace())
	former := newResolver(func(name string) *v1alpha1.IOModule { return oldModules[name] })
	updated := newResolver(func(name string) *v1alpha1.IOModule { return newModules[name] })
	effects := map[string]*Effects{}
	for _, name := range slices.Sorted(maps.Keys(users)) {
		user := users[name]
		e := effects[unitOf(user).Name]
		if e == nil {
			e = &Effects{Active: describe(subject, changes, "a line that the Unit uses: same host and port")}
			effects[unitOf(user).Name] = e
		}
		if direct[name] {
			e.Active = describe(subject, changes, "how the Unit reaches and supervises a device")
			e.compareOutputs(former.outputsOf(user), updated.outputsOf(user))
		}
		if after == nil {
			// A deletion starts no writes, so users may take equipment apart at rest.
			e.Watchdogs = nil
			continue
		}
		if direct[name] && len(user.Spec.TagsFrom) > 0 {
			e.Growth += countTags(user, stored.with(newModules)) - countTags(user, stored.with(oldModules))
		}
		for _, tag := range user.Spec.Tags {
			if !onLines[tag.IOModuleRef.Name] {
				continue
			}
			e.addOutput(user.Name, &tag, e.Active)
			if writtenAtRest(tag) {
				e.AtRest = e.Active
			}
		}
	}
	return effects
}
