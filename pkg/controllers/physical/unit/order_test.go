package unit

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Req: S-09
func TestStopCommandsPrecedeFaultsAndOtherReports(t *testing.T) {
	units := informers.NewSharedInformerFactory(nil, 0).Physical().V1alpha1().Units()
	c := &Controller{Options: Options{Units: caches.Of(units)}, queue: work.NewQueue("order", time.Second, time.Second, clock.RealClock{})}
	defer c.queue.ShutDown()
	add := func(name string, state isa88.State, command v1alpha1.UnitCommandName) {
		unit := unitIn(state)
		unit.Name = name
		require.NoError(t, units.Informer().GetStore().Add(unit))
		c.contactChanged(work.Key(unit))
		if command != "" {
			unit.Status.LastCommand = &v1alpha1.UnitCommandRecord{Command: command, Outcome: v1alpha1.CommandAccepted}
			c.unitChanged(unit, unit)
		}
	}
	add("holding", isa88.Holding, "")
	add("running", isa88.Running, "")
	add("HOLD", isa88.Running, v1alpha1.CommandHold)
	add("RESTART", isa88.Held, v1alpha1.CommandRestart)
	var order []string
	for c.queue.Len() > 0 {
		key, _ := c.queue.Get()
		order = append(order, key.Name)
	}
	assert.Equal(t, []string{"HOLD", "running", "RESTART", "holding"}, order)
}
