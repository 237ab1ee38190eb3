package console

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/access"
	"github.com/fieldplane/fieldplane/pkg/console/feed"
	"github.com/fieldplane/fieldplane/pkg/console/view"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// remoteAction is an action for a remoteCluster.
type remoteAction struct {
	request string
	// command is true if the action has an id, so that it can be repeated, and readsFirst if its first request is a read.
	command, readsFirst bool
}

func remoteActions() map[string]remoteAction {
	hold := frontend.HoldVersion(&physical.Unit{})
	return map[string]remoteAction{
		"HOLD":        {request: `{"command": {"unit": "oven", "name": "HOLD"}}`, command: true},
		"START":       {request: `{"command": {"unit": "oven", "name": "START"}}`, command: true},
		"recover":     {request: `{"recover": {"unit": "oven", "hold": "` + hold + `"}}`, command: true, readsFirst: true},
		"write":       {request: `{"write": {"unit": "oven", "tag": "oven/heater", "value": "1"}}`},
		"acknowledge": {request: `{"acknowledge": {"alarms": [{"name": "hot"}]}}`},
		"shelve":      {request: `{"shelve": {"alarm": "hot", "minutes": 5}}`},
		"override":    {request: `{"timedOverride": {"name": "oven", "type": "Bypass", "minutes": 5}}`},
		"approve":     {request: `{"approve": {"machine": "m", "role": "worker", "review": "seen"}}`, readsFirst: true},
		"reject":      {request: `{"reject": {"machine": "m", "reason": "not ours"}}`, readsFirst: true},
		"reboot":      {request: `{"reboot": {"machine": "m"}}`, readsFirst: true},
		"channels":    {request: `{"channels": {"module": "io"}}`, readsFirst: true},
		"trends":      {request: `{"trends": {"unit": "oven", "tags": ["oven/heater"]}}`, readsFirst: true},
	}
}

// send runs the action, and returns the number of writes that it should execute.
func (a remoteAction) send(t *testing.T, users ...frontend.Target) (writes int, err error) {
	var action Action
	require.NoError(t, json.Unmarshal([]byte(a.request), &action))
	if !action.reads() {
		writes = 1
	}
	_, err = action.runAs(t.Context(), frontend.RealTimers(), "site-a", users)
	return writes, err
}

// slowness has the ways in which each response can be late.
func slowness() map[string]func(*remoteCluster) {
	all := map[string]func(*remoteCluster){"quick": func(*remoteCluster) {}}
	for _, delay := range []time.Duration{4 * time.Second, 8 * time.Second} {
		all[fmt.Sprint("link ", delay)] = func(r *remoteCluster) { r.latency.Store(int64(delay)) }
		all[fmt.Sprint("server ", delay)] = func(r *remoteCluster) { r.thinking.Store(int64(delay)) }
	}
	return all
}

// pinged returns a connection that is checked as in the console.
func pinged(t *testing.T, r *remoteCluster) *cluster {
	c := newCluster(t.Context(), frontend.RealTimers(), r.connect(t))
	go c.run()
	return c
}

func inBubble(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

// Req: U-03
func TestEachActionArrivesOnSlowCluster(t *testing.T) {
	for slowName, slowDown := range slowness() {
		for name, action := range remoteActions() {
			// The console has a connection when the cluster becomes slow. The plugin must open one.
			for _, program := range []string{"console", "plugin"} {
				inBubble(t, slowName+"/"+name+"/"+program, func(t *testing.T) {
					r := newRemoteCluster(t, true)
					user := r.connect(t)
					if program == "console" {
						user = pinged(t, r).Target
						time.Sleep(1500 * time.Millisecond)
					}
					slowDown(r)
					if name == "recover" && program == "plugin" {
						// The plugin first shows the user the hold to confirm.
						_, err := frontend.GetUnit(t.Context(), user, "oven")
						require.NoError(t, err)
					}
					writes, err := action.send(t, user)
					assert.NoError(t, err)
					time.Sleep(10 * time.Second)
					executed, _ := r.counts()
					assert.Equal(t, writes, executed)
				})
			}
		}
	}
}

// Req: U-03
func TestEachActionReportsItsTrueOutcome(t *testing.T) {
	const done, unknown, refused = "done", "unknown", "refused"
	for fault, test := range map[string]struct {
		begin func(*remoteCluster)
		// The outcomes are those of an action that begins with a write, one that begins with a read, and a command.
		write, readsFirst, command string
		within                     time.Duration
	}{
		"dead connection": {(*remoteCluster).killConnections, unknown, done, done, 11 * time.Second},
		"blackout":        {func(r *remoteCluster) { r.blackout.Store(true) }, unknown, refused, unknown, time.Minute},
		"no response":     {func(r *remoteCluster) { r.mute.Store(true) }, unknown, unknown, done, frontend.RequestTimeout},
		"known outage": {func(r *remoteCluster) {
			r.blackout.Store(true)
			time.Sleep(12 * time.Second)
		}, refused, refused, refused, time.Minute},
	} {
		for name, action := range remoteActions() {
			if fault == "no response" && name == "HOLD" {
				continue // Each repetition is without a response too.
			}
			inBubble(t, fault+"/"+name, func(t *testing.T) {
				r := newRemoteCluster(t, true)
				c := pinged(t, r)
				time.Sleep(1500 * time.Millisecond)
				test.begin(r)
				began := time.Now()
				writes, err := action.send(t, c.Target)
				assert.LessOrEqual(t, time.Since(began), test.within)
				want := test.write
				switch {
				case writes == 0 && fault == "no response":
					want = done
				case action.readsFirst && (!action.command || fault != "no response"):
					want = test.readsFirst
				case action.command:
					want = test.command
				}
				have := map[bool]string{true: unknown, false: refused}[frontend.IsUnfinished(err)]
				if err == nil {
					have = done
				}
				assert.Equal(t, want, have, err)

				r.blackout.Store(false)
				time.Sleep(10 * time.Second)
				executed, _ := r.counts()
				if want != done && fault != "no response" {
					writes = 0
				}
				assert.Equal(t, writes, executed)
			})
		}
	}
}

// Req: U-03, S-13
func TestStopLeavesDeadConnectionInTime(t *testing.T) {
	hold := remoteActions()["HOLD"]
	for _, program := range []string{"console", "plugin"} {
		for after := time.Duration(0); after < 5*time.Second; after += 700 * time.Millisecond {
			inBubble(t, fmt.Sprint(program, "/", after), func(t *testing.T) {
				r := newRemoteCluster(t, true)
				user := r.connect(t)
				if program == "console" {
					user = pinged(t, r).Target
				}
				_, err := frontend.GetUnit(t.Context(), user, "oven")
				require.NoError(t, err)
				time.Sleep(1100 * time.Millisecond)
				r.killConnections()
				time.Sleep(after)
				began := time.Now()
				_, err = hold.send(t, user)
				assert.NoError(t, err)
				assert.LessOrEqual(t, time.Since(began), 3500*time.Millisecond)
			})
		}
	}
}

// Req: U-06
func TestSlowStopOfPersonIsExecutedOnce(t *testing.T) {
	for name, slowDown := range slowness() {
		inBubble(t, name, func(t *testing.T) {
			r := newRemoteCluster(t, true)
			c := pinged(t, r)
			time.Sleep(1500 * time.Millisecond)
			slowDown(r)
			_, err := remoteActions()["HOLD"].send(t, c.Target, c.Target)
			assert.NoError(t, err)
			time.Sleep(10 * time.Second)
			executed, _ := r.counts()
			assert.Equal(t, 1, executed)
		})
	}
}

// shows returns the frame of a page, and whether it offers HOLD.
func shows(c *cluster) (view.Frame, bool) {
	site, _ := c.follow("site-a").Snapshot()
	return c.frame(site, view.Annunciation{}), site.Permissions.Allow(access.Command, "oven")
}

// Req: U-04, U-06
func TestSlowClusterIsNoOutage(t *testing.T) {
	for name, slowDown := range slowness() {
		for _, shared := range []*feed.Feeds{nil, {}} {
			for _, slowFrom := range []int{0, 5} {
				inBubble(t, fmt.Sprint(name, "/shared ", shared != nil, "/from ", slowFrom), func(t *testing.T) {
					r := newRemoteCluster(t, true)
					var c *cluster
					for second := range 120 {
						if second == slowFrom {
							slowDown(r)
						}
						if c == nil {
							c = pinged(t, r)
							c.shared = shared
						}
						frame, _ := shows(c)
						require.Nil(t, frame.Outage, "after %d s", second)
						time.Sleep(time.Second)
					}
					frame, offersHold := shows(c)
					assert.True(t, frame.Ready)
					assert.True(t, offersHold)
					assert.Equal(t, time.Duration(r.latency.Load()+r.thinking.Load()), c.roundTrip())
				})
			}
		}
	}
}

// Req: U-04
func TestWatchesResumeAfterLostConnection(t *testing.T) {
	for _, http2 := range []bool{true, false} {
		for _, blackout := range []time.Duration{0, 15 * time.Second, 2 * time.Minute} {
			inBubble(t, fmt.Sprint("HTTP/2 ", http2, "/", blackout), func(t *testing.T) {
				r := newRemoteCluster(t, http2)
				c := pinged(t, r)
				c.follow("site-a")
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				tags := &stream{clock: c.Clock, cache: frontend.NewTagCache(time.Now()), wakeUp: func() {}}
				go frontend.FollowTags(ctx, c.Timers, c.Target, "oven", nil, tags.cache, tags)
				time.Sleep(2500 * time.Millisecond)
				_, before := r.counts()
				require.Equal(t, len(feed.KindsOf(c.Client, "site-a"))+1, before)

				r.killConnections()
				if blackout > 0 {
					r.blackout.Store(true)
					time.Sleep(5 * time.Second)
					assert.GreaterOrEqual(t, c.roundTrip(), 4*time.Second)
					time.Sleep(6 * time.Second)
					for range (blackout - 11*time.Second) / time.Second {
						frame, _ := shows(c)
						require.NotNil(t, frame.Outage)
						time.Sleep(time.Second)
					}
					r.blackout.Store(false)
				}
				r.edit(func() { r.opened = 0 })
				time.Sleep(9 * time.Second)
				r.edit(func() { assert.GreaterOrEqual(t, r.opened, before, "new watches") })
				frame, _ := shows(c)
				assert.Nil(t, frame.Outage)
				assert.Zero(t, c.roundTrip())
				time.Sleep(2 * time.Second)
				_, after := r.counts()
				assert.Equal(t, before, after, "the old connection is closed")
			})
		}
	}
}

// Req: U-03
func TestLostAdditionIsUnknownOnlyIfSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRemoteCluster(t, true)
		addition := frontend.Addition{Target: r.connect(t)}
		r.blackout.Store(true)
		err := addition.Create(t.Context(), device("io", physical.ModuleOnline))
		assert.True(t, err != nil && !frontend.IsUnfinished(err), err)
		r.blackout.Store(false)
		r.mute.Store(true)
		err = addition.Create(t.Context(), device("io", physical.ModuleOnline))
		assert.True(t, frontend.IsUnfinished(err), err)
	})
}
