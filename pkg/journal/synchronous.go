package journal

import (
	"context"
	"errors"
	"fmt"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// Store is like Record, but bypasses the queue in memory, and returns when the database has the records. It serves the events that a Unit's
// runtime keeps until they are stored. After an error, the caller may repeat the records with the same UIDs. All records must have the same
// namespace.
//
// The records count against a budget of database space that all equipment of the namespace shares (budget.go). If that budget is used up,
// Store passes the records to the queue after all, because the queue merges frequent repeats.
func (j *Journal) Store(ctx context.Context, records ...*v1alpha1.JournalRecord) error {
	if len(records) == 0 {
		return nil
	}
	namespace := records[0].Namespace
	uid := j.options.NamespaceUID(namespace)
	if uid == "" {
		return fmt.Errorf("namespace %s is not known yet", namespace)
	}
	var entries []Entry
	bytes := 0
	for _, record := range records {
		record = sanitize(record, j.options.Now())
		entries = append(entries, Entry{JournalRecord: record, NamespaceUID: uid})
		bytes += record.Size() + recordOverhead
	}
	select {
	case j.storing <- struct{}{}:
		defer func() { <-j.storing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	// Charging 0 bytes only asks whether the budget is used up.
	if overdrawn := j.chargeEquipment(namespace, 0); overdrawn {
		j.Record(records...)
		return nil
	}
	// Pause before the next caller gets its turn, so that the queue can use the database too.
	defer wakeup.Sleep(ctx, writePause)
	err := j.append(ctx, entries)
	if err == nil {
		j.chargeEquipment(namespace, bytes)
	}
	if _, rejected := errors.AsType[*RejectedError](err); rejected {
		// The queue stores the acceptable records, and a record of the type Gap for the rejected one.
		j.Record(records...)
		return nil
	}
	return err
}

// chargeEquipment charges bytes to the equipment of a namespace, and reports whether its budget is used up.
func (j *Journal) chargeEquipment(namespace string, bytes int) bool {
	space := j.Health().spaceOf(namespace)
	j.queue.mu.Lock()
	defer j.queue.mu.Unlock()
	a := j.queue.accountOf(sender{namespace: namespace})
	a.charge(bytes, space)
	return a.overdrawn() > 0
}
