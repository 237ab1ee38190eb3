package plantconfig

import (
	"fmt"
	"reflect"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/difference"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// This file describes the differences between two versions of an object, for the messages about an edit. Callers name the fields that are
// harmless, so every other field counts as a change by default.

// describe returns one message with the changed fields of a subject and their effect, or none without changes.
func describe(subject string, changes []string, effect string) []string {
	if len(changes) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s: %s (affects %s)", subject, shortlist.JoinWith(changes, 3, ", "), effect)}
}

// objectChanges lists the changed fields in the spec of an object of any kind, and its new finalizers and owners. It ignores the same
// fields as fieldChanges.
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

// fieldChanges returns the changes of a spec or a tag, except for help texts, the layout of the console, and the harmless fields.
// Engineering units and the texts of values count as changes, because they give a value its meaning.
func fieldChanges(before, after any, harmless ...string) []string {
	helpTexts := []string{"description", "channels.description", "parameters.description", "interlocks.instruction"}
	layout := []string{"area", "keyValues"}
	return difference.Describe(before, after, slices.Concat(helpTexts, layout, harmless)...)
}

// tagChanges returns the fieldChanges of a tag, except for the help texts of its alarm.
func tagChanges(before, after v1alpha1.Tag, harmless ...string) []string {
	before.Alarm = AlarmWithoutTexts(before.Alarm)
	after.Alarm = AlarmWithoutTexts(after.Alarm)
	return fieldChanges(before, after, harmless...)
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
