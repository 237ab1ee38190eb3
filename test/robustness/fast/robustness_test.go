package fast

import (
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/robustness"
	"github.com/fieldplane/fieldplane/test/robustness/checker"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/history"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed; the variable SEED changes the default")
	seeds     = flag.Uint64("seeds", 72, "the number of seeds; a sixth with -short")
	duration  = flag.Duration("duration", 0, "run seeds for this time, instead of a number of them")
	shrink    = flag.Bool("shrink", true, "leave out the steps that the first failure does not need")
	verbose   = flag.Bool("verbose", false, "print the product's log and the timeline of each run")
)

const (
	rounds = 2
	// slack is the time for the store, the network and the config files.
	slack = time.Second
	// stuckAfter is the real time after which a run has certainly stopped.
	stuckAfter = 5 * time.Minute
)

func TestMain(m *testing.M) {
	// hack/run-tests.sh tests many packages with one command, and the others lack this flag.
	if seed := os.Getenv("SEED"); seed != "" {
		utilruntime.Must(flag.Set("seed", seed))
	}
	flag.Parse()
	if !*verbose {
		klog.SetLogger(logr.Discard())
	}
	// One default handler limits its rate, and would compare virtual time with real time.
	utilruntime.ErrorHandlers = nil
	debug.SetGCPercent(400)
	if *records != "" {
		debug.SetGCPercent(-1)
	}
	os.Exit(m.Run())
}

// Req: S-24
func TestSingleOutputKeepsThePromises(t *testing.T) {
	for name, s := range scenario.SingleOutputFaults() {
		t.Run(name, func(t *testing.T) {
			_, failures := run(t, s)
			for _, failure := range failures {
				t.Error(failure)
			}
		})
	}
}

// Req: R-07
func TestFirstCauseIsRightOrSimultaneous(t *testing.T) {
	for seed := range testkit.Cases[uint64](2, 6) {
		_, failures := run(t, scenario.Races(*firstSeed+seed))
		for _, failure := range failures {
			t.Error(failure)
		}
	}
}

// Req: A-13
//
//test:extended
func TestOverridesEndOnTime(t *testing.T) {
	for n, s := range scenario.Overrides(*firstSeed) {
		// Each way to end has six losses. So every fifth scenario still has all ways and all losses.
		if n%testkit.Cases(19, 5) != 1 && !*allLosses {
			continue
		}
		t.Run(s.Name, func(t *testing.T) {
			_, failures := run(t, s.Scenario)
			for _, failure := range failures {
				t.Error(failure)
			}
		})
	}
}

// Few plants have a serial server, so the first seeds may have none.
//
// Req: F-12, S-14
func TestPlantsWithRTUKeepThePromises(t *testing.T) {
	for seed, remaining := *firstSeed, testkit.Cases(1, 4); remaining > 0; seed++ {
		s := scenario.Generate(seed, scenario.Options{Rounds: rounds})
		if !slices.ContainsFunc(s.Plant.Devices, func(d scenario.Device) bool { return d.Quirks.RTU }) {
			continue
		}
		remaining--
		_, failures := run(t, s)
		for _, failure := range failures {
			t.Errorf("%sRepeat it with: go test ./test/robustness/fast -seed %d -seeds 1", failure, seed)
		}
	}
}

// Req: E-08, E-09, E-10, E-11, S-21, S-23, R-07
//
//test:extended
func TestAccidentsKeepThePromises(t *testing.T) {
	for name, s := range scenario.Accidents(*firstSeed) {
		t.Run(name, func(t *testing.T) {
			_, failures := run(t, s)
			for _, failure := range failures {
				t.Error(failure)
			}
		})
	}
}

// Req: S-24
//
//test:extended
func TestRefusedStopsArriveAfterwards(t *testing.T) {
	const bound = 11 * time.Second
	for n, s := range scenario.Refusals(*firstSeed) {
		// Each protocol has six scenarios. So every fifth still has all protocols and all ways to stop, with and without the server.
		if n%testkit.Cases(5, 1) != 0 {
			continue
		}
		t.Run(s.Name, func(t *testing.T) {
			h, failures := run(t, s.Scenario)
			for _, failure := range failures {
				t.Error(failure)
			}
			requireNamedRefusal(t, h)
			refusal := h.Faults[0].Span
			refused := 0
			for _, entry := range h.Devices[0].Record {
				if entry.Kind != devices.Write || entry.Point != h.Process.Design.StopPoint() || entry.At.Before(refusal.From) {
					continue
				}
				if entry.Fate == devices.TakeWrites {
					require.Greater(t, refused, 4)
					require.WithinRange(t, entry.At, refusal.To, refusal.To.Add(bound))
					return
				}
				refused++
			}
			t.Errorf("the PLC has not got its stop:\n%s", h.Timeline(h.To))
		})
	}
}

// runSeed runs a scenario as a subtest, and shrinks the first failure of the test. flags repeat it, together with its seed.
func runSeed(t *testing.T, s scenario.Scenario, flags string) {
	shrinks := *shrink && !t.Failed()
	t.Run(fmt.Sprint(s.Seed), func(t *testing.T) {
		_, failures := run(t, s)
		if shrinks && len(failures) > 0 {
			failures[0] = failures[0].Shrink(func(shorter scenario.Scenario) []robustness.Failure {
				_, again := run(t, shorter)
				return again
			})
		}
		for _, failure := range failures {
			t.Errorf("%sRepeat it with: go test ./test/robustness/fast -seed %d %s", failure, s.Seed, flags)
		}
	})
}

func run(t *testing.T, s scenario.Scenario) (h *history.History, failures []robustness.Failure) {
	watchdog := time.AfterFunc(stuckAfter, func() {
		debug.SetTraceback("all")
		panic(fmt.Sprintf("seed %d: virtual time does not pass, because a goroutine loops or waits for a mutex", s.Seed))
	})
	defer watchdog.Stop()
	synctest.Test(t, func(t *testing.T) {
		var err error
		c := Start(t)
		h, err = robustness.Run(t.Context(), c, s)
		if s.Careless && (apierrors.IsInvalid(err) || apierrors.IsForbidden(err)) {
			t.Log(err)
			return
		}
		require.NoError(t, err, s.Plant)
		saveRecord(t, h)
		if *verbose {
			t.Logf("\n%s%s", s.Plant, h.Timeline(h.To))
		}
		violations := checker.Check
		if s.Ordinary {
			violations = checker.CheckOrdinary
		}
		for _, violation := range violations(h, slack) {
			failures = append(failures, robustness.Failure{Scenario: s, History: h, Violation: violation})
		}
	})
	return h, failures
}

// An OPC UA server with one connection responds to the write of the first output without a result. The others must get their safe values.
//
// Req: S-14
func TestWriteWithoutResultSpoilsOnlyItsOutput(t *testing.T) {
	_, failures := run(t, scenario.QuirkOnSlowLine(v1alpha1.ProtocolOPCUA, history.ShortReplies, false))
	for _, failure := range failures {
		t.Error(failure)
	}
}

// Req: S-14
//
//test:extended
func TestIgnoredWriteSpoilsOnlyItsOutput(t *testing.T) {
	for _, protocol := range devices.Protocols() {
		_, failures := run(t, scenario.QuirkOnSlowLine(protocol, history.IgnoresWrites, false))
		for _, failure := range failures {
			t.Error(protocol, failure)
		}
	}
}

// Req: S-14
//
//test:extended
func TestRefusedSafeValuesHoldNoNeighbour(t *testing.T) {
	for _, protocol := range devices.Protocols() {
		_, failures := run(t, scenario.QuirkOnSlowLine(protocol, history.RefusesWrites, true))
		for _, failure := range failures {
			t.Error(failure)
		}
	}
}

// Req: S-14
//
//test:extended
func TestIgnoredOutputHoldsNoNeighbour(t *testing.T) {
	for _, protocol := range devices.Protocols() {
		_, failures := run(t, scenario.QuirkOnSlowLine(protocol, history.IgnoresReads, false))
		for _, failure := range failures {
			t.Error(protocol, failure)
		}
	}
}

// Req: F-13
func TestRefreshRevivesNoLostValue(t *testing.T) {
	_, failures := run(t, scenario.ChangedBetweenRefreshes())
	for _, failure := range failures {
		t.Error(failure)
	}
}

// This test is the last one, because the search for a mutant ends with the first failure.
//
// Req: S-13, S-14, S-15, S-16, S-17, S-18, S-19, S-20, S-21, E-01, E-02, E-03, E-05, E-06, E-08, E-09, E-10, E-11, F-13, R-03, R-07
// Req: A-13
//
//test:extended
func TestGeneratedScenariosKeepThePromises(t *testing.T) {
	began := time.Now()
	var count uint64
	for ; time.Since(began) < *duration || (*duration == 0 && count < testkit.Cases(*seeds/6, *seeds)); count++ {
		runSeed(t, scenario.Generate(*firstSeed+count, scenario.Options{Rounds: rounds}), "-seeds 1")
		if *duration > 0 {
			runBatch(t, *firstSeed+count)
			runVariant(t, *firstSeed+count)
		}
	}
	t.Logf("%d seeds from %d", count, *firstSeed)
}
