package plantconfig

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"github.com/siderolabs/gen/xslices"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file computes the Effects of an edit of an IOModule, DeviceProfile or Controller. An edit of a DeviceProfile or Controller counts as
// an edit of all IOModules that refer to it.
//
// The edit reaches a Unit in one of two ways. Either the Unit uses an edited IOModule directly, or it uses another IOModule on the same
// line. For example, a longer timeout for one device behind a gateway can delay the requests to all other devices behind that gateway.

// deviceEdit is an edit, expressed as the IOModules that it concerns. The keys of all maps are names of IOModules.
type deviceEdit struct {
	deletion bool
	// oldModules and newModules are the edited IOModules before and after the edit. An entry is nil if that version does not exist.
	oldModules, newModules map[string]*v1alpha1.IOModule
	// onLines has the edited IOModules, and the other IOModules on their lines if the edit can disturb those.
	onLines map[string]bool
	// stored looks up the IOModules in the Index.
	stored moduleLookup
}

// affectedUser is a ControlModule that uses an IOModule of deviceEdit.onLines.
type affectedUser struct {
	*v1alpha1.ControlModule
	// direct is true if the ControlModule uses an edited IOModule, and false if it only uses the same line.
	direct bool
}

// deviceEffects returns the effects by the name of the Unit. before is nil for a creation, and after is nil for a deletion.
func (x *Index) deviceEffects(before, after metav1.Object) map[string]*Effects {
	changes := objectChanges(before, after)
	if len(changes) == 0 {
		return map[string]*Effects{}
	}
	object := cmp.Or(after, before)
	oldModules := x.editedModules(object, before)
	newModules := x.editedModules(object, after)
	onLines := x.onLinesOf(slices.AppendSeq(slices.Collect(maps.Values(oldModules)), maps.Values(newModules)))
	// Engineering units and texts change no request. If nothing else has changed, the other IOModules on the line are not affected.
	ignoredFields := []string{"channels.engineeringUnit", "channels.texts"}
	if len(objectChanges(before, after, ignoredFields...)) == 0 {
		maps.DeleteFunc(onLines, func(name string, _ bool) bool { return newModules[name] == nil })
	}
	edit := &deviceEdit{
		deletion:   after == nil,
		oldModules: oldModules,
		newModules: newModules,
		onLines:    onLines,
		stored:     x.modulesIn(object.GetNamespace()),
	}
	subject := reflect.TypeOf(object).Elem().Name() + " " + object.GetName()
	previous := newResolver(func(name string) *v1alpha1.IOModule { return oldModules[name] })
	updated := newResolver(func(name string) *v1alpha1.IOModule { return newModules[name] })
	changedAccess := edit.changedAccess(before, after)

	effects := map[string]*Effects{}
	for _, user := range x.affectedUsers(object.GetNamespace(), edit) {
		unit := user.Spec.UnitRef.Name
		if effects[unit] == nil {
			effects[unit] = &Effects{
				Active: describe(subject, changes, "a line that the Unit uses: same host and port"), changedAccess: changedAccess,
			}
		}
		e := effects[unit]
		if user.direct {
			// The direct use is the stronger effect, so its message replaces the message about the line.
			e.Active = describe(subject, changes, "how the Unit reaches and supervises a device")
			e.compareOutputs(previous.destinationsOf(user.ControlModule), updated.destinationsOf(user.ControlModule))
			if edit.deletion {
				// A deleted Controller changes no address, but nothing reaches its devices.
				e.compareWrites(previous.destinationsOf(user.ControlModule).reaching, nil)
			}
		}
		edit.addEffectsOnTags(e, user)
	}
	return effects
}

// affectedUsers returns the ControlModules that an edit reaches, sorted by name.
func (x *Index) affectedUsers(namespace string, edit *deviceEdit) []affectedUser {
	users := map[string]affectedUser{}
	for module := range edit.onLines {
		_, edited := edit.newModules[module]
		for _, user := range x.UsersOf(namespace, module) {
			users[user.Name] = affectedUser{ControlModule: user, direct: edited || users[user.Name].direct}
		}
	}
	return slices.SortedFunc(maps.Values(users), func(a, b affectedUser) int { return cmp.Compare(a.Name, b.Name) })
}

// addEffectsOnTags adds to e what the edit means for the tags of one ControlModule. e.Active must already describe the edit, because the
// same message is used for each affected tag.
func (d *deviceEdit) addEffectsOnTags(e *Effects, user affectedUser) {
	// Let Effects.OnLogicAtRest ask later whether the edit affects a certain tag.
	e.tagChangeLookups = append(e.tagChangeLookups, func(key runtimeapi.TagKey) []string {
		if key.ControlModule != user.Name || !slices.ContainsFunc(modulesOfTag(user.ControlModule, key.Name), d.affects) {
			return nil
		}
		return e.Active
	})
	if d.deletion {
		// These lists have the tags that the edit makes the runtime write differently. compareOutputs has filled them, because the tags
		// have lost their device. Clear them, because a deletion starts no writes.
		e.Watchdogs = nil
		e.rewritten = nil
		e.rewrittenInSteps = nil
		return
	}
	// tagsFrom makes a tag for each matching channel, so an edit of the channels can change the number of tags.
	if user.direct && len(user.Spec.TagsFrom) > 0 {
		e.Growth += countTags(user.ControlModule, d.stored.with(d.newModules)) - countTags(user.ControlModule, d.stored.with(d.oldModules))
	}
	// The edit also matters to a stopped Unit if the runtime still writes one of the affected tags then, such as a safe value.
	for _, tag := range user.Spec.Tags {
		if d.onLines[tag.IOModuleRef.Name] && writtenAtRest(tag) {
			e.AtRest = e.Active
		}
	}
}

// affects reports whether the edit can disturb the tags of an IOModule.
func (d *deviceEdit) affects(module string) bool {
	_, edited := d.newModules[module]
	// A deletion does not disturb the other IOModules on the line, because it only frees the line.
	sharesLine := !d.deletion && d.onLines[module]
	return edited || sharesLine
}

// modulesOfTag returns the IOModules on which a tag can depend. A tag in spec.tags has exactly one. Any other tag depends on all IOModules
// of spec.tagsFrom, because each of them could provide the tag, or displace it with other tags.
func modulesOfTag(c *v1alpha1.ControlModule, name string) []string {
	if i := slices.IndexFunc(c.Spec.Tags, func(tag v1alpha1.Tag) bool { return tag.Name == name }); i >= 0 {
		return []string{c.Spec.Tags[i].IOModuleRef.Name}
	}
	return xslices.Map(c.Spec.TagsFrom, func(source v1alpha1.TagSource) string { return source.IOModuleRef.Name })
}
