package alarm

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

func setCondition(kind string, status metav1.ConditionStatus, reason string) func(*v1alpha1.UnitStatus) {
	return func(s *v1alpha1.UnitStatus) {
		meta.SetStatusCondition(&s.Conditions, metav1.Condition{Type: kind, Status: status, Reason: reason, Message: "details"})
	}
}

// drill is a generated plant with one fault. Each symptom arrives at a random time.
type drill struct {
	*plant
	random         *rand.Rand
	units, devices []string
	// steps are those of the fault and of its repair.
	steps [2][]timedStep
	// lasting has the Alarms that the symptoms would raise without suppression.
	lasting []string
}

type timedStep struct {
	at time.Duration
	do func()
}

// symptom adds a change within some seconds after the fault, and its end within some seconds after the repair. end may be nil.
func (d *drill) symptom(seconds, endSeconds int, begin, end func(), alarms ...string) {
	within := func(seconds int) time.Duration {
		return time.Duration(d.random.Int64N(int64(seconds) * int64(time.Second)))
	}
	d.steps[0] = append(d.steps[0], timedStep{within(seconds), begin})
	if end != nil {
		d.steps[1] = append(d.steps[1], timedStep{within(endSeconds), end})
	}
	d.lasting = append(d.lasting, alarms...)
}

func (d *drill) status(unit string, changes ...func(*v1alpha1.UnitStatus)) func() {
	return func() {
		d.changeStatus(unit, func(s *v1alpha1.UnitStatus) {
			for _, change := range changes {
				change(s)
			}
		})
	}
}

func (d *drill) probeFinds(state v1alpha1.ModuleState, reason string, seconds, endSeconds int) {
	for _, name := range d.devices {
		d.symptom(seconds, endSeconds, func() { d.setModule(name, state, reason) },
			func() { d.setModule(name, v1alpha1.ModuleOnline, "Connected") }, name+".not-online")
	}
}

// runtimesLose lets each runtime lose the devices, and with them the values of its tags and interlocks.
func (d *drill) runtimesLose(connection runtimeapi.ModuleConnection) {
	for _, unit := range d.units {
		var bad []runtimeapi.Alarm
		for _, name := range d.devices {
			connection := connection
			connection.Name = name
			d.symptom(8, 8, func() { d.connect(unit, connection) },
				func() { d.connect(unit, runtimeapi.ModuleConnection{Name: name, Connected: true, Responds: true}) }, name+".not-online")
			for i := range 1 + d.random.IntN(4) {
				bad = append(bad, d.bad(fmt.Sprint(name, "-", i), name))
				d.lasting = append(d.lasting, fmt.Sprint(unit, ".mixing.", name, "-", i, ".bad-measurement"))
			}
		}
		d.symptom(12, 8, func() { d.reportOn(site, unit, bad...) }, func() { d.reportOn(site, unit) })
		badQuality := func(s *v1alpha1.UnitStatus) {
			s.Interlocks = []v1alpha1.TrippedInterlock{{Name: "a", BadQualityTag: "t/a"}, {Name: "b", BadQualityTag: "t/b"}}
			s.Hold.Causes[0].BadQualityTag = d.devices[len(d.devices)-1] + "/a"
			s.Sequence = &v1alpha1.SequenceStatus{Name: v1alpha1.SequenceHold, Phase: v1alpha1.SequenceFailed}
		}
		d.symptom(8, 8, d.status(unit, heldBy(v1alpha1.HoldCauseInterlock, "a"), badQuality),
			d.status(unit, func(s *v1alpha1.UnitStatus) { s.Interlocks = nil }), unit+".held", unit+".sequence-failed")
		d.symptom(12, 12, d.status(unit, setCondition("SafeState", "False", "SafeValuesUnreachable")),
			d.status(unit, setCondition("SafeState", "True", "Confirmed")), unit+".not-safe")
		d.symptom(8, 8, d.status(unit, setCondition("WatchdogFailed", "True", "WatchdogRefused")),
			d.status(unit, setCondition("WatchdogFailed", "False", "None")), unit+".watchdog-failed")
	}
}

func (d *drill) runtimesFail() {
	for _, unit := range d.units {
		contact := func(is bool) func() {
			return func() { d.changeRuntime(site, unit, func(c *runtimelink.Contact) { c.InContact = is }) }
		}
		d.symptom(5, 50, contact(false), contact(true))
		d.symptom(5, 50, d.status(unit, setCondition("RuntimeReady", "False", "RuntimeUnreachable")),
			d.status(unit, setCondition("RuntimeReady", "True", "AsExpected")), unit+".runtime-not-ready")
		d.symptom(50, 5, d.status(unit, setCondition("RuntimeDeployed", "False", "RuntimeReplaced")),
			d.status(unit, setCondition("RuntimeDeployed", "True", "AsExpected")))
		d.symptom(50, 50,
			d.status(unit, heldBy(v1alpha1.HoldCauseSystem, "runtime"), setCondition("SafeState", "Unknown", "RuntimeUnreachable")),
			d.status(unit, setCondition("SafeState", "True", "Confirmed")), unit+".held", unit+".not-safe")
	}
}

func (d *drill) nodeFails() {
	controllers := d.client.Controllers(site)
	rack := &v1alpha1.Controller{ObjectMeta: metav1.ObjectMeta{Name: "rack"}}
	rack, err := controllers.Create(d.t.Context(), rack, metav1.CreateOptions{})
	require.NoError(d.t, err)
	phase := func(phase v1alpha1.ControllerPhase) func() {
		return func() {
			rack.Status.Phase = phase
			rack, err = controllers.UpdateStatus(d.t.Context(), rack, metav1.UpdateOptions{})
			require.NoError(d.t, err)
		}
	}
	d.symptom(50, 5, phase(v1alpha1.ControllerNotReady), phase(v1alpha1.ControllerReady), "rack.node-not-ready")
}

// play executes steps in the order of their times, and waits until all has settled. No Unit may ever have more than three Alarms.
func (d *drill) play(steps []timedStep) {
	slices.SortFunc(steps, func(a, b timedStep) int { return cmp.Compare(a.at, b.at) })
	began := time.Now()
	for time.Since(began) < 2*startGrace {
		for len(steps) > 0 && steps[0].at <= time.Since(began) {
			steps[0].do()
			steps = steps[1:]
		}
		d.wait(300 * time.Millisecond)
		alarms := d.alarms(site)
		for _, unit := range d.units {
			var shown []string
			for _, alarm := range alarms {
				if alarm.Spec.Kind != isa18.KindUnit || alarm.Spec.Name == unit {
					shown = append(shown, alarm.Name)
				}
			}
			require.LessOrEqual(d.t, len(shown), 3, "after %s: %v", time.Since(began), shown)
		}
	}
}

// requireVisible checks that each lasting symptom is an Alarm or is counted as a consequence.
func (d *drill) requireVisible() {
	var visible []string
	unlisted := 0
	for _, alarm := range d.alarms(site) {
		require.True(d.t, alarm.Active(), alarm.Name)
		visible = append(visible, alarm.Name)
		unlisted += int(alarm.Status.ConsequenceCount) - len(alarm.Status.Consequences)
		for _, consequence := range alarm.Status.Consequences {
			visible = append(visible, isa18.Name(consequence.Source))
			assert.NotEqual(d.t, v1alpha1.ReasonNotSafe, consequence.Source.Reason)
			assert.LessOrEqual(d.t, alarm.Status.Priority.Rank(), consequence.Priority.Rank())
		}
	}
	missing := slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(d.lasting))), func(name string) bool {
		return slices.Contains(visible, name)
	})
	require.LessOrEqual(d.t, len(missing), unlisted, "invisible: %v", missing)
}

// Req: R-07
func TestOneFaultRaisesAtMostThreeAlarms(t *testing.T) {
	for name, fault := range map[string]func(*drill){
		"cable of a device or gateway": func(d *drill) {
			d.probeFinds(v1alpha1.ModuleFault, "Timeout", 20, 8)
			d.runtimesLose(runtimeapi.ModuleConnection{Reason: "Timeout"})
		},
		"network of the runtimes": func(d *drill) { d.runtimesLose(runtimeapi.ModuleConnection{Reason: "HostUnreachable"}) },
		"halted PLC": func(d *drill) {
			d.devices = d.devices[:1]
			d.runtimesLose(runtimeapi.ModuleConnection{Connected: true, Responds: true, Problem: runtimeapi.DeviceHalted})
		},
		"lost probe": func(d *drill) { d.probeFinds(v1alpha1.ModuleUnknown, "ProbeUnavailable", 5, 30) },
		"lost probe with the only connection": func(d *drill) {
			d.probeFinds(v1alpha1.ModuleUnknown, "ProbeUnavailable", 4, 8)
			d.runtimesLose(runtimeapi.ModuleConnection{Via: "probe", Reason: "ConnectionLost"})
		},
		"lost runtimes": (*drill).runtimesFail,
		"dead node": func(d *drill) {
			d.nodeFails()
			d.probeFinds(v1alpha1.ModuleUnknown, "ProbeUnavailable", 5, 50)
			d.runtimesFail()
		},
		"card with sensors": func(d *drill) {
			for _, unit := range d.units {
				bad := []runtimeapi.Alarm{d.bad("a", ""), d.bad("b", ""), d.bad("c", ""), d.bad("d", "")}
				d.symptom(3, 3, func() { d.reportOn(site, unit, bad...) }, func() { d.reportOn(site, unit) },
					unit+".mixing.a.bad-measurement", unit+".mixing.d.bad-measurement")
			}
		},
	} {
		for seed := range uint64(testkit.Cases(3, 40)) {
			t.Run(fmt.Sprint(name, " ", seed), func(t *testing.T) {
				inPlant(t, func(t *testing.T, p *plant) {
					d := &drill{plant: p, random: rand.New(rand.NewPCG(seed, 1))}
					for i := range 1 + d.random.IntN(4) {
						d.devices = append(d.devices, fmt.Sprint("plc", i))
						p.addModule(d.devices[i], "gateway", "rack")
					}
					for i := range 1 + d.random.IntN(3) {
						d.units = append(d.units, fmt.Sprint("unit", i))
						p.addUnit(site, d.units[i], d.devices...)
						p.addInterlocks(d.units[i], "a", "b")
					}
					p.wait(startGrace)
					fault(d)
					d.play(d.steps[0])
					d.requireVisible()
					d.play(d.steps[1])
					for _, alarm := range p.alarms(site) {
						assert.Equal(t, alarm.Spec.Reason == isa18.ReasonHeld, alarm.Active(), alarm.Name)
					}
				})
			})
		}
	}
}

// Req: R-07
func TestStartOfPlantRaisesOnlyHeld(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		d := &drill{plant: p, random: rand.New(rand.NewPCG(1, 1)), units: []string{"mixing"}, devices: []string{"plc"}}
		p.addModule("plc", "10.0.0.1", "rack")
		p.addUnit(site, "mixing", "plc")
		d.nodeFails()
		d.probeFinds(v1alpha1.ModuleUnknown, "ProbeUnavailable", 1, 50)
		d.runtimesFail()
		p.stop()
		for _, step := range d.steps[0] {
			step.do()
		}
		p.wait(time.Hour)
		p.start()
		d.play(d.steps[1])
		assert.Equal(t, []string{"mixing.held"}, p.names())
	})
}
