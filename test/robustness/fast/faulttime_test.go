package fast

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/robustness/history"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

// Twelve seeds have each protocol with its own connections and with a single one, and gateways.
//
// Req: S-22, P-16
//
//test:extended
func TestFaultTimeAppliesOnAllLines(t *testing.T) {
	for n := range testkit.Cases(*seeds/24, *seeds/6) {
		seed := *firstSeed + n
		kind := history.Unresponsive
		if seed%5 == 0 {
			kind = history.PowerOff
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := scenario.NearMisses(seed, kind)
			h, stops := run(t, s)
			failed := h.Faults[len(h.Faults)-1].From
			for _, stop := range stops {
				assert.True(t, stop.Violation.At.After(failed), "%s", stop)
			}
			for _, unit := range s.Plant.Units {
				took := firstHold(h, unit.Name).Sub(failed)
				t.Log(unit.Name, "is held after", took)
				assert.GreaterOrEqual(t, took, v1alpha1.DefaultFaultTime-100*time.Millisecond, s.Plant)
				assert.LessOrEqual(t, took, 9*time.Second, s.Plant)
			}
		})
	}
}

// Req: S-22
//
//test:extended
func TestMobileRadioStopsNothing(t *testing.T) {
	for n := range *seeds / 18 {
		runSeed(t, scenario.RadioDay(*firstSeed+n, 2), "-run MobileRadio")
	}
}

// firstHold returns when a Unit was first held, or zero.
func firstHold(h *history.History, name string) time.Time {
	for _, version := range h.Versions {
		unit, isUnit := version.Object.(*v1alpha1.Unit)
		if held := isUnit && unit.Status.Hold != nil; held && unit.Name == name {
			return version.At
		}
	}
	return time.Time{}
}
