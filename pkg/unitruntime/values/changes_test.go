package values

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

func (p *plant) startTank(options opcuatest.Options) *opcuatest.Server {
	options.Address = deviceAddress
	options.Variables = []opcuatest.Variable{{Path: "Level", Value: int16(0)}}
	server, err := opcuatest.New(options)
	require.NoError(p.t, err)
	p.start(server, `"protocol":"opcua","opcua":{"endpoint":"opc.tcp://`+deviceAddress+`","securityPolicy":"None"}`)
	return server
}

// Req: F-13
func TestEachUnitGetsThePulse(t *testing.T) {
	onBothPaths(t, "two Units", func(t *testing.T, p *plant, shared bool) {
		server := p.startTank(opcuatest.Options{})
		p.share(shared, "a")
		seen := make([][]string, 2)
		var units []*unit
		for i := range seen {
			u := p.newUnit(uint64(i))
			u.apply([]string{"a"}, false, tagEntry("level", "a", opcuatest.NodeID("Level"), time.Second))
			units = append(units, u)
		}
		time.Sleep(3 * time.Second)
		var subscriptions []*Subscription
		for i, u := range units {
			subscriptions = append(subscriptions, u.store.Subscribe(u.current.Load().Config.Tags, func(changes []Change) {
				for _, change := range changes {
					seen[i] = append(seen[i], change.Value.Text())
				}
			}))
		}
		for _, level := range []int16{5, 93, 7, -4, 0} {
			server.Set("Level", level)
			time.Sleep(120 * time.Millisecond)
		}
		time.Sleep(3 * time.Second)
		for i, subscription := range subscriptions {
			subscription.Cancel()
			assert.Subset(t, seen[i], []string{"93", "-4"})
			assert.Equal(t, "0", seen[i][len(seen[i])-1])
		}
	})
}

// Req: F-12
func TestLazyServerIsSubscribedWithoutProbe(t *testing.T) {
	inPlant(t, "shared", func(t *testing.T, p *plant) {
		server := p.startTank(opcuatest.Options{Lazy: true})
		server.Set("Level", int16(50))
		p.share(true, "a")
		u := p.newUnit(1)
		u.apply([]string{"a"}, true, tagEntry("level", "a", opcuatest.NodeID("Level"), time.Second))
		time.Sleep(5 * time.Second)
		p.stopProbe()
		time.Sleep(time.Second)
		server.Set("Level", int16(95))
		within(t, 10*time.Second, "the new level", func() bool {
			return u.store.Current(runtimeapi.TagKey{ControlModule: "m", Name: "level"}).Raw == int16(95)
		})
	})
}

// Req: F-12
func TestNotifiedValuesDoNotHideOutage(t *testing.T) {
	onBothPaths(t, "silent server", func(t *testing.T, p *plant, shared bool) {
		server := p.startTank(opcuatest.Options{})
		p.share(shared, "a")
		u := p.newUnit(1)
		u.apply([]string{"a"}, false, tagEntry("level", "a", opcuatest.NodeID("Level"), time.Second))
		for phase := range 10 {
			within(t, 20*time.Second, "connected", func() bool { return u.device().State().Connected })
			time.Sleep(5*time.Second + time.Duration(phase)*100*time.Millisecond)
			require.True(t, u.status("level").Good())
			server.Blackhole(true)
			deadline := time.Now().Add(8500 * time.Millisecond)
			within(t, 3*time.Second, "not Good", func() bool { return !u.status("level").Good() })
			within(t, time.Until(deadline), "lost", func() bool { return u.device().State().Lost() })
			require.Error(t, u.device().ReadNow(t.Context(), u.device().Driver, []*config.Tag{u.current.Load().Config.Tags[0]}))
			server.Blackhole(false)
		}
	})
}
