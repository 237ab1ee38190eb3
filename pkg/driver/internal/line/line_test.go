package line

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
)

// Req: P-13 (a silent unit costs its neighbours only its timeout)
func TestLineServesHealthyUnitsFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Line
		if err := l.Acquire(t.Context(), Request{Class: Healthy}); err != nil {
			t.Fatal(err)
		}
		var order []Class
		join := func(class Class) {
			go func() {
				if err := l.Acquire(t.Context(), Request{Class: class}); err != nil {
					t.Error(err)
				}
				order = append(order, class)
				l.Release()
			}()
			synctest.Wait()
		}
		join(Suspect)
		for range maxOvertakes + 2 {
			join(Healthy)
		}
		l.Release()
		synctest.Wait()

		want := append(slices.Repeat([]Class{Healthy}, maxOvertakes), Suspect, Healthy, Healthy)
		if !slices.Equal(order, want) {
			t.Errorf("have order %v, want %v", order, want)
		}
		if l.HasWaiters() {
			t.Error("have waiters on an idle line, want none")
		}
	})
}

func TestLineSurvivesCancelledWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Line
		if err := l.Acquire(t.Context(), Request{Class: Healthy}); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		failed := make(chan error)
		go func() { failed <- l.Acquire(ctx, Request{Class: Healthy}) }()
		synctest.Wait()
		cancel()
		if err := <-failed; err == nil {
			t.Error("have the line for a cancelled waiter, want an error")
		}
		l.Release()
		if err := l.Acquire(t.Context(), Request{Class: Suspect}); err != nil {
			t.Error(err)
		}
		l.Release()
	})
}

// Req: S-14
func TestHoldGoesFirstAfterAnyOvertakes(t *testing.T) {
	for before := range 2 * maxOvertakes {
		synctest.Test(t, func(t *testing.T) {
			var l Line
			turns := make(chan Class, 1)
			join := func(class Class) {
				go func() {
					if l.Acquire(t.Context(), Request{Class: class}) == nil {
						turns <- class
					}
				}()
				synctest.Wait()
			}
			join(HoldSuspect)
			<-turns
			for range before {
				join(Suspect)
				join(HoldSuspect)
				l.Release()
				<-turns
			}
			for _, want := range []Class{HoldRead, HoldWrite} {
				join(HoldRead)
				join(want)
				l.Release()
				if have := <-turns; have != want {
					t.Errorf("after %d requests: have class %d, want %d", before, have, want)
				}
			}
		})
	}
}
