package runtimelink

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/ioprobe/probetest"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeclient"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// BenchmarkAThousandRuntimes sends a desired state to each of a thousand runtimes over existing connections with mutual TLS. It also
// reports the cost of idle sessions. Both ends run in this process, so the server causes about half of the cost.
func BenchmarkAThousandRuntimes(b *testing.B) {
	const units = 1000
	ca := probetest.NewAuthority(b)
	var taken atomic.Int64
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		reported := runtimeapi.ReportedState{Runtime: runtimeapi.RuntimeInfo{BootID: "b", UID: "u"}}
		if r.Method == http.MethodPut {
			taken.Add(1)
			_ = json.NewEncoder(w).Encode(reported)
			return
		}
		ticker := time.NewTicker(wire.Heartbeat)
		defer ticker.Stop()
		for {
			reported.Runtime.Time = time.Now()
			if json.NewEncoder(w).Encode(reported) != nil || http.NewResponseController(w).Flush() != nil {
				return
			}
			select {
			case <-r.Context().Done():
				return
			case <-ticker.C:
			}
		}
	}))
	server.Listener = tls.NewListener(server.Listener, wire.ServerConfig("site-a", ca.Credentials(b, ca.Namespace(b, "site-a"))))
	server.Start()
	defer server.CloseClientConnections()
	credentials := ca.Controllers(b)
	ctx, cancel := context.WithCancel(context.Background())
	sessions := make([]*session, units)
	for i := range sessions {
		sessions[i] = newSession(clock.RealClock{})
		sessions[i].pod.unitUID = "u"
		sessions[i].runtime = runtimeclient.New(server.Listener.Addr().String(), "site-a", credentials, (&net.Dialer{}).DialContext,
			clock.RealClock{})
		sessions[i].untrusted = func(string) {}
		sessions[i].start(ctx, &runtimeapi.DesiredState{UID: "u", Revision: 1, State: isa88.Idle})
	}
	defer func() {
		cancel()
		for _, l := range sessions {
			l.stop()
		}
	}()
	await := func(is func(l *session) bool) {
		for _, l := range sessions {
			for !is(l) {
				time.Sleep(time.Millisecond)
			}
		}
	}
	await(func(l *session) bool { return l.state().InContact })

	// This part measures the cost of idle sessions.
	const watched = 6 * time.Second
	before := processorTime(b)
	time.Sleep(watched)
	idle := processorTime(b) - before
	var memory runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&memory)

	revision := int64(1)
	b.ResetTimer()
	for b.Loop() {
		revision++
		from := taken.Load()
		for _, l := range sessions {
			l.setDesired(runtimeapi.DesiredState{UID: "u", Revision: revision, State: isa88.Holding})
		}
		for taken.Load() < from+units {
			time.Sleep(100 * time.Microsecond)
		}
	}
	b.StopTimer()
	b.ReportMetric(float64(b.Elapsed())/float64(b.N)/units, "ns/request")
	b.ReportMetric(100*float64(idle)/float64(watched), "%cpu-idle")
	b.ReportMetric(float64(memory.HeapInuse+memory.StackInuse)/units/1024, "KiB/unit")
	b.ReportMetric(float64(runtime.NumGoroutine())/units, "goroutines/unit")
}

func processorTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
