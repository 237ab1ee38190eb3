package journal

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Store is like Record, but returns when the database has the records. They do not use the queue: after an error, the caller keeps them,
// and may repeat them with the same UIDs. They must have one namespace. All callers in it share a budget like that of one user.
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
	for _, record := range records {
		entries = append(entries, Entry{JournalRecord: sanitize(record, j.options.Now()), NamespaceUID: uid})
	}
	select {
	case j.storing <- struct{}{}:
		defer func() { <-j.storing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if j.chargeRuntimes(namespace, nil) > 0 {
		return fmt.Errorf("the runtimes in namespace %s have used up their share of the journal", namespace)
	}
	defer wait(ctx, writePause, nil)
	err := j.append(ctx, entries)
	if err == nil {
		j.chargeRuntimes(namespace, entries)
	}
	if _, rejected := errors.AsType[*RejectedError](err); rejected {
		// The queue stores the others, and a gap.
		j.Record(records...)
		return nil
	}
	return err
}

// chargeRuntimes charges stored entries to the account of a namespace that has no user. It returns for how long that is overdrawn.
func (j *Journal) chargeRuntimes(namespace string, entries []Entry) time.Duration {
	space := j.Health().spaceOf(namespace)
	j.queue.mu.Lock()
	defer j.queue.mu.Unlock()
	a := j.queue.accountOf(sender{namespace: namespace})
	for _, entry := range entries {
		a.charge(&waitingEntry{Entry: entry, bytes: entry.Size() + recordOverhead, added: time.Now()}, space)
	}
	return a.overdrawn()
}
