// Package journal records who did what, when and why (requirement R-04). No decision reads the journal, and no request waits for it.
//
// Records have increasing numbers. The head is the highest number so far, and a cursor is the number after which a reader continues.
// A gap is a record that marks a time in which other records may be missing.
package journal

import (
	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Recorder adds records to the journal.
type Recorder interface {
	// Record takes over records and returns at once. The caller sets their namespace, or leaves it empty for a record that every
	// namespace shows. The journal sets the other metadata and recordedAt. It also sets occurredAt if that is zero.
	Record(records ...*v1alpha1.JournalRecord)
}
