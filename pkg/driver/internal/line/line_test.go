package line

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Req: P-13 (an unresponsive unit costs its neighbours only its timeout)
func TestLineServesHealthyUnitsFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Line
		require.NoError(t, l.Acquire(t.Context(), Request{Class: Healthy}))
		var order []Class
		join := func(class Class) {
			go func() {
				assert.NoError(t, l.Acquire(t.Context(), Request{Class: class}))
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
		assert.Equal(t, want, order)
		assert.False(t, l.HasWaiters(), "have waiters on an idle line, want none")
	})
}

func TestLineSurvivesCancelledWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Line
		require.NoError(t, l.Acquire(t.Context(), Request{Class: Healthy}))
		ctx, cancel := context.WithCancel(t.Context())
		failed := make(chan error)
		go func() { failed <- l.Acquire(ctx, Request{Class: Healthy}) }()
		synctest.Wait()
		cancel()
		assert.Error(t, <-failed, "have the line for a cancelled waiter, want an error")
		l.Release()
		assert.NoError(t, l.Acquire(t.Context(), Request{Class: Suspect}))
		l.Release()
	})
}

// Req: S-14
func TestHoldGoesFirstAfterAnyOvertakes(t *testing.T) {
	for before := range 2 * maxOvertakes {
		synctest.Test(t, func(t *testing.T) {
			var l Line
			grants := make(chan Class, 1)
			join := func(class Class) {
				go func() {
					if l.Acquire(t.Context(), Request{Class: class}) == nil {
						grants <- class
					}
				}()
				synctest.Wait()
			}
			join(HoldSuspect)
			<-grants
			for range before {
				join(Suspect)
				join(HoldSuspect)
				l.Release()
				<-grants
			}
			for _, want := range []Class{HoldRead, HoldWrite} {
				join(HoldRead)
				join(want)
				l.Release()
				assert.Equal(t, want, <-grants, "after %d requests", before)
			}
		})
	}
}
