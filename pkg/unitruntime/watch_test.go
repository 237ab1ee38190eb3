package unitruntime_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// tagClient is a client of a watch of tags.
type tagClient struct {
	t     *testing.T
	lines *bufio.Scanner
	tags  []runtimeapi.TagValue
	// received counts the tags in all events, and heartbeats the events without tags.
	received, heartbeats int
}

func (s *testServer) watchTags(t *testing.T, patterns ...string) *tagClient {
	t.Helper()
	return &tagClient{t: t, lines: s.watch(t, "POST", runtimeapi.TagWatchPath, InJSON(runtimeapi.TagSelection{Tags: patterns}))}
}

// readFor reads events until the stream has reported all changes of the next duration.
func (c *tagClient) readFor(d time.Duration) {
	c.t.Helper()
	for end := time.Now().Add(d); ; {
		require.True(c.t, c.lines.Scan(), "the stream has ended: %v", c.lines.Err())
		var event runtimeapi.TagEvent
		require.NoError(c.t, json.Unmarshal(c.lines.Bytes(), &event))
		c.apply(event)
		if !event.ObservedAt.Before(end) {
			return
		}
	}
}

func (c *tagClient) apply(event runtimeapi.TagEvent) {
	switch event.Type {
	case runtimeapi.TagSnapshot:
		c.tags = nil
	case runtimeapi.TagHeartbeat:
		c.heartbeats++
	}
	c.received += len(event.Tags)
	for _, tag := range event.Tags {
		indexes := runtimeapi.Select(len(c.tags), func(i int) runtimeapi.TagKey { return c.tags[i].Key() }, []string{tag.Key().Path()})
		if len(indexes) == 0 {
			c.tags = append(c.tags, tag)
		} else {
			c.tags[indexes[0]] = tag
		}
	}
	for _, numbers := range event.Numbers {
		for index, value := range numbers.All() {
			c.received++
			c.tags[index].Value = &value
		}
	}
}

func withoutTimes(tags []runtimeapi.TagValue) string {
	var text string
	for _, tag := range tags {
		tag.SourceTime = time.Time{}
		text += InJSON(tag) + "\n"
	}
	return text
}

// Req: R-01
func TestWatchSendsOnlySelectedChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		d := s.Device("uid-io")
		for _, name := range []string{"a", "b", "c"} {
			d.Set(name, int16(1))
		}
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1)},
			TagEntry("m/a", "io", ""), TagEntry("m/b", "io", ""), TagEntry("n/c", "io", "")))
		After(5 * time.Second)
		client := s.watchTags(t, "m/*")
		client.readFor(time.Minute)
		assert.Equal(t, 2, client.received, "tags in a minute without a change")
		assert.InDelta(t, 60, client.heartbeats, 2)

		d.Set("b", int16(2))
		d.Set("c", int16(2))
		client.readFor(5 * time.Second)
		assert.Equal(t, 3, client.received, "tags after one selected tag has changed")
		assert.Equal(t, "2", *client.tags[1].Value)
	})
}

// Req: R-01
func TestWatchReportsImplausibleValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		d := s.Device("uid-io")
		d.Set("level", int16(50))
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, TagEntry("m/level", "io", `"range":{"low":0,"high":100}`)))
		c := s.watchTags(t)
		for _, level := range []int16{50, -25, -26, 50} {
			d.Set("level", level)
			c.readFor(2 * time.Second)
			assert.Equal(t, level < 0, c.tags[0].Implausible, level)
			assert.Equal(t, level < 0, c.tags[0].Message != "", level)
		}
	})
}

// Req: R-03
func TestSlowClientGetsNewestValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 3000
		s := serve(t)
		d := s.Device("uid-io")
		var tags []string
		for i := range count {
			d.Set(fmt.Sprint("t", i), int16(0))
			tags = append(tags, TagEntry(fmt.Sprint("m/t", i), "io", `"period":"100ms"`))
		}
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, tags...))
		After(2 * time.Second)
		client := s.watchTags(t)
		for value := range int16(20) {
			for i := range count {
				d.Set(fmt.Sprint("t", i), value)
			}
			After(200 * time.Millisecond)
		}
		client.readFor(0)
		require.Len(t, client.tags, count)
		for _, tag := range client.tags {
			require.Equal(t, "19", *tag.Value, tag.Name)
		}
		assert.LessOrEqual(t, client.received, 4*count)
	})
}

// Req: R-01, P-15. Whatever happens, the events add up to what a request returns.
func TestWatchAgreesWithRequests(t *testing.T) {
	for seed := range testkit.Cases[uint64](6, 30) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 1))
			s := serve(t)
			d := s.Device("uid-io")
			names := []string{"plain", "fast", "output", "named", "text"}
			entries := []string{
				TagEntry("m/plain", "io", ""),
				TagEntry("m/fast", "io", `"period":"100ms"`),
				TagEntry("m/output", "io", `"access":"ReadWrite","dataType":"int16","safeValue":"0"`),
				TagEntry("n/named", "io", `"texts":{"0":"off","1":"on"}`),
				TagEntry("n/text", "io", ""),
			}
			change := func(name string) {
				if value := random.IntN(3); name == "text" {
					d.Set(name, fmt.Sprint(value))
				} else {
					d.Set(name, int16(value))
				}
			}
			for _, name := range names {
				change(name)
			}
			s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, entries...))
			patterns := [][]string{nil, {"m/*"}, {"*t", "n/named"}}[seed%3]
			client := s.watchTags(t, patterns...)
			for step := range int64(25) {
				switch random.IntN(8) {
				case 0:
					d.Cut()
				case 1, 2:
					d.Restore()
				case 3:
					s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, entries[random.IntN(3):]...))
				case 4:
					s.PutState(step+1, []isa88.State{isa88.Running, isa88.Holding}[random.IntN(2)], fmt.Sprint(step))
				default:
					change(names[random.IntN(len(names))])
				}
				client.readFor(15 * time.Second)
				want := s.Store().List(config.Matching(s.Config().Tags, patterns))
				require.Equal(t, withoutTimes(want), withoutTimes(client.tags), "seed %d, step %d", seed, step)
			}
		})
	}
}

// Req: R-01, P-15. No read happens here, so only the age changes the quality.
func TestWatchReportsAgeingInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		s.Device("uid-io").Set("a", int16(1))
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, TagEntry("m/a", "io", `"period":"1s"`)))
		client := s.watchTags(t)
		client.readFor(5 * time.Second)
		s.DeviceSet().Close()
		readAt := s.Tag("m/a").SourceTime
		for _, c := range []struct {
			age  time.Duration
			want string
		}{
			{2 * time.Second, "Good"},
			{3400 * time.Millisecond, "Uncertain_LastUsableValue"},
			{10400 * time.Millisecond, "Bad_NoCommunication"},
		} {
			client.readFor(time.Until(readAt.Add(c.age)))
			assert.Equal(t, c.want, client.tags[0].Status.String(), "at %s", c.age)
		}
	})
}
