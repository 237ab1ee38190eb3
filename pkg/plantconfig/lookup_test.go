package plantconfig

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

func TestHoldPlanIsWholeWhileItsModuleIsDeleted(t *testing.T) {
	config := Config{Tags: []Tag{{
		IOModule: "plc", Address: "pump", DataType: v1alpha1.DataTypeBool, Access: v1alpha1.AccessReadWrite, SafeValue: new("false"),
	}}}
	planWithDeletionAfter := func(reads int) HoldPlan {
		moduleOf := func(string) *v1alpha1.IOModule {
			if reads == 0 {
				return nil
			}
			reads--
			return &v1alpha1.IOModule{Spec: v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolSimulation}}
		}
		return config.HoldPlan(NewSpecLookup(moduleOf, func(string, string) *v1alpha1.DeviceProfile { return nil }))
	}
	for reads := 1; reads < 5; reads++ {
		assert.Equal(t, planWithDeletionAfter(100), planWithDeletionAfter(reads), "deleted after %d reads", reads)
	}
}
