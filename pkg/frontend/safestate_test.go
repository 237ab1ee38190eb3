package frontend

import (
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// A Unit without a watchdog can fail to stop too. Without a latch, only a paused watchdog allows CLEAR.
//
// Req: P-16b
func TestOnlyAPauseNamesWatchdogs(t *testing.T) {
	unit := &physical.Unit{Status: physical.UnitStatus{Stop: &physical.UnitStop{Clear: physical.ClearAllowed}}}
	assert.Contains(t, DescribeFailedStop(unit), "Watchdogs")
	unit.Status.FailedStop = &physical.FailedStop{Message: "hp/compressor was true"}
	assert.NotRegexp(t, "(?i)watchdog", DescribeFailedStop(unit)+ClearWarning)
	unit.Status.Conditions = []metav1.Condition{
		{Type: physical.ConditionSafeState, Reason: physical.ReasonStopFailed, Message: "the watchdogs stay stopped"},
	}
	assert.Equal(t, "The watchdogs stay stopped.", DescribeFailedStop(unit))
}
