//go:build extended

package units

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// moduleLoss is a way to lose an IOModule and to restore it.
type moduleLoss struct {
	// The device gets this state at about this time.
	state     v1alpha1.ModuleState
	limit     time.Duration
	cut, heal func()
	// device is nil for a simulation.
	device *device
}

// The full sequence: the device fails, the Unit goes from Holding to Held, the device recovers, and the Unit stays Held until an operator
// restarts it.
//
// Req: P-14, P-16, P-16b, P-16c
func TestLostModuleHoldsUnitUntilRestart(t *testing.T) {
	t.Parallel()
	modbus := func(mode string, more ...func(*v1alpha1.IOModuleSpec)) func(*testing.T, site) moduleLoss {
		return func(t *testing.T, s site) moduleLoss {
			d := newDevice(t, 1)
			s.addModule(t, "pump", d, 1, more...)
			return moduleLoss{v1alpha1.ModuleFault, faultLimit, func() { d.cut(t, mode) }, func() { d.heal(t) }, &d}
		}
	}
	for name, declare := range map[string]func(*testing.T, site) moduleLoss{
		"a module without a Controller, whose device is gone": modbus("closed"),
		"a module of a Controller": func(t *testing.T, s site) moduleLoss {
			_, err := s.controllers().Create(t.Context(), &v1alpha1.Controller{
				ObjectMeta: metav1.ObjectMeta{Name: "cell"}, Spec: v1alpha1.ControllerSpec{NodeName: "node-1"},
			}, metav1.CreateOptions{})
			require.NoError(t, err)
			return modbus("silent", func(spec *v1alpha1.IOModuleSpec) {
				spec.ControllerRef = &v1alpha1.ControllerReference{Name: "cell"}
			})(t, s)
		},
		"a simulation, whose Controller falls silent": func(t *testing.T, s site) moduleLoss {
			silence, beat := s.addSimulated(t, "pump", "line")
			return moduleLoss{v1alpha1.ModuleOffline, 40 * time.Second, silence, beat, nil}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			other := newDevice(t, 1)
			pump := declare(t, s)
			s.addModule(t, "valve", other, 1)
			s.addUnit(t, "mixing", v1alpha1.UnitSpec{},
				readOnlyTag("temperature", "pump", temperature), outputTag("speed", "pump", speed, "5"),
				outputTag("valve", "valve", valve, "7"))
			s.ready(t, "mixing")
			s.run(t, "mixing", v1alpha1.CommandStart)
			s.set(t, "mixing", "speed", "1200")
			s.set(t, "mixing", "valve", "50")
			units := harness.RecordObject[*v1alpha1.Unit](t, "mixing", s.units().Watch)
			modules := harness.RecordObject[*v1alpha1.IOModule](t, "pump", s.modules().Watch)

			cut := time.Now()
			pump.cut()
			fault := modules.FirstSince(t, cut, pump.limit+onlineLimit, "the loss", func(m *v1alpha1.IOModule) bool {
				return m.Status.State == pump.state
			})
			holding := units.First(t, settleLimit, "Holding", func(u *v1alpha1.Unit) bool { return u.Status.State == v1alpha1.UnitHolding })
			held := units.First(t, settleLimit, "Held", func(u *v1alpha1.Unit) bool { return u.Status.State == v1alpha1.UnitHeld })
			var valveHeld time.Time
			harness.Within(settleLimit).Until(t, func() string {
				writes := other.Unit(1).Writes()
				if last := writes[len(writes)-1]; !slices.Equal(last.Values, []uint16{7}) {
					return fmt.Sprintf("the other device was written %q", other.written(1))
				}
				valveHeld = writes[len(writes)-1].At
				return ""
			})
			t.Logf("cut -> %s %v, -> Holding stored %v, -> safe value in the other device %v, -> Held stored %v", pump.state,
				fault.At.Sub(cut).Round(time.Millisecond), holding.At.Sub(fault.At).Round(time.Millisecond),
				valveHeld.Sub(fault.At).Round(time.Millisecond), held.At.Sub(fault.At).Round(time.Millisecond))
			assert.Equal(t, []v1alpha1.UnitState{v1alpha1.UnitRunning, v1alpha1.UnitHolding, v1alpha1.UnitHeld}, states(units.All()))
			hold := holding.Object.Status.Hold
			// The probe or the runtime may be the first to report the loss.
			expectDeviceHold(t, hold, "pump", "pump")
			require.NotNil(t, hold.StartedAt)
			require.Equal(t, v1alpha1.UnitRunning, hold.PreviousState)
			require.NotEmpty(t, hold.Episode)
			require.Len(t, hold.Causes, 1)
			require.NotNil(t, hold.Causes[0].DetectedAt)
			assert.Regexp(t, "^False ", condition(holding.Object.Status.Conditions, "EquipmentHealthy"))
			s.waitForConditions(t, settleLimit, "mixing", "EquipmentHealthy False ModuleFault")
			lines := waitForEvents(t, s.name, "mixing", corev1.EventTypeWarning, "Held")
			require.Len(t, lines, 1, "unexpected Events")
			assert.Contains(t, lines[0], "pump", "unexpected Events")
			assert.Contains(t, lines[0], hold.Episode, "unexpected Events")
			if pump.device != nil {
				s.waitForConditions(t, settleLimit, "mixing", "SafeState False SafeValuesUnreachable")
			} else {
				s.waitForConditions(t, settleLimit, "mixing", atSafeValues)
			}

			// While the Unit is held, writes and RESTART are refused.
			expectConflict(t, "a write to a Unit that is held", s.write(t, "mixing", "valve", "60"), "Running")
			expectConflict(t, "RESTART", s.command(t, "mixing", v1alpha1.CommandRestart), "pump", string(pump.state))

			healed := time.Now()
			pump.heal()
			online := modules.FirstSince(t, healed, onlineLimit+settleLimit, "the recovery", func(m *v1alpha1.IOModule) bool {
				return m.Status.State == v1alpha1.ModuleOnline
			})
			t.Logf("back -> Online %v", online.At.Sub(healed).Round(time.Millisecond))
			assert.LessOrEqual(t, online.At.Sub(healed), onlineLimit)
			s.waitForConditions(t, settleLimit, "mixing", "EquipmentHealthy True AsExpected", atSafeValues)
			if pump.device != nil {
				have := pump.device.written(1)
				require.GreaterOrEqual(t, len(have), 2)
				assert.False(t, slices.ContainsFunc(have[1:], func(line string) bool { return line != "2=5" }), "%q", have)
			} else if tag, err := s.tag(t, "mixing", "speed"); err != nil || tag.Value == nil || *tag.Value != "5" {
				t.Errorf("the simulation has %+v, %v", tag, err)
			}
			waitForEvents(t, s.name, "mixing", corev1.EventTypeNormal, "EquipmentRecovered")
			time.Sleep(2 * time.Second)
			assert.Equal(t, []v1alpha1.UnitState{v1alpha1.UnitHeld}, states(units.Since(held.At)))
			if have := s.unit(t, "mixing").Status.Hold; have == nil || have.Episode != hold.Episode || len(have.Causes) != 1 {
				t.Errorf("the hold has become %+v", have)
			}
			assert.Equal(t, []string{"3=50", "3=7"}, other.written(1))

			restarted := time.Now()
			s.run(t, "mixing", v1alpha1.CommandRestart)
			units.FirstSince(t, restarted, settleLimit, "Running", func(u *v1alpha1.Unit) bool {
				return u.Status.State == v1alpha1.UnitRunning
			})
			// The first versions may still be Held, with other conditions.
			have := states(units.Since(restarted))
			if have[0] == v1alpha1.UnitHeld {
				have = have[1:]
			}
			assert.Equal(t, []v1alpha1.UnitState{v1alpha1.UnitRestarting, v1alpha1.UnitRunning}, have)
			assert.Nil(t, s.unit(t, "mixing").Status.Hold)
			s.set(t, "mixing", "valve", "60")
			assert.Equal(t, []string{"3=50", "3=7", "3=60"}, other.written(1))
		})
	}
}
