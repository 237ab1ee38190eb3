package fast

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

var (
	events    = flag.Int("events", 12*eventsPerDay, "the number of events of ordinary days; a quarter with -short")
	kindNames = flag.String("kinds", "", `the kinds of these events, with commas, or "all"; by default, those without a needless stop`)
)

const eventsPerDay = 20

// needlessStop is a day that breaks a rule with a number of events of one kind.
type needlessStop struct {
	rule   string
	seed   uint64
	events int
}

// needlessStops returns the kinds of event that the product does not ride through. Each entry is a bug of the product.
func needlessStops() map[scenario.EventKind]needlessStop {
	return map[scenario.EventKind]needlessStop{}
}

func TestKnownNeedlessStopsAreFound(t *testing.T) {
	for kind, stop := range needlessStops() {
		t.Run(string(kind), func(t *testing.T) {
			_, failures := run(t, scenario.Day(stop.seed, stop.events, []scenario.EventKind{kind}))
			var broken []string
			for _, failure := range failures {
				broken = append(broken, failure.Violation.Rule)
			}
			assert.Contains(t, broken, stop.rule, "If the product now rides through %s, remove it from needlessStops.", kind)
		})
	}
}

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
	switch *kindNames {
	case "all":
		return all
	case "":
		return slices.DeleteFunc(all, func(kind scenario.EventKind) bool {
			_, stops := needlessStops()[kind]
			return stops
		})
	}
	for name := range strings.SplitSeq(*kindNames, ",") {
		kinds = append(kinds, scenario.EventKind(name))
	}
	require.Subset(t, all, kinds, "-kinds")
	return kinds
}
