package journal

import (
	"context"
	"errors"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Store is the database of the journal. Several Journals may share one database. The package sqlstore implements it.
type Store interface {
	// Append numbers and stores a batch in one transaction, and returns the head. It skips records whose UID is already stored in their
	// namespace. So the caller may repeat a batch after any error. It shortens or skips a gap with the action Restored.
	Append(ctx context.Context, batch Batch) (head int64, err error)
	// List returns one page, or ErrExpired.
	List(ctx context.Context, query Query) (Page, error)
	// Trim deletes one small batch of the records that exceed the size limit or, with byAge, the age limit.
	Trim(ctx context.Context, now time.Time, byAge bool) (Usage, error)
	// Verify reads the whole database. If records are lost, it records a gap as Append does, and keeps the readable ones. It returns the
	// era: a number that changes with each loss and each restore.
	Verify(ctx context.Context, known Batch) (era int64, err error)
}

// Entry is a record with its owner.
type Entry struct {
	*v1alpha1.JournalRecord
	// NamespaceUID is empty if the record has no namespace, or if its namespace was not found.
	NamespaceUID types.UID
}

// Batch is the input of Store.Append.
type Batch struct {
	Entries []Entry
	Now     time.Time
	// KnownHead is the highest head that this database is known to have had. If its head is lower, it has lost records. The store then
	// skips the lost numbers, and records a gap.
	KnownHead int64
	// Began is the start of that gap if the whole database is lost.
	Began time.Time
}

// Usage is the result of Store.Trim.
type Usage struct {
	// Bytes is the space that the records take. Above LimitBytes, the store deletes records before they reach the age limit.
	Bytes, LimitBytes int64
	// LostAt is when the last loss was found. It is 1970 if there was none, or if a restore has followed.
	LostAt time.Time
	Shares []Share
	// Unfinished is true if Trim should be called again soon.
	Unfinished bool
}

// Share is the part of the database that a namespace uses.
type Share struct {
	Namespace string
	Bytes     int64
	// TrimmedAt is when records were last deleted early, or 1970.
	TrimmedAt time.Time
}

var (
	// ErrExpired means that a cursor cannot be continued without missing records. Check for it with errors.Is.
	ErrExpired = errors.New("the cursor has expired")
	// ErrNotFound means that a namespace has no record with a number.
	ErrNotFound = errors.New("the record does not exist")
)

// RejectedError means that the database will never accept one record of a batch.
type RejectedError struct {
	// Index is the position of the record in the batch.
	Index int
	Cause error
}

func (e *RejectedError) Error() string {
	return fmt.Sprintf("the database rejects a record: %v", e.Cause)
}

// NewGap returns a record of the type Gap without a namespace. The order of the two times does not matter, because clocks step back.
func NewGap(action string, from, until time.Time, message string) *v1alpha1.JournalRecord {
	if until.Before(from) {
		from, until = until, from
	}
	return &v1alpha1.JournalRecord{
		ObjectMeta: metav1.ObjectMeta{UID: uuid.NewUUID()},
		Type:       v1alpha1.RecordGap,
		Action:     action,
		OccurredAt: microTime(from),
		Until:      new(microTime(until)),
		Message:    message,
	}
}

func microTime(t time.Time) metav1.MicroTime {
	return metav1.NewMicroTime(t.UTC().Truncate(time.Microsecond))
}
