package wire

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"k8s.io/utils/clock"
)

// Req: P-11, P-16b
func TestDelayDoublesUntilDocumentArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		documentsByStream := []int{0, 0, 0, 0, 0, 2, 0, 1}
		var delays []int64
		var firsts []bool
		failures := 0
		lastCall := time.Now()
		Follower[int]{
			Watch: func(_ context.Context, handle func(int)) error {
				for document := range documentsByStream[len(delays)] {
					handle(document)
				}
				delays = append(delays, time.Since(lastCall).Milliseconds())
				lastCall = time.Now()
				if len(delays) == len(documentsByStream) {
					cancel()
				}
				return io.EOF
			},
			Received: func(_ int, first bool) { firsts = append(firsts, first) },
			Failed:   func(error) { failures++ },
			MaxDelay: time.Second,
			Clock:    clock.RealClock{},
		}.Run(ctx)
		assert.Equal(t, []int64{0, 100, 200, 400, 800, 1000, 100, 200}, delays)
		assert.Equal(t, []bool{true, false, true}, firsts)
		assert.Equal(t, len(documentsByStream)-1, failures, "the end of the context is not a failure")
	})
}
