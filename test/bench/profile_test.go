package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// profilesVariable names the directory for the server's profiles. Without it, the benchmarks take none.
const profilesVariable = "FIELDPLANE_PROFILES"

// profile starts a CPU profile of the server. The returned function waits for its end, and adds a profile of the heap.
func profile(b *testing.B, name string, duration time.Duration) (finish func()) {
	b.Helper()
	dir := os.Getenv(profilesVariable)
	if dir == "" {
		return func() {}
	}
	require.NoError(b, os.MkdirAll(dir, 0o755))
	server := env.DirectClient(b)
	save := func(path, suffix string) {
		content, err := server.Get().RequestURI(path).DoRaw(b.Context())
		if assert.NoError(b, err, path) {
			assert.NoError(b, os.WriteFile(filepath.Join(dir, name+suffix), content, 0o644))
		}
	}

	done := make(chan struct{})
	go func() {
		defer close(done)
		save(fmt.Sprintf("/debug/pprof/profile?seconds=%.0f", duration.Seconds()), ".cpu")
	}()
	// The server does not report when the profile has begun.
	time.Sleep(200 * time.Millisecond)
	return func() {
		<-done
		save("/debug/pprof/heap", ".heap")
	}
}
