package frontend

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// lateAfter is how much longer than a ping a request may take before it is late. The server responds to a command within about 3 seconds.
const lateAfter = 5 * time.Second

// Hedge calls send, and returns the first result. Whenever that is late, it calls warn and then again, because a request may be stuck in
// one replica of the server. The earlier calls continue, because the cluster may only be slow.
func Hedge[T any](ctx context.Context, link *Link, send, again func(context.Context) (T, error), warn func(error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	var attempts sync.WaitGroup
	defer attempts.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	first := make(chan result, 1)
	for call := send; ; call = again {
		attempts.Go(func() {
			value, err := call(ctx)
			select {
			case first <- result{value, err}:
			default:
			}
		})
		select {
		case r := <-first:
			return r.value, r.err
		case <-time.After(lateAfter + link.Delay()):
			warn(fmt.Errorf("it takes over %s", lateAfter))
		}
	}
}
