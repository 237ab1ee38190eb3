package alarm

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: E-12
func TestDoubtfulAmountIsAnAlarmUntilReset(t *testing.T) {
	exceeded := v1alpha1.RunCount{Tag: "a/b", Amount: 96, Exceeded: true}
	uncertain := v1alpha1.RunCount{Tag: "a/b", Amount: 96, Uncertain: true}
	for _, tc := range []struct {
		state v1alpha1.UnitState
		count v1alpha1.RunCount
		want  string
	}{
		{v1alpha1.UnitComplete, v1alpha1.RunCount{Amount: 96}, ""},
		{v1alpha1.UnitHeld, exceeded, "u.amount-exceeded Medium"},
		{v1alpha1.UnitStopped, exceeded, "u.amount-exceeded Medium"},
		{v1alpha1.UnitResetting, exceeded, ""},
		{v1alpha1.UnitComplete, uncertain, "u.amount-uncertain Medium <u.held"},
		{v1alpha1.UnitStopped, uncertain, ""},
	} {
		unit := &v1alpha1.Unit{Status: v1alpha1.UnitStatus{State: tc.state, Run: &v1alpha1.UnitRun{Count: &tc.count}}}
		s := apply((*evaluation).addAmount, unit)("u")
		assert.Equal(t, tc.want, describe(s), tc.state)
		for _, f := range s.findings {
			assert.Contains(t, f.details, "has counted 96")
		}
	}
}
