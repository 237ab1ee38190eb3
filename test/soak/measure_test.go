//go:build robustness

package soak

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/etcd"
)

const (
	mebibyte = 1 << 20
	// seriesCount is the key under which parseMetrics counts the series. The buckets of a histogram do not count.
	seriesCount = "metric series"
)

// series has one sample for each round.
type series struct {
	samples []float64
	noise   tolerance
}

// measurements has each series by its name.
type measurements map[string]series

func (m measurements) add(name string, value float64, noise tolerance) {
	m[name] = series{samples: append(m[name].samples, value), noise: noise}
}

// sample measures the server, its stores, the objects in the host cluster, and the pods of a namespace.
func (m measurements) sample(t *testing.T, namespace string) {
	server := scrapeServer(t)
	m.addProgram("server", server)
	// The allocated bytes would include the garbage of the profile, which grows with each new call stack.
	m.add("server: live heap, MiB", server["go_gc_heap_live_bytes"]/mebibyte, tolerance{share: 0.03})
	m.add("store: size, MiB", server["apiserver_storage_size_bytes"]/mebibyte, tolerance{share: 0.1})
	const stored = "alarms,controllers,controlmodules,deviceprofiles,devicescans,iomodules,units,talosclusters,talosmachines"
	m.add("store: objects", countObjects(t, stored), tolerance{amount: 5})
	journal, err := os.Stat(filepath.Join(env.Installation.DataDir(), etcd.JournalDir, "journal.db"))
	require.NoError(t, err)
	m.add("journal: file, MiB", float64(journal.Size())/mebibyte, tolerance{share: 0.05})
	m.add("host: objects", countObjects(t, "pods,configmaps,secrets,leases,poddisruptionbudgets"), tolerance{amount: 5})

	pods, err := env.Host().CoreV1().Pods(namespace).List(t.Context(), metav1.ListOptions{FieldSelector: "status.phase=Running"})
	require.NoError(t, err)
	for _, pod := range pods.Items {
		if pod.DeletionTimestamp != nil || strings.Contains(pod.Name, "temporary") {
			continue
		}
		// A new process begins new series, so that a restart cannot hide a leak.
		name := fmt.Sprintf("%s (%s)", pod.Name, pod.Status.ContainerStatuses[0].ContainerID)
		metrics := scrapePod(t, pod)
		m.addProgram(name, metrics)
		m.add(name+": heap goal, MiB", metrics["go_memstats_next_gc_bytes"]/mebibyte, tolerance{share: 0.1})
	}
}

func countObjects(t *testing.T, resources string) float64 {
	names := env.MustKubectl(t, "", "get", resources, "-A", "-o", "name")
	return float64(strings.Count(names, "\n"))
}

func (m measurements) addProgram(name string, metrics map[string]float64) {
	m.add(name+": resident memory, MiB", metrics["process_resident_memory_bytes"]/mebibyte, tolerance{share: 0.1})
	m.add(name+": goroutines", metrics["go_goroutines"], tolerance{amount: 3, share: 0.01})
	m.add(name+": open files", metrics["process_open_fds"], tolerance{amount: 3})
	m.add(name+": metric series", metrics[seriesCount], tolerance{amount: 3, share: 0.01})
}

// judge prints the levels of each series, and fails the test if one still grows.
func (m measurements) judge(t *testing.T, rounds int) {
	require.GreaterOrEqual(t, rounds, minSamples, "too few rounds")
	t.Logf("medians of the first, middle and last third of %d rounds", rounds)
	for _, name := range slices.Sorted(maps.Keys(m)) {
		s := m[name]
		if len(s.samples) != rounds {
			t.Errorf("%s: the process ran in only %d rounds", name, len(s.samples))
			continue
		}
		l := levelsOf(s.samples)
		t.Logf("%9.1f %9.1f %9.1f  %s", l.first.median, l.middle.median, l.last.median, name)
		assert.Positive(t, l.last.median, "%s is not measured", name)
		assert.False(t, l.grows(s.noise), "%s grows: %.1f", name, s.samples)
	}
}

// scrapeServer collects the server's garbage and returns its metrics. It keeps them and a profile of the heap beside the logs.
func scrapeServer(t *testing.T) map[string]float64 {
	server := env.DirectClient(t)
	heap, err := server.Get().RequestURI("/debug/pprof/heap?gc=1").DoRaw(t.Context())
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(env.Cluster.LogDir(), "server.heap"), heap, 0o600))
	text, err := server.Get().RequestURI("/metrics").DoRaw(t.Context())
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(env.Cluster.LogDir(), "server.metrics"), text, 0o600))
	return parseMetrics(t, text)
}

func scrapePod(t *testing.T, pod corev1.Pod) map[string]float64 {
	response, err := (&http.Client{Timeout: stepLimit}).Get("http://" + pod.Status.PodIP + ":9080/metrics")
	require.NoError(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return parseMetrics(t, text)
}

// parseMetrics returns the sum of each metric over its labels.
func parseMetrics(t *testing.T, text []byte) map[string]float64 {
	sums := map[string]float64{}
	for line := range strings.Lines(string(text)) {
		words := strings.Fields(line)
		name, _, _ := strings.Cut(words[0], "{")
		if name == "#" || strings.HasSuffix(name, "_bucket") {
			continue
		}
		value, err := strconv.ParseFloat(words[len(words)-1], 64)
		require.NoError(t, err, line)
		sums[name] += value
		sums[seriesCount]++
	}
	return sums
}
