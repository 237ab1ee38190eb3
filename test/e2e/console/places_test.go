//go:build extended

package console

import (
	"errors"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/browser"
)

// calmLine is a plant without alarms. Its Unit mixing has two ControlModules, whose tags have the names of a PLC program.
func calmLine(t *testing.T) (*site, *physical.Unit) {
	s := newSite()
	mixing := unit("mixing", physical.UnitRunning, time.Hour)
	stopped := physical.TagCondition{Tag: "feed/FT101_PV", Below: new(1.0)}
	tooHigh := physical.TagCondition{Tag: "tank/PT101_PV", Above: new(4.0)}
	mixing.Spec = physical.UnitSpec{
		Description: "Mixer of line 1",
		KeyValues:   []string{"tank/PT101_PV", "feed/XV101_POS", "feed/P101_RUN", "tank/LT101_PV"},
		Interlocks:  []physical.Interlock{{Name: "overpressure", TagCondition: tooHigh}},
		SafeWhen:    []physical.TagCondition{stopped},
		Sequences: &physical.Sequences{Hold: []physical.Step{
			{Write: &physical.WriteStep{Tag: "feed/P101_RUN", Value: "false"}},
			{Until: &physical.UntilStep{TagCondition: stopped, Timeout: &scalar.Duration{Duration: time.Minute}}},
		}},
	}
	feed := s.equipPart("mixing", "feed", "pump",
		declared{name: "FT101_PV", description: "Flow of the feed", value: "120.0", unit: "l/min", high: 400},
		declared{name: "P101_RUN", description: "Feed pump", value: "true", writable: true},
		declared{name: "XV101_POS", description: "Inlet valve", value: "100", unit: "%", high: 100, past: []physical.TagInterval{
			{}, {}, {Max: 100}, {}, {}, {Max: 100, Last: 100}, {Min: 100, Max: 100, Last: 100},
		}})
	feed.Spec.Description = "Feed pump and inlet valve"
	tank := s.equipPart("mixing", "tank", "plc",
		declared{name: "LT101_PV", description: "Level", value: "62.0", unit: "%", high: 100},
		declared{name: "PT101_PV", description: "Pressure in the tank", value: "2", unit: "bar", alarm: &physical.TagAlarm{High: new(3.0)}},
		declared{name: "SC101_SP", description: "Speed of the mixer", value: "1200", unit: "rpm", high: 1500, writable: true})
	tank.Spec.Description = "Mixing tank"
	machine := &talos.TalosMachine{
		ObjectMeta: named("edge-1"),
		Spec:       talos.TalosMachineSpec{Role: talos.RoleControlPlane, Endpoint: "192.0.2.11"},
		Status:     talos.TalosMachineStatus{Phase: talos.MachineRunning, TalosVersion: "v1.13.9", KubernetesVersion: "v1.35.2"},
	}
	s.add(t, mixing, feed, tank, machine,
		unit("drying", physical.UnitRunning, time.Hour), s.equip("drying", "plc", declared{name: "outlet", value: "80.0", unit: "°C"}),
		unit("packing", physical.UnitRunning, time.Hour),
		s.equip("packing", "plc", declared{name: "cartons", value: "32", past: []physical.TagInterval{}}),
		device("plc", "192.0.2.51", physical.ModuleOnline, "Connected", time.Hour),
		device("pump", "192.0.2.53", physical.ModuleOnline, "Connected", time.Hour))
	return s, mixing
}

// Req: U-02, U-05
func TestAlarmsMoveNothing(t *testing.T) {
	s, mixing := calmLine(t)
	browser.Run(t, "places.mjs", s.serve(t), map[string]func() error{"fault": func() error {
		s.change.Store(new(func(tag *physical.TagValue) {
			switch tag.Tag {
			case "tank/PT101_PV":
				tag.Value = new("5")
			case "tank/LT101_PV":
				tag.Quality = physical.QualityBad
				tag.Status = "Bad_SensorFailure"
			case "tank/SC101_SP":
				tag.Value = new("0")
			case "feed/FT101_PV", "feed/P101_RUN":
				tag.Quality = physical.QualityBad
				tag.Reason = "Timeout"
				tag.Status = "Bad_NoCommunication"
			}
		}))
		s.add(t, unresponsivePump(),
			alarm("Unit mixing NotSafe", physical.AlarmHigh, "NOT SAFE: feed/FT101_PV is not below 1", "Make the equipment safe locally."),
			alarm("Unit mixing OutsideLimits tank/PT101_PV", physical.AlarmMedium, "Pressure in the tank is above 3 bar", "Open the vent."),
			alarm("Unit drying OutsideLimits drying/outlet", physical.AlarmMedium, "Outlet is above 75 °C",
				strings.Repeat("Reduce the burner, and call the shift leader. ", 11)),
			alarm("Unit packing OutsideLimits packing/cartons", physical.AlarmLow, "Cartons are below 50", "Bring more cartons."),
			alarm("TalosMachine edge-1 Unreachable", physical.AlarmMedium, "edge-1 does not answer", "Check its power and network."))
		mixing.Status.State = physical.UnitHolding
		mixing.Status.LastTransitionTime = ago(0)
		mixing.Status.Interlocks = []physical.TrippedInterlock{{Name: "overpressure"}}
		mixing.Status.Sequence = &physical.SequenceStatus{
			Name: physical.SequenceHold, Phase: physical.SequenceRunning, Step: 2, Steps: 2, ChangedAt: ago(0),
		}
		mixing.Status.Conditions = append(mixing.Status.Conditions, metav1.Condition{
			Type: physical.ConditionSafeState, Status: metav1.ConditionFalse, Reason: physical.ReasonNotReached,
			Message: "feed/FT101_PV is not below 1",
		})
		failed := device("pump", "192.0.2.53", physical.ModuleFault, "Timeout", 0)
		return errors.Join(
			s.client.Tracker().Update(physical.SchemeGroupVersion.WithResource("iomodules"), failed, namespace),
			s.client.Tracker().Update(physical.SchemeGroupVersion.WithResource("units"), mixing, namespace))
	}})
}
