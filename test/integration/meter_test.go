package integration

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/kubernetes"
)

// The counters of a server also have its background work: timers, the cleanup of previous tests, and the garbage collector of the host
// cluster, which reads the owners of pods until it discovers their kind. That work only adds, and does not come with every operation.
// So the tests wait until the servers are quiet, allow a fraction of a request, and repeat a measurement that exceeds a limit.

const (
	// few is the allowance for background work in each operation. One more request for each operation exceeds it.
	few = 0.5
	// allocations is the part of a cost that every meter measures. It is not exact, so only benchmarks limit it.
	allocations = "allocations"
)

// cost is work of the servers, by its name.
type cost map[string]float64

// exceeded returns the names of the parts that have a limit and are above it.
func (c cost) exceeded(limits cost) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(limits)), func(name string) bool { return c[name] <= limits[name] })
}

// requireCost measures until each part of a cost has been within its limit, and returns the least values.
func requireCost(t testing.TB, operation string, limits cost, measure func() cost) cost {
	t.Helper()
	// It gives up after both. So it outlasts background work on a fast machine, and has enough rounds on a slow one.
	const minRounds, minTime = 4, time.Minute
	began := time.Now()
	least := measure()
	for round := 1; len(least.exceeded(limits)) > 0 && (round < minRounds || time.Since(began) < minTime); round++ {
		t.Logf("%s: measuring again because of %q", operation, least.exceeded(limits))
		for name, value := range measure() {
			least[name] = min(least[name], value)
		}
	}
	t.Logf("%s costs %v", operation, least)
	require.Empty(t, least.exceeded(limits), "%s may cost %v", operation, limits)
	return least
}

// meter measures the work of fieldplane's server and of the host cluster.
type meter struct {
	t      testing.TB
	server kubernetes.Interface
	// count selects counters.
	count func(own, host counters) cost
}

func newMeter(t testing.TB, count func(own, host counters) cost) meter {
	t.Helper()
	return meter{t, kubernetes.NewForConfigOrDie(directConfig(t, env.Cluster.AdminConfig())), count}
}

// read returns the work since the servers started.
func (m meter) read() cost {
	own := readCounters(m.t, m.server)
	total := m.count(own, readCounters(m.t, env.Host()))
	total[allocations] = own.sum("go_memstats_mallocs_total")
	return total
}

// measure returns the average cost of the operations that do executes. It includes one reading, which needs about 25,000 allocations.
// An estimate of those is not subtracted: background work in the estimate would make the cost too low.
func (m meter) measure(operations float64, do func()) cost {
	before := m.awaitQuiet()
	do()
	used := m.read()
	for name := range used {
		used[name] = (used[name] - before[name]) / operations
	}
	return used
}

// awaitQuiet waits for a limited time until only the allocations grow. It returns the last reading.
func (m meter) awaitQuiet() cost {
	const (
		maxReadings = 20
		// pause is longer than the time for which controllers collect events.
		pause = 200 * time.Millisecond
	)
	last := m.read()
	for range maxReadings {
		time.Sleep(pause)
		previous := last
		last = m.read()
		previous[allocations] = last[allocations]
		if maps.Equal(previous, last) {
			break
		}
	}
	return last
}

// counters has the values of a server's metrics, by name with labels.
type counters map[string]float64

func readCounters(t testing.TB, server kubernetes.Interface) counters {
	t.Helper()
	text, err := server.CoreV1().RESTClient().Get().AbsPath("/metrics").DoRaw(t.Context())
	require.NoError(t, err)
	read := counters{}
	for line := range strings.Lines(string(text)) {
		end := strings.LastIndexByte(line, ' ')
		if value, err := strconv.ParseFloat(strings.TrimSpace(line[end+1:]), 64); err == nil && end > 0 {
			read[line[:end]] = value
		}
	}
	return read
}

// sum adds the values of a metric that have all the labels.
func (c counters) sum(name string, labels ...string) (sum float64) {
	for series, value := range c {
		metric, rest, _ := strings.Cut(strings.TrimSuffix(series, "}"), "{")
		if metric != name {
			continue
		}
		present := strings.Split(rest, ",")
		if !slices.ContainsFunc(labels, func(label string) bool { return !slices.Contains(present, label) }) {
			sum += value
		}
	}
	return sum
}
