package peer

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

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
func TestFollowLimitsRateOfDocuments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const long = time.Second
		ctx, cancel := context.WithTimeout(t.Context(), long)
		defer cancel()
		received := 0
		began := time.Now()
		err := Follow(ctx, Stream{Peer: "it", Clock: clock.RealClock{}, Silence: time.Minute, MaxMessage: 1 << 10},
			endless{strings.NewReader(strings.Repeat("{}\n", 100))}, func(struct{}) error { received++; return nil })
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("have %v, want DeadlineExceeded", err)
		}
		if most := mostAtOnce + int(time.Since(began).Seconds()*mostPerSecond); received > most+10 || received < mostAtOnce/2 {
			t.Errorf("have %d documents, want at most %d", received, most)
		}
	})
}
