package fast

import (
	"flag"
	"fmt"
	"testing"

	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

var (
	batches  = flag.Uint64("batches", scenario.UpsetCount(), "the number of batches; a quarter with -short")
	variants = flag.Uint64("variants", scenario.VariantCount(), "the number of variants of batches; a third with -short")
)

// Req: E-12, E-13
//
//test:extended
func TestBatchesEndRightAndAdviceLeadsOn(t *testing.T) {
	for n := range testkit.Cases(*batches/4, *batches) {
		runBatch(t, *firstSeed+n)
	}
}

// Req: E-12, E-13
//
//test:extended
func TestVariantsEndRightAndAdviceLeadsOn(t *testing.T) {
	for n := range testkit.Cases(*variants/3, *variants) {
		runVariant(t, *firstSeed+n)
	}
}

func runBatch(t *testing.T, seed uint64) {
	runScript(t, scenario.Batch(seed), "-run Batches -batches 1")
}

func runVariant(t *testing.T, seed uint64) {
	runScript(t, scenario.Variant(seed), "-run Variants -variants 1")
}

// runScript runs a batch as a subtest. flags repeat it, together with its seed.
func runScript(t *testing.T, s scenario.Scenario, flags string) {
	t.Run(fmt.Sprint(s.Events[0], ",", s.Seed), func(t *testing.T) {
		_, failures := run(t, s)
		for _, failure := range failures {
			t.Errorf("%sRepeat it with: go test ./test/robustness/fast -seed %d %s", failure, s.Seed, flags)
		}
	})
}
