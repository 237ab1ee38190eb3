package journal

import (
	"context"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/times"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// A server that crashes loses its queued records. To make that visible, each server keeps a mark outside the database, with the time
// until which its records are complete. Another server that finds an abandoned mark records a gap from that time on.

const (
	markInterval = 5 * time.Second
	// restInterval replaces markInterval while a server that runs alone has no new records, because each renewal wears the disk.
	restInterval = time.Minute
	markTimeout  = 5 * time.Second
	// missedRenewals is how many times in a row a mark must be read unchanged before its process counts as ended. Unlike a timeout, a count
	// of readings needs no common clock, and does not advance while the marks cannot be read.
	missedRenewals = 4
	// recordDelay is the time that may pass between an event and the call of Record. A gap begins that much earlier.
	recordDelay = 5 * time.Second
)

// Marks keeps one Mark for each process, outside the journal's database. It needs no leases and no transactions.
type Marks interface {
	// List returns all marks.
	List(ctx context.Context) ([]Mark, error)
	// Put creates or replaces the mark with the same ID.
	Put(ctx context.Context, mark Mark) error
	// Delete deletes a mark. A missing mark is not an error.
	Delete(ctx context.Context, id string) error
}

// Mark is what a process leaves behind, so that another one can record its gap. The process renews it every 5 s, but less often at rest.
type Mark struct {
	// ID is a UUID. Each start has a new one.
	ID     string    `json:"id"`
	Server string    `json:"server,omitempty"`
	State  MarkState `json:"state"`
	// Renewal counts the writes of the mark.
	Renewal int64 `json:"renewal"`
	// CompleteUntil is the time before which all records of the process are in the database.
	CompleteUntil time.Time `json:"completeUntil"`
	// KnownHead is the highest record number seen so far. A database with a lower number has lost records.
	KnownHead int64 `json:"knownHead"`
	// Began is when the very first process started the journal. If the whole database is lost, the gap begins at this time. Each process
	// inherits KnownHead and Began from the marks of other processes.
	Began time.Time `json:"began"`
}

// MarkState is the state of the process that wrote a Mark.
type MarkState string

const (
	// MarkRunning means that the process runs, or was killed.
	MarkRunning MarkState = "Running"
	// MarkStopped means that it has stopped, and has stored all records.
	MarkStopped MarkState = "Stopped"
	// MarkIncomplete means that it has stopped with records in its queue.
	MarkIncomplete MarkState = "Incomplete"
	// MarkRestored means that the mark comes from a snapshot of a running process, so its end is unknown. This state is never stored.
	MarkRestored MarkState = "Restored"
)

// observation counts how often the mark of another process was read unchanged.
type observation struct {
	renewal   int64
	unchanged int
}

func (j *Journal) keepMark(ctx context.Context) {
	for wakeup.Sleep(ctx, markInterval) {
		// Let a renewal finish when ctx ends. A cancelled write could still arrive later, and overwrite the final mark that Stop writes.
		renewCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), markTimeout)
		if err := j.renewMark(renewCtx); err != nil {
			klog.FromContext(ctx).Error(err, "Cannot read the marks of the journal")
		}
		cancel()
	}
}

// renewMark writes the mark of this process, and takes over those of ended processes. It returns an error only if it cannot read the marks.
// A failed write is only logged, because the journal must also start if the store of the marks is full: users then delete objects to free
// space, and these deletions must be recorded.
func (j *Journal) renewMark(ctx context.Context) error {
	marks, err := j.options.Marks.List(ctx)
	if err != nil {
		return fmt.Errorf("read the marks: %w", err)
	}
	if err := j.replaceMarks(ctx, j.observe(marks)); err != nil {
		klog.FromContext(ctx).Error(err, "Cannot renew the mark of the journal")
	}
	return nil
}

// observe examines the marks of the other processes, and returns the IDs of the processes that have ended. For each process that has ended
// without storing all its records, observe queues a gap.
func (j *Journal) observe(marks []Mark) (ended []string) {
	observations := map[string]observation{}
	for _, mark := range marks {
		if mark.ID == j.id {
			continue
		}
		j.inherit(mark)
		seen := observation{renewal: mark.Renewal}
		if previous, ok := j.otherMarks[mark.ID]; ok && previous.renewal == mark.Renewal {
			seen.unchanged = previous.unchanged + 1
		}
		observations[mark.ID] = seen
		// With Exclusive, this process runs alone, so every other process has ended.
		mayBeAlive := !j.options.Exclusive && seen.unchanged < missedRenewals
		if mark.State == MarkRunning && mayBeAlive {
			continue
		}
		if mark.State != MarkStopped {
			j.queueGap(mark)
		}
		ended = append(ended, mark.ID)
	}
	j.otherMarks = observations
	return ended
}

// replaceMarks writes the mark of this process, and then deletes those of ended processes. That is safe even before their gaps are in the
// database: the new mark's CompleteUntil is no later than any queued gap, so a crash would record that time as a gap again.
func (j *Journal) replaceMarks(ctx context.Context, ended []string) error {
	if err := j.putMark(ctx, MarkRunning); err != nil {
		return err
	}
	for _, id := range ended {
		if err := j.options.Marks.Delete(ctx, id); err != nil {
			return fmt.Errorf("delete the mark of an ended server: %w", err)
		}
	}
	return nil
}

func (j *Journal) inherit(mark Mark) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.knownHead = max(j.knownHead, mark.KnownHead)
	j.historyStart = times.Earlier(j.historyStart, mark.Began)
}

func (j *Journal) queueGap(mark Mark) {
	action := v1alpha1.ActionInterrupted
	message := fmt.Sprintf("The server %s ended without a clean stop.", mark.Server)
	switch mark.State {
	case MarkIncomplete:
		message = fmt.Sprintf("The server %s stopped while the database did not take records.", mark.Server)
	case MarkRestored:
		action = v1alpha1.ActionRestored
		message = "The store was restored. It is unknown whether the last server stored all its records."
	}
	gap := NewGap(action, mark.CompleteUntil, j.options.Now(), message)
	// The same mark can be found again at the next renewal. The database skips a repeated UID, so the gap is stored only once.
	//
	// The UID includes the ID of this process for the case that the store of the marks is full. This process can then write no mark, and
	// the old one stays. If this process crashes too, the next one must record a second gap from that same old mark.
	gap.UID = types.UID(fmt.Sprintf("%s-%s-%d", j.id, mark.ID, mark.Renewal))
	j.queue.addGap(sanitize(gap, j.options.Now()))
	wakeup.Send(j.recorded)
}

// putMark writes the mark of this process, unless the stored mark can stay.
func (j *Journal) putMark(ctx context.Context, state MarkState) error {
	now := j.options.Now()
	mark := j.currentMark(state, now)
	// A new highest record number means that records were stored since the last written mark.
	if mark.KnownHead != j.storedMark.KnownHead {
		j.headRoseAt = now
	}
	// Only a process that runs alone may skip a renewal, because other processes would take an unchanged mark for a crash.
	if j.options.Exclusive && j.storedMark.makesRenewalNeedless(mark, j.headRoseAt) {
		return nil
	}
	j.markWrites++
	mark.Renewal = j.markWrites
	// Forget the last mark first. After an error the store may have either mark, so the next renewal must not be skipped.
	j.storedMark = Mark{}
	if err := j.options.Marks.Put(ctx, mark); err != nil {
		return fmt.Errorf("write the mark: %w", err)
	}
	j.storedMark = mark
	return nil
}

// currentMark returns the mark of this process. Its CompleteUntil is normally recordDelay ago. If an older record still waits in the
// queue, it is the time of that record, because a crash would lose the record.
func (j *Journal) currentMark(state MarkState, now time.Time) Mark {
	// Events of the last recordDelay may not have reached Record yet, but this process has none from before its start.
	complete := times.Later(now.Add(-recordDelay), j.processStart)
	// The start can be in the future if the clock has stepped back.
	complete = times.Earlier(now, complete)
	mark := Mark{ID: j.id, Server: j.options.Server, State: state, CompleteUntil: j.queue.oldest(complete)}
	j.mu.Lock()
	mark.KnownHead = j.knownHead
	mark.Began = j.historyStart
	j.mu.Unlock()
	return mark
}

// makesRenewalNeedless reports whether the stored mark m can stay instead of the mark next. After a crash, the gap begins at the
// CompleteUntil of the stored mark, so an old mark only makes the gap longer than necessary. That is acceptable if the gap grows by less
// than restInterval, and still begins after headRoseAt, the time at which new records were last noticed in the database.
func (m Mark) makesRenewalNeedless(next Mark, headRoseAt time.Time) bool {
	// Round(0) removes the monotonic reading. Gaps use the wall clock, so a step back of that clock must cause a renewal.
	lag := next.CompleteUntil.Round(0).Sub(m.CompleteUntil)
	recent := lag >= 0 && lag < restInterval
	nothingNew := m.State == next.State && m.CompleteUntil.After(headRoseAt)
	return recent && nothingNew
}
