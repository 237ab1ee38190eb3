package runtimelink

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	k8sruntime "k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"

	fieldplanefake "github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	fieldplaneinformers "github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/hostfake"
)

const (
	ns      = "site-north"
	patient = 30 * time.Second
)

func mixer() types.NamespacedName { return types.NamespacedName{Namespace: ns, Name: "mixer"} }

// fakeRuntime is a runtime without a network. Tests set its reported states, and whether it accepts desired states.
type fakeRuntime struct {
	startedAt time.Time

	mu            sync.Mutex
	reported      runtimeapi.ReportedState
	desiredStates []runtimeapi.DesiredState
	streams       map[chan struct{}]bool
	// refuse is the error of streams and of Put, or nil.
	refuse error
	// hang: Put blocks until its context ends.
	hang      bool
	following int
	closed    int
	watches   int
	// alarms is the response to a request for all alarms; nil makes it hang. stored has the argument of each PutAlarms.
	alarms *runtimeapi.AlarmList
	stored []runtimeapi.StoredAlarms
	// events are all events of the process, and confirmed is their cursor. The clock is ahead by skew.
	events    []runtimeapi.Event
	confirmed int64
	skew      time.Duration
}

func newFakeRuntime(uid string) *fakeRuntime {
	return &fakeRuntime{
		reported: runtimeapi.ReportedState{
			Format: runtimeapi.Format, Runtime: runtimeapi.RuntimeInfo{BootID: "b1", UID: uid, ConfigHash: "h"},
		},
		startedAt: time.Now(),
		streams:   map[chan struct{}]bool{},
	}
}

func (f *fakeRuntime) WatchReportedState(ctx context.Context, handle func(runtimeapi.ReportedState)) error {
	f.mu.Lock()
	if err := f.refuse; err != nil {
		f.mu.Unlock()
		return err
	}
	news := make(chan struct{}, 1)
	f.streams[news] = true
	f.following++
	f.watches++
	reported := f.reported
	f.mu.Unlock()
	defer func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.streams, news)
		f.following--
	}()
	for {
		handle(reported)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-news:
		}
		f.mu.Lock()
		err := f.refuse
		reported = f.reported
		f.mu.Unlock()
		if err != nil {
			return err
		}
	}
}

func (f *fakeRuntime) Put(ctx context.Context, desired runtimeapi.DesiredState) (*runtimeapi.ReportedState, error) {
	f.mu.Lock()
	f.desiredStates = append(f.desiredStates, desired)
	refuse := f.refuse
	hang := f.hang
	f.mu.Unlock()
	if hang {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if refuse != nil {
		return nil, refuse
	}
	f.say(func(r *runtimeapi.ReportedState) {
		r.Desired = &desired
		r.Applied = true
	})
	return &runtimeapi.ReportedState{Runtime: runtimeapi.RuntimeInfo{BootID: "b1", Uptime: time.Since(f.startedAt)}}, nil
}

func (f *fakeRuntime) Close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed++
}

// say changes the reported state and sends it. An unchanged one is a heartbeat.
func (f *fakeRuntime) say(change func(*runtimeapi.ReportedState)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if change != nil {
		change(&f.reported)
	}
	for news := range f.streams {
		select {
		case news <- struct{}{}:
		default:
		}
	}
}

func (f *fakeRuntime) set(change func()) {
	f.mu.Lock()
	change()
	f.mu.Unlock()
	f.say(nil)
}

func (f *fakeRuntime) taken() []runtimeapi.DesiredState {
	f.mu.Lock()
	defer f.mu.Unlock()
	return append([]runtimeapi.DesiredState(nil), f.desiredStates...)
}

func (f *fakeRuntime) now(read func() int) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return read()
}

// site is a namespace with fake runtimes.
type site struct {
	t          *testing.T
	host       *hostfake.Clientset
	fieldplane *fieldplanefake.Clientset
	c          *Controller
	clock      clock.WithTicker
	changes    atomic.Int32
	untrusted  atomic.Int32
	urgent     atomic.Bool
	stop       func()
	journal    fakeJournal

	mu       sync.Mutex
	runtimes map[string]*fakeRuntime
}

func newSite(t *testing.T, ticking clock.WithTicker, runtimes map[string]*fakeRuntime, objects ...k8sruntime.Object) *site {
	t.Helper()
	s := &site{t: t, host: hostfake.New(), clock: ticking, runtimes: runtimes}
	factory := informers.NewSharedInformerFactory(s.host, 0)
	s.fieldplane = fieldplanefake.NewSimpleClientset(objects...)
	units := fieldplaneinformers.NewSharedInformerFactory(s.fieldplane, 0)
	s.c = New(Options{
		Pods:    caches.Of(factory.Core().V1().Pods()),
		Units:   caches.Of(units.Physical().V1alpha1().Units()),
		Journal: &s.journal,
		Connect: func(_, address string) Runtime {
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.runtimes[address]
		},
		Untrusted:    func(string) { s.untrusted.Add(1) },
		ProbeAddress: func(string, string) string { return "" },
		StoredAlarms: func(types.NamespacedName) ([]runtimeapi.StoredAlarm, bool) { return storedHold(), true },
		UrgentWaits:  s.urgent.Load,
		Clock:        ticking,
		Changed:      func(types.NamespacedName) { s.changes.Add(1) },
	})
	ctx, cancel := context.WithCancel(context.Background())
	factory.Start(ctx.Done())
	units.Start(ctx.Done())
	ended := make(chan error, 1)
	go func() { ended <- s.c.Run(ctx) }()
	s.stop = sync.OnceFunc(func() {
		cancel()
		factory.Shutdown()
		units.Shutdown()
		assert.NoError(t, testkit.Receive(t, patient, ended, "the end of the controller"))
	})
	t.Cleanup(s.stop)
	return s
}

// fakes ignore the port.
func at(ip string) string { return ip + ":9443" }

func podOf(unit, ip string, uid types.UID) *corev1.Pod {
	pod := podspec.Build(podspec.Pod{
		Namespace: ns, Name: podspec.RuntimeName(unit), Kind: podspec.Unit,
		Owner: &metav1.OwnerReference{Kind: "Unit", Name: unit, UID: types.UID("uid-of-" + unit), Controller: new(true)},
	})
	pod.UID = uid
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, podspec.UnitAnnotation, unit)
	pod.Status = corev1.PodStatus{Phase: corev1.PodRunning, PodIP: ip}
	return pod
}

func (s *site) create(pod *corev1.Pod) {
	s.t.Helper()
	_, err := s.host.CoreV1().Pods(ns).Create(context.Background(), pod, metav1.CreateOptions{})
	require.NoError(s.t, err)
}

func (s *site) update(pod *corev1.Pod) {
	s.t.Helper()
	_, err := s.host.CoreV1().Pods(ns).Update(context.Background(), pod, metav1.UpdateOptions{})
	require.NoError(s.t, err)
}

func (s *site) await(what string, done func() bool) {
	s.t.Helper()
	testkit.Within(patient).Every(2*time.Millisecond).For(s.t, what, done)
}

// reportedState returns the reported state of the only runtime, the name of its pod, and whether it is in contact.
func (s *site) reportedState() (runtimeapi.ReportedState, string, bool) {
	contacts := slices.DeleteFunc(s.c.Contacts(mixer()), func(c Contact) bool { return c.Gone })
	if len(contacts) == 0 {
		return runtimeapi.ReportedState{}, "", false
	}
	last := contacts[len(contacts)-1]
	return last.Reported, last.Pod, last.InContact
}

func (s *site) contact(want bool) func() bool {
	return func() bool {
		_, _, is := s.reportedState()
		return is == want
	}
}

func desiredState(revision int64, state isa88.State) runtimeapi.DesiredState {
	return runtimeapi.DesiredState{UID: "uid-of-mixer", Revision: revision, State: state}
}

// Req: P-16b
func TestDesiredStateIsSentAndReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeRuntime("uid-of-mixer")
		s := newSite(t, clock.RealClock{}, map[string]*fakeRuntime{at("192.0.2.1"): f})
		s.c.SendDesired(mixer(), desiredState(1, isa88.Idle))
		reported, pod, contact := s.reportedState()
		assert.Empty(t, pod, "without a pod")
		assert.False(t, contact, "without a pod")
		assert.False(t, reported.Applied, "without a pod")
		s.create(podOf("mixer", "192.0.2.1", "p1"))
		s.await("contact", s.contact(true))
		reported, pod, _ = s.reportedState()
		assert.Equal(t, "unit-runtime-mixer", pod, "want boot ID b1 of unit-runtime-mixer")
		assert.Equal(t, "b1", reported.Runtime.BootID)
		s.await("first desired state applied", func() bool {
			reported, _, _ := s.reportedState()
			return reported.Applied && reported.Desired.Revision == 1
		})
		sentAt := time.Now()
		s.c.SendDesired(mixer(), desiredState(2, isa88.Holding))
		s.await("second desired state applied", func() bool {
			reported, _, _ := s.reportedState()
			return reported.Desired.Revision == 2
		})
		// A later repetition would also deliver the desired state.
		assert.Less(t, time.Since(sentAt), runtimeapi.KeepAlive, "want less than the time between repetitions")
		assert.NotZero(t, s.changes.Load(), "want at least one")
	})
}

// Req: P-16b
func TestRepeatedOrOldDesiredStateIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeRuntime("uid-of-mixer")
		s := newSite(t, clock.RealClock{}, map[string]*fakeRuntime{at("192.0.2.1"): f})
		s.create(podOf("mixer", "192.0.2.1", "p1"))
		s.c.SendDesired(mixer(), desiredState(5, isa88.Running))
		s.await("contact", s.contact(true))
		// After the first reported state of a stream, the desired state is repeated if the runtime does not know it.
		s.await("desired state received", func() bool { return len(f.taken()) >= 1 })
		time.Sleep(50 * time.Millisecond)
		before := len(f.taken())
		s.c.SendDesired(mixer(), desiredState(5, isa88.Running))
		s.c.SendDesired(mixer(), desiredState(4, isa88.Idle))
		time.Sleep(50 * time.Millisecond)
		assert.Len(t, f.taken(), before)
		renewed := runtimeapi.DesiredState{UID: "another", Revision: 1, State: isa88.Idle}
		s.c.SendDesired(mixer(), renewed)
		s.await("desired state of the new Unit with the same name", func() bool {
			desiredStates := f.taken()
			return desiredStates[len(desiredStates)-1].UID == renewed.UID
		})
		_, _, contact := s.reportedState()
		assert.False(t, contact, "runtime of the previous Unit is in contact with the new Unit")
	})
}

// Req: P-16b
func TestDesiredStateIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeRuntime("uid-of-mixer")
		fakeClock := clocktesting.NewFakeClock(time.Unix(1e9, 0))
		s := newSite(t, fakeClock, map[string]*fakeRuntime{at("192.0.2.1"): f})
		s.create(podOf("mixer", "192.0.2.1", "p1"))
		s.c.SendDesired(mixer(), desiredState(1, isa88.Running))
		s.await("contact", s.contact(true))
		// settled waits until no more desired states arrive, and returns their number.
		settled := func() int {
			n := -1
			s.await("no more desired states", func() bool {
				last := n
				n = len(f.taken())
				time.Sleep(5 * time.Millisecond)
				return last == n
			})
			return n
		}
		step := func(d time.Duration) {
			f.say(func(r *runtimeapi.ReportedState) { r.Runtime.Time = r.Runtime.Time.Add(d) })
			settled()
			fakeClock.Step(d)
		}
		n := settled()
		step(runtimeapi.KeepAlive)
		s.await("desired state repeated", func() bool { return len(f.taken()) > n })

		f.mu.Lock()
		f.refuse = errors.New("it is busy")
		f.mu.Unlock()
		n = settled()
		fakeClock.Step(runtimeapi.KeepAlive)
		s.await("desired state refused", func() bool { return len(f.taken()) > n })
		n = settled()
		for range 5 {
			fakeClock.Step(maxReconnectDelay)
			settled()
		}
		assert.GreaterOrEqual(t, len(f.taken())-n, 4, "want about one per second")
	})
}

// Req: P-16b (HOLD does not wait for a desired state that hangs)
func TestNewDesiredStateCancelsHangingRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeRuntime("uid-of-mixer")
		f.hang = true
		s := newSite(t, clock.RealClock{}, map[string]*fakeRuntime{at("192.0.2.1"): f})
		s.c.SendDesired(mixer(), desiredState(1, isa88.Running))
		s.create(podOf("mixer", "192.0.2.1", "p1"))
		s.await("first desired state hangs", func() bool { return len(f.taken()) == 1 })
		s.c.SendDesired(mixer(), desiredState(2, isa88.Running))
		time.Sleep(20 * time.Millisecond)
		assert.Len(t, f.taken(), 1, "want 1: a desired state that only changes the revision must not interrupt")
		s.c.SendDesired(mixer(), desiredState(3, isa88.Holding))
		s.await("HOLD received", func() bool {
			desiredStates := f.taken()
			return desiredStates[len(desiredStates)-1].State == isa88.Holding
		})
	})
}

// Req: P-16b
func TestRuntimeIsInContact(t *testing.T) {
	now := time.Unix(1e9, 0)
	sent := desiredState(1, isa88.Running)
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	for _, tc := range []struct {
		name            string
		desired         *runtimeapi.DesiredState
		uid             string
		observed, taken time.Time
		want            bool
	}{
		{name: "no reported state yet", uid: "uid-of-mixer"},
		{name: "reported state, no desired state to send", uid: "uid-of-mixer", observed: now, want: true},
		{name: "reported state, desired state not accepted", desired: &sent, uid: "uid-of-mixer", observed: now},
		{name: "reported state, desired state accepted", desired: &sent, uid: "uid-of-mixer", observed: now, taken: now, want: true},
		{name: "last report at the limit", desired: &sent, uid: "uid-of-mixer", observed: ago(responseTimeout), taken: now, want: true},
		{name: "last reported state too old", desired: &sent, uid: "uid-of-mixer", observed: ago(responseTimeout + 1), taken: now},
		{name: "last acceptance at the limit", desired: &sent, uid: "uid-of-mixer", observed: now, taken: ago(maxDesiredAge), want: true},
		{name: "last acceptance too old", desired: &sent, uid: "uid-of-mixer", observed: now, taken: ago(maxDesiredAge + 1)},
		{name: "runtime without a configuration", desired: &sent, observed: now, taken: now},
		{name: "runtime of a previous Unit", desired: &sent, uid: "another", observed: now, taken: now},
		{name: "runtime of a previous Unit, no desired state", uid: "another", observed: now},
	} {
		t.Run(tc.name, func(t *testing.T) {
			l := newSession(clocktesting.NewFakeClock(now))
			l.desired = tc.desired
			l.lastReportedAt = tc.observed
			l.lastAcceptedAt = tc.taken
			l.reported.Runtime.UID = tc.uid
			assert.Equal(t, tc.want, l.state().InContact)
		})
	}
}

// Req: P-16b
func TestLostContactIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeRuntime("uid-of-mixer")
		fakeClock := clocktesting.NewFakeClock(time.Unix(1e9, 0))
		s := newSite(t, fakeClock, map[string]*fakeRuntime{at("192.0.2.1"): f})
		s.create(podOf("mixer", "192.0.2.1", "p1"))
		s.c.SendDesired(mixer(), desiredState(1, isa88.Running))
		s.await("contact", s.contact(true))
		f.set(func() { f.refuse = io.ErrUnexpectedEOF })
		s.await("end of the stream", func() bool { return f.now(func() int { return f.following }) == 0 })
		assert.True(t, s.contact(true)(), "contact lost immediately after the stream broke")
		calls := s.changes.Load()
		s.await("lost contact reported", func() bool {
			fakeClock.Step(contactCheck)
			return s.changes.Load() > calls && s.contact(false)()
		})
		reported, pod, _ := s.reportedState()
		assert.Equal(t, "b1", reported.Runtime.BootID, "want the last reported state")
		assert.Equal(t, "unit-runtime-mixer", pod)
		f.mu.Lock()
		f.refuse = nil
		f.mu.Unlock()
		s.await("contact again", func() bool { fakeClock.Step(contactCheck); return s.contact(true)() })
	})
}

// Req: P-16b
func TestNewPodStartsWithoutHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := newFakeRuntime("uid-of-mixer")
		second := newFakeRuntime("uid-of-mixer")
		second.reported.Runtime.BootID = "b2"
		s := newSite(t, clock.RealClock{}, map[string]*fakeRuntime{at("192.0.2.1"): first, at("192.0.2.2"): second})
		s.c.SendDesired(mixer(), desiredState(1, isa88.Running))
		s.create(podOf("mixer", "192.0.2.1", "p1"))
		s.await("contact", s.contact(true))

		failed := podOf("mixer", "192.0.2.1", "p1")
		failed.Status.Phase = corev1.PodFailed
		s.update(failed)
		s.await("ended pod ignored", func() bool { _, pod, contact := s.reportedState(); return pod == "" && !contact })
		assert.Zero(t, first.now(func() int { return first.following }), "previous runtime still followed, or its client not closed")
		assert.Equal(t, 1, first.now(func() int { return first.closed }))
		s.update(podOf("mixer", "192.0.2.2", "p2"))
		s.await("desired state and reported state of the new runtime", func() bool {
			reported, _, contact := s.reportedState()
			return contact && reported.Runtime.BootID == "b2" && len(second.taken()) > 0
		})
		s.c.Forget(mixer())
		require.NoError(t, s.host.CoreV1().Pods(ns).Delete(context.Background(), "unit-runtime-mixer", metav1.DeleteOptions{}))
		s.await("no reported state left", func() bool { _, pod, _ := s.reportedState(); return pod == "" })
		s.c.mu.Lock()
		defer s.c.mu.Unlock()
		assert.Empty(t, s.c.sessions)
		assert.Empty(t, s.c.desiredStates)
	})
}

// Req: P-12
func TestUnownedPodIsNotContacted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeRuntime("uid-of-mixer")
		s := newSite(t, clock.RealClock{}, map[string]*fakeRuntime{at("192.0.2.1"): f})
		for name, change := range map[string]func(*corev1.Pod){
			"copy with another name":         func(p *corev1.Pod) { p.Name = "copy" },
			"foreign pod with the same name": func(p *corev1.Pod) { p.Labels[podspec.ManagedByLabel] = "Helm" },
		} {
			pod := podOf("mixer", "192.0.2.1", "p1")
			change(pod)
			s.create(pod)
			time.Sleep(20 * time.Millisecond)
			_, podName, _ := s.reportedState()
			assert.Empty(t, podName, name)
			assert.Zero(t, f.now(func() int { return f.watches }), name)
		}
	})
}

// Req: P-11
func TestRefusedCertificateIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeRuntime("uid-of-mixer")
		f.refuse = fmt.Errorf("handshake: %w", &tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}})
		s := newSite(t, clock.RealClock{}, map[string]*fakeRuntime{at("192.0.2.1"): f})
		s.create(podOf("mixer", "192.0.2.1", "p1"))
		s.await("refused certificate reported", func() bool { return s.untrusted.Load() > 0 })
	})
}

// Req: P-16b
func TestRestartedRuntimeGetsDesiredStateAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeRuntime("uid-of-mixer")
		s := newSite(t, clock.RealClock{}, map[string]*fakeRuntime{at("192.0.2.1"): f})
		s.c.SendDesired(mixer(), desiredState(1, isa88.Running))
		s.create(podOf("mixer", "192.0.2.1", "p1"))
		s.await("contact", s.contact(true))
		f.set(func() { f.refuse = io.EOF })
		s.await("end of the stream", func() bool { return f.now(func() int { return f.following }) == 0 })
		before := len(f.taken())
		startedAt := time.Now()
		f.mu.Lock()
		f.refuse = nil
		f.reported = runtimeapi.ReportedState{Runtime: runtimeapi.RuntimeInfo{BootID: "b2", UID: "uid-of-mixer"}}
		f.mu.Unlock()
		s.await("desired state received", func() bool { return len(f.taken()) > before })
		assert.Less(t, time.Since(startedAt), runtimeapi.KeepAlive)
	})
}

// Req: P-16b (a thousand Units)
func TestThousandRuntimesLeaveNoGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		units := testkit.Cases(100, 1000)
		before := runtime.NumGoroutine()
		runtimes := map[string]*fakeRuntime{}
		ip := func(i int) string { return fmt.Sprintf("192.0.%d.%d", i/250, i%250) }
		for i := range units {
			runtimes[at(ip(i))] = newFakeRuntime(fmt.Sprintf("uid-of-u%d", i))
		}
		s := newSite(t, clock.RealClock{}, runtimes)
		for i := range units {
			key := types.NamespacedName{Namespace: ns, Name: fmt.Sprintf("u%d", i)}
			s.c.SendDesired(key, runtimeapi.DesiredState{UID: fmt.Sprintf("uid-of-u%d", i), Revision: 1, State: isa88.Idle})
			s.create(podOf(key.Name, ip(i), types.UID(fmt.Sprint("p", i))))
			// The watch of the fake client has capacity for only 100 events.
			synctest.Wait()
		}
		all := func(revision int64) func() bool {
			return func() bool {
				for i := range units {
					contacts := s.c.Contacts(types.NamespacedName{Namespace: ns, Name: fmt.Sprintf("u%d", i)})
					if len(contacts) != 1 || !contacts[0].InContact || contacts[0].Reported.Desired == nil ||
						contacts[0].Reported.Desired.Revision != revision {
						return false
					}
				}
				return true
			}
		}
		s.await("all runtimes in contact", all(1))
		assert.LessOrEqual(t, runtime.NumGoroutine()-before, 4*units+50)
		for i := range units {
			s.c.SendDesired(types.NamespacedName{Namespace: ns, Name: fmt.Sprintf("u%d", i)}, runtimeapi.DesiredState{
				UID: fmt.Sprintf("uid-of-u%d", i), Revision: 2, State: isa88.Holding,
			})
		}
		s.await("HOLD applied by all runtimes", all(2))
		s.stop()
		testkit.Within(patient).Every(10*time.Millisecond).Until(t, func() string {
			after := runtime.NumGoroutine()
			return testkit.Unless(after <= before+5, "have %d goroutines before and %d after", before, after)
		})
	})
}
