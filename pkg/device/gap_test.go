package device

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Req: P-06, P-16, S-22
func TestOnlyRequestAfterFaultTimeExceedsGap(t *testing.T) {
	random := rand.New(rand.NewPCG(34, 1))
	upTo := func(limit time.Duration) time.Duration { return 1 + time.Duration(random.Int64N(int64(limit))) }
	for range 1000 {
		tolerance := Tolerance{FaultTime: upTo(20 * time.Second), Timeout: upTo(5 * time.Second)}
		var gap Gap
		first := time.Unix(1000, 0)
		for sent := first; !gap.Exceeded; {
			timedOut := sent.Add(tolerance.Timeout)
			failures := []Failure{
				{Started: sent.Add(-upTo(3 * time.Second)), Ended: timedOut, Err: unresponsive},
			}
			refused := &driver.Error{Reason: driver.ReasonRefused}
			if !gap.timedOut {
				failures = append(failures, Failure{Started: sent, Ended: sent, Err: refused})
			} else {
				// The device still has the connection of the request that has timed out.
				failures = append(failures, Failure{Started: timedOut, Ended: timedOut, Err: refused})
				// This call joins the connection attempt of another one.
				failures = append(failures, Failure{Started: sent.Add(upTo(tolerance.Timeout)), Ended: timedOut, Err: unresponsive})
			}
			failure := failures[random.IntN(len(failures))]
			gap.Record(failure, tolerance)
			require.Equal(t, sent.Sub(first) >= tolerance.FaultTime, gap.Exceeded, "%+v, after %s", tolerance, sent.Sub(first))
			sent = failure.Ended.Add(upTo(time.Second))
		}
	}
}
