//go:build extended

package console

import (
	"fmt"
	"testing"
	"time"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/browser"
)

// Req: U-02, U-03, U-05
func TestCauseAndNextStepComeFirst(t *testing.T) {
	s := newSite()
	// 200 Units have lost their devices. The first 100 devices are back.
	for i := 1; i <= 200; i++ {
		name := fmt.Sprint("line-", i)
		plc := device(fmt.Sprint("plc-", i), fmt.Sprint("192.0.2.", i), physical.ModuleOnline, "Connected", time.Minute)
		cause := physical.UnitHoldCause{Cause: physical.HoldCauseDevice, Object: plc.Name, Message: plc.Name + " is Fault (Timeout)"}
		held := unit(name, physical.UnitHeld, time.Minute)
		held.Status.Hold = &physical.UnitHold{PreviousState: physical.UnitRunning, Causes: []physical.UnitHoldCause{cause}}
		if i > 100 {
			plc.Status.State = physical.ModuleFault
			plc.Status.Reason = "Timeout"
			held.Status.Blockers = []physical.UnitBlocker{{Reason: physical.ReasonModuleFault, Message: cause.Message}}
		}
		if i == 99 {
			tooFull := physical.TagCondition{Tag: name + "/level", Above: new(90.0)}
			held.Spec.Interlocks = []physical.Interlock{{Name: "overfill", TagCondition: tooFull}}
			held.Status.Interlocks = []physical.TrippedInterlock{{Name: "overfill", Message: "line-99/level was 95 %, above 90"}}
			held.Status.TimedOverrides = []physical.TimedOverride{{
				Type: physical.OverrideBypass, Subject: "overfill", Actor: "ada", Reason: "new sensor", Until: *ago(-time.Hour),
			}}
		}
		s.add(t, held, plc, s.equip(name, plc.Name, declared{name: "level", value: "95", unit: "%", high: 100}))
	}
	for i := range 4 {
		s.add(t, alarm(fmt.Sprint("Unit line-1 OutsideLimits oil/t", i), physical.AlarmMedium, "Oil is above 60 °C", "Clean the cooler."))
	}
	s.add(t, alarm("Unit line-1 NotSafe", physical.AlarmHigh, "NOT SAFE: Line-1 lacks its safe values", "", func(a *physical.Alarm) {
		a.Status.State = physical.AlarmReturned
		a.Status.ReturnedAt = ago(time.Second)
	}))
	browser.Run(t, "outage.mjs", s.serve(t), nil)
}
