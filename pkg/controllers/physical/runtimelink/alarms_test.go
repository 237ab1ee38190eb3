package runtimelink

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

const alarmTimeout = 10 * time.Second

func (f *fakeRuntime) Alarms(ctx context.Context) (*runtimeapi.AlarmList, error) {
	f.mu.Lock()
	list := f.alarms
	f.mu.Unlock()
	if list != nil {
		return list, nil
	}
	ctx, cancel := context.WithTimeout(ctx, alarmTimeout)
	defer cancel()
	<-ctx.Done()
	return nil, ctx.Err()
}

func (f *fakeRuntime) PutAlarms(_ context.Context, stored runtimeapi.StoredAlarms) error {
	f.set(func() {
		f.stored = append(f.stored, stored)
		f.reported.AlarmsKnown = true
	})
	return nil
}

// raise reports a new list of alarms. Without responses, a request for all of them hangs.
func (f *fakeRuntime) raise(count int, answers bool) {
	f.set(func() {
		all := alarmsOf(count)
		f.reported.AlarmsKnown = true
		f.reported.AlarmsRevision++
		f.reported.Alarms = all[:min(count, runtimeapi.MaxAlarms)]
		f.reported.AlarmCount = count
		f.alarms = nil
		if answers {
			f.alarms = new(listOf(&f.reported))
			f.alarms.Alarms = all
		}
	})
	time.Sleep(time.Second)
}

func alarmsOf(count int) []runtimeapi.Alarm {
	alarms := make([]runtimeapi.Alarm, count)
	for i := range alarms {
		alarms[i].Name = strconv.Itoa(i)
	}
	return alarms
}

func withRuntime(t *testing.T, test func(t *testing.T, s *site, f *fakeRuntime)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeRuntime("uid-of-mixer")
		s := newSite(t, clock.RealClock{}, map[string]*fakeRuntime{at("192.0.2.1"): f})
		s.c.SendDesired(mixer(), desiredState(1, isa88.Running))
		s.create(podOf("mixer", "192.0.2.1", "p1"))
		s.await("first desired state", func() bool { return len(f.taken()) > 0 })
		test(t, s, f)
	})
}

// Req: R-05
func TestContactHasAllAlarms(t *testing.T) {
	withRuntime(t, func(t *testing.T, s *site, f *fakeRuntime) {
		want := func(step string, listed, count int) {
			reported := s.c.Contacts(mixer())[0].Reported
			assert.Equal(t, [2]int{listed, count}, [2]int{len(reported.Alarms), reported.AlarmCount}, step)
		}
		f.raise(3, false)
		want("few alarms need no request", 3, 3)
		f.raise(5000, true)
		want("a flood", 5000, 5000)
		f.raise(40, true)
		want("a smaller flood", 40, 40)
		f.raise(50, false)
		want("the last list stays during a request", 40, 40)
		time.Sleep(alarmTimeout)
		want("after a failed request", runtimeapi.MaxAlarms, 50)
		f.raise(0, true)
		want("all have ended", 0, 0)
		time.Sleep(alarmTimeout)
		f.raise(2*runtimeapi.MaxListedAlarms, true)
		want("a compromised runtime", runtimeapi.MaxListedAlarms, 2*runtimeapi.MaxListedAlarms)
		f.set(func() {
			f.reported.Runtime.BootID = "b2"
			f.reported.AlarmsRevision = 0
			f.alarms = nil
		})
		f.raise(40, false)
		want("the program has restarted", runtimeapi.MaxAlarms, 40)
	})
}

// Req: R-05, P-16b
func TestFloodDelaysNoHold(t *testing.T) {
	withRuntime(t, func(t *testing.T, s *site, f *fakeRuntime) {
		f.raise(5000, false)
		s.c.SendDesired(mixer(), desiredState(2, isa88.Holding))
		f.say(func(r *runtimeapi.ReportedState) { r.LocalDecision = &runtimeapi.LocalDecision{ID: "l"} })
		synctest.Wait()
		reported := s.c.Contacts(mixer())[0].Reported
		assert.Equal(t, isa88.Holding, reported.Desired.State)
		assert.NotNil(t, reported.LocalDecision)
	})
}

// Req: R-05
func TestOnlyActiveRuntimeGetsStoredAlarms(t *testing.T) {
	withRuntime(t, func(t *testing.T, s *site, f *fakeRuntime) {
		time.Sleep(time.Minute)
		f.set(func() {
			assert.Empty(t, f.stored, "a standby runtime")
			f.reported.IsActiveRuntime = true
		})
		time.Sleep(time.Minute)
		s.c.DismissAlarms(mixer(), []string{"b.1"})
		time.Sleep(time.Minute)
		want := []runtimeapi.StoredAlarms{{Alarms: storedHold()}, {Alarms: storedHold(), Dismissed: []string{"b.1"}}}
		f.set(func() { assert.Equal(t, want, f.stored, "each change is sent once") })
	})
}

func storedHold() []runtimeapi.StoredAlarm {
	return []runtimeapi.StoredAlarm{{AlarmName: "mixer.held"}}
}

// Req: R-07
func TestNextRuntimeGetsTheLastAlarms(t *testing.T) {
	withRuntime(t, func(t *testing.T, s *site, f *fakeRuntime) {
		progresses := s.c.progresses
		progresses.record("uid-of-mixer", runtimeapi.Progress{})
		f.raise(2, false)
		_, final := progresses.previousAlarms(podFacts{uid: "p2", unitUID: "uid-of-mixer"})
		assert.False(t, final, "the runtime still reports")
		f.say(func(r *runtimeapi.ReportedState) {
			r.SteppedDown = true
			r.AlarmsKnown = false
			r.AlarmsRevision++
			r.Alarms = alarmsOf(3)
			r.AlarmCount = 3
		})
		synctest.Wait()
		assert.Empty(t, s.c.Contacts(mixer())[0].Reported.Alarms)
		f.set(func() {
			f.reported = runtimeapi.ReportedState{Format: runtimeapi.Format, Runtime: f.reported.Runtime, IsActiveRuntime: true}
			f.reported.Runtime.BootID = "next"
		})
		time.Sleep(2 * time.Second)
		f.set(func() {
			require.NotEmpty(t, f.stored)
			assert.Equal(t, alarmsOf(3), f.stored[0].Previous)
		})
	})
}

func TestRuntimeOfOtherFormatGetsNoAlarms(t *testing.T) {
	withRuntime(t, func(t *testing.T, s *site, f *fakeRuntime) {
		s.c.progresses.record("uid-of-mixer", runtimeapi.Progress{})
		f.set(func() {
			f.stored = nil
			f.reported = runtimeapi.ReportedState{Runtime: f.reported.Runtime, IsActiveRuntime: true}
		})
		time.Sleep(time.Minute)
		f.set(func() { assert.Empty(t, f.stored) })

		f.set(func() { f.reported.Format = runtimeapi.Format })
		time.Sleep(alarmPause)
		f.set(func() { assert.NotEmpty(t, f.stored) })
	})
}

// An alarm that ends before the runtime knows its earlier occurrence is recorded twice.
//
// Req: R-07
func TestRestartedRuntimeGetsItsAlarmsAtOnce(t *testing.T) {
	withRuntime(t, func(t *testing.T, s *site, f *fakeRuntime) {
		s.c.progresses.record("uid-of-mixer", runtimeapi.Progress{})
		f.raise(2, false)
		f.set(func() {
			f.reported = runtimeapi.ReportedState{Format: runtimeapi.Format, Runtime: f.reported.Runtime, IsActiveRuntime: true}
			f.reported.Runtime.BootID = "next"
		})
		time.Sleep(alarmPause)
		f.set(func() {
			require.NotEmpty(t, f.stored)
			assert.Equal(t, alarmsOf(2), f.stored[0].Previous)
		})
	})
}

// Req: R-05
func TestRuntimeGetsAlarmsOfUnitAndItsDevices(t *testing.T) {
	alarms := caches.Of(informers.NewSharedInformerFactory(fake.NewSimpleClientset(), 0).Physical().V1alpha1().Alarms())
	storedOf := StoredAlarms(alarms, func(types.NamespacedName) []string { return []string{"plc"} })
	for _, namespace := range []string{mixer().Namespace, "other"} {
		for _, source := range []string{"Unit mixer", "Unit plc", "IOModule plc", "IOModule mixer", "Controller mixer"} {
			alarm := &v1alpha1.Alarm{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: source}}
			alarm.Spec.Kind, alarm.Spec.Name, _ = strings.Cut(source, " ")
			require.NoError(t, alarms.GetIndexer().Add(alarm))
		}
	}
	for _, device := range []string{"plc", "other"} {
		cause := &v1alpha1.Alarm{ObjectMeta: metav1.ObjectMeta{Namespace: mixer().Namespace, Name: "cause of " + device}}
		cause.Spec.Kind = "Controller"
		cause.Status.Consequences = []v1alpha1.AlarmConsequence{{Source: v1alpha1.AlarmSpec{Kind: "IOModule", Name: device}}}
		require.NoError(t, alarms.GetIndexer().Add(cause))
	}
	stored, known := storedOf(mixer())
	assert.False(t, known, "the cache has not synced")
	assert.Equal(t, []runtimeapi.StoredAlarm{{AlarmName: "IOModule plc"}, {AlarmName: "Unit mixer"}, {AlarmName: "cause of plc"}}, stored)
}
