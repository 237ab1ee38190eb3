//go:build robustness

// Package real is the real form of the robustness test: the product's processes on a local cluster, with sockets, RBAC and the plugin.
// make test-robustness runs it.
package real

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"github.com/stretchr/testify/require"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/localcluster"
	"github.com/fieldplane/fieldplane/test/robustness"
	"github.com/fieldplane/fieldplane/test/robustness/checker"
	"github.com/fieldplane/fieldplane/test/robustness/history"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed")
	batchSize = flag.Uint64("batch", 10, "the number of seeds that run side by side")
	duration  = flag.Duration("duration", 5*time.Minute, "run seeds for this time")
	trace     = flag.Bool("trace", false, "print the timeline of each seed")
)

const (
	// slack is the time for the store, the scheduler and the start of a process.
	slack = 3 * time.Second
	// shortestBatch is the time in which most scenarios reach the end of their first hold.
	shortestBatch = time.Minute
)

// env is the cluster that all seeds share.
var env *harness.Env

func TestMain(m *testing.M) {
	// The warnings about edits and the logs of the kubelets would hide the result.
	klog.SetLogger(logr.Discard())
	options := harness.Options{Nodes: []localcluster.Node{{Name: "node-1"}, {Name: "node-2"}, {Name: "node-3"}}}
	os.Exit(harness.Run(m, options, func(started *harness.Env) { env = started }))
}

// Req: S-13, S-14, S-15, S-16, S-17, S-18, S-19, S-20, R-07, E-12, E-13
func TestRealProcessesKeepThePromises(t *testing.T) {
	end := time.Now().Add(*duration)
	var count uint64
	for count == 0 || time.Until(end) >= shortestBatch {
		first := *firstSeed + count
		t.Run(fmt.Sprint(first), func(t *testing.T) {
			runBatch(t, generateBatch(first, *batchSize, time.Until(end)))
			if t.Failed() {
				t.Logf("Repeat it with: make test-robustness SEED=%d BATCH=%d DURATION=6m", first, *batchSize)
			}
		})
		t.Run(fmt.Sprint("upsets,", first), func(t *testing.T) { runBatch(t, generateUpsets(first, *batchSize)) })
		count += *batchSize
	}
	t.Logf("%d seeds from %d", count, *firstSeed)
}

func runBatch(t *testing.T, batch []scenario.Scenario) {
	var forms []*form
	for _, s := range batch {
		forms = append(forms, newForm(t, s.Plant))
	}
	histories := make([]*history.History, len(batch))
	errs := make([]error, len(batch))
	var running sync.WaitGroup
	for i, s := range batch {
		running.Go(func() {
			h, err := robustness.Run(t.Context(), forms[i], s)
			if err != nil {
				errs[i] = fmt.Errorf("seed %d: %w", s.Seed, err)
			}
			histories[i] = h
		})
	}
	running.Wait()
	require.NoError(t, errors.Join(errs...))

	shareDisturbances(histories)
	for i, h := range histories {
		if *trace {
			t.Logf("seed %d\n%s%s", batch[i].Seed, batch[i].Plant, h.Timeline(h.To))
		}
		for _, violation := range checker.Check(h, slack) {
			failure := robustness.Failure{Scenario: batch[i], History: h, Violation: violation}
			t.Errorf("%sIn the logs, it begins at %s in the namespaces %v.", failure, h.From.Format(time.StampMilli), forms[i].namespaces)
		}
	}
}
