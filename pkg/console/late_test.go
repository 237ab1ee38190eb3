package console

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Req: U-03
func TestStuckPingEndsNoWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRemoteCluster(t, true)
		c := pinged(t, r)
		time.Sleep(1500 * time.Millisecond)
		r.stuckPing.Store(true)
		r.thinking.Store(int64(20 * time.Second))
		time.AfterFunc(100*time.Millisecond, func() { r.thinking.Store(0) })
		_, err := remoteActions()["shelve"].send(t, c.Target)
		assert.NoError(t, err)
		assert.False(t, r.stuckPing.Load())
	})
}

// Req: U-06
func TestUserIsIdentifiedAfterDeadConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRemoteCluster(t, true)
		user := r.connect(t)
		_, err := user.Live.UserName(t.Context())
		require.NoError(t, err)
		r.killConnections()
		_, err = user.Live.UserName(t.Context())
		assert.NoError(t, err)
	})
}

// Req: U-03
func TestStalledReadDelaysNoStart(t *testing.T) {
	ambiguous := remoteAction{request: `{"write": {"unit": "oven", "tag": "oven/heater", "value": "1.250"}}`}
	for name, action := range map[string]remoteAction{"write": ambiguous, "recover": remoteActions()["recover"]} {
		inBubble(t, name, func(t *testing.T) {
			r := newRemoteCluster(t, true)
			c := pinged(t, r)
			time.Sleep(1500 * time.Millisecond)
			r.blackout.Store(true)
			time.AfterFunc(20*time.Second, func() { r.blackout.Store(false) })
			_, err := action.send(t, c.Target)
			assert.Error(t, err)
			assert.False(t, frontend.IsUnfinished(err))
			time.Sleep(time.Minute)
			executed, _ := r.counts()
			assert.Zero(t, executed)
		})
	}
}

// Req: S-13
func TestPageFollowsTheStopAfterTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := ovenSession(t)
		start := s.inOrder(click{what: "RESTART"}.action(t, time.Hour), click{takes: time.Second}.sender(func() {}))
		s.actions.Go(func() { _, _ = start(t.Context(), s.Timers) })
		synctest.Wait()
		hold := click{what: "HOLD"}.action(t, time.Hour)
		hold.Command.ID = "of the page"
		var ids []string
		_, err := s.inOrder(hold, func(context.Context, frontend.Timers) (any, error) {
			ids = append(ids, hold.Command.ID)
			return nil, nil
		})(t.Context(), s.Timers)
		require.NoError(t, err)
		assert.Equal(t, []string{"", "of the page"}, ids)
	})
}
