package fast

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

var (
	events    = flag.Int("events", 12*eventsPerDay, "the number of events of ordinary days; a quarter with -short")
	kindNames = flag.String("kinds", "", "the kinds of these events, with commas; all by default")
)

const eventsPerDay = 20

// Req: S-22
//
//test:extended
func TestOrdinaryDaysStopNothing(t *testing.T) {
	kinds := chosenKinds(t)
	counts := map[scenario.EventKind]int{}
	wanted := testkit.Cases(*events/4, *events)
	var total int
	for seed := *firstSeed; total < wanted; seed++ {
		day := scenario.Day(seed, min(eventsPerDay, wanted-total), kinds)
		if len(day.Events) == 0 {
			continue
		}
		total += len(day.Events)
		for _, kind := range day.Events {
			counts[kind]++
		}
		runSeed(t, day, fmt.Sprintf("-run OrdinaryDays -events %d -kinds=%s", eventsPerDay, *kindNames))
	}
	t.Logf("%d events from seed %d: %v", total, *firstSeed, counts)
}

func chosenKinds(t *testing.T) (kinds []scenario.EventKind) {
	all := scenario.EventKinds()
	if *kindNames == "" {
		return all
	}
	for name := range strings.SplitSeq(*kindNames, ",") {
		kinds = append(kinds, scenario.EventKind(name))
	}
	require.Subset(t, all, kinds, "-kinds")
	return kinds
}
