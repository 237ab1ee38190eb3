package driver

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// Req: P-13 (at most 20 connects at once)
func TestSuspectPeersLeavePlaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := NewConnectLimit(20)
		acquire := func(suspect bool) (*Place, error) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
			defer cancel()
			return limit.Acquire(ctx, "peer", suspect, &Turn{})
		}
		var places []*Place
		take := func(n int, suspect bool) {
			t.Helper()
			for range n {
				place, err := acquire(suspect)
				if err != nil {
					t.Fatal(err)
				}
				places = append(places, place)
			}
		}
		take(14, true)
		if _, err := acquire(true); ReasonOf(err) != ReasonTimeout {
			t.Fatalf("have %v for suspect peer 15, want Timeout, because it did not answer before", err)
		}
		take(6, false)
		if _, err := acquire(false); ReasonOf(err) != ReasonNotMeasured {
			t.Fatalf("have %v for connection 21, want NotMeasured", err)
		}
		if n := limit.InUse(); n != 20 {
			t.Errorf("have %d places in use, want 20", n)
		}
		for _, place := range places {
			place.Release()
			place.Release()
		}
		if n := limit.InUse(); n != 0 || limit.suspectInUse != 0 || len(limit.waiting) != 0 {
			t.Errorf("after all were released: have %d places in use, %d of them by suspects, and %d waiting, want 0", n, limit.suspectInUse, len(limit.waiting))
		}
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := limit.Acquire(ended, "peer", false, &Turn{}); !errors.Is(err, context.Canceled) {
			t.Errorf("have %v for a cancelled caller, want context.Canceled", err)
		}
	})
}

// Req: P-16
func TestOrderOfConnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := NewConnectLimit(1)
		turns := make([]Turn, 3)
		for i := range turns {
			place, err := limit.Acquire(t.Context(), "peer", true, &turns[i])
			if err != nil {
				t.Fatal(err)
			}
			place.Release()
		}
		holder, err := limit.Acquire(t.Context(), "peer", false, &Turn{})
		if err != nil {
			t.Fatal(err)
		}
		order := make(chan string, 9)
		wait := func(name string, suspect bool, turn *Turn) {
			go func() {
				place, err := limit.Acquire(t.Context(), "peer", suspect, turn)
				if err != nil {
					t.Error(err)
					return
				}
				order <- name
				place.Release()
			}()
			synctest.Wait()
		}
		wait("third", true, &turns[2])
		wait("first", true, &turns[0])
		wait("second", true, &turns[1])
		wait("never", true, &Turn{})
		wait("healthy", false, &turns[2])
		holder.Release()
		for _, want := range []string{"healthy", "never", "first", "second", "third"} {
			if got := <-order; got != want {
				t.Errorf("have %s, want %s", got, want)
			}
		}
	})
}

// Req: P-16
func TestSlowConnectReleasesPlace(t *testing.T) {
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
		place, err := limit.Acquire(t.Context(), "peer", true, &Turn{})
		if err != nil {
			t.Fatal(err)
		}
		dialled := make(chan error)
		go func() {
			conn, err := place.Dial(t.Context(), slow, "tcp", "a")
			if err == nil {
				_ = conn.Close()
			}
			dialled <- err
		}()
		began := time.Now()
		other, err := limit.Acquire(t.Context(), "peer", true, &Turn{})
		if took := time.Since(began); err != nil || took != dialPatience {
			t.Errorf("have a place for the next connect after %s, error %v; want dialPatience and no error", took, err)
		}
		if err := <-dialled; err != nil {
			t.Errorf("slow connect: have error %v, want none", err)
		}
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := place.Reacquire(short); err == nil {
			t.Error("have a place for the slow connect while another connect uses it, want an error")
		}
		other.Release()
		if err := place.Reacquire(t.Context()); err != nil || limit.InUse() != 1 {
			t.Errorf("place of the slow connect: have error %v and %d places in use, want no error and 1", err, limit.InUse())
		}
		if err := place.Reacquire(t.Context()); err != nil || limit.InUse() != 1 {
			t.Errorf("second Reacquire: have error %v and %d places in use, want no error and 1", err, limit.InUse())
		}
		place.Release()
		if err := place.Reacquire(t.Context()); err != nil || limit.InUse() != 0 {
			t.Errorf("after its release: have error %v and %d places in use, want no error and 0", err, limit.InUse())
		}
	})
}
