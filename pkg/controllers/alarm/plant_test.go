package alarm

import (
	"context"
	"fmt"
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

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa18"
)

const (
	site = "site"
	// level is the Alarm of above("t0") in the Unit mixing.
	level = "mixing.mixing.t0.high"
)

// plant is a store, runtimes, and a controller that can restart.
type plant struct {
	t      *testing.T
	api    *fakeapi.API
	client physicalclient.PhysicalV1alpha1Interface
	events *record.FakeRecorder
	stop   func()

	// required is true if a Unit requires the devices.
	required   atomic.Bool
	memoryFull atomic.Bool

	urgent  atomic.Bool
	ids     atomic.Int64
	changes *work.Topic[types.NamespacedName]
	stored  func(types.NamespacedName) ([]runtimeapi.Alarm, bool)

	mu       sync.Mutex
	contacts map[types.NamespacedName]runtimelink.Contact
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
		}
		p.client = p.api.PhysicalV1alpha1()
		p.api.Fake.PrependReactor("*", "alarms", func(action clienttesting.Action) (bool, runtime.Object, error) {
			if write, ok := action.(clienttesting.CreateAction); ok {
				alarm := write.GetObject().(*v1alpha1.Alarm)
				p.mu.Lock()
				defer p.mu.Unlock()
				p.writes[alarm.Name] = append(p.writes[alarm.Name], stateOf(alarm))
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
		Alarms: caches.Of(physical.Alarms()), Units: caches.Of(physical.Units()), ControlModules: caches.Of(physical.ControlModules()),
		Modules: caches.Of(physical.IOModules()), Profiles: caches.Of(physical.DeviceProfiles()),
		Controllers: caches.Of(physical.Controllers()),
		Clusters:    caches.Of(talos.TalosClusters()), Machines: caches.Of(talos.TalosMachines()),
		UnitsOf: func(types.NamespacedName) []types.NamespacedName {
			if p.required.Load() {
				return []types.NamespacedName{{Namespace: site, Name: "mixing"}}
			}
			return nil
		},
		Contacts: func(unit types.NamespacedName) []runtimelink.Contact {
			p.mu.Lock()
			defer p.mu.Unlock()
			contact := p.contacts[unit]
			// A heartbeat has just arrived.
			contact.Reported.Runtime.Time = time.Now()
			contact.Reported.Runtime.Uptime = time.Since(contact.Created)
			return []runtimelink.Contact{contact}
		},
		ContactChanges: p.changes,
		UrgentWaits:    p.urgent.Load,
		NewID:          func() string { return strconv.FormatInt(p.ids.Add(1), 10) },
	})
	p.stored = Stored(c.Alarms)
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

// addUnit adds a running Unit with a runtime, and a ControlModule of the same name with the tags t0, t1 and so on.
func (p *plant) addUnit(namespace, name string, tags int) {
	controlModule := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: namespace}}
	controlModule.Spec.UnitRef.Name = name
	for i := range tags {
		tag := v1alpha1.Tag{Name: fmt.Sprint("t", i), Address: "holding:0", Description: fmt.Sprint("Tag ", i)}
		tag.IOModuleRef.Name = "plc"
		controlModule.Spec.Tags = append(controlModule.Spec.Tags, tag)
	}
	_, err := p.client.ControlModules(namespace).Create(p.t.Context(), controlModule, metav1.CreateOptions{})
	require.NoError(p.t, err)
	_, err = p.client.Units(namespace).Create(p.t.Context(), &v1alpha1.Unit{
		ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: namespace, UID: "unit"},
		Status:     v1alpha1.UnitStatus{State: v1alpha1.UnitRunning, RuntimePodUID: "pod", Run: &v1alpha1.UnitRun{ID: "batch-7"}},
	}, metav1.CreateOptions{})
	require.NoError(p.t, err)
	synctest.Wait()
	p.changeRuntime(namespace, name, func(c *runtimelink.Contact) {
		*c = runtimelink.Contact{UID: "pod", InContact: true, Created: time.Now(), Reported: runtimeapi.ReportedState{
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
func above(tag string) runtimeapi.Alarm {
	return runtimeapi.Alarm{
		TagKey: runtimeapi.TagKey{ControlModule: "mixing", Name: tag}, Reason: v1alpha1.ReasonOutsideLimits, Limit: v1alpha1.LimitHigh,
		Summary: "above 80 bar", Priority: "High", Instruction: "Close valve V7.", Since: time.Now().Truncate(time.Second).UTC(),
	}
}

// floodOf returns alarms of the tags t1, t2 and so on.
func floodOf(count int, priority string) []runtimeapi.Alarm {
	alarms := make([]runtimeapi.Alarm, count)
	for i := range alarms {
		alarms[i] = above(fmt.Sprint("t", i+1))
		alarms[i].Priority = priority
	}
	return alarms
}

// report sets the alarms that the runtime of the Unit mixing reports.
func (p *plant) report(namespace string, alarms ...runtimeapi.Alarm) {
	p.changeRuntime(namespace, "mixing", func(c *runtimelink.Contact) {
		c.Reported.Alarms = alarms
		c.Reported.AlarmCount = len(alarms)
	})
}

func (p *plant) unit() *v1alpha1.Unit {
	unit, err := p.client.Units(site).Get(p.t.Context(), "mixing", metav1.GetOptions{})
	require.NoError(p.t, err)
	return unit
}

func (p *plant) changeUnit(change func(*v1alpha1.UnitStatus)) {
	unit := p.unit()
	change(&unit.Status)
	_, err := p.client.Units(site).UpdateStatus(p.t.Context(), unit, metav1.UpdateOptions{})
	require.NoError(p.t, err)
	synctest.Wait()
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

func stateOf(alarm *v1alpha1.Alarm) string {
	switch {
	case alarm == nil:
		return "absent"
	case isa18.Normal(alarm):
		return "Normal"
	default:
		return string(alarm.Status.State)
	}
}
