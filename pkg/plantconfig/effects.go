package plantconfig

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/difference"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// This file computes what an edit of an object would do to each Unit. Admission uses the result to refuse a guarded edit: one that needs
// an unlock. A Unit is at rest in Idle, Stopped, Aborted and Complete. A line is a host and port that IOModules share.

// While a Unit is not at rest, only descriptions are harmless: each other field can hide a value, mislead an operator or hold the Unit.
// These lists also name the fields that are harmless for other Units, and at rest. A change of any other field is guarded.
var (
	// These fields change only texts.
	descriptions = []string{"description", "area", "channels.description", "parameters.description"}

	// These fields change no request, so they do not concern the Units of other IOModules on the same line.
	harmlessForLine = []string{"channels.engineeringUnit", "channels.texts"}

	// At rest, no fault holds the Unit and users write no Outputs. The safe state and sequences have their own rule.
	harmlessInUnitAtRest = []string{
		"unknownHoldAfter", "interlocks", "completeWhen", "keyValues", "metrics", "sequences", "safeWhen", "safeWithin",
	}
	harmlessInTagAtRest = []string{"alarm"}
)

// CauseUnitLocked is in the details of a refused edit, once for each Unit that needs an unlock. Its message is the name of the Unit.
const CauseUnitLocked metav1.CauseType = "UnitLocked"

// Effects are the effects of an edit on one Unit.
type Effects struct {
	// Active describes the changes that matter while the Unit is not at rest: all that are not known to be harmless.
	Active []string
	// AtRest describes those that concern outputs which the runtime still writes in Stopped, Aborted and Complete.
	AtRest []string
	// Watchdogs are the watchdog tags that are new or have a new location.
	Watchdogs []string
	// Owners describes the new owners of the Unit.
	Owners []string
	// Leaving are the tags whose previous output no longer gets a hold value.
	Leaving []string
	// Growth is the change of the number of tags.
	Growth int

	// logicChanges describes the changes of a Unit that concern safeWhen, or its steps at rest.
	logicChanges []string
	// tagChangeLookups each return how the edit changes one tag, or nil. They are functions because the tags that matter depend on the
	// Unit's spec, which only OnLogicAtRest gets.
	tagChangeLookups []func(runtimeapi.TagKey) []string
	// rewritten are the tags that the runtime writes by itself at rest, and that get another value or address. rewrittenInSteps are the
	// other writable tags with such a change. They matter only if the stop or abort sequence writes them: see Rewrites.
	rewritten, rewrittenInSteps []string
}

// Rewrites returns the tags for which the runtime would write another value, or to another address, without a command.
// A Unit that sends no stop has no such tags.
func (e *Effects) Rewrites(unit *v1alpha1.Unit) []string {
	if SendsNoStop(unit) {
		return nil
	}
	tags := sets.New(e.rewritten...)
	for _, write := range stopWrites(&unit.Spec) {
		if slices.Contains(e.rewrittenInSteps, write.Tag) {
			tags.Insert(write.Tag)
		}
	}
	return sets.List(tags)
}

// stopWrites returns the writes that the runtime may repeat in Stopped, Aborted and Complete.
func stopWrites(spec *v1alpha1.UnitSpec) []v1alpha1.WriteStep {
	var writes []v1alpha1.WriteStep
	for _, step := range slices.Concat(spec.Sequences.StopSteps(v1alpha1.SequenceStop), spec.Sequences.StopSteps(v1alpha1.SequenceAbort)) {
		if step.Write != nil {
			writes = append(writes, *step.Write)
		}
	}
	return writes
}

// OnLogicAtRest describes the changes that concern what the runtime watches or sends in Stopped, Aborted and Complete.
func (e *Effects) OnLogicAtRest(spec *v1alpha1.UnitSpec) []string {
	found := slices.Clone(e.logicChanges)
	for _, tag := range usedAtRest(spec) {
		for _, changesOf := range e.tagChangeLookups {
			for _, text := range changesOf(tag) {
				if !slices.Contains(found, text) {
					found = append(found, text)
				}
			}
		}
	}
	return found
}

// usedAtRest returns the tags of safeWhen, and of the sequences that need no START.
func usedAtRest(spec *v1alpha1.UnitSpec) []runtimeapi.TagKey {
	sequences := []v1alpha1.SequenceName{v1alpha1.SequenceStop, v1alpha1.SequenceAbort, v1alpha1.SequenceReset}
	var tags []runtimeapi.TagKey
	for _, r := range LogicOf(spec).References() {
		if r.inSafeWhen || slices.Contains(sequences, r.Sequence) {
			tags = append(tags, r.Tag)
		}
	}
	return tags
}

// AddConflicts adds to the effects on each Unit that one of its outputs gets a second writer. Its commands may then be skipped or undone.
func AddConflicts(effects map[string]*Effects, conflicts []Conflict) {
	for _, conflict := range conflicts {
		for _, writer := range []Writer{conflict.Newer, conflict.Older} {
			if effects[writer.Unit] == nil {
				effects[writer.Unit] = &Effects{}
			}
			e := effects[writer.Unit]
			e.Active = append(e.Active, conflict.String())
			e.tagChangeLookups = append(e.tagChangeLookups, func(key runtimeapi.TagKey) []string {
				if key != writer.TagKey {
					return nil
				}
				return []string{conflict.String()}
			})
		}
	}
}

// EffectsOf returns the effects of an edit by the name of the Unit. before is nil for a creation, after for a deletion.
func (x *Index) EffectsOf(before, after metav1.Object) map[string]*Effects {
	switch cmp.Or(after, before).(type) {
	case *v1alpha1.Unit:
		return x.unitEffects(before, after)
	case *v1alpha1.ControlModule:
		effects := map[string]*Effects{}
		// An edit can move the ControlModule to another Unit. The old Unit then sees a deletion, and the new one a creation.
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
	return []string{fmt.Sprintf("%s: %s (affects %s)", subject, shortlist.JoinWith(changes, 3, ", "), effect)}
}

// objectChanges returns the changes of an object of any kind.
func objectChanges(before, after metav1.Object, harmless ...string) []string {
	switch {
	case before == nil:
		return []string{"created"}
	case after == nil:
		return []string{"deleted"}
	}
	spec := func(object metav1.Object) any { return reflect.ValueOf(object).Elem().FieldByName("Spec").Interface() }
	return append(fieldChanges(spec(before), spec(after), harmless...), lifetimeChanges(before, after)...)
}

// fieldChanges returns the changes of a spec or a tag, except for those of descriptions and of the harmless fields.
func fieldChanges(before, after any, harmless ...string) []string {
	return difference.Describe(before, after, slices.Concat(descriptions, harmless)...)
}

// lifetimeChanges returns the new finalizers and owners of an object. They delay its deletion, or cause one later.
func lifetimeChanges(before, after metav1.Object) []string {
	var changes []string
	finalizers := sets.New(before.GetFinalizers()...)
	for _, finalizer := range after.GetFinalizers() {
		if !finalizers.Has(finalizer) {
			changes = append(changes, "new finalizer "+physicalrules.Cut(finalizer))
		}
	}
	return append(changes, newOwners(before, after)...)
}

func newOwners(before, after metav1.Object) []string {
	var changes []string
	// Compare owners without flags such as blockOwnerDeletion, because the garbage collector itself changes those.
	type owner struct{ apiVersion, kind, name, uid string }
	ownerOf := func(r metav1.OwnerReference) owner { return owner{r.APIVersion, r.Kind, r.Name, string(r.UID)} }
	owners := sets.New[owner]()
	for _, reference := range before.GetOwnerReferences() {
		owners.Insert(ownerOf(reference))
	}
	for _, reference := range after.GetOwnerReferences() {
		if !owners.Has(ownerOf(reference)) {
			changes = append(changes, "new owner "+physicalrules.Cut(reference.Name))
		}
	}
	return changes
}

// unitEffects returns the effects of the creation, edit or deletion of a Unit on that Unit.
func (x *Index) unitEffects(before, after metav1.Object) map[string]*Effects {
	if before == nil {
		// A new Unit is Idle, so its spec disturbs nothing. Only its owners matter, because they can cause its deletion later.
		owners := newOwners(&v1alpha1.Unit{}, after)
		return map[string]*Effects{after.GetName(): {Active: owners, Owners: owners}}
	}
	if after == nil {
		return map[string]*Effects{before.GetName(): {Active: []string{"its runtime writes the hold values and ends"}}}
	}
	const effect = "when and from where the Unit is held, or what it shows"
	e := &Effects{Active: describe("spec", objectChanges(before, after), effect), Owners: newOwners(before, after)}
	previous := &before.(*v1alpha1.Unit).Spec
	updated := &after.(*v1alpha1.Unit).Spec
	if writes := stopWrites(updated); !slices.Equal(stopWrites(previous), writes) {
		for _, write := range writes {
			e.rewritten = append(e.rewritten, write.Tag)
		}
	}
	// Parameters are harmless at rest, unless the reset sequence writes one to a device, because that sequence needs no START.
	harmless := harmlessInUnitAtRest
	if !resetWritesParameter(updated) {
		harmless = append(slices.Clip(harmless), "parameters")
	}
	atRest := describe("spec", objectChanges(before, after, harmless...), effect)
	// The other changes matter at rest only if the runtime still writes a tag of the Unit then.
	for _, m := range x.membersOf(keyOf(before)) {
		if slices.ContainsFunc(m.Spec.Tags, writtenAtRest) {
			e.AtRest = atRest
			break
		}
	}
	e.logicChanges = slices.Concat(
		describe("spec", difference.Describe(safeStateOf(previous), safeStateOf(updated)), "when the equipment counts as safe"),
		describe("spec.sequences", difference.Describe(sequencesOf(previous), sequencesOf(updated)), "what commands write"))
	// The changes that matter at rest also concern the logic, if the logic watches or writes any tag at rest.
	if len(usedAtRest(updated)) > 0 {
		e.logicChanges = append(e.logicChanges, atRest...)
	}
	return map[string]*Effects{before.GetName(): e}
}

func resetWritesParameter(spec *v1alpha1.UnitSpec) bool {
	return slices.ContainsFunc(spec.Sequences.Steps(v1alpha1.SequenceReset), func(step v1alpha1.Step) bool {
		return step.Write != nil && step.Write.ValueParameter != ""
	})
}

func safeStateOf(spec *v1alpha1.UnitSpec) Logic {
	return Logic{SafeWhen: spec.SafeWhen, SafeWithin: spec.SafeWithin}
}

func sequencesOf(spec *v1alpha1.UnitSpec) v1alpha1.Sequences {
	return ptr.Deref(spec.Sequences, v1alpha1.Sequences{})
}

// writtenAtRest reports whether the runtime can write a tag in Stopped without a command. That includes a tag with a pulse, because a new
// runtime writes its rest value to end a pulse that may have been interrupted.
func writtenAtRest(tag v1alpha1.Tag) bool {
	periodic := tag.Role == v1alpha1.TagRoleWatchdog || tag.RefreshPeriod != nil
	hasRestValue := tag.HoldValue != nil || tag.Pulse != nil
	return periodic || hasRestValue
}

// inUnitOf returns a version of a ControlModule if it exists and belongs to the same Unit. Otherwise it returns an empty one.
func inUnitOf(c *v1alpha1.ControlModule, version metav1.Object) *v1alpha1.ControlModule {
	if other, ok := version.(*v1alpha1.ControlModule); ok && unitOf(other) == unitOf(c) {
		return other
	}
	return &v1alpha1.ControlModule{ObjectMeta: c.ObjectMeta, Spec: v1alpha1.ControlModuleSpec{UnitRef: c.Spec.UnitRef}}
}

// controlModuleEffects compares two versions of a ControlModule in one Unit. A version that does not exist is empty, not nil.
func (x *Index) controlModuleEffects(before, after *v1alpha1.ControlModule) *Effects {
	subject := "ControlModule " + after.Name
	modules := x.modulesIn(after.Namespace)
	count := countTags(after, modules)
	e := &Effects{
		Active: describe(subject, objectChanges(before, after, "tags"), "the tags of the Unit"),
		AtRest: describe(subject, objectChanges(before, after, "tags", "tagsFrom", "monitorOnly"), "the tags of the Unit"),
		Growth: count - countTags(before, modules),
	}
	// A tag is either listed in spec.tags, or sourced from tagsFrom. sourcedChanges concern every sourced tag. listedChanges has the
	// changes of each listed tag.
	sourcedChanges := slices.Clone(e.Active)
	if count >= MaxTags && len(after.Spec.Tags) > len(before.Spec.Tags) {
		sourcedChanges = append(sourcedChanges, subject+" is full, so a new tag displaces one of tagsFrom")
	}
	listedChanges := map[string][]string{}
	resolver := newResolver(modules)
	e.compareOutputs(resolver.outputsOf(before), resolver.outputsOf(after))

	// remaining has the positions of the previous tags that were not found yet.
	remaining := map[string]int{}
	for i, tag := range before.Spec.Tags {
		remaining[tag.Name] = i
	}
	// Hold values are written in the order of the tags, so another order is a change. lastOutput is the previous position of the last tag
	// with a hold value that the loop has seen, or -1 before the first.
	lastOutput := -1
	for _, tag := range after.Spec.Tags {
		var changes, atRest []string
		effect := "what the Unit reads, shows or writes"
		if i, existed := remaining[tag.Name]; existed {
			delete(remaining, tag.Name)
			previous := before.Spec.Tags[i]
			changes = fieldChanges(previous, tag)
			atRest = fieldChanges(previous, tag, harmlessInTagAtRest...)
			if previous.HoldValue != nil && tag.HoldValue != nil {
				if i < lastOutput {
					changes = append(changes, "another order in tags")
					atRest = changes
				}
				lastOutput = i
			}
		} else {
			changes = []string{"new"}
			atRest = changes
		}
		if tag.HoldValue != nil {
			effect = "how hold values are written"
		}
		name := "tag " + after.Name + "/" + tag.Name
		e.Active = append(e.Active, describe(name, changes, effect)...)
		listedChanges[tag.Name] = describe(name, atRest, effect)
		if writtenAtRest(tag) {
			e.AtRest = append(e.AtRest, describe(name, atRest, effect)...)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(remaining)) {
		listedChanges[name] = []string{fmt.Sprintf("tag %s/%s is removed", before.Name, name)}
		e.Active = append(e.Active, listedChanges[name]...)
	}
	e.tagChangeLookups = append(e.tagChangeLookups, func(key runtimeapi.TagKey) []string {
		if key.ControlModule != after.Name {
			return nil
		}
		if changes, listed := listedChanges[key.Name]; listed {
			return changes
		}
		return sourcedChanges
	})
	return e
}

// deviceEffects returns the effects of an edit of an IOModule, DeviceProfile or Controller. The edit reaches a Unit in two ways: the Unit
// uses an edited IOModule, or it uses another IOModule on the same line, whose requests share one device or gateway.
func (x *Index) deviceEffects(before, after metav1.Object) map[string]*Effects {
	changes := objectChanges(before, after)
	if len(changes) == 0 {
		return map[string]*Effects{}
	}
	object := cmp.Or(after, before)
	subject := reflect.TypeOf(object).Elem().Name() + " " + object.GetName()
	oldModules := x.editedModules(object, before)
	newModules := x.editedModules(object, after)
	// onLines has the edited IOModules and, unless the edit is harmless for them, the others with the same host and port.
	onLines := x.onLinesOf(slices.AppendSeq(slices.Collect(maps.Values(oldModules)), maps.Values(newModules)))
	if len(objectChanges(before, after, harmlessForLine...)) == 0 {
		maps.DeleteFunc(onLines, func(name string, _ bool) bool { return newModules[name] == nil })
	}
	users := map[string]*v1alpha1.ControlModule{}
	usesEditedModule := map[string]bool{}
	for name := range onLines {
		_, edited := newModules[name]
		for _, user := range x.Users(types.NamespacedName{Namespace: object.GetNamespace(), Name: name}) {
			users[user.Name] = user
			usesEditedModule[user.Name] = usesEditedModule[user.Name] || edited
		}
	}
	stored := x.modulesIn(object.GetNamespace())
	previous := newResolver(func(name string) *v1alpha1.IOModule { return oldModules[name] })
	updated := newResolver(func(name string) *v1alpha1.IOModule { return newModules[name] })
	effects := map[string]*Effects{}
	for _, name := range slices.Sorted(maps.Keys(users)) {
		user := users[name]
		e := effects[unitOf(user).Name]
		if e == nil {
			e = &Effects{Active: describe(subject, changes, "a line that the Unit uses: same host and port")}
			effects[unitOf(user).Name] = e
		}
		// The direct use of an edited IOModule is the stronger effect, so its message replaces the one about the line.
		if usesEditedModule[name] {
			e.Active = describe(subject, changes, "how the Unit reaches and supervises a device")
			e.compareOutputs(previous.outputsOf(user), updated.outputsOf(user))
		}
		affected := func(module string) bool {
			_, edited := newModules[module]
			// The deletion of another IOModule on the line only frees the line.
			sharesLine := after != nil && onLines[module]
			return edited || sharesLine
		}
		e.tagChangeLookups = append(e.tagChangeLookups, func(key runtimeapi.TagKey) []string {
			if key.ControlModule != user.Name || !slices.ContainsFunc(modulesOfTag(user, key.Name), affected) {
				return nil
			}
			return e.Active
		})
		if after == nil {
			// A deletion starts no writes, so users may remove hold values and watchdogs at rest.
			e.Watchdogs = nil
			e.rewritten = nil
			e.rewrittenInSteps = nil
			continue
		}
		// tagsFrom makes a tag for each matching channel, so an edit of the channels can change the number of tags.
		if usesEditedModule[name] && len(user.Spec.TagsFrom) > 0 {
			e.Growth += countTags(user, stored.with(newModules)) - countTags(user, stored.with(oldModules))
		}
		for _, tag := range user.Spec.Tags {
			if onLines[tag.IOModuleRef.Name] && writtenAtRest(tag) {
				e.AtRest = e.Active
			}
		}
	}
	return effects
}

// modulesOfTag returns the IOModule of a listed tag. For another name it returns all of tagsFrom: each can provide or displace the tag.
func modulesOfTag(c *v1alpha1.ControlModule, name string) []string {
	if i := slices.IndexFunc(c.Spec.Tags, func(tag v1alpha1.Tag) bool { return tag.Name == name }); i >= 0 {
		return []string{c.Spec.Tags[i].IOModuleRef.Name}
	}
	var modules []string
	for _, source := range c.Spec.TagsFrom {
		modules = append(modules, source.IOModuleRef.Name)
	}
	return modules
}
