package bench

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/test/framework/localcluster/child"
)

// cpu returns the CPU time of all threads of a process, in nanoseconds. /proc/<pid>/stat counts only ticks of 10 ms.
func cpu(b *testing.B, pid int) time.Duration {
	b.Helper()
	// This is the id that clock_getcpuclockid(3) returns.
	const schedulerClock = 2
	var used unix.Timespec
	require.NoError(b, unix.ClockGettime(int32(^pid<<3|schedulerClock), &used))
	return time.Duration(used.Nano())
}

func rss(b *testing.B, pid int) float64 {
	b.Helper()
	statm, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	require.NoError(b, err)
	pages, err := strconv.ParseInt(string(bytes.Fields(statm)[1]), 10, 64)
	require.NoError(b, err)
	return float64(pages) * float64(os.Getpagesize())
}

// serverPID returns the process of fieldplane's API server.
func serverPID(b *testing.B) int {
	b.Helper()
	pids := serverPIDs(b)
	return pids[len(pids)-1]
}

// serverPIDs returns the processes that can work on a request: both API servers and the host's etcd. The storage of
// fieldplane runs in its API server.
func serverPIDs(b *testing.B) []int {
	b.Helper()
	var pids []int
	for _, file := range []string{"cluster/run/kube-apiserver.pid", "cluster/run/etcd.pid", "fieldplane-apiserver.pid"} {
		pid := child.Alive(filepath.Join(env.Dir, file))
		require.NotZero(b, pid, "%s names no process that runs", file)
		pids = append(pids, pid)
	}
	return pids
}

func cpuOf(b *testing.B, pids []int) time.Duration {
	b.Helper()
	var sum time.Duration
	for _, pid := range pids {
		sum += cpu(b, pid)
	}
	return sum
}

// countCores returns a function that returns how many cores the processes have used since the call of countCores.
func countCores(b *testing.B, pids ...int) func() float64 {
	b.Helper()
	before := cpuOf(b, pids)
	began := time.Now()
	return func() float64 { return (cpuOf(b, pids) - before).Seconds() / time.Since(began).Seconds() }
}

// peakRSS waits for a time, and returns the highest resident memory of a process in bytes.
func peakRSS(b *testing.B, pid int, duration time.Duration) (peak float64) {
	b.Helper()
	for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(min(100*time.Millisecond, time.Until(end))) {
		peak = max(peak, rss(b, pid))
	}
	return peak
}

// peakMiB returns the largest resident memory since a process started.
func peakMiB(b *testing.B, pid int) float64 { return procValue(b, pid, "status", "VmHWM") / 1024 }

// procValue returns the number in the line "name: number" of a file in /proc/<pid>.
func procValue(b *testing.B, pid int, file, name string) float64 {
	b.Helper()
	lines, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	require.NoError(b, err)
	match := regexp.MustCompile(`(?m)^` + name + `:\s*(\d+)`).FindSubmatch(lines)
	require.NotNil(b, match)
	value, err := strconv.ParseFloat(string(match[1]), 64)
	require.NoError(b, err)
	return value
}

// processOf returns the process of a pod.
func processOf(b *testing.B, pod types.UID) int {
	b.Helper()
	files, err := filepath.Glob(filepath.Join(env.Dir, "cluster/run", fmt.Sprintf("pod-%s-*.pid", pod)))
	require.NoError(b, err)
	require.Len(b, files, 1)
	return child.Alive(files[0])
}
