package checker

import (
	"testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// Req: S-22
func TestRuleFindsHoldsForToleratedEvents(t *testing.T) {
	heldBy := func(cause v1alpha1.HoldCause) *script {
		s := newScript().state(50, v1alpha1.UnitHolding, no)
		hold := &v1alpha1.UnitHold{Causes: []v1alpha1.UnitHoldCause{{Cause: cause}}}
		s.Versions[len(s.Versions)-1].Object.(*v1alpha1.Unit).Status.Hold = hold
		return s
	}
	held := func() *script { return heldBy(v1alpha1.HoldCauseDevice) }
	lostProbe := func(oneConnection bool) *script {
		s := held()
		s.Devices[0].OneConnection = oneConnection
		hangs := history.Disturbance{Kind: history.Hangs, Program: history.Probe}
		s.Disturbances = []history.During[history.Disturbance]{{Span: span(10, 90), Event: hangs}}
		return s
	}
	checkRule(t, "Quiet/tolerated", map[string]*script{
		"a short gap":  held().fault(45, 49.9, history.Unresponsive),
		"a lost probe": lostProbe(false),
	}, map[string]*script{
		"a long gap":          held().fault(44, 49, history.Unresponsive),
		"two gaps":            held().fault(42, 46, history.Unresponsive).fault(46.1, 50, history.Unresponsive),
		"a stopped program":   held().fault(49, 50, history.Stopped),
		"another cause":       heldBy(v1alpha1.HoldCauseOutput).fault(47, 49, history.PowerOff),
		"the only connection": lostProbe(true),
	})
}
