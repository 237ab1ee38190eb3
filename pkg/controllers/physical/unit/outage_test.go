package unit

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// outages has one outage for all Units, or none. The cache may not have it yet.
type outages struct {
	stored, cached atomic.Bool
	changes        work.Topic[types.NamespacedName]
}

func outageBlockers(exists bool) []v1alpha1.UnitBlocker {
	if !exists {
		return nil
	}
	return []v1alpha1.UnitBlocker{{Reason: v1alpha1.ReasonMachineOperation, Object: "node-1", Message: "node-1 is out of service"}}
}

func (o *outages) Blockers(types.NamespacedName) []v1alpha1.UnitBlocker {
	return outageBlockers(o.cached.Load())
}

func (o *outages) LiveBlockers(context.Context, types.NamespacedName) ([]v1alpha1.UnitBlocker, error) {
	return outageBlockers(o.stored.Load()), nil
}

// Req: L-11, A-12
func TestOutageRefusesStartAndRestart(t *testing.T) {
	commands := map[isa88.State]v1alpha1.UnitCommandName{isa88.Idle: v1alpha1.CommandStart, isa88.Held: v1alpha1.CommandRestart}
	for state, command := range commands {
		synctest.Test(t, func(t *testing.T) {
			p := newPlant(t)
			p.module("plc", v1alpha1.ModuleOnline)
			p.unit("mixer", state, "plc")
			p.lead()
			p.want("mixer", state)

			p.outages.stored.Store(true)
			p.send("mixer", command, true)
			assert.Equal(t, outageBlockers(true), p.want("mixer", state).Status.LastCommand.Blockers)

			p.outages.cached.Store(true)
			p.outages.changes.Publish(types.NamespacedName{})
			time.Sleep(2 * blockerPause)
			assert.Equal(t, outageBlockers(true), p.want("mixer", state).Status.Blockers)

			p.outages.stored.Store(false)
			p.send("mixer", command, false)
			p.want("mixer", isa88.Running)
		})
	}
}
