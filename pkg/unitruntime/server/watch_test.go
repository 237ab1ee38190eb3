package server

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/internal/notify"
)

type reportingUnit struct {
	Unit
	confirmed atomic.Int32
}

func (u *reportingUnit) ReportedState() runtimeapi.ReportedState {
	return runtimeapi.ReportedState{Runtime: runtimeapi.RuntimeInfo{Time: time.Now()}, Confirmed: int(u.confirmed.Load())}
}

// documentCounter counts the documents of a stream.
type documentCounter struct {
	http.ResponseWriter
	documents atomic.Int32
}

func (c *documentCounter) Flush()                         { c.documents.Add(1) }
func (*documentCounter) SetWriteDeadline(time.Time) error { return nil }

// Req: S-09
func TestWatchSendsOnlyChangesAndHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unit := &reportingUnit{}
		s := &server{Options: Options{Unit: unit, Changes: &notify.Broadcaster{}, Clock: clock.RealClock{}}}
		stream := &documentCounter{ResponseWriter: httptest.NewRecorder()}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go s.watchUnit(stream, httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
		expect := func(after time.Duration, documents int, what string) {
			time.Sleep(after)
			synctest.Wait()
			assert.EqualValues(t, documents, stream.documents.Swap(0), what)
		}
		report := func(confirmed int32) {
			unit.confirmed.Store(confirmed)
			s.Changes.Notify()
		}
		expect(watchInterval, 1, "the first state")
		report(0)
		expect(watchInterval, 0, "no change")
		report(1)
		expect(0, 1, "a change")
		report(0)
		expect(watchInterval/2, 0, "the next change waits")
		expect(watchInterval/2, 1, "the pause has ended")
		expect(3*time.Second, 3, "heartbeats")
	})
}
