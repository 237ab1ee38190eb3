package unit

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kruntime "k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	apiwatch "k8s.io/apimachinery/pkg/watch"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/unit/decision"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
)

// The fake API server panics if a watcher is more than 100 events behind. Tests with a thousand Units need more.
func TestMain(m *testing.M) {
	apiwatch.DefaultChanSize = 1 << 13
	golden.Main(m)
}

// These times repeat those of the package decision.
const (
	commandLifetime         = 10 * time.Second
	confirmationPause       = 500 * time.Millisecond
	defaultUnknownHoldAfter = time.Minute
	transientTimeout        = 30 * time.Second
)

// errCrashed is the error of requests after their process has ended.
var errCrashed = errors.New("the process has ended")

// plant has a store with IOModules and Units in one namespace, their runtimes, and the leading controllers. The store checks
// resourceVersions and stores status and spec separately. It has no admission, validation or defaults.
type plant struct {
	t        testing.TB
	fake     *fake.Clientset
	runtimes *runtimes
	clock    *wallClock
	// client is used by the controllers.
	client physicalclient.PhysicalV1alpha1Interface

	mu      sync.Mutex
	version int
	calls   int
	// before and after are called before and after each request of the controllers is executed. Their error is the result of the request.
	// They may change stored objects by the methods of plant.
	before, after func(call string, number int) error
	// stored is called with each written status.
	stored func(*v1alpha1.Unit)
	// unmeasured are devices that this leader has not measured.
	unmeasured map[string]bool
	// unstored has the IOModules for which the store refuses a new state.
	unstored   map[string]bool
	onUnstored func(module types.NamespacedName)
	// detected is when this leader learned of the failure of a device.
	detected map[string]time.Time
	metrics  *prometheus.Registry
	episodes int
	outages  outages
	events   kubekit.Events
	tracker  *failure.Tracker
	// tracksPanics lets the test continue after a panic of the controller.
	tracksPanics bool
}

// wallClock is a clock that users can set.
type wallClock struct {
	mu  sync.Mutex
	set time.Duration
}

func (c *wallClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Round(0).Add(c.set)
}

func (c *wallClock) jump(by time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.set += by
}

var (
	unitResource   = v1alpha1.SchemeGroupVersion.WithResource("units")
	moduleResource = v1alpha1.SchemeGroupVersion.WithResource("iomodules")
	moduleOfTags   = v1alpha1.SchemeGroupVersion.WithResource("controlmodules")
)

func newPlant(t testing.TB) *plant {
	p := &plant{
		t:          t,
		fake:       fake.NewSimpleClientset(),
		runtimes:   newRuntimes(),
		clock:      &wallClock{},
		unmeasured: map[string]bool{},
		unstored:   map[string]bool{},
		detected:   map[string]time.Time{},
	}
	p.client = p.fake.PhysicalV1alpha1()
	p.fake.PrependReactor("*", "*", p.serve)
	return p
}

// serve handles requests before the fake API server does. The fake's lock is held, so it uses the tracker.
func (p *plant) serve(action clienttesting.Action) (bool, kruntime.Object, error) {
	verb := action.GetVerb()
	if verb == "watch" {
		return false, nil, nil
	}
	call := verb + " " + action.GetResource().Resource
	p.mu.Lock()
	p.calls++
	number := p.calls
	before := p.before
	after := p.after
	p.mu.Unlock()
	if before != nil {
		if err := before(call, number); err != nil {
			return true, nil, err
		}
	}
	var object kruntime.Object
	var err error
	switch a := action.(type) {
	case clienttesting.UpdateAction:
		object, err = p.updateStatus(a)
	default:
		var handled bool
		handled, object, err = clienttesting.ObjectReaction(p.fake.Tracker())(action)
		if !handled {
			return false, nil, nil
		}
	}
	if err == nil && after != nil {
		err = after(call, number)
	}
	if err != nil {
		return true, nil, err
	}
	return true, object, nil
}

func (p *plant) updateStatus(action clienttesting.UpdateAction) (kruntime.Object, error) {
	update, ok := action.GetObject().(*v1alpha1.Unit)
	if !ok || action.GetSubresource() != "status" {
		return nil, fmt.Errorf("the controller writes %T, subresource %q", action.GetObject(), action.GetSubresource())
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	stored, err := p.fake.Tracker().Get(unitResource, update.Namespace, update.Name)
	if err != nil {
		return nil, err
	}
	is := stored.(*v1alpha1.Unit).DeepCopy()
	if update.ResourceVersion != is.ResourceVersion || update.ResourceVersion == "" {
		return nil, apierrors.NewConflict(schema.GroupResource{Resource: "units"}, update.Name, errors.New("it is newer"))
	}
	p.check(is, update)
	is.Status = *update.Status.DeepCopy()
	p.put(unitResource, is)
	if p.stored != nil {
		p.stored(is)
	}
	return is.DeepCopy(), nil
}

// check fails if a controller runs a Unit without a command.
func (p *plant) check(from, to *v1alpha1.Unit) {
	was := isa88.State(from.Status.State)
	is := isa88.State(to.Status.State)
	if was == is {
		return
	}
	if (is != isa88.Running && is != isa88.Restarting) || was == isa88.Restarting {
		return
	}
	c := from.Status.LastCommand
	require.NotNil(p.t, c, "%s, %s", was, is)
	assert.Equal(p.t, v1alpha1.CommandAccepted, c.Outcome)
	assert.True(p.t, decision.SetsInMotion(&v1alpha1.Unit{}, c))
}

// put stores an object under a new resourceVersion; the caller has the lock.
func (p *plant) put(resource schema.GroupVersionResource, object kruntime.Object) {
	accessor, err := meta.Accessor(object)
	require.NoError(p.t, err)
	p.version++
	accessor.SetResourceVersion(strconv.Itoa(p.version))
	if accessor.GetUID() == "" {
		accessor.SetUID(types.UID("uid-of-" + accessor.GetName()))
	}
	if err := p.fake.Tracker().Update(resource, object, accessor.GetNamespace()); apierrors.IsNotFound(err) {
		assert.NoError(p.t, p.fake.Tracker().Create(resource, object, accessor.GetNamespace()))
	} else if err != nil {
		p.t.Error(err)
	}
}

func (p *plant) store(resource schema.GroupVersionResource, object kruntime.Object) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.put(resource, object)
}

// module stores an IOModule in a state.
func (p *plant) module(name string, state v1alpha1.ModuleState) {
	now := metav1.NewTime(p.clock.Now()).Rfc3339Copy()
	m := &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name, Generation: 1}}
	m.Status = v1alpha1.IOModuleStatus{State: state, Reason: "Told", LastTransitionTime: &now, ObservedGeneration: 1}
	if stored, err := p.fake.Tracker().Get(moduleResource, ns, name); err == nil {
		if is := stored.(*v1alpha1.IOModule); is.Status.State == state {
			return
		}
	}
	p.store(moduleResource, m)
}

func (p *plant) deleteModule(name string) {
	assert.NoError(p.t, p.fake.Tracker().Delete(moduleResource, ns, name))
}

// unit stores a Unit in a state, and a ControlModule with tags for the IOModules.
func (p *plant) unit(name string, state isa88.State, modules ...string) {
	unit := unitIn(state)
	unit.Name = name
	unit.UID = ""
	now := metav1.NewTime(p.clock.Now()).Rfc3339Copy()
	unit.Status.LastTransitionTime = &now
	p.store(unitResource, unit)
	p.tags(name, name, modules...)
}

func (p *plant) tags(controlModule, unit string, modules ...string) {
	p.controlModule(controlModule, unit, false, modules)
}

func (p *plant) monitoredTags(controlModule, unit string, modules ...string) {
	p.controlModule(controlModule, unit, true, modules)
}

func (p *plant) controlModule(name, unit string, monitorOnly bool, modules []string) {
	c := &v1alpha1.ControlModule{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name},
		Spec:       v1alpha1.ControlModuleSpec{UnitRef: v1alpha1.UnitReference{Name: unit}, MonitorOnly: monitorOnly},
	}
	for i, m := range modules {
		for j := range 2 {
			c.Spec.Tags = append(c.Spec.Tags, v1alpha1.Tag{
				Name: fmt.Sprintf("t%d-%d", i, j), IOModuleRef: v1alpha1.IOModuleReference{Name: m},
			})
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	c.Generation = int64(p.version)
	p.put(moduleOfTags, c)
}

// change changes a stored Unit as another client does.
func (p *plant) change(name string, change func(*v1alpha1.Unit)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	stored, err := p.fake.Tracker().Get(unitResource, ns, name)
	if err != nil {
		p.t.Error(err)
		return
	}
	unit := stored.(*v1alpha1.Unit).DeepCopy()
	change(unit)
	p.put(unitResource, unit)
}

// send stores a command.
func (p *plant) send(unit string, name v1alpha1.UnitCommandName, override bool) {
	now := metav1.NewTime(p.clock.Now()).Rfc3339Copy()
	p.change(unit, func(u *v1alpha1.Unit) {
		u.Status.LastCommand = &v1alpha1.UnitCommandRecord{
			ID: "id", Command: name, Actor: "alice", Reason: "batch 7", RequestedAt: &now,
			Outcome: v1alpha1.CommandAccepted, Override: override,
		}
	})
}

func (p *plant) get(name string) *v1alpha1.Unit {
	p.t.Helper()
	stored, err := p.fake.Tracker().Get(unitResource, ns, name)
	require.NoError(p.t, err)
	return stored.(*v1alpha1.Unit).DeepCopy()
}

// settle waits until nothing changes, and returns the state of the Unit.
func (p *plant) settle(name string) isa88.State {
	p.t.Helper()
	synctest.Wait()
	return isa88.State(p.get(name).Status.State)
}

// want fails if the Unit does not settle in a state.
func (p *plant) want(name string, state isa88.State) *v1alpha1.Unit {
	p.t.Helper()
	got := p.settle(name)
	require.Equal(p.t, state, got, name)
	return p.get(name)
}

// hook sets before and after, and counts requests from 1 again.
func (p *plant) hook(before, after func(call string, number int) error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.before = before
	p.after = after
	p.calls = 0
}

func (p *plant) measured(name string, is bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unmeasured[name] = !is
}

func nn(name string) types.NamespacedName { return types.NamespacedName{Namespace: ns, Name: name} }

// cacheSync is the time until the controllers start.
const cacheSync = 150 * time.Millisecond

// evidence implements Evidence for a plant.
type evidence struct{ *plant }

func (e evidence) Confirmed(module types.NamespacedName, uid types.UID) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return !e.unmeasured[module.Name] && uid == types.UID("uid-of-"+module.Name)
}

func (e evidence) Unstored(module types.NamespacedName) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.unstored[module.Name]
}

func (e evidence) Detected(module types.NamespacedName) time.Time {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.detected[module.Name]
}

// topics returns the topics of a new leader. Only the last leader gets changes.
func (p *plant) topics() (contacts, unstored *work.Topic[types.NamespacedName]) {
	contacts = &work.Topic[types.NamespacedName]{}
	unstored = &work.Topic[types.NamespacedName]{}
	p.runtimes.mu.Lock()
	p.runtimes.changed = []func(types.NamespacedName){contacts.Publish}
	p.runtimes.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.onUnstored = unstored.Publish
	return contacts, unstored
}

// fails sets whether the store refuses the state of an IOModule.
func (p *plant) fails(name string, unstored bool) {
	p.mu.Lock()
	p.unstored[name] = unstored
	changed := p.onUnstored
	p.mu.Unlock()
	changed(types.NamespacedName{Namespace: ns, Name: name})
}

// leader has the controllers of one leader.
type leader struct {
	cancel  context.CancelFunc
	running sync.WaitGroup
	plant   *plant
	informs informers.SharedInformerFactory
	index   *sharedindex.Index
	units   *Controller
}

func newTracker() *failure.Tracker {
	return failure.NewTracker(failure.NewMetrics(prometheus.NewRegistry()),
		"controlmodule", "iomodule", "networkprobe", "runtimelink", "unit", "unitruntime")
}

// lead starts controllers without any state.
func (p *plant) lead() *leader {
	ctx, cancel := context.WithCancel(context.Background())
	l := &leader{cancel: cancel, plant: p, informs: informers.NewSharedInformerFactory(p.fake, 0)}
	physical := l.informs.Physical().V1alpha1()
	p.metrics = prometheus.NewRegistry()
	p.tracker = newTracker()
	if p.tracksPanics {
		ctx = p.tracker.NewContext(ctx, Name)
	}
	contacts, unstored := p.topics()
	index, err := sharedindex.New(l.informs)
	require.NoError(p.t, err)
	l.index = index
	c := New(Options{
		ContactChanges:  contacts,
		UnstoredChanges: unstored,
		Outages:         &p.outages,
		OutageChanges:   &p.outages.changes,
		Index:           index,
		Metrics:         NewMetrics(p.metrics),
		Tracker:         p.tracker,
		Client:          p.client,
		Units:           caches.Of(physical.Units()),
		ControlModules:  caches.Of(physical.ControlModules()),
		Modules:         caches.Of(physical.IOModules()),
		Profiles:        caches.Of(physical.DeviceProfiles()),
		Runtimes:        p.runtimes,
		Evidence:        evidence{p},
		Recorder:        &p.events,
		Clock:           clock.RealClock{},
		Wall:            p.clock.Now,
		NewEpisode: func() string {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.episodes++
			return "episode-" + strconv.Itoa(p.episodes)
		},
	})
	l.units = c
	p.runtimes.mu.Lock()
	p.runtimes.holdPlan = func(unit types.NamespacedName) string {
		return c.cachedHoldPlan(&v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: unit.Namespace, Name: unit.Name}})
	}
	p.runtimes.mu.Unlock()
	l.informs.Start(ctx.Done())
	l.running.Go(func() {
		assert.NoError(p.t, c.Run(ctx))
	})
	p.t.Cleanup(l.crash)
	// Informers check every 100 ms whether the caches are full.
	time.Sleep(cacheSync)
	return l
}

// crash stops the controllers immediately, and returns after all of their goroutines have ended.
func (l *leader) crash() {
	l.cancel()
	l.running.Wait()
	l.informs.Shutdown()
}

// runtimes has a fake runtime for each Unit. It applies desired states immediately, unless it is unavailable or slow.
type runtimes struct {
	mu      sync.Mutex
	away    map[string]bool
	slow    map[string]bool
	units   map[string]*fakeRuntime
	changed []func(types.NamespacedName)
	gone    []string
	// holdPlan returns the digest of the plan that a runtime has loaded.
	holdPlan func(types.NamespacedName) string
}

type fakeRuntime struct {
	desired       runtimeapi.DesiredState
	reported      runtimeapi.ReportedState
	desiredStates []runtimeapi.DesiredState
	// others are other runtimes of the Unit.
	others []runtimelink.Contact
}

func newRuntimes() *runtimes {
	return &runtimes{away: map[string]bool{}, slow: map[string]bool{}, units: map[string]*fakeRuntime{}}
}

func (r *runtimes) SendDesired(unit types.NamespacedName, desired runtimeapi.DesiredState) {
	r.mu.Lock()
	u := r.of(unit.Name)
	if desired.Revision < u.desired.Revision {
		r.mu.Unlock()
		return
	}
	news := !reflect.DeepEqual(u.desired, desired)
	u.desired = desired
	if news {
		u.desiredStates = append(u.desiredStates, desired)
	}
	if !news || r.away[unit.Name] {
		r.mu.Unlock()
		return
	}
	r.do(unit.Name)
	changed := r.changed
	r.mu.Unlock()
	for _, f := range changed {
		f(unit)
	}
}

// do applies the desired state of a runtime.
func (r *runtimes) do(name string) {
	u := r.of(name)
	desired := u.desired
	u.reported.Runtime = runtimeapi.RuntimeInfo{BootID: "boot", Unit: name, UID: desired.UID, ConfigHash: "hash"}
	u.reported.Desired = &desired
	u.reported.Applied = !r.slow[name]
	u.reported.AlarmsKnown = true
	if desired.Check != nil {
		u.reported.Permissive = &runtimeapi.Permissive{Check: desired.Check.ID}
	}
	if local := u.reported.LocalDecision; local != nil && desired.AcknowledgedDecision == local.ID && !isa88.Holdable(desired.State) {
		u.reported.LocalDecision = nil
	}
}

func (r *runtimes) of(name string) *fakeRuntime {
	if r.units[name] == nil {
		r.units[name] = &fakeRuntime{}
	}
	return r.units[name]
}

func (r *runtimes) Forget(unit types.NamespacedName) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.gone = append(r.gone, unit.Name)
	r.of(unit.Name).desired = runtimeapi.DesiredState{}
}

func (r *runtimes) Contacts(unit types.NamespacedName) []runtimelink.Contact {
	r.mu.Lock()
	defer r.mu.Unlock()
	u := r.of(unit.Name)
	u.reported.HoldPlan = r.holdPlan(unit)
	return append([]runtimelink.Contact{{
		Pod:       "unit-runtime-" + unit.Name,
		UID:       types.UID("pod-of-" + unit.Name),
		Reported:  u.reported,
		InContact: !r.away[unit.Name] && u.reported.Runtime.UID != "",
	}}, u.others...)
}

// set changes a runtime and notifies the controllers.
func (r *runtimes) set(name string, set func(*fakeRuntime)) {
	r.mu.Lock()
	set(r.of(name))
	changed := r.changed
	r.mu.Unlock()
	for _, f := range changed {
		f(types.NamespacedName{Namespace: ns, Name: name})
	}
}

func (r *runtimes) desiredStates(name string) []runtimeapi.DesiredState {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]runtimeapi.DesiredState(nil), r.of(name).desiredStates...)
}

const (
	ns  = "site-north"
	pod = "unit-runtime-reactor"
)

func begin() time.Time { return time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC) }

func at(after time.Duration) *metav1.Time {
	t := metav1.NewTime(begin().Add(after))
	return &t
}

// unitIn returns a stored Unit in a state.
func unitIn(state isa88.State) *v1alpha1.Unit {
	unit := &v1alpha1.Unit{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "reactor", UID: "uid-of-reactor", ResourceVersion: "7", Generation: 1},
		Spec:       v1alpha1.UnitSpec{UnknownHoldAfter: &scalar.Duration{Duration: time.Minute}},
		Status: v1alpha1.UnitStatus{
			State: v1alpha1.UnitState(state), LastTransitionTime: at(-5 * time.Second),
		},
	}
	if state == isa88.Holding || state == isa88.Held || state == isa88.Restarting {
		unit.Status.Hold = &v1alpha1.UnitHold{
			StartedAt: at(-time.Minute), PreviousState: v1alpha1.UnitRunning, Episode: "first",
			Causes: []v1alpha1.UnitHoldCause{{Cause: v1alpha1.HoldCauseOperator, DetectedAt: at(-time.Minute), Object: "alice"}},
		}
	}
	return unit
}

// localDecisionOf returns a hold of the runtime with one cause for each object.
func localDecisionOf(cause v1alpha1.HoldCause, message string, objects ...string) *runtimeapi.LocalDecision {
	localDecision := &runtimeapi.LocalDecision{ID: "decision", At: begin()}
	for _, object := range objects {
		localDecision.Causes = append(localDecision.Causes, runtimeapi.HoldCause{Cause: cause, Object: object, Message: message})
	}
	return localDecision
}

// deviceDecision returns the hold of a runtime that has lost devices while the server was unavailable.
func deviceDecision(modules ...string) *runtimeapi.LocalDecision {
	return localDecisionOf(v1alpha1.HoldCauseDevice, "the runtime held the Unit: a device failed while the server was away", modules...)
}
