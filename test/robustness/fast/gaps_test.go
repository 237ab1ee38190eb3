package fast

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/history"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

var update = flag.Bool("update", false, "write the table of gaps")

const (
	gapsPage   = "../../../docs/reference/gaps.md"
	gapsHeader = "| gap | protocol | holds | alarms | commands to recover |\n|---|---|---|---|---|\n"
	// With default settings, a gap below faultTime holds nothing, and a dead device holds its Unit within deadTime.
	faultTime = 5 * time.Second
	deadTime  = 9 * time.Second
	// borderlineGap ends together with safeWithin, so the order of two timers decides on NotSafe.
	borderlineGap = 15 * time.Second
)

// Req: S-22
//
//test:extended
func TestTableOfGapsIsCurrent(t *testing.T) {
	page, err := os.ReadFile(gapsPage)
	require.NoError(t, err)
	introduction, _, _ := strings.Cut(string(page), gapsHeader)
	measured := introduction + gapsHeader
	for _, seconds := range []float64{0.5, 1, 2, 3, 4, 4.5, 8, 10, 15, 30} {
		for _, protocol := range devices.Protocols() {
			measured += measureGap(t, protocol, time.Duration(seconds*float64(time.Second)))
		}
	}
	if *update {
		require.NoError(t, os.WriteFile(gapsPage, []byte(measured), 0o600))
		return
	}
	assert.Equal(t, string(page), measured, "If the change is intended: go test ./test/robustness/fast -run TableOfGaps -update")
}

// measureGap returns a row of the table.
func measureGap(t *testing.T, protocol v1alpha1.Protocol, gap time.Duration) string {
	h, stops := run(t, scenario.UnresponsiveDevice(protocol, gap))
	if gap < faultTime {
		assert.Empty(t, stops, "%s, %s", protocol, gap)
	}
	holds := recoveredHolds(t, h)
	if gap > deadTime {
		require.Len(t, holds, 1, "%s, %s", protocol, gap)
		assert.LessOrEqual(t, holds[0].Sub(h.Faults[0].From), deadTime, protocol)
	}
	alarms := sets.New[string]()
	for _, version := range h.Versions {
		if alarm, ok := version.Object.(*v1alpha1.Alarm); ok {
			alarms.Insert("`" + alarm.Spec.Reason + "`")
		}
	}
	if gap == borderlineGap {
		alarms.Delete("`NotSafe`").Insert("possibly `NotSafe`")
	}
	var commands []string
	// The first command is START.
	for _, command := range h.Commands[1:] {
		commands = append(commands, string(command.Event.Name))
	}
	return fmt.Sprintf("| %v s | %s | %d | %s | %s |\n", gap.Seconds(), protocol, len(holds), cell(sets.List(alarms)), cell(commands))
}

func cell(items []string) string { return cmp.Or(strings.Join(items, ", "), "none") }

// recoveredHolds returns the times at which the only Unit has left Running. It must be Running again at the end.
func recoveredHolds(t *testing.T, h *history.History) (holds []time.Time) {
	var state v1alpha1.UnitState
	for _, version := range h.Versions {
		unit, ok := version.Object.(*v1alpha1.Unit)
		if !ok {
			continue
		}
		if state == v1alpha1.UnitRunning && unit.Status.State != state {
			holds = append(holds, version.At)
		}
		state = unit.Status.State
	}
	assert.Equal(t, v1alpha1.UnitRunning, state, h.Timeline(h.To))
	return holds
}
