package driver

import (
	"context"
	"errors"
	"time"

	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// Schedule describes a read that its caller repeats.
type Schedule struct {
	// Reader is unique for each caller. Each reader gets all changes.
	Reader string        `json:"reader"`
	Period time.Duration `json:"period"`
	// Polled is true if each value must be requested during the read. A subscription then only adds the Changes.
	Polled bool `json:"polled,omitempty"`
}

// ErrPending is the cause of a pending sample.
var ErrPending = &Error{Reason: ReasonNotMeasured, Err: errors.New("not read yet: the subscription is starting")}

// PendingSample returns the sample of a channel whose subscription is beginning.
func PendingSample() Sample { return Sample{Status: StatusBadWaitingForInitialData, Err: ErrPending} }

// Pending reports whether the sample has no result yet. A later read has one.
func (s *Sample) Pending() bool {
	if s.Err == nil {
		return false
	}
	return s.Status == StatusBadWaitingForInitialData && s.Err.Reason == ReasonNotMeasured
}

const (
	// pendingPause is the time between two reads of pending channels.
	pendingPause = 50 * time.Millisecond
	// MaxPending is the time after which a read stops waiting, and returns pending samples.
	MaxPending = 10 * time.Second
)

// ReadUntilSettled reads channels, and reads pending ones again while ctx has time, unless it has ReadOptions.WithoutWaiting.
func ReadUntilSettled(
	ctx context.Context, channels []Channel, read func(context.Context, []Channel) ([]Sample, error),
) ([]Sample, error) {
	samples, err := read(ctx, channels)
	if err != nil || ReadOptionsOf(ctx).WithoutWaiting {
		return samples, err
	}
	end := time.Now().Add(MaxPending)
	if deadline, limited := ctx.Deadline(); limited && deadline.Before(end) {
		end = deadline
	}
	for time.Until(end) > 2*pendingPause {
		var indexes []int
		var pending []Channel
		for i := range samples {
			if samples[i].Pending() {
				indexes = append(indexes, i)
				pending = append(pending, channels[i])
			}
		}
		if len(pending) == 0 {
			break
		}
		if !wakeup.Sleep(ctx, pendingPause) {
			return nil, ctx.Err()
		}
		results, err := read(ctx, pending)
		if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			// Return the pending samples instead of the error: our own waiting has used up the time, which is no fault of the device.
			break
		}
		if err != nil {
			return nil, err
		}
		for n, result := range results {
			samples[indexes[n]] = result
		}
	}
	return samples, nil
}
