//go:build extended

package console

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/test/framework/browser"
)

// longestName has the most characters that the name of a Unit may have.
const longestName = "clean-in-place-of-the-second-filling-line-for-the-small-bottles"

// dairy is a plant at rest with the first of 50 Units, in areas of unequal size. fault gives five of them a problem each.
func dairy(t testing.TB, count int) (s *site, fault func() error) {
	type placed struct{ area, name string }
	all := []placed{
		{"Process", "homogenizer"}, {"Process", "pasteurizer"}, {"Process", "separator"}, {"Utilities", "boiler"},
		{"Utilities", longestName},
	}
	for _, series := range []struct {
		placed
		count int
	}{
		{placed{"Filling hall", "filler"}, 11}, {placed{"Packing, palletizing and dispatch of the finished products", "case-packer"}, 2},
		{placed{"Process", "fermentation-tank"}, 14}, {placed{"Reception", "silo"}, 10}, {placed{"Utilities", "compressor"}, 7},
		{placed{"Waste water", "neutralization"}, 1},
	} {
		for i := range series.count {
			all = append(all, placed{series.area, fmt.Sprintf("%s-%d", series.name, i+1)})
		}
	}
	s = newSite()
	units := map[string]*physical.Unit{}
	for i, one := range all[:count] {
		added := unit(one.name, physical.UnitRunning, time.Hour)
		if i%6 == 2 {
			added.Status.State = physical.UnitIdle
			plugintest.Unblocked(added)
		}
		added.Spec.Area = one.area
		added.Spec.Description = fmt.Sprintf("Line %d", i%4+1)
		units[one.name] = added
		s.add(t, added, device(one.name, fmt.Sprint("192.0.2.", i+1), physical.ModuleOnline, "Connected", time.Hour),
			s.equip(one.name, one.name,
				declared{name: "flow", description: "Flow", value: "12.0", unit: "m³/h", high: 20},
				declared{name: "level", description: "Level", value: "62.0", unit: "%", high: 100},
				declared{name: "temperature", description: "Temperature", value: "74.0", unit: "°C", high: 120}))
	}
	return s, func() error {
		units["homogenizer"].Status.State = physical.UnitHeld
		units["homogenizer"].Status.Stop = &physical.UnitStop{Clear: physical.ClearAllowed}
		units["homogenizer"].Status.Advice = plugintest.AdviceTo(physical.CommandClear)
		units["homogenizer"].Status.FailedStop = &physical.FailedStop{Message: "homogenizer/flow is not below 1"}
		units["homogenizer"].Status.Conditions = append(units["homogenizer"].Status.Conditions, metav1.Condition{
			Type: physical.ConditionSafeState, Status: metav1.ConditionFalse, Reason: physical.ReasonStopFailed,
			Message: "homogenizer/flow is not below 1",
		})
		units["pasteurizer"].Status.State = physical.UnitHeld
		units["pasteurizer"].Status.Advice = plugintest.AdviceTo(physical.CommandRestart)
		units["separator"].Status.State = physical.UnitRunning
		units["separator"].Status.Run = &physical.UnitRun{Manual: &physical.ManualRun{Until: *ago(-time.Hour)}}
		unresponsive := device("boiler", "192.0.2.4", physical.ModuleUnknown, "ProbePending", 0)
		err := s.client.Tracker().Update(physical.SchemeGroupVersion.WithResource("iomodules"), unresponsive, namespace)
		for _, name := range []string{"homogenizer", "pasteurizer", "separator"} {
			err = errors.Join(err, s.client.Tracker().Update(physical.SchemeGroupVersion.WithResource("units"), units[name], namespace))
		}
		s.add(t,
			alarm("Unit homogenizer NotSafe", physical.AlarmHigh, "NOT SAFE: Homogenizer has not stopped",
				"Make the equipment safe locally. Find out why it did not stop, then send CLEAR."),
			alarm("Unit pasteurizer Held", physical.AlarmHigh, "Pasteurizer is held: too-cold",
				"Remove the cause and check the equipment, then send RESTART."),
			alarm("Unit "+longestName+" OutsideLimits "+longestName+"/temperature", physical.AlarmMedium,
				"Temperature of the caustic in the return line is above 70 °C",
				strings.Repeat("Close the steam valve, and call the shift leader. ", 5)+"Hurry."))
		return err
	}
}

// Req: U-07
func TestLaptopShowsTwelveUnitsWithValues(t *testing.T) {
	s, fault := dairy(t, 12)
	browser.Run(t, "laptop.mjs", s.serve(t), map[string]func() error{"fault": fault})
}

// Req: U-07
func TestOneScreenShowsFiftyUnits(t *testing.T) {
	s, fault := dairy(t, 50)
	browser.Run(t, "overview.mjs", s.serve(t), map[string]func() error{"fault": fault, "acknowledge": func() error {
		seen := func(a *physical.Alarm) { a.Status.State = physical.AlarmAcknowledged }
		alarms := physical.SchemeGroupVersion.WithResource("alarms")
		return errors.Join(
			s.client.Tracker().Update(alarms, alarm("Unit homogenizer NotSafe", physical.AlarmHigh, "NOT SAFE", "", seen), namespace),
			s.client.Tracker().Update(alarms, alarm("Unit pasteurizer Held", physical.AlarmHigh, "Held", "", seen), namespace))
	}})
}
