//go:build extended

package etcd

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// smallDisk is a file system that a test can fill.
type smallDisk struct{ root string }

func mountSmallDisk(t *testing.T) smallDisk {
	t.Helper()
	root := t.TempDir()
	require.NoError(t, syscall.Mount("tmpfs", root, "tmpfs", 0, "size=48m"))
	t.Cleanup(func() { assert.NoError(t, syscall.Unmount(root, syscall.MNT_DETACH)) })
	return smallDisk{root}
}

func (d smallDisk) dataDir() string { return filepath.Join(d.root, "store") }

// fill takes all space except a number of bytes.
func (d smallDisk) fill(t *testing.T, free int64) {
	t.Helper()
	file, err := os.Create(filepath.Join(d.root, "filler"))
	require.NoError(t, err)
	defer file.Close()
	zeros, err := os.Open("/dev/zero")
	require.NoError(t, err)
	defer zeros.Close()
	written, err := io.Copy(file, zeros)
	require.ErrorIs(t, err, syscall.ENOSPC)
	require.NoError(t, file.Truncate(written-free))
}

func (d smallDisk) empty(t *testing.T) {
	require.NoError(t, os.Remove(filepath.Join(d.root, "filler")))
}

// startAndStop runs a server that stops as soon as it is ready. It may fail, but only with the message about the disk.
func (d smallDisk) startAndStop(t *testing.T) (failed bool) {
	t.Helper()
	cmd := exec.CommandContext(deadline(t, time.Minute), os.Args[0])
	cmd.Env = append(os.Environ(), childDataDir+"="+d.dataDir())
	output, err := cmd.CombinedOutput()
	if err != nil {
		assertDiskIsNamed(t, cmd, string(output))
	}
	return err != nil
}

func assertDiskIsNamed(t *testing.T, cmd *exec.Cmd, output string) {
	t.Helper()
	lines := strings.Split(strings.TrimSpace(output), "\n")
	assert.Contains(t, lines[len(lines)-1], "the disk of the store is full", output)
	assert.NotContains(t, output, "panic:")
	assert.Equal(t, 1, cmd.ProcessState.ExitCode(), output)
}

// Each amount of free space ends the creation at another write.
//
// Req: A-02
func TestFirstStartNamesAFullDisk(t *testing.T) {
	failures := 0
	for free := int64(0); free <= 160<<10; free += 8 << 10 {
		t.Run(fmt.Sprint(free), func(t *testing.T) {
			disk := mountSmallDisk(t)
			disk.fill(t, free)
			for range 2 {
				if disk.startAndStop(t) {
					failures++
				}
			}
			disk.empty(t)
			assert.False(t, disk.startAndStop(t), "with free space")
		})
	}
	assert.NotZero(t, failures)
}

// Req: A-02
func TestFullDiskIsNamedAndLosesNoWrite(t *testing.T) {
	for _, valueBytes := range []int{10, 3000, 100_000} {
		for _, free := range []int64{0, 20 << 10, 200 << 10} {
			t.Run(fmt.Sprintf("values of %d bytes, %d free", valueBytes, free), func(t *testing.T) {
				disk := mountSmallDisk(t)
				server := startChild(t, disk.dataDir(), nil)
				client := newClient(t, server.endpoint)
				disk.fill(t, free)
				running, exited := context.WithCancel(deadline(t, time.Minute))
				go func() {
					server.cmd.Wait()
					exited()
				}()
				var acknowledged int64
				for {
					if _, err := client.Put(running, fmt.Sprint("key", acknowledged), strings.Repeat("a", valueBytes)); err != nil {
						break
					}
					acknowledged++
				}
				<-running.Done()
				require.ErrorIs(t, running.Err(), context.Canceled, "the server still runs")
				assertDiskIsNamed(t, server.cmd, server.stderr.String())
				for range 3 {
					disk.startAndStop(t)
				}

				disk.empty(t)
				client = newClient(t, startChild(t, disk.dataDir(), nil).endpoint)
				stored, err := client.Get(deadline(t, time.Minute), "key", clientv3.WithPrefix(), clientv3.WithCountOnly())
				require.NoError(t, err)
				assert.GreaterOrEqual(t, stored.Count, acknowledged)
			})
		}
	}
}
