// Package backuploop takes the backups of the store and of clusters (requirement L-07). It decides when an attempt begins, how it is
// repeated, and what its result is called. A controller supplies the etcd, and stores the result.
package backuploop

import (
	"context"
	"errors"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
)

const (
	// Timeout bounds one attempt.
	Timeout = 30 * time.Minute
	// FirstRetry is the first delay after a failed attempt. The delay grows to LastRetry.
	FirstRetry = 30 * time.Second
	// LastRetry is the longest delay after a failed attempt.
	LastRetry = 15 * time.Minute

	// checkPeriod is the longest sleep before the due time is checked again, because timers do not notice that the clock was set.
	checkPeriod = time.Minute
	// recordTimeout bounds the write of a result.
	recordTimeout = 10 * time.Second
)

// Job describes the next backup of an etcd.
type Job struct {
	Due time.Time
	// Subject gets the Events. LastReason is the reason of the stored result.
	Subject    *corev1.ObjectReference
	LastReason string
	// Begin stores the time of an attempt. If it fails, no backup is taken: backups that are repeated because their result cannot be
	// stored would soon replace all older ones.
	Begin func(context.Context) error
	// Open reads the Secrets for one attempt.
	Open   func(context.Context) (Source, error)
	Record func(context.Context, Result) error
}

// Loop has the queue of a controller that takes backups.
type Loop struct {
	Queue work.Queue

	volume   string
	recorder record.EventRecorder
}

// New returns the loop of a controller. volume is the directory of the server's volume for backups, or "".
func New(name, volume string, recorder record.EventRecorder, c clock.WithTicker) *Loop {
	return &Loop{Queue: work.NewQueue(name, FirstRetry, LastRetry, c), volume: volume, recorder: recorder}
}

// Step takes a backup if one is due. It sends an Event for each backup, and for each new reason of a failure.
func (l *Loop) Step(ctx context.Context, key types.NamespacedName, now time.Time, job Job) (work.Again, error) {
	if job.Due.After(now) {
		return work.After(min(job.Due.Sub(now), checkPeriod)), nil
	}
	if err := job.Begin(ctx); err != nil {
		return work.Again{}, err
	}
	saved, err := l.attempt(ctx, job, now, l.Queue.NumRequeues(key))
	if saved == nil && errors.Is(ctx.Err(), context.Canceled) {
		return work.Again{}, nil // The next leader takes this backup.
	}
	result := resultOf(ctx, saved, err)

	// Store the result even when the controller stops.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	if err := job.Record(ctx, result); err != nil {
		return work.Again{}, err
	}
	eventType := corev1.EventTypeWarning
	if result.Reason == v1alpha1.ReasonBackedUp {
		eventType = corev1.EventTypeNormal
	}
	if saved != nil || result.Reason != job.LastReason {
		l.recorder.Event(job.Subject, eventType, result.Reason, notice.Sentence(result.Message))
	}
	if saved == nil {
		return work.Backoff(), nil
	}
	// The next reconcile finds the due time of the following backup.
	return work.After(time.Second), nil
}
