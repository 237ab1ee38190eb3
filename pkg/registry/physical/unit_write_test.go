package physical

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// delayedRuntime delays the request and the response for each value.
type delayedRuntime struct {
	*runtimes
	request, response map[string]time.Duration

	mu      sync.Mutex
	written []string
}

func (r *delayedRuntime) WriteTags(_ context.Context, _ *physical.Unit, writes []runtimeapi.TagWrite) []runtimeapi.WriteResult {
	value := writes[0].Value
	time.Sleep(r.request[value])
	r.mu.Lock()
	r.written = append(r.written, value)
	r.mu.Unlock()
	time.Sleep(r.response[value])
	return acceptAll(writes)
}

// Req
func TestJournalHasTheOrderOfTheDevice(t *testing.T) {
	type delays = map[string]time.Duration
	for name, device := range map[string]*delayedRuntime{
		"slow request":        {request: delays{"1": time.Second}},
		"slow response":       {response: delays{"1": time.Second}},
		"two slow responses":  {response: delays{"1": 1500 * time.Millisecond, "2": 1500 * time.Millisecond}},
		"slow second request": {request: delays{"2": time.Second}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				device.runtimes = &runtimes{}
				tags, store := serve(in(physical.UnitRunning), device.runtimes)
				tags.runtimes = device
				values := []string{"1", "2", "3"}
				var clients sync.WaitGroup
				for _, value := range values {
					replica := *tags
					clients.Go(func() { assert.NoError(t, put(t, &replica, "user-"+value, writing("drive/speed", value))) })
					time.Sleep(time.Millisecond)
				}
				clients.Wait()
				var recorded []string
				for _, record := range store.records {
					recorded = append(recorded, record.Changes[0].To)
				}
				assert.Equal(t, values, device.written)
				assert.Equal(t, values, recorded)
				assert.Equal(t, "3", store.unit.Status.Writes[0].Value)
			})
		})
	}
}

// Req: A-06
func TestAbandonedWriteDelaysOnlyItsTagBriefly(t *testing.T) {
	for _, test := range []struct {
		tag        string
		age, delay time.Duration
	}{
		{tag: "drive/speed", age: 4 * time.Second, delay: time.Second},
		{tag: "drive/speed", age: earlierWriteTimeout},
		{tag: "drive/speed", age: -30 * time.Second, delay: earlierWriteTimeout}, // The other replica's clock is ahead.
		{tag: "drive/count"},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			requestedAt := metav1.NewMicroTime(began.Add(-test.age))
			unit := in(physical.UnitRunning)
			unit.Status.Writes = []physical.TagWriteRecord{
				{Tag: "drive/speed", Value: "1", Outcome: physical.WritePending, RequestedAt: &requestedAt},
			}
			tags, _ := serve(unit, &runtimes{})
			require.NoError(t, put(t, tags, "ada", writing(test.tag, "0")))
			assert.Equal(t, test.delay, time.Since(began), "%+v", test)
		})
	}
}
