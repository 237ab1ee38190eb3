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
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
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

// The counts include the JSON of the runtime and the protobuf for the client. They do not depend on the speed of the machine.
//
// Req: R-01
func TestDeliveredValueCostsFewBytesAndAllocations(t *testing.T) {
	const count = 1000
	now := time.Date(2026, 1, 2, 3, 4, 5, 123456789, time.UTC)
	snapshot := runtimeapi.TagEvent{Type: runtimeapi.TagSnapshot, ObservedAt: now}
	numbers := runtimeapi.TagNumbers{SourceTime: now}
	for i := range count {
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
	watch, err := NewHub(runtime, DefaultLimits(), clock.RealClock{}).Watch(t.Context(), &physical.Unit{}, nil, false)
	require.NoError(t, err)
	defer watch.Stop()
	<-watch.ResultChan()

	var bytes int
	allocations := testing.AllocsPerRun(10, func() {
		runtime <- change
		event := <-watch.ResultChan()
		tags := event.Object.(*physical.UnitTags)
		require.Len(t, tags.Items, count)
		encoded, err := tags.Marshal()
		require.NoError(t, err)
		bytes = len(encoded)
	})
	// With inlining, as in a release, the source time needs no allocations, and the figure is 2.
	assert.LessOrEqual(t, allocations/count, 4.2)
	assert.LessOrEqual(t, bytes/count, 100)
}
