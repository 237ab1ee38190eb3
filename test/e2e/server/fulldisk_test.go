//go:build extended

package server

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/etcd"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/installation"
	"github.com/fieldplane/fieldplane/test/framework/localcluster/child"
)

// leaveFree resizes a smallDisk, so that it has a number of free bytes.
func leaveFree(disk string, bytes int64) error {
	space := etcd.MeasureSpace(disk)
	return syscall.Mount("tmpfs", disk, "tmpfs", syscall.MS_REMOUNT, fmt.Sprint("size=", space.Disk-space.Free+bytes))
}

func moveDir(t *testing.T, from, to string) {
	t.Helper()
	output, err := exec.Command("mv", from, to).CombinedOutput()
	require.NoError(t, err, "%s", output)
}

// Req
func TestFullDiskIsAnnouncedAndExplained(t *testing.T) {
	ensureRunning(t)
	namespace := env.Namespace(t)
	ensureStopped(t)
	disk := smallDisk(t)
	require.NoError(t, leaveFree(disk, 4<<30))
	dataDir := filepath.Join(disk, "store")
	moveDir(t, env.Installation.DataDir(), dataDir)
	t.Cleanup(func() {
		env.Installation.Stop(context.Background())
		moveDir(t, dataDir, env.Installation.DataDir())
	})
	start := func() error { return env.Installation.StartServer(t.Context(), "--data-dir="+dataDir) }
	require.NoError(t, start())
	traffic := startTraffic(t, namespace, env.Installation.Address())
	server := traffic.servers[0]
	alarmIsActive := func(namespace string) bool {
		alarms, err := server.Alarms(namespace).List(t.Context(), metav1.ListOptions{})
		return err == nil && slices.ContainsFunc(alarms.Items, func(alarm v1alpha1.Alarm) bool {
			return alarm.Spec.Reason == isa18.ReasonStoreDiskAlmostFull && alarm.Active()
		})
	}
	assert.False(t, alarmIsActive(namespace))

	require.NoError(t, leaveFree(disk, etcd.MinFreeBytes))
	harness.Within(time.Minute).For(t, "the alarms", func() bool {
		return alarmIsActive(namespace) && alarmIsActive(installation.Namespace)
	})
	traffic.hold(t, server)

	failsWithItsCause := func() {
		t.Helper()
		harness.Within(2*time.Minute).For(t, "the end of the server", func() bool {
			// Keep the disk full if etcd removes an old file. This fails if the server has written since the measurement.
			_ = leaveFree(disk, 0)
			select {
			case <-env.Installation.Server().Done():
				return true
			default:
				return false
			}
		})
		assert.Equal(t, 1, env.Installation.Server().ExitCode())
		assert.Contains(t, child.Tail(env.Installation.Log(), 10), "the disk of the store is full")
	}
	failsWithItsCause()
	for range 2 {
		_ = start() // It may be ready until etcd needs a new file.
		failsWithItsCause()
	}

	require.NoError(t, leaveFree(disk, 4<<30))
	require.NoError(t, start())
	traffic.flow(t)
	harness.Within(2*time.Minute).For(t, "the end of the alarm", func() bool { return !alarmIsActive(namespace) })
}
