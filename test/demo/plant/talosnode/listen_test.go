package talosnode

import (
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A closed port can be opened again even while this process starts other programs.
func TestPortReopensWhileProcessesStart(t *testing.T) {
	node, err := Start(Options{Name: "busy", Address: "127.0.69.250:50000"})
	require.NoError(t, err)
	t.Cleanup(node.Close)
	var starting sync.WaitGroup
	defer starting.Wait()
	ctx := t.Context()
	stop := time.Now().Add(time.Second)
	for range 8 {
		starting.Go(func() {
			for time.Now().Before(stop) {
				_ = exec.CommandContext(ctx, "/bin/true").Run()
			}
		})
	}
	for time.Now().Before(stop) {
		for _, fault := range []Fault{FaultClosed, FaultTakeover, FaultNone} {
			require.NoError(t, node.Inject(fault))
		}
	}
}
