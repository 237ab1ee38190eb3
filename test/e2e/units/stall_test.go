//go:build extended

package units

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/browser"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: U-03, U-04
func TestStalledConsoleKeepsOrderAndExpiresStarts(t *testing.T) {
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "plc", d, 1)
	heater := outputTag("heater", "plc", speed+".0", "false")
	heater.DataType = v1alpha1.DataTypeBool
	drain := outputTag("drain", "plc", valve+".0", "false")
	drain.DataType = v1alpha1.DataTypeBool
	s.addUnit(t, "oven", v1alpha1.UnitSpec{}, drain, heater)
	s.ready(t, "oven")
	harness.Within(settleLimit).Until(t, func() string {
		_, err := harness.Command(t.Context(), s.units(), "oven", v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandStart, Manual: true})
		return testkit.Unless(err == nil, "%v", err)
	})
	s.waitForState(t, settleLimit, "oven", v1alpha1.UnitRunning)
	s.set(t, "oven", "drain", "false")

	journal := s.client.PhysicalV1alpha1().JournalRecords(s.name)
	want := "drain=false"
	// written returns a step that expects new writes in the journal, and the values that the device then has.
	written := func(writes string, heater, drain uint16) func() error {
		return func() error {
			want += " " + writes
			var have []string
			harness.Within(settleLimit).For(t, "the records "+want, func() bool {
				list, err := journal.List(t.Context(), metav1.ListOptions{FieldSelector: "type=Write"})
				require.NoError(t, err)
				have = nil
				for _, record := range list.Items {
					if record.Outcome == string(v1alpha1.WriteDone) {
						have = append(have, strings.TrimPrefix(record.Subject, "oven/")+"="+record.Changes[0].To)
					}
				}
				return len(have) >= len(strings.Fields(want))
			})
			device := [2]uint16{d.Unit(1).Holding(speedRegister), d.Unit(1).Holding(valveRegister)}
			if strings.Join(have, " ") != want || device != [2]uint16{heater, drain} {
				return fmt.Errorf("the journal has %q, and heater and drain are %v", have, device)
			}
			return nil
		}
	}
	browser.Run(t, "stall.mjs", s.consoleOfOperator(t, "operator"), map[string]func() error{
		"all-in-order": written("heater=false heater=true heater=false", 0, 0),
		"only-off":     written("heater=false", 0, 0),
		"drain-opens":  written("drain=true", 0, 1),
		"held": func() error {
			s.waitForState(t, settleLimit, "oven", v1alpha1.UnitHeld)
			s.waitForConditions(t, settleLimit, "oven", atSafeValues)
			return nil
		},
	})
}
