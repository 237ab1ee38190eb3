package heartbeat

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	informers "github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
)

const ns = "site-north"

// syncPoll is the time between two checks whether a cache is synced.
const syncPoll = 100 * time.Millisecond

func simulated(name string, mode v1alpha1.HeartbeatMode, lastAlive time.Time) *v1alpha1.Controller {
	c := &v1alpha1.Controller{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name, UID: types.UID("uid-of-" + name)},
		Spec:       v1alpha1.ControllerSpec{Simulation: true, Heartbeat: mode},
	}
	if !lastAlive.IsZero() {
		c.Status.LastAlive = &metav1.Time{Time: lastAlive}
	}
	return c
}

// ward has Controllers and the controller that writes their heartbeats.
type ward struct {
	t      *testing.T
	client *fake.Clientset
	mu     sync.Mutex
	beats  map[string][]time.Time
	// refuse is the number of next writes that fail. lost: these writes are stored, and only their responses are lost.
	refuse int
	lost   bool
}

// run runs the controller until the test ends, in a bubble.
func run(t *testing.T, controllers ...*v1alpha1.Controller) *ward {
	w := &ward{t: t, beats: map[string][]time.Time{}}
	var objects []runtime.Object
	for _, c := range controllers {
		objects = append(objects, c)
	}
	w.client = fake.NewSimpleClientset(objects...)
	w.client.PrependReactor("update", "controllers", func(action clienttesting.Action) (bool, runtime.Object, error) {
		update := action.(clienttesting.UpdateAction)
		if update.GetSubresource() != "status" {
			return false, nil, nil
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		refused := w.refuse > 0
		if refused {
			w.refuse--
			if !w.lost {
				return true, nil, errors.New("refused")
			}
		}
		is := update.GetObject().(*v1alpha1.Controller)
		if !is.Status.LastAlive.Time.Equal(time.Now()) {
			t.Errorf("at %s: have heartbeat time %s, want the current time", time.Now(), is.Status.LastAlive)
		}
		w.beats[is.Name] = append(w.beats[is.Name], time.Now())
		if refused {
			assert.NoError(t, w.client.Tracker().Update(v1alpha1.SchemeGroupVersion.WithResource("controllers"), is, ns))
			return true, nil, errors.New("the response was lost")
		}
		return false, nil, nil
	})
	factory := informers.NewSharedInformerFactory(w.client, 0)
	random := rand.New(rand.NewPCG(1, 2))
	var mu sync.Mutex
	c := New(Options{
		Client:      w.client.PhysicalV1alpha1(),
		Controllers: caches.Of(factory.Physical().V1alpha1().Controllers()),
		Clock:       clock.RealClock{},
		Random: func() float64 {
			mu.Lock()
			defer mu.Unlock()
			return random.Float64()
		},
	})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		assert.NoError(t, c.Run(ctx))
	})
	factory.Start(ctx.Done())
	t.Cleanup(func() {
		cancel()
		running.Wait()
		factory.Shutdown()
		assert.LessOrEqual(t, len(c.due), len(controllers)+1)
	})
	return w
}

func (w *ward) of(name string) []time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.beats[name]
}

func (w *ward) change(name string, change func(*v1alpha1.Controller)) {
	w.t.Helper()
	client := w.client.PhysicalV1alpha1().Controllers(ns)
	c, err := client.Get(context.Background(), name, metav1.GetOptions{})
	require.NoError(w.t, err)
	change(c)
	_, err = client.Update(context.Background(), c, metav1.UpdateOptions{})
	require.NoError(w.t, err)
}

// Req: P-05
func TestHeartbeatInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		dying := simulated("dying", v1alpha1.HeartbeatManaged, time.Time{})
		w := run(t, simulated("new", v1alpha1.HeartbeatManaged, time.Time{}), dying)
		time.Sleep(10 * time.Minute)
		beats := w.of("new")
		require.NotEmpty(t, beats, "want the first one immediately")
		require.LessOrEqual(t, beats[0].Sub(began), syncPoll)
		different := map[time.Duration]bool{}
		for i := 1; i < len(beats); i++ {
			pause := beats[i].Sub(beats[i-1])
			assert.GreaterOrEqual(t, pause, interval)
			assert.LessOrEqual(t, pause, interval+jitter)
			different[pause] = true
		}
		assert.GreaterOrEqual(t, len(different), 10, len(beats))
		require.NoError(t, w.client.PhysicalV1alpha1().Controllers(ns).Delete(context.Background(), "dying", metav1.DeleteOptions{}))
		before := len(w.of("dying"))
		time.Sleep(time.Minute)
		assert.Len(t, w.of("dying"), before)
	})
}

// Req: P-05
func TestOnlyManagedControllersGetHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &v1alpha1.Controller{
			ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "node"}, Spec: v1alpha1.ControllerSpec{NodeName: "n"},
		}
		w := run(t, simulated("external", v1alpha1.HeartbeatExternal, time.Time{}),
			simulated("suspended", v1alpha1.HeartbeatSuspended, time.Time{}), node)
		time.Sleep(10 * time.Minute)
		assert.Empty(t, w.beats)
		w.change("suspended", func(c *v1alpha1.Controller) { c.Spec.Heartbeat = v1alpha1.HeartbeatManaged })
		time.Sleep(time.Second)
		assert.Len(t, w.of("suspended"), 1)
		w.change("suspended", func(c *v1alpha1.Controller) { c.Spec.Heartbeat = v1alpha1.HeartbeatSuspended })
		time.Sleep(time.Second)
		w.change("suspended", func(c *v1alpha1.Controller) { c.Spec.Heartbeat = v1alpha1.HeartbeatManaged })
		time.Sleep(5 * time.Second)
		assert.Len(t, w.of("suspended"), 1)
		time.Sleep(15 * time.Second)
		assert.Len(t, w.of("suspended"), 2)
	})
}

// Req: P-05
func TestNewLeaderContinuesFromStoredHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var all []*v1alpha1.Controller
		for i := range 200 {
			all = append(all, simulated(fmt.Sprintf("overdue-%d", i), v1alpha1.HeartbeatManaged, began.Add(-time.Hour)))
		}
		w := run(t, append(all,
			simulated("recent", v1alpha1.HeartbeatManaged, began.Add(-9*time.Second)),
			simulated("ahead", v1alpha1.HeartbeatManaged, began.Add(time.Hour)),
		)...)
		time.Sleep(time.Minute)
		for name, earliest := range map[string]time.Duration{"recent": 2 * time.Second, "ahead": interval} {
			first := w.of(name)[0].Sub(began)
			assert.GreaterOrEqual(t, first, earliest, name)
			assert.LessOrEqual(t, first, earliest+jitter+syncPoll, name)
		}
		firsts := map[time.Time]bool{}
		for _, c := range all {
			first := w.of(c.Name)[0]
			assert.LessOrEqual(t, first.Sub(began), jitter+syncPoll, c.Name)
			firsts[first] = true
		}
		assert.GreaterOrEqual(t, len(firsts), 100, len(all))
	})
}

// Req: P-05
func TestFailedHeartbeatIsRetriedInTime(t *testing.T) {
	for name, lost := range map[string]bool{"refused": false, "response lost": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := run(t, simulated("sim", v1alpha1.HeartbeatManaged, time.Time{}))
				time.Sleep(time.Second)
				w.mu.Lock()
				w.refuse = 1
				w.lost = lost
				w.mu.Unlock()
				time.Sleep(2 * time.Minute)
				beats := w.of("sim")
				for i := 1; i < len(beats); i++ {
					pause := beats[i].Sub(beats[i-1])
					assert.GreaterOrEqual(t, pause, 10*time.Second)
					assert.LessOrEqual(t, pause, 20*time.Second)
				}
				assert.GreaterOrEqual(t, len(beats), 8)
			})
		})
	}
}

func TestLateStoredHeartbeatPostponesItsRepetition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		controller := simulated("sim", v1alpha1.HeartbeatManaged, time.Now().Add(-writeTimeout))
		key := types.NamespacedName{Name: "sim"}
		c := &Controller{Options: Options{Clock: clock.RealClock{}}, due: map[types.NamespacedName]beat{key: {controller.UID, time.Now()}}}
		assert.Equal(t, interval-writeTimeout, c.ensureScheduled(key, controller))
	})
}
