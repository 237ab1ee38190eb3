package nodeusage

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/cache"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	physicalinformers "github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/networkprobe"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/hostfake"
)

// site has the drained node "old" and the node "new". At first, Unit mixer runs, its runtime is on "new", and its probe is on "old".
type site struct {
	unit            *v1alpha1.Unit
	module          *v1alpha1.IOModule
	runtime, probe  *corev1.Pod
	old, new        *corev1.Node
	otherPods       []*corev1.Pod
	otherUnits      []*v1alpha1.Unit
	controllerNodes []string
	monitorOnly     bool
}

func ago(d time.Duration) metav1.Time { return metav1.NewTime(time.Unix(1e9, 0).Add(-d)) }

func named(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: "north", Name: name} }

func podOn(node string, kind podspec.Kind, name string) *corev1.Pod {
	pod := podspec.Build(podspec.Pod{Namespace: "north", Name: name, Kind: kind})
	pod.UID = types.UID(name)
	pod.Annotations[podspec.UnitAnnotation] = "mixer"
	pod.Spec.NodeName = node
	pod.Status.Phase = corev1.PodRunning
	return pod
}

func newSite() *site {
	ready := func(name string) *corev1.Node {
		conditions := []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
		return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}, Status: corev1.NodeStatus{Conditions: conditions}}
	}
	s := &site{
		unit:    &v1alpha1.Unit{ObjectMeta: named("mixer")},
		module:  &v1alpha1.IOModule{ObjectMeta: named("pump")},
		runtime: podOn("new", podspec.Unit, podspec.RuntimeName("mixer")),
		probe:   podOn("old", podspec.Network, "probe"),
		old:     ready("old"),
		new:     ready("new"),
	}
	s.old.Spec.Unschedulable = true
	s.unit.Status = v1alpha1.UnitStatus{State: v1alpha1.UnitRunning, RuntimePodUID: s.runtime.UID}
	s.module.Spec.Protocol = v1alpha1.ProtocolModbus
	s.module.Spec.Modbus = &v1alpha1.ModbusConnection{Endpoint: "tcp://192.0.2.1:502"}
	s.module.Status = v1alpha1.IOModuleStatus{State: v1alpha1.ModuleOnline, ProbePodName: "probe"}
	v1alpha1.SetObjectDefaults_Unit(s.unit)
	v1alpha1.SetObjectDefaults_IOModule(s.module)
	return s
}

// plant returns a Plant with filled caches. All Units require the device.
func (s *site) plant(t *testing.T) *Plant {
	ours := physicalinformers.NewSharedInformerFactory(fake.NewSimpleClientset(), 0).Physical().V1alpha1()
	host := func() informers.SharedInformerFactory {
		return informers.NewSharedInformerFactory(hostfake.New(), 0)
	}
	index := syncedIndex{plantconfig.NewIndex()}
	p := &Plant{
		Units: caches.Of(ours.Units()), Index: index, Modules: caches.Of(ours.IOModules()),
		Profiles: caches.Of(ours.DeviceProfiles()), Controllers: caches.Of(ours.Controllers()),
		Nodes:  caches.Of(host().Core().V1().Nodes()),
		Probes: caches.Of(host().Core().V1().Pods()), Runtimes: caches.Of(host().Core().V1().Pods()),
		Clock: clocktesting.NewFakePassiveClock(ago(0).Time),
	}
	require.False(t, mayMove(p, s.probe), "the caches are empty")
	fill(t, &p.Nodes, s.old, s.new)
	index.Update(nil, s.module)
	fill(t, &p.Modules, s.module)
	fill(t, &p.Profiles)
	fill(t, &p.Controllers)
	fill(t, &p.Probes, s.probe)
	fill(t, &p.Runtimes, s.runtime)
	for _, unit := range append(s.otherUnits, s.unit) {
		controlModule := &v1alpha1.ControlModule{ObjectMeta: named(unit.Name)}
		controlModule.Spec.UnitRef.Name = unit.Name
		controlModule.Spec.MonitorOnly = s.monitorOnly
		controlModule.Spec.Tags = []v1alpha1.Tag{{IOModuleRef: v1alpha1.IOModuleReference{Name: "pump"}}}
		fill(t, &p.Units, unit)
		index.Update(nil, controlModule)
	}
	for _, pod := range s.otherPods {
		if podspec.IsOurs(pod, podspec.Unit) {
			fill(t, &p.Runtimes, pod)
		} else {
			fill(t, &p.Probes, pod)
		}
	}
	for _, node := range s.controllerNodes {
		status := v1alpha1.ControllerStatus{Phase: v1alpha1.ControllerReady, NodeName: node}
		fill(t, &p.Controllers, &v1alpha1.Controller{ObjectMeta: named("cell"), Status: status})
	}
	return p
}

func mayMove(p *Plant, probe *corev1.Pod) bool {
	_, allowed := p.PlanMove(probe)
	return allowed
}

type synced struct{ cache.SharedIndexInformer }

func (synced) HasSynced() bool { return true }

type syncedIndex struct{ *plantconfig.Index }

func (syncedIndex) HasSynced() bool { return true }

func fill[T any](t *testing.T, c *caches.Cache[T], objects ...T) {
	c.SharedIndexInformer = synced{c.SharedIndexInformer}
	for _, object := range objects {
		require.NoError(t, c.GetIndexer().Add(object))
	}
}

type change func(*site)

func runtimeOnOld(s *site) { s.runtime.Spec.NodeName = "old" }
func probeOnNew(s *site)   { s.probe.Spec.NodeName = "new" }
func noOtherNode(s *site) {
	s.new.Spec.Taints = []corev1.Taint{{Key: "office", Effect: corev1.TaintEffectNoSchedule}}
}
func deleted(s *site)        { s.otherPods[0].DeletionTimestamp = new(ago(0)) }
func deletedLongAgo(s *site) { s.otherPods[0].DeletionTimestamp = new(ago(time.Hour)) }
func overridden(s *site) {
	s.unit.Status.Overridden = []v1alpha1.OverriddenObject{{Name: "pump"}}
}

func refused(s *site)          { s.probe.Annotations[networkprobe.MoveProblemAnnotation] = "exceeded quota" }
func runtimeElsewhere(s *site) { s.runtime.Spec.NodeName = "third" }

func selectsNodes(s *site) { s.unit.Spec.NodeSelector = map[string]string{"zone": "a"} }

func monitored(s *site) { s.monitorOnly = true }

func inSequence(s *site) {
	s.unit.Status.State = v1alpha1.UnitStarting
	s.unit.Status.Sequence = &v1alpha1.SequenceStatus{Phase: v1alpha1.SequenceRunning}
}

func pinned(s *site) {
	s.module.Spec.ControllerRef = &v1alpha1.ControllerReference{Name: "cell"}
	s.probe.Labels = podspec.Labels(podspec.Controller)
	s.controllerNodes = []string{s.probe.Spec.NodeName}
}

func state(state v1alpha1.UnitState) change { return func(s *site) { s.unit.Status.State = state } }

func connections(n int32) change { return func(s *site) { s.module.Spec.Modbus.MaxConnections = &n } }

func holdAfter(d time.Duration) change {
	return func(s *site) { s.unit.Spec.UnknownHoldAfter = &scalar.Duration{Duration: d} }
}

func unknownFor(d time.Duration) change {
	return func(s *site) {
		s.module.Status.State = v1alpha1.ModuleUnknown
		s.module.Status.LastTransitionTime = new(ago(d))
	}
}

func failing(kind, reason string, d time.Duration) change {
	return func(s *site) {
		meta.SetStatusCondition(&s.unit.Status.Conditions,
			metav1.Condition{Type: kind, Status: metav1.ConditionFalse, Reason: reason, Message: reason, LastTransitionTime: ago(d)})
	}
}

func withPod(node string, kind podspec.Kind, name string, phase corev1.PodPhase, age time.Duration) change {
	return func(s *site) {
		pod := podOn(node, kind, name)
		pod.Status.Phase = phase
		pod.CreationTimestamp = ago(age)
		s.otherPods = append(s.otherPods, pod)
	}
}

func otherRuntime(node string, phase corev1.PodPhase, age time.Duration) change {
	return withPod(node, podspec.Unit, podspec.StandbyName("mixer", "1"), phase, age)
}

func deviceLostFor(d time.Duration) change {
	return failing(v1alpha1.ConditionEquipmentHealthy, v1alpha1.ReasonDeviceLost, d)
}

func noCapacity(d time.Duration) change {
	return failing(v1alpha1.ConditionRuntimeDeployed, v1alpha1.ReasonRuntimeUnschedulable, d)
}

// Req: L-03
func TestWhatKeepsAUnitOnANode(t *testing.T) {
	const (
		free, moving     = "free", ""
		running, pending = corev1.PodRunning, corev1.PodPending
	)
	type changes = []change
	for name, tc := range map[string]struct {
		changes changes
		// want is a part of the blocker, free or moving.
		want       string
		probeMoves bool
	}{
		"probe":                       {nil, moving, true},
		"Unit at rest":                {changes{runtimeOnOld, overridden, state(v1alpha1.UnitStopped)}, free, true},
		"nothing on the node":         {changes{probeOnNew}, free, true},
		"runtime before probe":        {changes{runtimeOnOld}, moving, false},
		"runtime without a node":      {changes{runtimeOnOld, probeOnNew, noOtherNode}, "its runtime cannot move: no other node", true},
		"probe without a node":        {changes{noOtherNode}, free, true},
		"used probe without a node":   {changes{noOtherNode, connections(1)}, "probe probe cannot move: no other node", true},
		"pinned probe":                {changes{pinned}, free, true},
		"pinned probe, override":      {changes{pinned, overridden}, "Controller cell", false},
		"used pinned probe":           {changes{pinned, connections(1)}, "Controller cell", true},
		"pinned probe of a meter":     {changes{pinned, connections(1), monitored}, free, true},
		"pinned probe elsewhere":      {changes{probeOnNew, pinned, unknownFor(0)}, free, true},
		"override, Holding":           {changes{overridden, state(v1alpha1.UnitHolding)}, "override of pump", false},
		"override, Held":              {changes{overridden, state(v1alpha1.UnitHeld)}, moving, true},
		"short unknownHoldAfter":      {changes{holdAfter(time.Second)}, moving, true},
		"override":                    {changes{overridden}, "override of pump", false},
		"one connection":              {changes{connections(1)}, moving, true},
		"one connection, sequence":    {changes{connections(1), inSequence}, moving, false},
		"two connections":             {changes{connections(2)}, moving, true},
		"two connections, other node": {changes{connections(2), runtimeElsewhere}, "only node third is known", true},
		"two connections, own node":   {changes{connections(2), runtimeOnOld, selectsNodes}, moving, false},
		"two connections, any node":   {changes{connections(2), runtimeOnOld}, "no free connection to test", false},
		"image pod is refused":        {changes{refused}, "cannot move: exceeded quota", true},
		"two connections, switchover": {
			changes{connections(2), runtimeOnOld, selectsNodes, otherRuntime("new", running, 0)}, moving, false,
		},
		"device lost just now":          {changes{deviceLostFor(0)}, moving, false},
		"device lost for long":          {changes{deviceLostFor(time.Hour)}, "DeviceLost", false},
		"no room just now":              {changes{runtimeOnOld, noCapacity(0)}, moving, false},
		"no capacity for long":          {changes{runtimeOnOld, noCapacity(time.Minute)}, "next runtime cannot start", false},
		"standby does not start":        {changes{runtimeOnOld, otherRuntime("new", pending, time.Hour)}, "does not start", false},
		"standby without devices":       {changes{runtimeOnOld, otherRuntime("new", running, time.Hour)}, "does not reach", false},
		"standby awaits sequence":       {changes{runtimeOnOld, otherRuntime("new", running, time.Hour), inSequence}, moving, false},
		"stuck switchover elsewhere":    {changes{otherRuntime("third", running, time.Hour)}, "cannot move while its next runtime", false},
		"previous runtime still runs":   {changes{probeOnNew, otherRuntime("old", running, time.Hour)}, moving, false},
		"previous runtime on lost node": {changes{otherRuntime("third", running, time.Hour), deleted}, moving, true},
		"previous runtime never ends":   {changes{otherRuntime("new", running, time.Hour), deletedLongAgo}, moving, true},
		"two connections, stuck pod":    {changes{connections(2), otherRuntime("third", running, 0), deleted}, moving, true},
		"image is being pulled":         {changes{withPod("new", "image", "probe-image", pending, 0)}, moving, true},
		"image cannot be pulled":        {changes{withPod("new", "image", "probe-image", pending, time.Hour)}, "See pod probe-image", true},
		"next probe has no result":      {changes{probeOnNew, unknownFor(time.Second)}, moving, true},
		"module Unknown for long":       {changes{probeOnNew, unknownFor(time.Hour)}, free, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite()
			for _, change := range tc.changes {
				change(s)
			}
			p := s.plant(t)
			assert.Equal(t, tc.probeMoves, mayMove(p, s.probe), "PlanMove")
			units := p.On("old").Units
			if tc.want == free {
				assert.Empty(t, units)
				return
			}
			require.Len(t, units, 1)
			assert.Contains(t, units[0].Blocker, tc.want)
			assert.Equal(t, tc.want == moving, units[0].Blocker == "", units[0].Blocker)
		})
	}
}

// withOven adds a second running Unit for the device. Its runtime is on "third".
func withOven(s *site) {
	runtime := podOn("third", podspec.Unit, podspec.RuntimeName("oven"))
	runtime.Annotations[podspec.UnitAnnotation] = "oven"
	oven := s.unit.DeepCopy()
	oven.Name = "oven"
	oven.Status.RuntimePodUID = runtime.UID
	s.otherUnits = append(s.otherUnits, oven)
	s.otherPods = append(s.otherPods, runtime)
}

// Req: L-03
func TestNextNodeMustReachTheDevices(t *testing.T) {
	checked := &networkprobe.Move{Devices: []string{"192.0.2.1:502"}}
	unchecked := &networkprobe.Move{Devices: []string{}}
	fault := func(s *site) { s.module.Status.State = v1alpha1.ModuleFault }
	for name, tc := range map[string]struct {
		changes []change
		// want is nil if the probe stays.
		want *networkprobe.Move
	}{
		"runtimes on several nodes":     {[]change{withOven}, checked},
		"Held":                          {[]change{state(v1alpha1.UnitHeld)}, checked},
		"at rest":                       {[]change{state(v1alpha1.UnitIdle)}, unchecked},
		"device is away":                {[]change{fault}, unchecked},
		"a free connection":             {[]change{connections(3)}, checked},
		"no free connection":            {[]change{connections(2)}, &networkprobe.Move{Devices: []string{}, Node: "new"}},
		"no free connection, Held":      {[]change{connections(2), state(v1alpha1.UnitHeld)}, unchecked},
		"no free connection, two Units": {[]change{connections(3), withOven}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite()
			for _, change := range tc.changes {
				change(s)
			}
			p := s.plant(t)
			move, allowed := p.PlanMove(s.probe)
			require.Equal(t, tc.want != nil, allowed)
			if allowed {
				assert.Equal(t, *tc.want, move)
			}
			for _, unit := range p.On("old").Units {
				assert.Equal(t, allowed, unit.Blocker == "", unit)
			}
		})
	}
}

// Req: L-03
func TestOnlyTheUnitThatKeepsAProbeIsHeld(t *testing.T) {
	s := newSite()
	oven := s.unit.DeepCopy()
	oven.Name = "oven"
	s.otherUnits = []*v1alpha1.Unit{oven}
	overridden(s)
	p := s.plant(t)
	assert.Equal(t, []types.NamespacedName{work.Key(s.unit), work.Key(oven)}, p.Active())
	units := p.On("old").Units
	require.Len(t, units, 2)
	assert.NotEmpty(t, units[0].Blocker)
	assert.Empty(t, units[1].Blocker)
}

// Req: L-03
func TestDrainsNeitherEvictNeededPodsNorWaitForever(t *testing.T) {
	all := []change{
		runtimeOnOld, probeOnNew, noOtherNode, overridden, pinned, connections(1), connections(2),
		deviceLostFor(time.Hour), otherRuntime("third", corev1.PodRunning, time.Hour),
	}
	r := rand.New(rand.NewPCG(1, 0))
	for n := range 1000 {
		s := newSite()
		unitState := isa88.States()[r.IntN(len(isa88.States()))]
		state(v1alpha1.UnitState(unitState))(s)
		for _, change := range all {
			if r.IntN(4) == 0 {
				change(s)
			}
		}
		p := s.plant(t)
		usage := p.On("old")
		var used, dispensable bool
		for _, pod := range []*corev1.Pod{s.runtime, s.probe} {
			there := pod.Spec.NodeName == "old"
			used = used || (there && isa88.Active(unitState))
			returns := len(s.new.Spec.Taints) > 0 || podspec.IsOurs(pod, podspec.Controller)
			dispensable = returns && s.runtime.Spec.NodeName != "old"
			kept := there && (isa88.Active(unitState) || returns)
			assert.Equal(t, kept, slices.Contains(usage.Pods, work.Key(pod)), "%d: %s", n, pod.Name)
		}
		if dispensable && len(usage.Units) == 0 {
			// The runtime replaces a probe that waits for its node.
			continue
		}
		require.Equal(t, used, len(usage.Units) == 1, n)
		if used && s.runtime.Spec.NodeName != "old" && usage.Units[0].Blocker == "" {
			assert.True(t, mayMove(p, s.probe), "%d: the probe stays, and no blocker shows it", n)
		}
	}
}

// Req: L-03
func TestSafeNeedsObservedSafeValues(t *testing.T) {
	for _, unitState := range slices.DeleteFunc(isa88.States(), func(s isa88.State) bool { return !isa88.Active(s) }) {
		for _, written := range []metav1.ConditionStatus{metav1.ConditionTrue, metav1.ConditionFalse, metav1.ConditionUnknown} {
			for _, outcome := range []v1alpha1.CommandOutcome{v1alpha1.CommandDone, v1alpha1.CommandAccepted} {
				s := newSite()
				s.unit.Status.State = v1alpha1.UnitState(unitState)
				s.unit.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionSafeState, Status: written}}
				s.unit.Status.LastCommand = &v1alpha1.UnitCommandRecord{Outcome: outcome}
				want := unitState == isa88.Held && written == metav1.ConditionTrue && outcome == v1alpha1.CommandDone
				assert.Equal(t, want, s.plant(t).On("old").Units[0].Safe, "%s %s %s", unitState, written, outcome)
			}
		}
	}
}

// hold calls Hold for a stored Unit, and returns the commands that it sent.
func hold(t *testing.T, unitState isa88.State, response error) (sent []v1alpha1.UnitCommandSpec, err error) {
	unit := &v1alpha1.Unit{ObjectMeta: named("mixer"), Status: v1alpha1.UnitStatus{State: v1alpha1.UnitState(unitState)}}
	client := fake.NewSimpleClientset(unit)
	client.PrependReactor("create", "units", func(action clienttesting.Action) (bool, runtime.Object, error) {
		command := action.(clienttesting.CreateAction).GetObject().(*v1alpha1.UnitCommand)
		sent = append(sent, command.Spec)
		return true, command, response
	})
	err = (&Plant{Client: client.PhysicalV1alpha1()}).Hold(t.Context(), work.Key(unit), "edge-1 reboots\n")
	return sent, err
}

// Req: L-03
func TestHoldInterruptsNoStateThatEndsSafely(t *testing.T) {
	held := []isa88.State{isa88.Starting, isa88.Running, isa88.Restarting}
	for _, unitState := range isa88.States() {
		var want []v1alpha1.UnitCommandSpec
		if slices.Contains(held, unitState) {
			want = []v1alpha1.UnitCommandSpec{{Command: v1alpha1.CommandHold, Reason: "edge-1 reboots"}}
		}
		sent, err := hold(t, unitState, nil)
		require.NoError(t, err)
		assert.Equal(t, want, sent, unitState)
	}
}

func TestHoldFailsOnlyIfNothingStopsTheUnit(t *testing.T) {
	_, err := hold(t, isa88.Running, apierrors.NewConflict(v1alpha1.Resource("units"), "mixer", errors.New("STOP is in progress")))
	require.NoError(t, err)
	_, err = hold(t, isa88.Running, errors.New("the store is full"))
	assert.EqualError(t, err, "hold Unit north/mixer: the store is full")
}
