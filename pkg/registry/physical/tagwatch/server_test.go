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
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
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

func unitIn(namespace string) *physical.Unit {
	return &physical.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "mixer", UID: types.UID(namespace)}}
}

func open(t *testing.T, hub *Hub, namespace string, patterns ...string) (*client, error) {
	w, err := hub.Watch(t.Context(), unitIn(namespace), patterns, true)
	return &client{Interface: w, patterns: patterns, values: map[string]string{}}, err
}

func mustOpen(t *testing.T, hub *Hub, patterns ...string) *client {
	t.Helper()
	c, err := open(t, hub, "site-a", patterns...)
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
			hub := NewHub(p, DefaultLimits(), clock.RealClock{})
			clients := []*client{mustOpen(t, hub, "m0/t0")}
			for step := range 80 {
				path := fmt.Sprintf("m%d/t%d", random.IntN(3), random.IntN(6))
				one := random.IntN(len(clients))
				switch action := random.IntN(10); {
				case action == 0:
					clients = append(clients, mustOpen(t, hub, selections[random.IntN(len(selections))]...))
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
				require.LessOrEqual(t, len(p.connections()), 1)
			}
			for _, c := range clients {
				c.readFor(t, time.Second)
				require.Equal(t, p.selected(c.patterns), c.values, "seed %d, patterns %q", seed, c.patterns)
				c.Stop()
			}
			synctest.Wait()
			assert.Empty(t, p.connections())
			assert.Empty(t, hub.streams)
			assert.Zero(t, hub.memory.used)
			assert.Empty(t, hub.memory.byNamespace)
		})
	}
}

// Req: R-01
func TestRuntimeSendsOnlyWhatClientsSelect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant(3, 4)
		hub := NewHub(p, DefaultLimits(), clock.RealClock{})
		first := mustOpen(t, hub, "m1/t1")
		second := mustOpen(t, hub, "m0/*", "m1/t1")
		assert.Equal(t, [][]string{{"m0/*", "m1/t1"}}, p.connections())
		whole := mustOpen(t, hub)
		assert.Equal(t, [][]string{nil}, p.connections())
		whole.Stop()
		second.Stop()
		first.readFor(t, time.Minute)
		assert.Equal(t, [][]string{{"m1/t1"}}, p.connections())
		assert.Equal(t, 1, first.received, "the steady value is sent once")
		assert.WithinDuration(t, time.Now(), first.last.ObservedAt.Time, time.Second, "the steady value is confirmed")
	})
}

// Req: R-01
func TestLargeUnitArrivesInParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hub := NewHub(newPlant(5, 500), DefaultLimits(), clock.RealClock{})
		c := mustOpen(t, hub)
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
		hub := NewHub(newPlant(2, 5), Limits{Memory: 10 << 20, ValuesPerSecond: 100_000}, clock.RealClock{})
		fill := func(namespace string) (clients []*client) {
			for {
				c, err := open(t, hub, namespace)
				if err != nil {
					require.True(t, apierrors.IsTooManyRequests(err), err)
					return clients
				}
				clients = append(clients, c)
				require.Less(t, len(clients), 100)
			}
		}
		first := fill("site-a")
		assert.InDelta(t, len(first)/2, len(fill("site-b")), 2, "one namespace leaves a third")
		assert.Empty(t, fill("site-c"))
		first[0].Stop()
		synctest.Wait()
		assert.Len(t, fill("site-c"), 1)
	})
}

// Req: R-01
func TestRefusedWatchDoesNotEndOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant(10, 500)
		hub := NewHub(p, Limits{Memory: 2 << 20, ValuesPerSecond: 100_000}, clock.RealClock{})
		small := mustOpen(t, hub, "m1/t1")
		_, err := open(t, hub, "site-a")
		require.True(t, apierrors.IsTooManyRequests(err), err)
		p.setAll(7)
		small.readFor(t, time.Second)
		assert.Equal(t, map[string]string{"m1/t1": "7"}, small.values)
	})
}

// Req
func TestAllWatchesShareOneRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, seconds = 5000, 5
		p := newPlant(1, 500)
		hub := NewHub(p, Limits{Memory: 1 << 30, ValuesPerSecond: limit}, clock.RealClock{})
		var clients []*client
		var reading sync.WaitGroup
		for range 10 {
			clients = append(clients, mustOpen(t, hub))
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
		"place after the end": {numbers(1, "1"), "not in its snapshot"},
		"negative place":      {numbers(-1, "1"), "not in its snapshot"},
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
		}, "no room"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				hub := NewHub(test.runtime, Limits{Memory: 10 << 20, ValuesPerSecond: 100_000}, clock.RealClock{})
				var last watch.Event
				for last = range mustOpen(t, hub).ResultChan() {
				}
				require.Equal(t, watch.Error, last.Type)
				assert.Contains(t, last.Object.(*metav1.Status).Message, test.want)
				synctest.Wait()
				assert.Zero(t, hub.memory.used)
			})
		})
	}
}

// Req
func TestSnapshotsOfNamespaceAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hub := NewHub(large(100_000), DefaultLimits(), clock.RealClock{})
		reopen := func(namespace string) error {
			c, err := open(t, hub, namespace)
			if err == nil {
				c.Stop()
				synctest.Wait()
			}
			return err
		}
		for range 6 {
			require.NoError(t, reopen("site-a"))
		}
		err := reopen("site-a")
		require.True(t, apierrors.IsTooManyRequests(err), err)
		assert.NoError(t, reopen("site-b"))
		time.Sleep(retryAfterSeconds * time.Second)
		assert.NoError(t, reopen("site-a"))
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

// Req
func TestFloodOfPassesIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var passes atomic.Int32
		flood := hostile(func(int) runtimeapi.TagEvent {
			passes.Add(1)
			return runtimeapi.TagEvent{Type: runtimeapi.TagHeartbeat, ObservedAt: time.Now()}
		})
		c := mustOpen(t, NewHub(flood, DefaultLimits(), clock.RealClock{}))
		time.Sleep(10 * time.Second)
		assert.InDelta(t, passesAtOnce+10*passesPerSecond, passes.Load(), 5)
		c.Stop()
		time.Sleep(time.Second)
	})
}
