package ioprobe

import (
	"net/http"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// progress sends a client signs of life ("102 Processing") while the probe works on its request. If the signs have a gap, the client gives
// up, and the probe must no longer execute its write. progress uses the real time, like the deadlines of the connection.
type progress struct {
	mu sync.Mutex
	// lastSign is the start of the request, or the time of the last sign. It no longer changes after a gap.
	lastSign time.Time
}

// awaited reports whether the client still waits. A client gives up after a gap, for example because the probe was paused.
func (p *progress) awaited() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.withoutGap(time.Now())
}

// withoutGap reports whether the last sign is recent enough. The client gives up after ResponseTimeout (2 s). The probe stops one
// ProgressPeriod earlier (at 1.75 s), as a margin for the time that a sign needs to reach the client.
func (p *progress) withoutGap(now time.Time) bool {
	return now.Sub(p.lastSign) < probeapi.ResponseTimeout-probeapi.ProgressPeriod
}

// record notes a sign. It ignores a sign after a gap, because the client may already have given up.
func (p *progress) record(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.withoutGap(now) {
		p.lastSign = now
	}
}

// show sends "102 Processing" regularly. The caller must not use w until it has called stop.
func (p *progress) show(w http.ResponseWriter) (stop func()) {
	done := make(chan struct{})
	var sending sync.WaitGroup
	sending.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(probeapi.ProgressPeriod):
				p.record(time.Now())
				_ = wire.LimitWrite(w)
				w.WriteHeader(http.StatusProcessing)
			}
		}
	})
	return func() {
		close(done)
		sending.Wait()
	}
}
