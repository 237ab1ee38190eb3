package ioprobe

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// sharing lets clients use a supervised device concurrently with its supervisor, until the supervisor ends.
type sharing struct {
	ctx    context.Context
	cancel context.CancelFunc

	mu    sync.Mutex
	ended bool
	users sync.WaitGroup
}

func newSharing() *sharing {
	s := &sharing{}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// join starts a use of the device that lasts until leave. The returned context also ends with the supervisor. ok is false if the supervisor
// has ended.
func (s *sharing) join(ctx context.Context) (joined context.Context, leave func(), ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return nil, nil, false
	}
	s.users.Add(1)
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(s.ctx, cancel)
	return ctx, func() {
		stop()
		cancel()
		s.users.Done()
	}, true
}

// end cancels all uses and waits for them.
func (s *sharing) end() {
	s.mu.Lock()
	s.ended = true
	s.mu.Unlock()
	s.cancel()
	s.users.Wait()
}

// maxWriters is how many clients of one device are remembered. A client has a new name after each restart, so the oldest are forgotten.
const maxWriters = 64

// writeOrder keeps a delayed write from undoing a later one. For example, a client gives up on write 7, "open", and sends write 8,
// "close". If 7 arrives after 8, it must not be executed. The order stays when the supervisor of the device is replaced.
type writeOrder struct {
	// lock has one element while a client writes.
	lock chan struct{}

	mu sync.Mutex
	// newest is the highest sequence number of each client. clients are sorted by their first write.
	newest  map[string]uint64
	clients []string
}

// enter registers a write, so that earlier writes of the client are no longer executed, and waits for the lock.
func (o *writeOrder) enter(ctx context.Context, client string, sequence uint64) (leave func(), err *driver.Error) {
	o.mu.Lock()
	newest, known := o.newest[client]
	if known && sequence <= newest {
		o.mu.Unlock()
		return nil, overtaken(sequence, newest)
	}
	if !known {
		if len(o.clients) == maxWriters {
			delete(o.newest, o.clients[0])
			o.clients = append(o.clients[:0], o.clients[1:]...)
		}
		o.clients = append(o.clients, client)
	}
	o.newest[client] = sequence
	o.mu.Unlock()

	select {
	case o.lock <- struct{}{}:
	case <-ctx.Done():
		return nil, &driver.Error{Reason: driver.ReasonNotMeasured, Err: errors.New("not sent: earlier writes took all the time")}
	}
	leave = func() { <-o.lock }
	// Check again, because a later write of this client may have arrived during the wait for the lock.
	o.mu.Lock()
	newest = o.newest[client]
	o.mu.Unlock()
	if newest > sequence {
		leave()
		return nil, overtaken(sequence, newest)
	}
	return leave, nil
}

func overtaken(sequence, newest uint64) *driver.Error {
	return &driver.Error{Reason: driver.ReasonNotMeasured, Err: fmt.Errorf("not sent: write %d came after write %d", sequence, newest)}
}
