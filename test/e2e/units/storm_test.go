//go:build extended

package units

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// The probe's node accepts no new pods, so a deleted probe stays away.
//
// Req: P-16, P-11, S-22
func TestRuntimeSupervisesDeviceWithoutProbe(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	own := "probes-of-" + s.name
	require.NoError(t, env.Cluster.AddNode(t.Context(), own, map[string]string{"probes": s.name}))
	s.addModule(t, "pump", d, 1, func(spec *v1alpha1.IOModuleSpec) {
		spec.ProbePlacement = &v1alpha1.ProbePlacement{NodeSelector: map[string]string{"probes": s.name}}
	})
	probe := s.waitForModule(t, contactLimit, "pump", v1alpha1.ModuleOnline).Status.ProbePodName
	env.MustKubectl(t, "", "taint", "node", own, "test.fieldplane.dev/full=:NoSchedule")
	const holdAfter = 5 * time.Second
	spec := v1alpha1.UnitSpec{UnknownHoldAfter: &scalar.Duration{Duration: holdAfter}}
	s.addUnit(t, "mixing", spec, outputTag("speed", "pump", speed, "5"))
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)

	require.NoError(t, env.Host().CoreV1().Pods(s.name).Delete(t.Context(), probe, metav1.DeleteOptions{GracePeriodSeconds: new(int64)}))
	s.waitForModule(t, contactLimit, "pump", v1alpha1.ModuleUnknown)
	// No event shows that a hold has not come, so its time must pass.
	time.Sleep(holdAfter + time.Second)
	assert.Equal(t, v1alpha1.UnitRunning, s.unit(t, "mixing").Status.State)
	assert.Empty(t, d.written(1))

	d.cut(t, "closed")
	s.waitForState(t, contactLimit, "mixing", v1alpha1.UnitHeld)
	expectConflict(t, "RESTART", s.command(t, "mixing", v1alpha1.CommandRestart), "pump")
	d.heal(t)
	s.waitForConditions(t, contactLimit, "mixing", "EquipmentHealthy True AsExpected")
	s.run(t, "mixing", v1alpha1.CommandRestart)
}

// Req: P-16
func TestFlappingDeviceCausesOneHold(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "pump", d, 1, fastProbe)
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{}, outputTag("speed", "pump", speed, "5"))
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)
	units := harness.RecordObject[*v1alpha1.Unit](t, "mixing", s.units().Watch)
	modules := harness.RecordObject[*v1alpha1.IOModule](t, "pump", s.modules().Watch)
	const times = 5
	for range times {
		at := d.cut(t, "closed")
		modules.FirstSince(t, at, settleLimit, "Fault", func(m *v1alpha1.IOModule) bool { return m.Status.State == v1alpha1.ModuleFault })
		at = time.Now()
		d.heal(t)
		modules.FirstSince(t, at, onlineLimit+settleLimit, "Online", func(m *v1alpha1.IOModule) bool {
			return m.Status.State == v1alpha1.ModuleOnline
		})
	}
	s.waitForConditions(t, settleLimit, "mixing", "EquipmentHealthy True AsExpected", atSafeValues)
	held := s.waitForState(t, settleLimit, "mixing", v1alpha1.UnitHeld)
	assert.Equal(t, []v1alpha1.UnitState{v1alpha1.UnitRunning, v1alpha1.UnitHolding, v1alpha1.UnitHeld}, states(units.All()))
	for _, m := range units.All() {
		if hold := m.Object.Status.Hold; hold != nil && (hold.Episode != held.Status.Hold.Episode || len(hold.Causes) != 1) {
			t.Errorf("a hold was %+v, and is %+v", hold, held.Status.Hold)
			break
		}
	}
	// The cause has the time of the last loss.
	hold := held.Status.Hold
	assert.True(t, hold.Causes[0].DetectedAt.After(hold.StartedAt.Time), "the last cause is %+v, since %s", hold.Causes[0], hold.StartedAt)
	assert.Len(t, waitForEvents(t, s.name, "mixing", corev1.EventTypeWarning, "Held"), 1, "unexpected Events")
	have := d.written(1)
	assert.False(t, slices.ContainsFunc(have, func(line string) bool { return line != "2=5" }), "the device was written %q", have)
}

// Only a few Units have runtimes. All of them must be held. Tests with 50 objects do not run in parallel: they keep the server busy.
//
// Req: P-16
func TestFaultHoldsAllUnitsOfModule(t *testing.T) {
	const (
		all   = 50
		whole = 3
	)
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "pump", d, 1)
	s.waitForModule(t, contactLimit, "pump", v1alpha1.ModuleOnline)
	var starting sync.WaitGroup
	starts := make(chan error, all)
	for i := range all {
		name := "unit-" + strconv.Itoa(i)
		spec := v1alpha1.UnitSpec{}
		if i >= whole {
			spec.NodeSelector = map[string]string{"nowhere": "true"}
		}
		s.addUnit(t, name, spec, outputTag("speed", "pump", speed, "5"))
	}
	for i := range whole {
		s.ready(t, "unit-"+strconv.Itoa(i))
	}
	for i := range all {
		starting.Go(func() { starts <- s.override(t, "unit-"+strconv.Itoa(i), v1alpha1.CommandStart) })
	}
	starting.Wait()
	for range all {
		require.NoError(t, <-starts)
	}
	modules := harness.RecordObject[*v1alpha1.IOModule](t, "pump", s.modules().Watch)
	units := kubekit.Record[*v1alpha1.Unit](t, s.units().Watch)

	cut := d.cut(t, "closed")
	fault := modules.FirstSince(t, cut, settleLimit, "Fault", func(m *v1alpha1.IOModule) bool {
		return m.Status.State == v1alpha1.ModuleFault
	})
	last := map[string]time.Time{}
	harness.Within(settleLimit).Until(t, func() string {
		for _, m := range units.Since(cut) {
			if _, known := last[m.Object.Name]; !known && m.Object.Status.State == v1alpha1.UnitHolding {
				last[m.Object.Name] = m.At
			}
		}
		if len(last) < all {
			return fmt.Sprintf("%d of %d are held", len(last), all)
		}
		return ""
	})
	var took []time.Duration
	for _, at := range last {
		took = append(took, at.Sub(fault.At))
	}
	slices.Sort(took)
	t.Logf("Fault -> Holding of %d Units stored: median %v, all %v",
		all, took[all/2].Round(time.Millisecond), took[all-1].Round(time.Millisecond))
	for i := range whole {
		s.waitForState(t, settleLimit, "unit-"+strconv.Itoa(i), v1alpha1.UnitHeld)
	}
	episodes := map[string]bool{}
	list, err := s.units().List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	for _, unit := range list.Items {
		hold := unit.Status.Hold
		if hold == nil || !slices.Equal(hold.Modules(), []string{"pump"}) ||
			(unit.Status.State != v1alpha1.UnitHolding && unit.Status.State != v1alpha1.UnitHeld) {
			t.Errorf("%s is %s with hold %+v", unit.Name, unit.Status.State, hold)
		} else {
			episodes[hold.Episode] = true
		}
	}
	assert.Len(t, episodes, all)
}

// Req: P-16
func TestFiftyLostModulesCauseOneHold(t *testing.T) {
	const all = 50
	s := newSite(t)
	ids := make([]uint8, all)
	for i := range ids {
		ids[i] = uint8(i + 1)
	}
	gateway := newDevice(t, ids...)
	var tags []v1alpha1.Tag
	var names []string
	for _, id := range ids {
		name := fmt.Sprintf("pump-%02d", id)
		names = append(names, name)
		s.addModule(t, name, gateway, int32(id))
		tag := outputTag(name, name, speed, strconv.Itoa(int(id)))
		// All IOModules share one line. On a busy machine, values with a shorter period become too old.
		tag.Period.Duration = 5 * time.Second
		tags = append(tags, tag)
	}
	env.WaitForProbeSizes(t, contactLimit, s.name)
	s.addUnit(t, "line", v1alpha1.UnitSpec{}, tags...)
	s.ready(t, "line")
	s.run(t, "line", v1alpha1.CommandStart)
	units := harness.RecordObject[*v1alpha1.Unit](t, "line", s.units().Watch)
	modules := kubekit.Record[*v1alpha1.IOModule](t, s.modules().Watch)

	cut := gateway.cut(t, "closed")
	fault := modules.FirstSince(t, cut, settleLimit, "Fault", func(m *v1alpha1.IOModule) bool {
		return m.Status.State == v1alpha1.ModuleFault
	})
	holding := units.First(t, settleLimit, "Holding", func(u *v1alpha1.Unit) bool { return u.Status.State == v1alpha1.UnitHolding })
	whole := units.First(t, settleLimit, "a hold by all", func(u *v1alpha1.Unit) bool {
		return u.Status.Hold != nil && slices.Equal(u.Status.Hold.Modules(), names)
	})
	t.Logf("first Fault -> Holding stored %v, -> all %d causes stored %v",
		holding.At.Sub(fault.At).Round(time.Millisecond), all, whole.At.Sub(fault.At).Round(time.Millisecond))
	held := s.waitForConditions(t, settleLimit, "line",
		"EquipmentHealthy False ModuleFault", "SafeState False SafeValuesUnreachable")
	have := held.Status.Hold
	assert.Len(t, have.Causes, all)
	assert.Equal(t, holding.Object.Status.Hold.Episode, have.Episode)
	assert.Len(t, waitForEvents(t, s.name, "line", corev1.EventTypeWarning, "Held"), 1, "unexpected Events")
	gateway.heal(t)
	s.waitForConditions(t, onlineLimit+settleLimit, "line", "EquipmentHealthy True AsExpected", atSafeValues)
	for _, id := range ids {
		assert.Contains(t, gateway.written(id), fmt.Sprintf("%d=%d", speedRegister, id), "the safe value of unit %d", id)
	}
	assert.Equal(t, []v1alpha1.UnitState{v1alpha1.UnitRunning, v1alpha1.UnitHolding, v1alpha1.UnitHeld}, states(units.All()))
}

// Several Units get a RESTART at about the moment when their device fails, many times.
//
// Req: P-16, P-16c
func TestFaultWinsRaceWithRestart(t *testing.T) {
	t.Parallel()
	const (
		units  = 5
		rounds = 7
		early  = 200 * time.Millisecond
	)
	s := newSite(t)
	type race struct {
		device  device
		module  string
		unit    string
		modules *kubekit.Recording[*v1alpha1.IOModule]
		units   *kubekit.Recording[*v1alpha1.Unit]
	}
	races := make([]*race, units)
	for i := range races {
		r := &race{device: newDevice(t, 1), module: "pump-" + strconv.Itoa(i), unit: "unit-" + strconv.Itoa(i)}
		s.addModule(t, r.module, r.device, 1, fastProbe)
		s.addUnit(t, r.unit, v1alpha1.UnitSpec{}, outputTag("speed", r.module, speed, "5"))
		races[i] = r
	}
	for _, r := range races {
		s.ready(t, r.unit)
		r.modules = harness.RecordObject[*v1alpha1.IOModule](t, r.module, s.modules().Watch)
		r.units = harness.RecordObject[*v1alpha1.Unit](t, r.unit, s.units().Watch)
		s.run(t, r.unit, v1alpha1.CommandStart)
		require.NoError(t, s.command(t, r.unit, v1alpha1.CommandHold))
	}
	var mu sync.Mutex
	outcomes := map[string]int{}
	t.Run("races", func(t *testing.T) {
		for _, r := range races {
			t.Run(r.unit, func(t *testing.T) {
				t.Parallel()
				for round := range rounds {
					s.waitForState(t, settleLimit, r.unit, v1alpha1.UnitHeld)
					s.waitForConditions(t, settleLimit, r.unit, "EquipmentHealthy True AsExpected")
					began := time.Now()
					answered := make(chan error)
					go func() {
						// The device fails during this time. The Fault follows within a second.
						time.Sleep(rand.N(2 * early))
						ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), settleLimit)
						defer cancel()
						_, err := harness.Command(ctx, s.units(), r.unit, v1alpha1.UnitCommandSpec{
							ID: "round-" + strconv.Itoa(round), Command: v1alpha1.CommandRestart,
						})
						answered <- err
					}()
					time.Sleep(early)
					r.device.cut(t, "closed")
					fault := r.modules.FirstSince(t, began, settleLimit, "Fault", func(m *v1alpha1.IOModule) bool {
						return m.Status.State == v1alpha1.ModuleFault
					})
					err := <-answered
					if err != nil && !isConflict(err) {
						t.Errorf("RESTART: %v", err)
					}
					held := s.waitForState(t, settleLimit, r.unit, v1alpha1.UnitHeld)
					ran := slices.Contains(states(r.units.Since(began)), v1alpha1.UnitRunning)
					mu.Lock()
					outcomes[fmt.Sprintf("accepted %v, ran %v", err == nil, ran)]++
					mu.Unlock()
					last := held.Status.LastCommand
					assert.Equal(t, "round-"+strconv.Itoa(round), last.ID)
					assert.NotEqual(t, v1alpha1.CommandAccepted, last.Outcome)
					r.device.heal(t)
					r.modules.FirstSince(t, fault.At, onlineLimit+settleLimit, "Online", func(m *v1alpha1.IOModule) bool {
						return m.Status.State == v1alpha1.ModuleOnline
					})
				}
			})
		}
	})
	worst := time.Duration(0)
	late := 0
	for _, r := range races {
		took, after := runningOnFault(t, r.modules.All(), r.units.All())
		worst = max(worst, took)
		late += after
	}
	t.Logf("%d races: %v; at most %v Running with a stored Fault; Running was stored after a Fault %d times",
		units*rounds, outcomes, worst.Round(time.Millisecond), late)
	assert.LessOrEqual(t, worst, faultLimit)
}

// runningOnFault returns the longest time that a Unit was Running while its IOModule was Fault, and how often it became Running after a
// Fault was stored. It sorts by resourceVersion, which is one order for all objects of a store.
func runningOnFault(
	t *testing.T, modules []kubekit.Version[*v1alpha1.IOModule], units []kubekit.Version[*v1alpha1.Unit],
) (worst time.Duration, late int) {
	t.Helper()
	type change struct {
		at      time.Time
		version int64
		module  *v1alpha1.IOModule
		unit    *v1alpha1.Unit
	}
	version := func(text string) int64 {
		number, err := strconv.ParseInt(text, 10, 64)
		require.NoError(t, err)
		return number
	}
	var changes []change
	for _, m := range modules {
		changes = append(changes, change{at: m.At, version: version(m.Object.ResourceVersion), module: m.Object})
	}
	for _, u := range units {
		changes = append(changes, change{at: u.At, version: version(u.Object.ResourceVersion), unit: u.Object})
	}
	slices.SortFunc(changes, func(a, b change) int { return int(a.version - b.version) })
	var fault, running bool
	var began time.Time
	for _, c := range changes {
		was := fault && running
		wasRunning := running
		if c.module != nil {
			fault = c.module.Status.State == v1alpha1.ModuleFault
		} else {
			running = c.unit.Status.State == v1alpha1.UnitRunning
		}
		switch is := fault && running; {
		case is && !was:
			began = c.at
			if !wasRunning {
				late++
			}
		case was && !is:
			worst = max(worst, c.at.Sub(began))
		}
	}
	if fault && running {
		t.Error("in the end the Unit is Running with a stored Fault")
	}
	return worst, late
}

// Edits with kubectl while a real device is connected. The tests of the API have no device.
//
// Req: P-16a, A-05
func TestRunningUnitKeepsItsDevice(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "pump", d, 1, func(spec *v1alpha1.IOModuleSpec) {
		spec.Probe = &v1alpha1.ProbeSettings{Timeout: &scalar.Duration{Duration: 500 * time.Millisecond}}
	})
	tag := outputTag("speed", "pump", speed, "5")
	tag.Scaling = &v1alpha1.Scaling{Factor: new(1.0)}
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{}, tag, readOnlyTag("temperature", "pump", temperature))
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)
	user := "editor." + s.name
	env.MustKubectl(t, "", "create", "role", "editor", "-n", s.name, "--verb=*",
		"--resource=units.physical.fieldplane.dev,controlmodules.physical.fieldplane.dev,iomodules.physical.fieldplane.dev")
	env.MustKubectl(t, "", "create", "rolebinding", "editor", "-n", s.name, "--role=editor", "--user="+user)
	harness.Within(settleLimit).Until(t, func() string {
		// A new role takes effect after a moment.
		if output, err := env.Kubectl(t, "", "get", "iomodules.physical.fieldplane.dev", "-n", s.name, "--as="+user); err != nil {
			return output
		}
		return ""
	})
	edits := map[string][2]string{
		"another address of the device": {
			"iomodule/pump", `[{"op":"replace","path":"/spec/modbus/endpoint","value":"tcp://127.0.91.250:5020"}]`,
		},
		"another unit id": {"iomodule/pump", `[{"op":"replace","path":"/spec/modbus/unitID","value":2}]`},
		"a probe elsewhere": {
			"iomodule/pump", `[{"op":"add","path":"/spec/probePlacement","value":{"nodeSelector":{"zone":"b"}}}]`,
		},
		"a longer timeout":      {"iomodule/pump", `[{"op":"replace","path":"/spec/probe/timeout","value":"1s"}]`},
		"another name of a tag": {"controlmodule/mixing", `[{"op":"replace","path":"/spec/tags/0/name","value":"rate"}]`},
		"no safe value": {
			"controlmodule/mixing",
			`[{"op":"remove","path":"/spec/tags/0/safeValue"},{"op":"add","path":"/spec/tags/0/role","value":"Setpoint"}]`,
		},
		"another scaling": {"controlmodule/mixing", `[{"op":"replace","path":"/spec/tags/0/scaling/factor","value":2}]`},
	}
	patch := func(edit [2]string, args ...string) (string, error) {
		kind, name, _ := strings.Cut(edit[0], "/")
		return env.Kubectl(t, "", append([]string{
			"patch", kind + "s.physical.fieldplane.dev", name, "-n", s.name, "--type=json", "-p", edit[1], "--as=" + user,
		}, args...)...)
	}
	for name, edit := range edits {
		output, err := patch(edit)
		require.Error(t, err, name)
		assert.Contains(t, output, "Forbidden", name)
		assert.Contains(t, output, `Unit "mixing" is Running`, name)
		assert.Contains(t, output, "kubectl fieldplane unlock mixing", name)
	}
	env.Unlock(t, s.name, "mixing", user)
	for name, edit := range edits {
		output, err := patch(edit, "--dry-run=server")
		require.NoError(t, err, "%s, with an unlock: %s", name, output)
	}

	// Apply one edit. It takes the output away from a running pump, and no device responds at the new address.
	// Either cause can begin the hold, and the Unit can be Held before the probe has measured the new address.
	s.set(t, "mixing", "speed", "900")
	output, err := patch(edits["another address of the device"])
	require.NoError(t, err, output)
	s.waitForState(t, 2*faultLimit+settleLimit, "mixing", v1alpha1.UnitHeld)
	assert.EqualValues(t, 5, d.Unit(1).Holding(speedRegister), "the speed at the previous address")
	s.waitForHoldCause(t, 2*faultLimit+settleLimit, "mixing", v1alpha1.HoldCauseDevice, "pump", "")
}
