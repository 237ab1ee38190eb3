package tagwatch

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// jsonRuntime is a runtime whose events come as JSON from a channel.
type jsonRuntime chan []byte

func (r jsonRuntime) FollowTags(ctx context.Context, _ *physical.Unit, _ []string, handle func(runtimeapi.TagEvent) error) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case text := <-r:
			var event runtimeapi.TagEvent
			if err := json.Unmarshal(text, &event); err != nil {
				return err
			}
			if err := handle(event); err != nil {
				return err
			}
		}
	}
}

const watchedTags = 1000

// watchChanges starts a watch. The result delivers a change of all tags, from the JSON of the runtime to the protobuf for the client.
func watchChanges(t testing.TB) (deliver func() (protobuf []byte)) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 123456789, time.UTC)
	snapshot := runtimeapi.TagEvent{Type: runtimeapi.TagSnapshot, ObservedAt: now}
	numbers := runtimeapi.TagNumbers{SourceTime: now}
	for i := range watchedTags {
		snapshot.Tags = append(snapshot.Tags, runtimeapi.TagValue{
			ControlModule: "module-10", Name: fmt.Sprintf("tag-%03d", i), IOModule: "module-10", Address: "holding:100", Access: "Read",
		})
		numbers.Values += fmt.Sprintf("%d.5,", 1000+i)
	}
	first, err := json.Marshal(snapshot)
	require.NoError(t, err)
	change, err := json.Marshal(runtimeapi.TagEvent{Type: runtimeapi.TagChange, Numbers: []runtimeapi.TagNumbers{numbers}, ObservedAt: now})
	require.NoError(t, err)

	runtime := make(jsonRuntime, 1)
	runtime <- first
	watch, err := NewServer(runtime, DefaultLimits(), clock.RealClock{}).Watch(t.Context(), &physical.Unit{}, nil, false)
	require.NoError(t, err)
	t.Cleanup(watch.Stop)
	<-watch.ResultChan()

	return func() []byte {
		runtime <- change
		event := <-watch.ResultChan()
		tags := event.Object.(*physical.UnitTags)
		require.Len(t, tags.Items, watchedTags)
		encoded, err := tags.Marshal()
		require.NoError(t, err)
		return encoded
	}
}

// Req: R-01
func TestDeliveredValueCostsFewBytes(t *testing.T) {
	assert.LessOrEqual(t, len(watchChanges(t)())/watchedTags, 100)
}

// Req: R-01
func BenchmarkCostDeliveredValue(b *testing.B) {
	deliver := watchChanges(b)
	// With inlining, as in a release, the source time needs no allocations, and the figure is 2.
	testkit.Report(b, testing.AllocsPerRun(10, func() { deliver() })/watchedTags, 4.2, "allocs/value")
}
