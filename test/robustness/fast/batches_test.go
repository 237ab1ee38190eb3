package fast

import (
	"flag"
	"fmt"
	"testing"

	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

var batches = flag.Uint64("batches", scenario.UpsetCount(), "the number of batches; a quarter with -short")

// Req: E-12, E-13
//
//test:extended
func TestBatchesEndRightAndAdviceLeadsOn(t *testing.T) {
	for n := range testkit.Cases(*batches/4, *batches) {
		runBatch(t, *firstSeed+n)
	}
}

func runBatch(t *testing.T, seed uint64) {
	s := scenario.Batch(seed)
	t.Run(fmt.Sprint(s.Events[0], ",", seed), func(t *testing.T) {
		_, failures := run(t, s)
		for _, failure := range failures {
			t.Errorf("%sRepeat it with: go test ./test/robustness/fast -run Batches -seed %d -batches 1", failure, seed)
		}
	})
}
