package outputs

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Req: P-16b
func TestWritePolicyInEachState(t *testing.T) {
	want := map[isa88.State]struct {
		fresh, stale, latched writePolicy
	}{
		isa88.Idle:    {writePolicy{}, writePolicy{}, writePolicy{allowHoldValues, "latch/l"}},
		isa88.Running: {writePolicy{permission: allowUserValues}, writePolicy{}, writePolicy{allowHoldValues, "latch/l"}},
		isa88.Pausing: {writePolicy{}, writePolicy{}, writePolicy{allowHoldValues, "latch/l"}},
		isa88.Paused:  {writePolicy{}, writePolicy{}, writePolicy{allowHoldValues, "latch/l"}},
		isa88.Holding: {
			writePolicy{allowHoldValues, "Held/e"}, writePolicy{allowHoldValues, "Held/e"}, writePolicy{allowHoldValues, "Held/e"},
		},
		isa88.Held: {
			writePolicy{allowHoldValues, "Held/e"}, writePolicy{allowHoldValues, "Held/e"}, writePolicy{allowHoldValues, "Held/e"},
		},
		isa88.Restarting: {writePolicy{}, writePolicy{}, writePolicy{allowHoldValues, "latch/l"}},
		isa88.Starting:   {writePolicy{}, writePolicy{}, writePolicy{allowHoldValues, "latch/l"}},
		isa88.Completing: {writePolicy{allowHoldValues, "Complete/e"}, writePolicy{allowHoldValues, "Complete/e"},
			writePolicy{allowHoldValues, "Complete/e"}},
		isa88.Complete: {writePolicy{allowHoldValues, "Complete/e"}, writePolicy{allowHoldValues, "Complete/e"},
			writePolicy{allowHoldValues, "Complete/e"}},
		isa88.Stopping: {writePolicy{allowHoldValues, "Stopped/e"}, writePolicy{allowHoldValues, "Stopped/e"},
			writePolicy{allowHoldValues, "Stopped/e"}},
		isa88.Stopped: {writePolicy{allowHoldValues, "Stopped/e"}, writePolicy{allowHoldValues, "Stopped/e"},
			writePolicy{allowHoldValues, "Stopped/e"}},
		isa88.Aborting: {writePolicy{allowHoldValues, "Aborted/e"}, writePolicy{allowHoldValues, "Aborted/e"},
			writePolicy{allowHoldValues, "Aborted/e"}},
		isa88.Aborted: {writePolicy{allowHoldValues, "Aborted/e"}, writePolicy{allowHoldValues, "Aborted/e"},
			writePolicy{allowHoldValues, "Aborted/e"}},
		isa88.Resetting: {writePolicy{}, writePolicy{}, writePolicy{allowHoldValues, "latch/l"}},
	}
	for _, state := range isa88.States() {
		w, ok := want[state]
		if !ok {
			t.Errorf("%s is not in the table", state)
			continue
		}
		order := &runtimeapi.Order{State: state, Episode: "e"}
		latch := &runtimeapi.Latch{ID: "l"}
		for name, c := range map[string]struct{ got, want writePolicy }{
			"ordered now":                {policyOf(order, nil, true, ""), w.fresh},
			"ordered before the restart": {policyOf(order, nil, false, ""), w.stale},
			"latched":                    {policyOf(order, latch, true, ""), w.latched},
			"latched before the restart": {policyOf(order, latch, false, ""), w.latched},
		} {
			assert.Equal(t, c.want, c.got, "%s, %s", state, name)
		}
	}
	assert.Zero(t, policyOf(nil, nil, false, ""), "without an order")
}
