package records

import (
	"maps"
	"reflect"
	"strings"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/difference"
)

// reasonAnnotation is the annotation in which users give the reason for an edit.
const reasonAnnotation = "kubernetes.io/change-cause"

// edit returns the record of a creation, a deletion, or a change of the spec or the labels.
func (c Change) edit() []*record {
	deleted := c.New == nil || c.New.GetDeletionTimestamp() != nil
	switch {
	case c.Old == nil:
		created := c.editRecord(physical.ActionCreated, changesOf("spec.", nil, specOf(c.New)))
		keepChanges(created, maxListed)
		return []*record{created}
	case c.Old.GetDeletionTimestamp() == nil && deleted:
		return []*record{c.editRecord(physical.ActionDeleted, nil)}
	case c.New == nil:
		// The request to delete was recorded earlier. Record the removal too, because an IOModule or a ControlModule stays in effect until
		// its last finalizer is gone.
		return []*record{c.editRecord(physical.ActionRemoved, nil)}
	}
	var changes []physical.RecordChange
	if c.specChanged() {
		changes = changesOf("spec.", specOf(c.Old), specOf(c.New))
	}
	if !maps.Equal(c.Old.GetLabels(), c.New.GetLabels()) {
		for _, label := range difference.Changes(c.Old.GetLabels(), c.New.GetLabels()) {
			changes = append(changes, changeOf("metadata.labels"+label.Path, label.From, label.To)...)
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return []*record{c.editRecord(physical.ActionUpdated, changes)}
}

// specChanged compares only the generations, so that a write of the status, such as a hold, stays fast.
func (c Change) specChanged() bool {
	if c.New == nil {
		return false
	}
	return c.Old == nil || c.Old.GetGeneration() != c.New.GetGeneration()
}

func specOf(object any) any {
	return reflect.ValueOf(object).Elem().FieldByName("Spec").Interface()
}

func (c Change) editRecord(action string, changes []physical.RecordChange) *record {
	r := &record{Type: physical.RecordEdit, Action: action, Actor: c.Actor, Changes: changes}
	if c.New == nil {
		return r
	}
	// Use the annotation only if this edit has set it. An unchanged annotation is the reason for an earlier edit.
	if reason := c.New.GetAnnotations()[reasonAnnotation]; c.Old == nil || c.Old.GetAnnotations()[reasonAnnotation] != reason {
		r.Reason = reason
	}
	// Hide what kubectl --record has written: its command line, which may contain a patch with secrets.
	if strings.Contains(r.Reason, " --record=true") {
		r.Reason = hidden
	}
	return r
}

// changesOf returns the changed values, without those that may contain a secret.
func changesOf(prefix string, old, updated any) []physical.RecordChange {
	var changes []physical.RecordChange
	for _, change := range difference.Changes(old, updated) {
		if change.Textual && change.Member != difference.OrderMember {
			change.From = shown(change.Member, change.From)
			change.To = shown(change.Member, change.To)
		}
		changes = append(changes, changeOf(prefix+change.Path, change.From, change.To)...)
	}
	return changes
}
