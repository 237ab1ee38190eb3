package checker

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/demo/plant/process"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// checkRule checks that some scripts break a rule, and that others keep it.
func checkRule(t *testing.T, rule string, breaking, keeping map[string]*script) {
	breaks := func(s *script) bool {
		return slices.ContainsFunc(newMoment(&s.History, time.Second).replay(), func(v Violation) bool { return v.Rule == rule })
	}
	for name, s := range breaking {
		assert.True(t, breaks(s), name)
	}
	for name, s := range keeping {
		assert.False(t, breaks(s), name)
	}
}

// holdsAt20 returns a machine whose Unit holds from second 20. The PLC has not got the stop yet.
func holdsAt20() *script {
	return newMachine().command(20, v1alpha1.CommandHold).state(20, v1alpha1.UnitHolding, metav1.ConditionUnknown)
}

func (s *script) latchesAt(second float64) *script {
	return s.state(second, v1alpha1.UnitHeld, no).latch()
}

func (s *script) moves(from, to float64) *script { return s.from(from, runs).from(to, rests) }

// Req: S-23
func TestRuleFindsLatchesWithoutEvidence(t *testing.T) {
	told := func() *script { return holdsAt20().tells(20, process.Hold) }
	stopped := func() *script { return holdsAt20().stops(20) }
	toldLate := func() *script { return holdsAt20().fault(15, 35, history.Unresponsive).tells(36, process.Hold) }
	// The PLC leaves service 5 s after a new stop, and is then started at its panel.
	serviced := func(safe metav1.ConditionStatus) *script {
		s := stopped().command(40, v1alpha1.CommandAbort).state(40, v1alpha1.UnitAborted, safe)
		return s.suffers(50, equipment.LocalStart).moves(50, 51).latchesAt(51).shows(v1alpha1.OverrideOutOfService, "", 45, 99, 99)
	}
	checkRule(t, "Quiet/unobserved", map[string]*script{
		"service after the stop":  serviced(yes),
		"before safeWithin":       told().latchesAt(26),
		"an undelivered stop":     holdsAt20().latchesAt(40),
		"obeys after an outage":   toldLate().from(37, rests).latchesAt(37),
		"an outage after a stop":  told().fault(22, 40, history.Unresponsive).latchesAt(41),
		"one reading of movement": stopped().moves(50, 51).latchesAt(51),
	}, map[string]*script{
		"service in the stop":    serviced(metav1.ConditionUnknown),
		"after safeWithin":       told().latchesAt(30),
		"defies after an outage": toldLate().latchesAt(46),
		"movements add up":       stopped().moves(30, 35).moves(50, 55).latchesAt(55),
		"moves after CLEAR":      stopped().command(45, v1alpha1.CommandClear).moves(50, 51).latchesAt(51),
		"read before the scan":   toldLate().from(37, rests).moves(40, 41).latchesAt(39.95),
		"moves after a pause":    toldLate().from(37, rests).moves(40, 41).latchesAt(41),
	})
}

// Req: S-23
func TestRuleFindsClearsThatProlongFailedStops(t *testing.T) {
	unobserved := func() *script { return holdsAt20().feeds(30).latchesAt(30) }
	contradicted := func() *script {
		s := holdsAt20().feeds(30)
		s.spec.SafeWhen = []v1alpha1.TagCondition{{Tag: "m/flow", Below: new(1.0)}}
		return s.latchesAt(30)
	}
	cleared := func(s *script, second float64) *script {
		return s.command(second, v1alpha1.CommandClear).state(second, v1alpha1.UnitHeld, no)
	}
	fedAgain := contradicted().command(40, v1alpha1.CommandClear).write(41, equipment.Watchdog, 1).write(42, equipment.Watchdog, 2)
	overridden := cleared(contradicted(), 40)
	overridden.Commands[len(overridden.Commands)-1].Event.Override = true
	refused := contradicted().command(40, v1alpha1.CommandClear)
	refused.Commands[len(refused.Commands)-1].Err = apierrors.NewBadRequest("refused")
	checkRule(t, "Complete/prolonged", map[string]*script{
		"the latch ends":          cleared(contradicted(), 40),
		"the watchdog runs again": fedAgain,
		"a second attempt":        cleared(cleared(unobserved(), 40).latchesAt(50), 60),
	}, map[string]*script{
		"with override":       overridden,
		"refused":             refused,
		"at rest":             cleared(contradicted().from(35, rests), 40),
		"without values":      cleared(contradicted().fault(32, 60, history.Unresponsive), 40),
		"a first attempt":     cleared(unobserved(), 40),
		"safe since the last": cleared(cleared(unobserved(), 40).from(42, rests).from(48, runs).latchesAt(50), 60),
	})
}

// Req: S-23
func TestRuleFindsAlarmsForMissingValues(t *testing.T) {
	switchedOff := func() *script {
		return holdsAt20().stops(21).fault(40, 100, history.PowerOff).state(42, v1alpha1.UnitHeld, metav1.ConditionUnknown)
	}
	notSafe := func(s *script) *script { return s.state(52, v1alpha1.UnitHeld, no) }
	otherDeviceOff := func() *script {
		s := switchedOff()
		s.Devices = append(s.Devices, history.Device{Line: 1})
		s.Faults[0].Event.Device = 1
		return s
	}
	checkRule(t, "Quiet/missing", map[string]*script{
		"not safe":               notSafe(switchedOff()),
		"an alarm":               switchedOff().alarm(),
		"another watchdog stops": otherDeviceOff().feeds(52),
	}, map[string]*script{
		"unknown":               switchedOff().feeds(40),
		"another watchdog runs": otherDeviceOff().feeds(100),
		"never confirmed":       notSafe(holdsAt20().from(21, rests).fault(21, 100, history.PowerOff)),
		"moved before":          notSafe(switchedOff().moves(38, 40)),
		"halted before":         notSafe(switchedOff().fault(38, 40, history.Stopped)),
	})
}
