package modbus_test

import (
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
)

func TestRestartAtSamePort(t *testing.T) {
	device := modbustest.New("127.0.0.1:0")
	require.NoError(t, device.Start())
	t.Cleanup(device.Stop)
	var starting sync.WaitGroup
	defer starting.Wait()
	stop := time.Now().Add(time.Second)
	for range 8 {
		starting.Go(func() {
			for time.Now().Before(stop) {
				_ = exec.CommandContext(t.Context(), "/bin/true").Run()
			}
		})
	}
	for time.Now().Before(stop) {
		device.Stop()
		require.NoError(t, device.Start())
	}
}
