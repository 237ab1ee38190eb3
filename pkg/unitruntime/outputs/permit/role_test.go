package permit

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

var (
	testTime        = time.Unix(1e9, 0)
	localHold       = &runtimeapi.LocalDecision{ID: "hold", Causes: []runtimeapi.HoldCause{{Object: "door"}}}
	localCompletion = &runtimeapi.LocalDecision{ID: "completion", Completion: "full"}
)

// activeRole returns the role of a runtime with a lease and a Running Unit.
func activeRole() Role {
	return Role{
		Pod: "pod", FromServer: true, LastContact: testTime, LeaseEnd: testTime.Add(time.Second),
		Desired: &runtimeapi.DesiredState{Revision: 2, State: isa88.Running, ActiveRuntime: "pod", Phase: runtimeapi.PhaseSteady},
	}
}

func TestOnlyConfirmedActiveRuntimeHasLease(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*Role)
		want   Authority
	}{
		"active":           {func(*Role) {}, Leased},
		"expired lease":    {func(r *Role) { r.LeaseEnd = testTime }, Fenced},
		"fencing":          {func(r *Role) { r.Desired.Phase = runtimeapi.PhaseFencing }, Fenced},
		"restarted":        {func(r *Role) { r.FromServer = false }, Restored},
		"stepped down":     {func(r *Role) { r.SteppedDown = true }, Standby},
		"another pod":      {func(r *Role) { r.Pod = "other" }, Standby},
		"no desired state": {func(r *Role) { r.Desired = nil }, Standby},
	} {
		r := activeRole()
		tc.change(&r)
		assert.Equal(t, tc.want, r.Authority(testTime), name)
		assert.Equal(t, tc.want == Leased, r.LeaseLeft(testTime) > 0, name)
	}
}
