// Package records turns the changes of stored objects into records of the journal (requirements ).
// docs/reference/journal.md lists them.
package records

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// Outcomes of requests.
const (
	OutcomeDone      = "Done"
	OutcomeRefused   = "Refused"
	OutcomeUncertain = "Uncertain"
)

const (
	// maxText is the length of a reason, a message or a rule, and maxValue that of a name or a value, in characters.
	maxText  = 1024
	maxValue = 256
	// maxChanges and maxChangesBytes limit the changes in one record. The journal cuts them at 32 KiB.
	maxChanges      = 100
	maxChangesBytes = 24 << 10
	// maxListed limits the values of a new object and the rules of a run.
	maxListed = 1000
	// If an edit would need more than maxFullCopies records, each Unit except the first gets only maxCopied changes.
	maxFullCopies = 20
	maxCopied     = 10
)

type record = physical.JournalRecord

// Change is a stored write.
type Change struct {
	// Old is nil for a creation, and New for a deletion.
	Old, New metav1.Object
	// Actor is the user of the request. It is empty for the server.
	Actor string
	Time  time.Time
	// RunOf returns the OpenRun of a Unit in the object's namespace, and Declarations its ControlModules and the IOModules that they use.
	RunOf        func(unit string) string
	Declarations func(unit string) ([]*physical.ControlModule, []*physical.IOModule)
	// UnitsOf returns the Units that use an IOModule, and Alarms the Alarms of the namespace.
	UnitsOf func(module types.NamespacedName) []types.NamespacedName
	Alarms  func() []physical.Alarm
}

// Of returns the records of a change. They share no memory with its objects.
func Of(c Change) []*physical.JournalRecord {
	object := c.Object()
	common := For(object)
	var found []*record
	switch object.(type) {
	case *physical.Alarm:
		return c.alarmInUnits()
	case *physical.Unit:
		found = append(c.edit(), c.unit()...)
		old, _ := versions[physical.Unit](c)
		// If this change ends a run, the new version has no open run. The records still belong to the run that has just ended.
		common.RunID = cmp.Or(common.RunID, OpenRun(old))
	case *physical.IOModule:
		found = append(c.edit(), c.device()...)
	case *talos.TalosMachine:
		found = append(c.edit(), c.machine()...)
	case *talos.TalosCluster:
		found = append(c.edit(), c.cluster()...)
	default:
		found = c.edit()
	}
	return Complete(common, c.Time, found...)
}

// InUnits returns the records of a change once for each Unit that it affects, with the run of that Unit.
func (c Change) InUnits(records []*physical.JournalRecord, units []string) []*physical.JournalRecord {
	if len(units) == 0 || len(records) == 0 {
		return records
	}
	// The first Unit gets the complete records. If the copies would be too many, all further Units get a short version.
	all := c.copiesFor(units[0], records)
	forOthers := records
	if len(units) > 1 && len(records)*len(units) > maxFullCopies {
		forOthers = shortened(records, units[0])
	}
	for _, unit := range units[1:] {
		all = append(all, c.copiesFor(unit, forOthers)...)
	}
	return all
}

// copiesFor returns copies of records that belong to a Unit and its run.
func (c Change) copiesFor(unit string, records []*record) []*record {
	run := c.RunOf(unit)
	var copies []*record
	for _, r := range records {
		copied := *r
		copied.Unit = unit
		copied.RunID = run
		copies = append(copies, &copied)
	}
	return copies
}

// shortened cuts the record of an edit to maxCopied changes, and refers to the Unit completeIn for the rest. records[0] must be that
// record. If the edit was split into several records, the further parts are dropped.
func shortened(records []*record, completeIn string) []*record {
	edit := *records[0]
	others := slices.DeleteFunc(slices.Clone(records[1:]), func(r *record) bool { return r.Type == physical.RecordEdit })
	wasSplit := len(others) < len(records)-1
	if len(edit.Changes) > maxCopied || wasSplit {
		edit.Changes = edit.Changes[:min(len(edit.Changes), maxCopied)]
		edit.Message = "the journal of Unit " + completeIn + " has the other values"
	}
	return slices.Insert(others, 0, &edit)
}

// Object returns the newest version of the changed object.
func (c Change) Object() metav1.Object {
	if c.New == nil {
		return c.Old
	}
	return c.New
}

// versions returns the object before and after a change. An absent version is empty.
func versions[T any](c Change) (old, updated *T) {
	version := func(object metav1.Object) *T {
		if object == nil {
			return new(T)
		}
		return any(object).(*T)
	}
	return version(c.Old), version(c.New)
}

// For returns the fields that all records of an object share.
func For(object metav1.Object) *physical.JournalRecord {
	common := &record{
		ObjectMeta: metav1.ObjectMeta{Namespace: object.GetNamespace()},
		Object:     &physical.RecordObject{Kind: reflect.TypeOf(object).Elem().Name(), Name: object.GetName(), UID: object.GetUID()},
	}
	if unit, ok := object.(*physical.Unit); ok {
		common.Unit = unit.Name
		common.RunID = OpenRun(unit)
	}
	if machine, ok := object.(*talos.TalosMachine); ok {
		// The object's name is a UUID, so put the machine's current readable name into the subject.
		common.Subject = machinename.Of(machine)
	}
	return common
}

// Complete gives records the common fields, and the time if they have none. It cuts long strings, which may come from an invalid request,
// and splits a record that has too many changes.
func Complete(common *physical.JournalRecord, now time.Time, records ...*physical.JournalRecord) []*physical.JournalRecord {
	var all []*record
	for _, r := range records {
		r.Namespace = common.Namespace
		r.Object = cmp.Or(r.Object, common.Object.DeepCopy())
		if common.Subject != "" {
			r.Subject = strings.TrimSpace(common.Subject + " " + r.Subject)
		}
		r.Unit = common.Unit
		r.RunID = common.RunID
		if r.OccurredAt.IsZero() {
			r.OccurredAt = metav1.NewMicroTime(now)
		}
		bound(r)
		all = append(all, split(r)...)
	}
	return all
}

// keepChanges removes the changes above a limit, and notes their number.
func keepChanges(r *record, limit int) {
	if len(r.Changes) > limit {
		r.Message = fmt.Sprintf("%d more are not listed", len(r.Changes)-limit)
		r.Changes = r.Changes[:limit]
	}
}

// split returns a record as several if it has too many changes.
func split(r *record) []*record {
	changes := r.Changes
	r.Changes = nil
	parts := []*record{r}
	size := 0
	for _, change := range changes {
		last := parts[len(parts)-1]
		if len(last.Changes) == maxChanges || size+change.Size() > maxChangesBytes {
			last = r.DeepCopy()
			last.Changes = nil
			parts = append(parts, last)
			size = 0
		}
		size += change.Size()
		last.Changes = append(last.Changes, change)
	}
	return parts
}

// bound cuts the strings of a record to their limits.
func bound(r *record) {
	r.Action = cut(r.Action, maxValue)
	r.Subject = cut(r.Subject, maxText)
	r.CorrelationID = cut(r.CorrelationID, maxValue)
	r.Reason = cut(r.Reason, maxText)
	r.Message = cut(r.Message, maxText)
	limit := maxValue
	// The record of a run lists its rules as changes. They are whole sentences, so they get the longer limit.
	if r.Type == physical.RecordRun {
		limit = maxText
	}
	for i := range r.Changes {
		change := &r.Changes[i]
		change.Field = cut(change.Field, maxText)
		change.From = cut(change.From, limit)
		change.To = cut(change.To, limit)
	}
}

// cut returns valid UTF-8 of at most limit characters and an ellipsis.
func cut(text string, limit int) string {
	return strings.ToValidUTF8(texts.FirstRunes(text, limit), "?")
}

// Actor returns the name of a user for a record or a status. It replaces the end of a very long name by a hash.
func Actor(name string) string {
	const (
		maxLength  = 512
		keptLength = 400
	)
	if len(name) <= maxLength {
		return strings.ToValidUTF8(name, "?")
	}
	return fmt.Sprintf("%s… (SHA-256 %x)", texts.CutBytes(name, keptLength), sha256.Sum256([]byte(name)))
}

// predatesChange reports whether a time in an object is clearly before the change, by more than 2 s. The margin is needed because objects
// store whole seconds: an event at 10:00:00.9 is stored as 10:00:00, and so looks older than it is.
func (c Change) predatesChange(stored *metav1.Time) bool {
	return !stored.IsZero() && c.Time.Sub(stored.Time) > 2*time.Second
}

// timeOf returns when an event with a stored time occurred. For a recent event, the time of the change is more exact.
func (c Change) timeOf(stored *metav1.Time) metav1.MicroTime {
	if c.predatesChange(stored) {
		return metav1.NewMicroTime(stored.Time)
	}
	return metav1.NewMicroTime(c.Time)
}

func changeOf[T ~string](field string, from, to T) []physical.RecordChange {
	return []physical.RecordChange{{Field: field, From: string(from), To: string(to)}}
}

func until(end metav1.Time) *metav1.MicroTime {
	return &metav1.MicroTime{Time: end.Time}
}

// isTransition reports whether a state has changed. The first state of an object and its deletion do not count.
func isTransition[T ~string](from, to T) bool {
	bothSet := from != "" && to != ""
	return bothSet && from != to
}
