package alarm

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

const (
	site = "site"
	// level is the Alarm of above("t0") in the Unit mixing.
	level = "mixing.mixing.t0.high"
)

// plant is a store, runtimes, and a controller that can restart.
type plant struct {
	t          *testing.T
	api        *fakeapi.API
	client     physicalclient.PhysicalV1alpha1Interface
	events     *record.FakeRecorder
	stop       func()
	controller *Controller

	problems atomic.Pointer[[]isa18.Problem]
	urgent   atomic.Bool
	ids      atomic.Int64
	changes  *work.Topic[types.NamespacedName]

	mu       sync.Mutex
	contacts map[types.NamespacedName]runtimelink.Contact
	// deaf is true if the runtimes get no dismissals.
	deaf bool
	// required has the devices of each Unit in the namespace site.
	required map[string][]string
	// writes has the states that were written, by the name of the Alarm.
	writes map[string][]string
}

func inPlant(t *testing.T, test func(t *testing.T, p *plant)) {
	synctest.Test(t, func(t *testing.T) {
		// The clock of a test begins with the year 2000, and earlier times are invalid.
		time.Sleep(24 * time.Hour)
		p := &plant{
			t: t, api: fakeapi.New(), events: record.NewFakeRecorder(10_000),
			contacts: map[types.NamespacedName]runtimelink.Contact{}, writes: map[string][]string{},
			required: map[string][]string{},
		}
		p.client = p.api.PhysicalV1alpha1()
		p.api.Fake.PrependReactor("*", "alarms", func(action clienttesting.Action) (bool, runtime.Object, error) {
			if write, ok := action.(clienttesting.CreateAction); ok {
				alarm := write.GetObject().(*v1alpha1.Alarm)
				p.mu.Lock()
				defer p.mu.Unlock()
				p.writes[alarm.Name] = append(p.writes[alarm.Name], shownAs(alarm))
			}
			return false, nil, nil
		})
		p.start()
		defer func() { p.stop() }()
		test(t, p)
	})
}

func (p *plant) start() {
	ctx, cancel := context.WithCancel(p.t.Context())
	factory := informers.NewSharedInformerFactory(p.api.Fake, 0)
	physical := factory.Physical().V1alpha1()
	talos := factory.Talos().V1alpha1()
	p.changes = &work.Topic[types.NamespacedName]{}
	c := New(Options{
		Client: p.client, Recorder: p.events, Clock: clock.RealClock{}, Namespace: "system",
		Alarms: caches.Of(physical.Alarms()), Units: caches.Of(physical.Units()), Modules: caches.Of(physical.IOModules()),
		Controllers: caches.Of(physical.Controllers()),
		Clusters:    caches.Of(talos.TalosClusters()), Machines: caches.Of(talos.TalosMachines()),
		Index: p, Dismiss: p.dismiss,
		Contacts: func(unit types.NamespacedName) []runtimelink.Contact {
			p.mu.Lock()
			defer p.mu.Unlock()
			return []runtimelink.Contact{p.contacts[unit]}
		},
		Problems:       []func() []isa18.Problem{func() []isa18.Problem { return ptr.Deref(p.problems.Load(), nil) }},
		ContactChanges: p.changes,
		UrgentWaits:    p.urgent.Load,
		NewID:          func() string { return strconv.FormatInt(p.ids.Add(1), 10) },
	})
	p.controller = c
	factory.Start(ctx.Done())
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(p.t, c.Run(ctx)) })
	p.stop = func() {
		cancel()
		running.Wait()
		factory.Shutdown()
	}
	p.wait(time.Second)
}

func (p *plant) wait(duration time.Duration) {
	time.Sleep(duration)
	synctest.Wait()
}

// UnitsOf implements Index.
func (p *plant) UnitsOf(module types.NamespacedName) (units []types.NamespacedName) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for unit, modules := range p.required {
		if slices.Contains(modules, module.Name) {
			units = append(units, types.NamespacedName{Namespace: site, Name: unit})
		}
	}
	return units
}

// ModulesOf implements Index.
func (p *plant) ModulesOf(unit types.NamespacedName) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.required[unit.Name]
}

// Requires implements Index. Units only monitor the device meter.
func (p *plant) Requires(_ *v1alpha1.Unit, module string) bool { return module != "meter" }

// ModuleOfTag implements Index. Each ControlModule has the name of its device.
func (p *plant) ModuleOfTag(_ types.NamespacedName, tag string) string {
	return runtimeapi.ParseTagKey(tag).ControlModule
}

// addUnit adds a running Unit with a runtime. It requires the devices.
func (p *plant) addUnit(namespace, name string, devices ...string) {
	p.mu.Lock()
	p.required[name] = devices
	p.mu.Unlock()
	_, err := p.client.Units(namespace).Create(p.t.Context(), &v1alpha1.Unit{
		ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: namespace, UID: "unit"},
		Status:     v1alpha1.UnitStatus{State: v1alpha1.UnitRunning, RuntimePodUID: "pod", Run: &v1alpha1.UnitRun{ID: "batch-7"}},
	}, metav1.CreateOptions{})
	require.NoError(p.t, err)
	synctest.Wait()
	p.changeRuntime(namespace, name, func(c *runtimelink.Contact) {
		*c = runtimelink.Contact{UID: "pod", InContact: true, Reported: runtimeapi.ReportedState{
			Runtime: runtimeapi.RuntimeInfo{UID: "unit"}, Desired: &runtimeapi.DesiredState{ActiveRuntime: "pod"}, AlarmsKnown: true,
		}}
	})
}

func (p *plant) changeRuntime(namespace, unit string, change func(*runtimelink.Contact)) {
	key := types.NamespacedName{Namespace: namespace, Name: unit}
	p.mu.Lock()
	contact := p.contacts[key]
	change(&contact)
	p.contacts[key] = contact
	p.mu.Unlock()
	p.changes.Publish(key)
}

// above returns an alarm of a tag of the Unit mixing that begins now.
func (p *plant) above(tag string) runtimeapi.Alarm {
	return runtimeapi.Alarm{
		TagKey: runtimeapi.TagKey{ControlModule: "mixing", Name: tag}, Reason: v1alpha1.ReasonOutsideLimits, Limit: v1alpha1.LimitHigh,
		Occurrence: fmt.Sprint("series", p.ids.Add(1), ".1"), Priority: "High", Since: time.Now(),
		Summary: "Pressure is above 80 bar", Instruction: "Close valve V7.", Details: "It was 83 bar.",
	}
}

// bad returns a bad measurement that begins now. Its cause is a device, or "".
func (p *plant) bad(tag, device string) runtimeapi.Alarm {
	alarm := p.above(tag)
	alarm.Reason = v1alpha1.ReasonBadMeasurement
	alarm.Limit = ""
	alarm.Cause.IOModule = device
	return alarm
}

// floodOf returns alarms of the tags t1, t2 and so on.
func (p *plant) floodOf(count int, priority string) []runtimeapi.Alarm {
	alarms := make([]runtimeapi.Alarm, count)
	for i := range alarms {
		alarms[i] = p.above(fmt.Sprint("t", i+1))
		alarms[i].Priority = priority
	}
	return alarms
}

// report sets the active alarms of the Unit mixing.
func (p *plant) report(namespace string, alarms ...runtimeapi.Alarm) {
	p.reportOn(namespace, "mixing", alarms...)
}

// reportOn sets the active alarms of a Unit. Like a runtime, it lists the others as ended until they are dismissed.
func (p *plant) reportOn(namespace, unit string, alarms ...runtimeapi.Alarm) {
	p.changeRuntime(namespace, unit, func(c *runtimelink.Contact) {
		active := map[runtimeapi.AlarmID]bool{}
		for _, alarm := range alarms {
			active[alarm.ID()] = true
		}
		list := slices.Clone(alarms)
		for _, previous := range c.Reported.Alarms {
			if previous.Active() {
				previous.Until = time.Now()
			}
			if !active[previous.ID()] {
				list = append(list, previous)
			}
		}
		c.Reported.Alarms = list
		c.Reported.AlarmCount = len(list)
	})
}

// dismiss removes ended occurrences from the list of a runtime. The controller notices that at its next evaluation.
func (p *plant) dismiss(unit types.NamespacedName, occurrences []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.contacts[unit]
	listed := len(c.Reported.Alarms)
	c.Reported.Alarms = slices.DeleteFunc(slices.Clone(c.Reported.Alarms), func(a runtimeapi.Alarm) bool {
		_, dismissed := slices.BinarySearch(occurrences, a.Occurrence)
		return dismissed && !a.Active() && !p.deaf
	})
	c.Reported.AlarmCount -= listed - len(c.Reported.Alarms)
	p.contacts[unit] = c
}

// listed returns the number of alarms that the runtime of the Unit mixing lists.
func (p *plant) listed() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.contacts[types.NamespacedName{Namespace: site, Name: "mixing"}].Reported.Alarms)
}

func (p *plant) unit() *v1alpha1.Unit { return p.unitNamed("mixing") }

func (p *plant) unitNamed(name string) *v1alpha1.Unit {
	unit, err := p.client.Units(site).Get(p.t.Context(), name, metav1.GetOptions{})
	require.NoError(p.t, err)
	return unit
}

func (p *plant) changeUnit(change func(*v1alpha1.UnitStatus)) { p.changeStatus("mixing", change) }

func (p *plant) changeStatus(name string, change func(*v1alpha1.UnitStatus)) {
	unit := p.unitNamed(name)
	change(&unit.Status)
	_, err := p.client.Units(site).UpdateStatus(p.t.Context(), unit, metav1.UpdateOptions{})
	require.NoError(p.t, err)
	synctest.Wait()
}

func (p *plant) addInterlocks(name string, interlocks ...string) {
	unit := p.unitNamed(name)
	for _, interlock := range interlocks {
		unit.Spec.Interlocks = append(unit.Spec.Interlocks, v1alpha1.Interlock{Name: interlock})
	}
	_, err := p.client.Units(site).Update(p.t.Context(), unit, metav1.UpdateOptions{})
	require.NoError(p.t, err)
}

// addModule adds an Online device. controller may be "".
func (p *plant) addModule(name, host, controller string) {
	module := &v1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: site, UID: types.UID(name)},
		Spec:       v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolModbus, Modbus: &v1alpha1.ModbusConnection{Endpoint: "tcp://" + host}},
		Status:     v1alpha1.IOModuleStatus{State: v1alpha1.ModuleOnline},
	}
	if controller != "" {
		module.Spec.ControllerRef = &v1alpha1.ControllerReference{Name: controller}
	}
	_, err := p.client.IOModules(site).Create(p.t.Context(), module, metav1.CreateOptions{})
	require.NoError(p.t, err)
}

func (p *plant) setModule(name string, state v1alpha1.ModuleState, reason string) {
	module, err := p.client.IOModules(site).Get(p.t.Context(), name, metav1.GetOptions{})
	require.NoError(p.t, err)
	module.Status = v1alpha1.IOModuleStatus{State: state, Reason: reason, LastTransitionTime: new(metav1.Now())}
	_, err = p.client.IOModules(site).UpdateStatus(p.t.Context(), module, metav1.UpdateOptions{})
	require.NoError(p.t, err)
	synctest.Wait()
}

// connect sets what the runtime of a Unit reports about a device.
func (p *plant) connect(unit string, connection runtimeapi.ModuleConnection) {
	connection.Known = true
	connection.UID = connection.Name
	p.changeRuntime(site, unit, func(c *runtimelink.Contact) {
		isSame := func(m runtimeapi.ModuleConnection) bool { return m.UID == connection.UID }
		c.Reported.Modules = append(slices.DeleteFunc(slices.Clone(c.Reported.Modules), isSame), connection)
	})
}

func (p *plant) names() (names []string) {
	for _, alarm := range p.alarms(site) {
		names = append(names, alarm.Name)
	}
	slices.Sort(names)
	return names
}

func (p *plant) alarms(namespace string) []v1alpha1.Alarm {
	list, err := p.client.Alarms(namespace).List(p.t.Context(), metav1.ListOptions{})
	require.NoError(p.t, err)
	return list.Items
}

// alarm returns an Alarm, or nil.
func (p *plant) alarm(name string) *v1alpha1.Alarm {
	for _, alarm := range p.alarms(site) {
		if alarm.Name == name {
			return &alarm
		}
	}
	return nil
}

// act makes a user's transition, as the subresources do. It does nothing if the source has no Alarm.
func (p *plant) act(name string, transition func(v1alpha1.AlarmStatus) v1alpha1.AlarmStatus) {
	if alarm := p.alarm(name); alarm != nil {
		alarm.Status = transition(alarm.Status)
		_, err := p.client.Alarms(site).Update(p.t.Context(), alarm, metav1.UpdateOptions{})
		require.NoError(p.t, err)
		synctest.Wait()
	}
}

func acknowledge(s v1alpha1.AlarmStatus) v1alpha1.AlarmStatus {
	return isa18.Acknowledge(s, "alice", "", time.Now())
}

func unshelve(s v1alpha1.AlarmStatus) v1alpha1.AlarmStatus {
	return isa18.Unshelve(s, "alice", time.Now())
}

func shelveFor(duration time.Duration) func(v1alpha1.AlarmStatus) v1alpha1.AlarmStatus {
	return func(s v1alpha1.AlarmStatus) v1alpha1.AlarmStatus {
		return isa18.Shelve(s, "alice", "repair", time.Now().Add(duration))
	}
}

// history returns the states that were written for an Alarm.
func (p *plant) history(name string) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.writes[name]
}

func shownAs(alarm *v1alpha1.Alarm) string {
	switch {
	case alarm == nil:
		return "absent"
	case isa18.Normal(alarm):
		return "Normal"
	default:
		return string(alarm.Status.State)
	}
}
