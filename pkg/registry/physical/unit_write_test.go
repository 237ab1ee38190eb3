package physical

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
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

// hangingRuntime does not respond to writes until it is released.
type hangingRuntime struct {
	*runtimes
	release chan struct{}
}

func (r hangingRuntime) WriteTags(_ context.Context, _ *physical.Unit, writes []runtimeapi.TagWrite) []runtimeapi.WriteResult {
	<-r.release
	return acceptAll(writes)
}

// newServer returns a server process that shares the store of another one. Its Unit has the Setpoints drive/t0 to drive/t199.
func newServer(other *Tags, runtime Runtimes) *Tags {
	module := &physical.ControlModule{Spec: physical.ControlModuleSpec{UnitRef: physical.UnitReference{Name: "mixer"}}}
	for i := range 200 {
		module.Spec.Tags = append(module.Spec.Tags, physical.Tag{
			Name: fmt.Sprint("t", i), Access: physical.AccessReadWrite, DataType: physical.DataTypeUint16, Role: physical.TagRoleSetpoint,
		})
	}
	server := *other
	server.plant.ControlModules = getter{"drive": module}
	server.runtimes = runtime
	server.writing = newWriteLimiter()
	return &server
}

func writingMany(first, count int, value string) *physical.UnitTags {
	request := writing()
	for i := range count {
		request.Writes = append(request.Writes, physical.TagWrite{Tag: fmt.Sprint("drive/t", first+i), Value: value})
	}
	return request
}

// To the next server, a crash looks like a write that never ends.
//
// Req: A-06
func TestWritesWorkAfterCrashesInWrites(t *testing.T) {
	const restartTime = 2 * time.Second
	for _, crashes := range []int{1, 2, 3, 5} {
		for _, values := range []int{1, 17, maxWrites} {
			for _, sameTags := range []bool{true, false} {
				synctest.Test(t, func(t *testing.T) {
					tags, store := serve(in(physical.UnitRunning), &runtimes{})
					crashed := hangingRuntime{&runtimes{}, make(chan struct{})}
					var clients sync.WaitGroup
					defer clients.Wait()
					defer close(crashed.release)
					first := 0
					for range crashes {
						request := writingMany(first, values, "1")
						clients.Go(func() { assert.NoError(t, put(t, newServer(tags, crashed), "ada", request)) })
						time.Sleep(restartTime)
						if !sameTags {
							first += values
						}
					}

					device := &runtimes{respond: acceptAll}
					began := time.Now()
					require.NoError(t, put(t, newServer(tags, device), "bo", writingMany(first, maxWrites, "2")))
					require.Len(t, device.sent, 1)
					wait := time.Duration(0)
					if sameTags {
						wait = earlierWriteTimeout - restartTime
					}
					assert.Equal(t, wait, time.Since(began))
					store.mu.Lock()
					defer store.mu.Unlock()
					for i, write := range store.unit.Status.Writes {
						assert.Equal(t, i < maxWrites, write.Outcome == physical.WriteDone, "%+v", write)
					}
					if sameTags {
						assert.Len(t, store.unit.Status.Writes, maxWrites, "the new values replace the abandoned ones")
					}
				})
			}
		}
	}
}

// Req: A-06, I-08
func TestServerLimitsItsWritesInProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tags, _ := serve(in(physical.UnitRunning), &runtimes{})
		slow := hangingRuntime{&runtimes{}, make(chan struct{})}
		server := newServer(tags, slow)
		var clients sync.WaitGroup
		clients.Go(func() { assert.NoError(t, put(t, server, "ada", writingMany(0, maxWrites, "1"))) })
		time.Sleep(2 * earlierWriteTimeout)
		err := put(t, server, "bo", writingMany(maxWrites, 1, "1"))
		assert.True(t, apierrors.IsTooManyRequests(err), err)

		close(slow.release)
		clients.Wait()
		require.NoError(t, put(t, server, "bo", writingMany(0, maxWrites, "2"), metav1.DryRunAll))
		require.NoError(t, put(t, server, "bo", writingMany(0, maxWrites, "2")))
		assert.Empty(t, server.writing.values)
	})
}
