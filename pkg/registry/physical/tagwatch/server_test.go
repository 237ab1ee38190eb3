package tagwatch

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/wildcard"
)

// plant is the runtime of all Units. It sends events every 100 ms.
type plant struct {
	mu sync.Mutex
	// values has the tags by path.
	values map[string]string
	// open has the patterns of each connection.
	open map[*[]string]bool
}

func newPlant(modules, tags int) *plant {
	p := &plant{values: map[string]string{}, open: map[*[]string]bool{}}
	for i := range modules * tags {
		p.values[fmt.Sprintf("m%d/t%d", i/tags, i%tags)] = "0"
	}
	return p
}

func (p *plant) with(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
}

func (p *plant) setAll(value int) {
	p.with(func() {
		for path := range p.values {
			p.values[path] = fmt.Sprint(value)
		}
	})
}

func (p *plant) selected(patterns []string) map[string]string {
	p.mu.Lock()
	defer p.mu.Unlock()
	values := maps.Clone(p.values)
	maps.DeleteFunc(values, func(path, _ string) bool { return len(patterns) > 0 && !wildcard.Patterns(patterns).Match(path) })
	return values
}

func (p *plant) connections() (all [][]string) {
	p.with(func() {
		for patterns := range p.open {
			all = append(all, *patterns)
		}
	})
	return all
}

func (p *plant) FollowTags(ctx context.Context, _ *physical.Unit, patterns []string, handle func(runtimeapi.TagEvent) error) error {
	p.with(func() { p.open[&patterns] = true })
	defer p.with(func() { delete(p.open, &patterns) })
	var sent map[string]string
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
		values := p.selected(patterns)
		for _, event := range eventsFor(sent, values) {
			if err := handle(event); err != nil {
				return err
			}
		}
		sent = values
	}
}

// eventsFor returns the changes, or a snapshot in two parts if the tags are not the same.
func eventsFor(sent, values map[string]string) []runtimeapi.TagEvent {
	var tags []runtimeapi.TagValue
	for path, value := range values {
		key := runtimeapi.ParseTagKey(path)
		tags = append(tags, runtimeapi.TagValue{ControlModule: key.ControlModule, Name: key.Name, Value: &value, SourceTime: time.Now()})
	}
	slices.SortFunc(tags, func(a, b runtimeapi.TagValue) int { return a.Key().Compare(b.Key()) })
	last := runtimeapi.TagEvent{Type: runtimeapi.TagChange, ObservedAt: time.Now()}
	if sent == nil || !maps.EqualFunc(sent, values, func(string, string) bool { return true }) {
		last.Tags = tags[len(tags)/2:]
		return []runtimeapi.TagEvent{{Type: runtimeapi.TagSnapshot, Tags: tags[:len(tags)/2]}, last}
	}
	changed := make([]string, len(tags))
	for i, tag := range tags {
		if *tag.Value != sent[tag.Key().Path()] {
			changed[i] = *tag.Value
		}
	}
	last.Numbers = []runtimeapi.TagNumbers{{SourceTime: time.Now(), Values: strings.Join(changed, ",")}}
	return []runtimeapi.TagEvent{last}
}

// client reads a watch.
type client struct {
	watch.Interface
	patterns []string
	values   map[string]string
	// received counts the tags in all events. last is the last event.
	received int
	last     *physical.UnitTags
}

func open(t *testing.T, server *Server, userName string, patterns ...string) (*client, error) {
	return openUnit(t, server, userName, "mixer", patterns...)
}

func openUnit(t *testing.T, server *Server, userName, unitName string, patterns ...string) (*client, error) {
	unit := &physical.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: "plant", Name: unitName, UID: types.UID(unitName)}}
	w, err := server.Watch(request.WithUser(t.Context(), &user.DefaultInfo{Name: userName}), unit, patterns, true)
	return &client{Interface: w, patterns: patterns, values: map[string]string{}}, err
}

func mustOpen(t *testing.T, server *Server, patterns ...string) *client {
	t.Helper()
	c, err := open(t, server, "ada", patterns...)
	require.NoError(t, err)
	return c
}

func (c *client) readFor(t *testing.T, d time.Duration) {
	t.Helper()
	for end := time.After(d); ; {
		select {
		case <-end:
			return
		case event := <-c.ResultChan():
			tags, ok := event.Object.(*physical.UnitTags)
			if !assert.True(t, ok, "have %v", event) {
				return
			}
			assert.Equal(t, c.last == nil, event.Type == watch.Added)
			assert.LessOrEqual(t, len(tags.Items)+len(tags.Removed), tagsInEvent)
			for _, key := range tags.Removed {
				assert.Contains(t, c.values, key.Tag, "removed")
				delete(c.values, key.Tag)
			}
			for _, tag := range tags.Items {
				c.values[tag.Tag] = *tag.Value
			}
			c.received += len(tags.Items)
			c.last = tags
		}
	}
}

// Req: R-01. Clients come, go and stall while tags change, appear and disappear.
func TestEachClientEndsWithItsLatestValues(t *testing.T) {
	selections := [][]string{nil, {"m0/*"}, {"m1/t1", "m2/t2"}, {"*/t1"}, {"m1/*", "m1/t3"}, {"none/*"}, {"*"}}
	for seed := range uint64(60) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 1))
			p := newPlant(3, 4)
			server := NewServer(p, DefaultLimits(), clock.RealClock{})
			clients := []*client{mustOpen(t, server, "m0/t0")}
			for step := range 80 {
				path := fmt.Sprintf("m%d/t%d", random.IntN(3), random.IntN(6))
				one := random.IntN(len(clients))
				switch action := random.IntN(10); {
				case action == 0:
					clients = append(clients, mustOpen(t, server, selections[random.IntN(len(selections))]...))
				case action == 1 && len(clients) > 1:
					clients[one].Stop()
					clients = slices.Delete(clients, one, one+1)
				case action == 2:
					p.with(func() { delete(p.values, path) })
				case action < 7:
					p.with(func() { p.values[path] = fmt.Sprint(step) })
				default:
					clients[one].readFor(t, time.Duration(random.IntN(2000))*time.Millisecond)
				}
			}
			for _, c := range clients {
				c.readFor(t, time.Second)
				require.Equal(t, p.selected(c.patterns), c.values, "seed %d, patterns %q", seed, c.patterns)
				c.Stop()
			}
			synctest.Wait()
			assert.Empty(t, p.connections())
			assert.Zero(t, server.limiter.memory)
			assert.Empty(t, server.limiter.users)
		})
	}
}

// Req: R-01
func TestRuntimeSendsOnlyWhatClientsSelect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant(3, 4)
		server := NewServer(p, DefaultLimits(), clock.RealClock{})
		first := mustOpen(t, server, "m1/t1")
		second := mustOpen(t, server, "m0/*", "m1/t1")
		whole := mustOpen(t, server)
		assert.ElementsMatch(t, [][]string{{"m1/t1"}, {"m0/*", "m1/t1"}, nil}, p.connections())
		whole.Stop()
		second.Stop()
		first.readFor(t, time.Minute)
		assert.Equal(t, [][]string{{"m1/t1"}}, p.connections())
		assert.Equal(t, 1, first.received, "the constant value is sent once")
		assert.WithinDuration(t, time.Now(), first.last.ObservedAt.Time, time.Second, "the constant value is confirmed")
	})
}

// Req: R-01
func TestLargeUnitArrivesInParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := NewServer(newPlant(5, 500), DefaultLimits(), clock.RealClock{})
		c := mustOpen(t, server)
		for _, want := range []int64{1500, 500, 0} {
			tags := (<-c.ResultChan()).Object.(*physical.UnitTags)
			assert.Equal(t, want, tags.RemainingItemCount)
			assert.Equal(t, want == 0, tags.ObservedAt != nil)
		}
	})
}

// Req: R-01
func TestWatchesAboveTheBoundGet429(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := NewServer(newPlant(2, 5), Limits{Memory: 21 * watchOverhead, ValuesPerSecond: 100_000}, clock.RealClock{})
		fill := func(userName string) (clients []*client) {
			for {
				c, err := open(t, server, userName)
				if err != nil {
					require.True(t, apierrors.IsTooManyRequests(err), err)
					return clients
				}
				clients = append(clients, c)
				require.Less(t, len(clients), 100)
			}
		}
		first := fill("ada")
		assert.Len(t, fill("bob"), len(first), "one user leaves half")
		assert.Empty(t, fill("eve"))
		first[0].Stop()
		synctest.Wait()
		assert.Len(t, fill("eve"), 1)
	})
}

// Req: R-01
func TestRefusedWatchDoesNotEndOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant(10, 500)
		server := NewServer(p, Limits{Memory: 2 << 20, ValuesPerSecond: 100_000}, clock.RealClock{})
		small := mustOpen(t, server, "m1/t1")
		_, err := open(t, server, "ada")
		require.True(t, apierrors.IsTooManyRequests(err), err)
		p.setAll(7)
		small.readFor(t, time.Second)
		assert.Equal(t, map[string]string{"m1/t1": "7"}, small.values)
	})
}

// Req
func TestWatchesOfUserShareOneRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, seconds = 5000, 5
		p := newPlant(1, 500)
		server := NewServer(p, Limits{Memory: 1 << 30, ValuesPerSecond: limit}, clock.RealClock{})
		var clients []*client
		var reading sync.WaitGroup
		for range 10 {
			clients = append(clients, mustOpen(t, server))
		}
		for _, c := range clients {
			reading.Go(func() { c.readFor(t, (seconds+3)*time.Second) })
		}
		for value := range seconds * 10 {
			p.setAll(value)
			time.Sleep(100 * time.Millisecond)
		}
		reading.Wait()
		for _, c := range clients {
			assert.InDelta(t, limit*seconds/len(clients), c.received, 1200)
			assert.Equal(t, p.selected(nil), c.values)
		}
	})
}

// hostile is a runtime that sends a valid snapshot and then the events of a function.
type hostile func(i int) runtimeapi.TagEvent

func (h hostile) FollowTags(_ context.Context, _ *physical.Unit, _ []string, handle func(runtimeapi.TagEvent) error) error {
	err := handle(runtimeapi.TagEvent{Type: runtimeapi.TagSnapshot, Tags: []runtimeapi.TagValue{{Name: "a"}}, ObservedAt: time.Now()})
	for i := 0; err == nil && i < 100_000; i++ {
		time.Sleep(time.Millisecond)
		err = handle(h(i))
	}
	return err
}

// Req: R-01, P-12
func TestHostileRuntimeEndsOnlyItsWatches(t *testing.T) {
	long := strings.Repeat("x", 1<<20)
	numbers := func(first int, values string) hostile {
		return func(int) runtimeapi.TagEvent {
			return runtimeapi.TagEvent{Numbers: []runtimeapi.TagNumbers{{First: first, Values: values}}}
		}
	}
	for name, test := range map[string]struct {
		runtime hostile
		want    string
	}{
		"index after the end": {numbers(1, "1"), "not in its snapshot"},
		"negative index":      {numbers(-1, "1"), "not in its snapshot"},
		"too many values":     {numbers(0, "1,,2"), "not in its snapshot"},
		"unknown tag": {func(int) runtimeapi.TagEvent {
			return runtimeapi.TagEvent{Tags: []runtimeapi.TagValue{{Name: "b"}}}
		}, "not in its snapshot"},
		"same tag twice": {func(int) runtimeapi.TagEvent {
			return runtimeapi.TagEvent{Type: runtimeapi.TagSnapshot, Tags: []runtimeapi.TagValue{{Name: "a"}, {Name: "a"}}}
		}, "not sorted"},
		"endless snapshot": {func(i int) runtimeapi.TagEvent {
			event := runtimeapi.TagEvent{Tags: []runtimeapi.TagValue{{Name: fmt.Sprintf("%09d", i), Value: &long, Message: long}}}
			if i == 0 {
				event.Type = runtimeapi.TagSnapshot
			}
			return event
		}, "no capacity"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := NewServer(test.runtime, Limits{Memory: 10 << 20, ValuesPerSecond: 100_000}, clock.RealClock{})
				var last watch.Event
				for event := range mustOpen(t, server).ResultChan() {
					last = event
				}
				require.Equal(t, watch.Error, last.Type)
				assert.Contains(t, last.Object.(*metav1.Status).Message, test.want)
				synctest.Wait()
				assert.Zero(t, server.limiter.memory)
			})
		})
	}
}

// Req
func TestRepeatedSnapshotsAreSlowedDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const tags, limit, watches = 250, 5000, 20
		server := NewServer(large(tags), Limits{Memory: 1 << 30, ValuesPerSecond: limit}, clock.RealClock{})
		began := time.Now()
		for range watches {
			mustOpen(t, server)
		}
		assert.InDelta(t, watches*tags*snapshotTagCost/limit, time.Since(began).Seconds(), 0.5)

		began = time.Now()
		_, err := open(t, server, "bob")
		require.NoError(t, err)
		assert.Zero(t, time.Since(began), "another user does not wait")
	})
}

// Req: R-01
func TestOneUserCannotOccupyRuntime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := NewServer(large(1), DefaultLimits(), clock.RealClock{})
		var last *client
		for range maxWatchesOfUnit {
			last = mustOpen(t, server)
		}
		_, err := open(t, server, "ada")
		require.True(t, apierrors.IsTooManyRequests(err), err)
		_, err = open(t, server, "bob")
		require.NoError(t, err, "another user")
		_, err = openUnit(t, server, "ada", "press")
		require.NoError(t, err, "another Unit")
		last.Stop()
		synctest.Wait()
		mustOpen(t, server)
	})
}

// Req: R-01, U-06. Each Unit has 500 tags. Ten screens show 40 Units each, and a historian watches all 200.
func TestLimitsFitControlRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := NewServer(large(500), DefaultLimits(), clock.RealClock{})
		watchUnits := func(userName string, units int) {
			for unit := range units {
				_, err := openUnit(t, server, userName, fmt.Sprint("unit-", unit))
				require.NoError(t, err)
			}
		}
		watchUnits("historian", 200)
		for screen := range 10 {
			watchUnits(fmt.Sprint("screen-", screen), 40)
		}
	})
}

// large is a runtime that sends a snapshot with this number of tags at once.
type large int

func (l large) FollowTags(ctx context.Context, _ *physical.Unit, _ []string, handle func(runtimeapi.TagEvent) error) error {
	tags := make([]runtimeapi.TagValue, l)
	for i := range tags {
		tags[i].Name = strconv.Itoa(1_000_000 + i)
	}
	if err := handle(runtimeapi.TagEvent{Type: runtimeapi.TagSnapshot, Tags: tags, ObservedAt: time.Now()}); err != nil {
		return err
	}
	<-ctx.Done()
	return ctx.Err()
}
