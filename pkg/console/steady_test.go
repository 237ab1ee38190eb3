package console

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// Req: U-04
func TestRememberedRowsEqualNewOnes(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	f := newFeed("site-a", nil, frontend.Timers{})
	for _, resource := range []string{resourceUnits, resourceModules, resourceControlModules, resourceAlarms} {
		require.NoError(t, store{f, resource}.Replace(nil, ""))
	}
	r := f.newReader(nil)
	r.permit(readingAll(nil))
	at := now
	s := &session{}
	for step := range 3000 {
		unit, module := fmt.Sprint("u", random.IntN(3)), fmt.Sprint("m", random.IntN(2))
		until := metav1.NewTime(at.Add(3 * time.Second))
		part := wire(unit, module)
		part.Generation = int64(step)
		bypassed := func(u *physical.Unit) {
			u.Spec.Interlocks = []physical.Interlock{{Name: "full"}}
			u.Status.TimedOverrides = []physical.TimedOverride{{Type: physical.OverrideBypass, Subject: "full", Until: until}}
		}
		serviced := func(m *physical.IOModule) {
			m.Status.TimedOverrides = []physical.TimedOverride{{Type: physical.OverrideOutOfService, Until: until}}
		}
		changes := []struct {
			resource string
			object   metav1.Object
		}{
			{resourceUnits, mixer(unit, plugintest.InState(physical.UnitRunning))},
			{resourceUnits, mixer(unit, heldByOperator)},
			{resourceUnits, mixer(unit, bypassed)},
			{resourceUnits, mixer(unit, plugintest.Unlocked("bob", until.Sub(now)))},
			{resourceModules, device(module, "192.0.2.1:502", physical.ModuleOnline, "")},
			{resourceModules, device(module, "192.0.2.1:502", physical.ModuleFault, "Timeout")},
			{resourceModules, device(module, "192.0.2.1:502", physical.ModuleOnline, "", serviced)},
			{resourceControlModules, part},
			{resourceAlarms, raised("a", "Unit/"+unit, physical.AlarmHigh)},
		}
		switch change, dice := changes[random.IntN(len(changes))], random.IntN(10); dice {
		case 0:
			require.NoError(t, store{f, change.resource}.Delete(change.object))
		case 1:
			r.permit(readingAll(permissions{rightCommand: {names: []string{unit}}}))
		case 2, 3, 4:
			at = at.Add(time.Second)
		default:
			require.NoError(t, store{f, change.resource}.Update(change.object))
		}
		current, _ := r.snapshot()
		a := alarmsOf(current)
		rows := s.plantRows(current, a, at)
		require.Len(t, rows, len(current.units))
		for _, shown := range rows {
			want, err := json.Marshal(rowOf(current, a, current.units[shown.key], at))
			require.NoError(t, err)
			have, err := encode(shown.value)
			require.NoError(t, err)
			require.Equal(t, string(want), string(have), "step %d", step)
		}
	}
}

// Req: U-04, U-06
func BenchmarkCostUnchangedUnit(b *testing.B) {
	const count = 1000
	var objects []metav1.Object
	for i := range count {
		objects = append(objects, mixer(fmt.Sprint("u", i)))
	}
	current := plantOf(objects...)
	s := &session{}
	allocations := testing.AllocsPerRun(3, func() {
		_, err := s.sent.changes(nil, view{rows: s.plantRows(current, alarmsOf(current), now)})
		require.NoError(b, err)
	})
	testkit.Report(b, allocations/count, 2.5, "allocs/Unit")
}
