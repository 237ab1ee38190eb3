package apiserver

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/restored"
	"github.com/fieldplane/fieldplane/pkg/etcd"
	"github.com/fieldplane/fieldplane/pkg/journal"
)

// RestoreMarks reads and removes the mark of a store that was restored from a snapshot.
type RestoreMarks interface {
	Read(context.Context) (*etcd.Mark, error)
	Remove(context.Context, etcd.Mark) error
}

// restoreMarks converts the marks for the controllers, which do not depend on package etcd. It records each processed restore.
type restoreMarks struct {
	marks   RestoreMarks
	journal journal.Recorder
}

func (m restoreMarks) Read(ctx context.Context) (*restored.Mark, error) {
	mark, err := m.marks.Read(ctx)
	if err != nil || mark == nil {
		return nil, err
	}
	return (*restored.Mark)(mark), nil
}

// pending returns the ID of a restore that the server has not processed yet, or "".
func (m restoreMarks) pending(ctx context.Context) (string, error) {
	mark, err := m.marks.Read(ctx)
	if err != nil || mark == nil {
		return "", err
	}
	return mark.ID, nil
}

func (m restoreMarks) Remove(ctx context.Context, mark restored.Mark) error {
	if err := m.marks.Remove(ctx, etcd.Mark(mark)); err != nil {
		return err
	}
	m.journal.Record(&physical.JournalRecord{
		Type:          physical.RecordBackup,
		Action:        physical.ActionRestored,
		OccurredAt:    metav1.NewMicroTime(mark.RestoredAt),
		CorrelationID: mark.ID,
		Message:       "objects are those of a snapshot, so later changes are lost",
	})
	return nil
}

// retryUntilDone calls do until it succeeds. It returns false if the context ends first.
func retryUntilDone(ctx context.Context, do func(context.Context) error, clock clock.Clock) bool {
	for ctx.Err() == nil {
		err := do(ctx)
		if err == nil {
			return true
		}
		klog.ErrorS(err, "The controllers do not start yet")
		select {
		case <-clock.After(restartPause):
		case <-ctx.Done():
		}
	}
	return false
}
