package console

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Req: U-03
func TestRecoveryWaitsForTheRestartSequence(t *testing.T) {
	const sequenceTime = frontend.CommandTimeout + 10*time.Second
	for _, end := range []physical.UnitState{physical.UnitRunning, physical.UnitHolding, physical.UnitRestarting} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			unit := mixer("a", plugintest.WithLogic, plugintest.HeldByFault("plc"))
			server := fake.NewSimpleClientset()
			server.PrependReactor("create", "units", func(action clienttesting.Action) (bool, runtime.Object, error) {
				unit.Status.State = physical.UnitRestarting
				response, err := plugintest.Done(unit.Status.State)(action.(clienttesting.CreateAction).GetObject().(*physical.UnitCommand))
				return true, response, err
			})
			server.PrependReactor("get", "units", func(clienttesting.Action) (bool, runtime.Object, error) {
				if time.Since(began) >= sequenceTime {
					unit.Status.State = end
				}
				return true, unit, nil
			})
			problem := problemOf(t, fmt.Sprintf(`{"recover": {"unit": "a", "hold": %q}}`, frontend.HoldVersion(unit)), server)
			assert.Equal(t, end == physical.UnitRunning, problem == "", "%s: %s", end, problem)
			assert.GreaterOrEqual(t, time.Since(began), sequenceTime)
		})
	}
}
