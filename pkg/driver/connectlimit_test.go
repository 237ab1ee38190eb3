package driver

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Req: P-13 (at most 20 connects at once)
func TestSuspectPeersLeaveSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := NewConnectLimit(20)
		acquire := func(suspect bool) (*Slot, error) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
			defer cancel()
			return limit.Acquire(ctx, "peer", suspect, &QueuePosition{})
		}
		var slots []*Slot
		take := func(n int, suspect bool) {
			t.Helper()
			for range n {
				slot, err := acquire(suspect)
				require.NoError(t, err)
				slots = append(slots, slot)
			}
		}
		take(14, true)
		_, err := acquire(true)
		require.Equal(t, ReasonTimeout, ReasonOf(err), "want Timeout, because it did not answer before")
		take(6, false)
		_, err = acquire(false)
		require.Equal(t, ReasonNotMeasured, ReasonOf(err))
		assert.Equal(t, 20, limit.InUse())
		for _, slot := range slots {
			slot.Release()
			slot.Release()
		}
		assert.Zero(t, limit.InUse(), "after all were released")
		assert.Zero(t, limit.suspectInUse, "after all were released")
		assert.Empty(t, limit.waiting, "after all were released")
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		_, err = limit.Acquire(ended, "peer", false, &QueuePosition{})
		assert.ErrorIs(t, err, context.Canceled)
	})
}

// Req: P-16
func TestOrderOfConnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := NewConnectLimit(1)
		positions := make([]QueuePosition, 3)
		for i := range positions {
			slot, err := limit.Acquire(t.Context(), "peer", true, &positions[i])
			require.NoError(t, err)
			slot.Release()
		}
		holder, err := limit.Acquire(t.Context(), "peer", false, &QueuePosition{})
		require.NoError(t, err)
		order := make(chan string, 9)
		wait := func(name string, suspect bool, position *QueuePosition) {
			go func() {
				slot, err := limit.Acquire(t.Context(), "peer", suspect, position)
				if err != nil {
					t.Error(err)
					return
				}
				order <- name
				slot.Release()
			}()
			synctest.Wait()
		}
		wait("third", true, &positions[2])
		wait("first", true, &positions[0])
		wait("second", true, &positions[1])
		wait("never", true, &QueuePosition{})
		wait("healthy", false, &positions[2])
		holder.Release()
		for _, want := range []string{"healthy", "never", "first", "second", "third"} {
			assert.Equal(t, want, <-order)
		}
	})
}

// Req: P-16
func TestSlowConnectReleasesSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := NewConnectLimit(1)
		slow := func(ctx context.Context, _, _ string) (net.Conn, error) {
			select {
			case <-time.After(500 * time.Millisecond):
				ours, _ := net.Pipe()
				return ours, nil
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
		slot, err := limit.Acquire(t.Context(), "peer", true, &QueuePosition{})
		require.NoError(t, err)
		dialled := make(chan error)
		go func() {
			conn, err := slot.Dial(t.Context(), slow, "tcp", "a")
			if err == nil {
				_ = conn.Close()
			}
			dialled <- err
		}()
		began := time.Now()
		other, err := limit.Acquire(t.Context(), "peer", true, &QueuePosition{})
		took := time.Since(began)
		require.NoError(t, err, "want dialPatience and no error")
		assert.Equal(t, dialWaitLimit, took)
		assert.NoError(t, <-dialled, "slow connect")
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		assert.Error(t, slot.Reacquire(short), "have a slot for the slow connect while another connect uses it, want an error")
		other.Release()
		require.NoError(t, slot.Reacquire(t.Context()), "slot of the slow connect: want no error and 1")
		assert.Equal(t, 1, limit.InUse(), "slot of the slow connect")
		require.NoError(t, slot.Reacquire(t.Context()), "second Reacquire: want no error and 1")
		assert.Equal(t, 1, limit.InUse(), "second Reacquire")
		slot.Release()
		require.NoError(t, slot.Reacquire(t.Context()), "after its release: want no error and 0")
		assert.Zero(t, limit.InUse(), "after its release")
	})
}
