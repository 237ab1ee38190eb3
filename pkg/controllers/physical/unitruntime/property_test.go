package unitruntime

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/configfile"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// After random events and failures, every Unit has the runtime that its ControlModules and their IOModules need, and there are no
// other runtimes. The test reconciles only the Units that an event queued. So it also finds events that fail to queue an
// affected Unit.
//
// Req: P-14, P-15
func TestEveryUnitGetsItsRuntimeAfterRandomEvents(t *testing.T) {
	for seed := range testkit.Cases[uint64](4, 24) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			p := newPlant(t)
			failing := false
			fail := func(action clienttesting.Action) (bool, runtime.Object, error) {
				if failing && action.GetVerb() != "list" && random.IntN(4) == 0 {
					return true, nil, errors.New("the API is away")
				}
				return false, nil, nil
			}
			p.host.PrependReactor("*", "*", fail)
			p.ours.PrependReactor("*", "*", fail)
			w := &world{p: p, random: random, woken: map[string]bool{}}
			p.c.wake = func(units ...types.NamespacedName) {
				for _, unit := range units {
					w.woken[unit.Name] = true
				}
			}
			for range 120 {
				w.happens()
				if random.IntN(3) == 0 {
					failing = true
					w.reconcile()
					failing = false
				}
				if random.IntN(15) == 0 {
					w.settle()
					w.isRight()
				}
			}
			w.settle()
			w.isRight()
			for _, name := range slices.Sorted(maps.Keys(p.known["units"])) {
				p.remove(p.known["units"][name])
			}
			w.settle()
			w.isRight()
		})
	}
}

// world is a plant with random events.
type world struct {
	p      *plant
	random *rand.Rand
	woken  map[string]bool
	made   int64
}

func (w *world) any(prefix string, n int) string { return fmt.Sprint(prefix, w.random.IntN(n)) }

// happens changes one random object.
func (w *world) happens() {
	w.made++
	stamp := func(o metav1.Object) {
		o.SetGeneration(w.made)
		o.SetResourceVersion(fmt.Sprint(w.made))
	}
	switch w.random.IntN(12) {
	case 0, 1:
		u := unitNamed(w.any("u", 4))
		u.UID = types.UID(w.any("uid", 3))
		if w.random.IntN(2) == 0 {
			u.Spec.NodeSelector = map[string]string{"zone": w.any("z", 2)}
		}
		stamp(u)
		w.p.put(u)
	case 2, 3, 4:
		var modules []string
		for _, m := range []string{"m0", "m1", "m2", "m3"} {
			if w.random.IntN(2) == 0 {
				modules = append(modules, m)
			}
		}
		c := controlModule(w.any("c", 6), w.any("u", 5), modules...)
		for i := range c.Spec.Tags {
			// Short periods need a larger size.
			c.Spec.Tags[i].Period.Duration = time.Second >> w.random.IntN(7)
		}
		stamp(c)
		w.p.put(c)
	case 5, 6, 7:
		m := modbusModule(w.any("m", 4), "tcp://192.0.2."+w.any("", 3)+":502", w.random.Int32N(4))
		if w.random.IntN(3) == 0 {
			m = bound(m)
		}
		if w.random.IntN(5) == 0 {
			m.Spec = v1alpha1.IOModuleSpec{
				Protocol: v1alpha1.ProtocolSimulation, ControllerRef: &v1alpha1.ControllerReference{Name: "edge"},
			}
		}
		m.Status.ProbePodName = w.any("probe", 2)
		stamp(m)
		w.p.put(m)
	case 8:
		// Only the status changes.
		if m, ok := w.p.known["iomodules"][w.any("m", 4)].(*v1alpha1.IOModule); ok {
			m = m.DeepCopy()
			m.Status.ProbePodName = w.any("probe", 2)
			m.ResourceVersion = fmt.Sprint(w.made)
			w.p.put(m)
		}
	case 9:
		for _, kind := range []string{"units", "controlmodules", "iomodules"} {
			names := slices.Sorted(maps.Keys(w.p.known[kind]))
			if len(names) > 0 && w.random.IntN(3) == 0 {
				w.p.remove(w.p.known[kind][names[w.random.IntN(len(names))]])
			}
		}
	case 10:
		w.probe()
	case 11:
		pods, err := w.p.host.CoreV1().Pods(ns).List(context.Background(), metav1.ListOptions{LabelSelector: podspec.RuntimeLabel})
		if err != nil || len(pods.Items) == 0 {
			return
		}
		// A user deletes a pod.
		pod := &pods.Items[w.random.IntN(len(pods.Items))]
		require.NoError(w.p.t, w.p.host.CoreV1().Pods(ns).Delete(context.Background(), pod.Name, metav1.DeleteOptions{}))
		w.p.c.sources[3].Handler.OnDelete(pod)
	}
}

// probe moves or removes a probe.
func (w *world) probe() {
	name := w.any("probe", 2)
	pods := w.p.host.CoreV1().Pods(ns)
	old, err := pods.Get(context.Background(), name, metav1.GetOptions{})
	there := err == nil
	if there {
		require.NoError(w.p.t, pods.Delete(context.Background(), name, metav1.DeleteOptions{}))
	}
	is := probeAt("192.0.2.10" + w.any("", 3))
	is.Name = name
	_, err = pods.Create(context.Background(), is, metav1.CreateOptions{})
	require.NoError(w.p.t, err)
	if there {
		w.p.c.sources[5].Handler.OnDelete(old)
	}
	w.p.c.sources[5].Handler.OnAdd(is, false)
}

// reconcile reconciles the queued Units. A Unit that fails stays in the queue.
func (w *world) reconcile() {
	for _, unit := range slices.Sorted(maps.Keys(w.woken)) {
		before := len(w.p.writes)
		delete(w.woken, unit)
		err := w.p.once(unit)
		if err != nil || len(w.p.writes) > before {
			// Each write causes an event.
			w.woken[unit] = true
		}
		if err == nil && slices.Contains(w.p.writes[before:], "create pod "+podspec.RuntimeName(unit)) {
			w.newPodHasItsSize(unit)
		}
	}
}

// newPodHasItsSize compares the size of a new pod with that of its config file.
func (w *world) newPodHasItsSize(unit string) {
	pod, err := w.p.host.Tracker().Get(corev1.SchemeGroupVersion.WithResource("pods"), ns, podspec.RuntimeName(unit))
	require.NoError(w.p.t, err)
	configMap, err := w.p.host.Tracker().Get(corev1.SchemeGroupVersion.WithResource("configmaps"), ns, podspec.RuntimeName(unit))
	require.NoError(w.p.t, err)
	file := contentIn(configMap.(*corev1.ConfigMap))
	load := podspec.RuntimeLoad(plantconfig.Config{Tags: file.Tags}, file.specs(), len(textIn(configMap.(*corev1.ConfigMap))))
	assert.Equal(w.p.t, load.Size(), podspec.SizeOf(pod.(*corev1.Pod)), "Unit %s", unit)
}

func (w *world) settle() {
	for range 20 {
		w.reconcile()
		if len(w.woken) == 0 {
			return
		}
	}
	w.p.t.Fatalf("have Units that stay in the queue: %v", w.woken)
}

// isRight compares the runtimes with the expected ones. It does not use the code of the controller.
func (w *world) isRight() {
	p := w.p
	p.t.Helper()
	pods, err1 := p.host.CoreV1().Pods(ns).List(context.Background(), metav1.ListOptions{LabelSelector: podspec.RuntimeLabel})
	configMaps, err2 := p.host.CoreV1().ConfigMaps(ns).List(context.Background(), metav1.ListOptions{})
	require.NoError(p.t, errors.Join(err1, err2))
	have := map[string]string{}
	for _, pod := range pods.Items {
		unit, _ := podspec.UnitOf(&pod)
		have[unit] = fmt.Sprintf("of %s in zone %q", metav1.GetControllerOf(&pod).UID, pod.Spec.NodeSelector["zone"])
		assert.Equal(p.t, podspec.ConfigHash([]byte(p.config(unit))), pod.Annotations[podspec.ConfigHashAnnotation], "Unit %s", unit)
	}
	want := map[string]string{}
	for name, object := range p.known["units"] {
		unit := object.(*v1alpha1.Unit)
		want[name] = fmt.Sprintf("of %s in zone %q", unit.UID, unit.Spec.NodeSelector["zone"])
		has := w.has(name)
		should := w.should(name)
		assert.Equal(p.t, should, has, "Unit %s", name)
	}
	assert.Equal(p.t, want, have)
	assert.Len(p.t, configMaps.Items, len(want))
}

// has returns the tags in the config of a Unit, and the path to each IOModule.
func (w *world) has(unit string) map[string]string {
	var file struct {
		Modules []configfile.RuntimeModule
		Tags    []plantconfig.Tag
	}
	require.NoError(w.p.t, json.Unmarshal([]byte(w.p.config(unit)), &file))
	has := map[string]string{}
	for _, m := range file.Modules {
		has[m.Name] = "directly"
		if m.Via != nil {
			has[m.Name] = "through " + m.Via.Address
			if w.probeAddress(m.Name) == "" {
				// The last address of a lost probe counts as no address.
				has[m.Name] = "through "
			}
		}
	}
	for _, tag := range file.Tags {
		has[tag.ControlModule+"/"+tag.Name] = tag.IOModule
	}
	return has
}

func (w *world) should(unit string) map[string]string {
	should := map[string]string{}
	for name, object := range w.p.known["controlmodules"] {
		c := object.(*v1alpha1.ControlModule)
		if c.Spec.UnitRef.Name != unit {
			continue
		}
		for _, tag := range c.Spec.Tags {
			should[name+"/"+tag.Name] = tag.IOModuleRef.Name
			if m, ok := w.p.known["iomodules"][tag.IOModuleRef.Name].(*v1alpha1.IOModule); ok {
				should[m.Name] = "directly"
				if w.tooMany(m) {
					should[m.Name] = "through " + w.probeAddress(m.Name)
				}
			}
		}
	}
	return should
}

// tooMany reports whether the device of an IOModule has more clients than connections.
func (w *world) tooMany(module *v1alpha1.IOModule) bool {
	if module.Spec.Modbus == nil {
		return false
	}
	limit := int32(0)
	clients := map[string]bool{}
	for name, object := range w.p.known["iomodules"] {
		m := object.(*v1alpha1.IOModule)
		if m.Spec.Modbus == nil || m.Spec.Modbus.Endpoint != module.Spec.Modbus.Endpoint {
			continue
		}
		if l := m.Spec.Modbus.MaxConnections; l != nil && (limit == 0 || *l < limit) {
			limit = *l
		}
		clients[fmt.Sprint("bound:", m.Spec.ControllerRef != nil)] = true
		for _, object := range w.p.known["controlmodules"] {
			c := object.(*v1alpha1.ControlModule)
			if w.p.known["units"][c.Spec.UnitRef.Name] == nil {
				continue
			}
			if slices.ContainsFunc(c.Spec.Tags, func(t v1alpha1.Tag) bool { return t.IOModuleRef.Name == name }) {
				clients[c.Spec.UnitRef.Name] = true
			}
		}
	}
	return limit > 0 && len(clients) > int(limit)
}

// probeAddress returns the address of the probe of an IOModule, or "" if no probe runs.
func (w *world) probeAddress(module string) string {
	m := w.p.known["iomodules"][module].(*v1alpha1.IOModule)
	pod, err := w.p.host.CoreV1().Pods(ns).Get(context.Background(), m.Status.ProbePodName, metav1.GetOptions{})
	if apierrors.IsNotFound(err) || pod.Status.Phase != corev1.PodRunning {
		return ""
	}
	return pod.Status.PodIP + ":9443"
}
