package journal

import (
	"context"
	"errors"
	"fmt"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Store is like Record, but returns when the database has the records. They do not use the queue: after an error, the caller keeps them,
// and may repeat them with the same UIDs.
func (j *Journal) Store(ctx context.Context, records ...*v1alpha1.JournalRecord) error {
	var entries []Entry
	for _, record := range records {
		entry := Entry{JournalRecord: sanitize(record, j.options.Now()), NamespaceUID: j.options.NamespaceUID(record.Namespace)}
		if entry.NamespaceUID == "" {
			return fmt.Errorf("namespace %s is not known yet", record.Namespace)
		}
		entries = append(entries, entry)
	}
	if len(entries) == 0 {
		return nil
	}
	select {
	case j.storing <- struct{}{}:
		defer func() { <-j.storing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	defer wait(ctx, writePause, nil)
	err := j.append(ctx, entries)
	if _, rejected := errors.AsType[*RejectedError](err); rejected {
		// The queue stores the others, and a gap.
		j.Record(records...)
		return nil
	}
	return err
}
