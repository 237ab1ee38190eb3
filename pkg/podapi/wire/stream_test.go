package wire

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"k8s.io/utils/clock"
)

// endless repeats its text without end.
type endless struct{ *strings.Reader }

func (e endless) Read(b []byte) (int, error) {
	n, err := e.Reader.Read(b)
	if errors.Is(err, io.EOF) {
		_, err = e.Seek(0, io.SeekStart)
	}
	return n, err
}

func (endless) Close() error { return nil }

// Req: P-12 (a compromised probe of one namespace does not keep the server busy)
func TestWatchLimitsRateOfDocuments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const long = time.Second
		ctx, cancel := context.WithTimeout(t.Context(), long)
		defer cancel()
		received := 0
		began := time.Now()
		err := receive(ctx, Client{Peer: "it", Clock: clock.RealClock{}},
			endless{strings.NewReader(strings.Repeat("{}\n", 100))}, 1<<10, func(struct{}) error { received++; return nil })
		assert.ErrorIs(t, err, context.DeadlineExceeded)
		assert.LessOrEqual(t, received, (maxAtOnce+int(time.Since(began).Seconds()*maxPerSecond))+10)
		assert.GreaterOrEqual(t, received, maxAtOnce/2)
	})
}
