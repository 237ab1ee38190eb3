package unitruntime

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/internal/failover"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
	runtimeconfig "github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

// Req: P-14, P-15
func TestRuntimeLifecycle(t *testing.T) {
	p := newPlant(t)
	mixer := unitNamed("mixer")
	mixer.Spec.NodeSelector = map[string]string{"zone": "a"}
	p.put(mixer)
	p.expect("Unit without tags", "mixer", "create configmap unit-runtime-mixer", "create pod unit-runtime-mixer")
	assert.NotZero(t, p.certificates)
	pod := p.pod("unit-runtime-mixer")
	owner := metav1.GetControllerOf(pod)
	require.NotNil(t, owner)
	assert.Equal(t, "Unit", owner.Kind)
	assert.Equal(t, mixer.UID, owner.UID)
	assert.Equal(t, "a", pod.Spec.NodeSelector["zone"])
	assert.Equal(t, "unit-runtime:v1", pod.Spec.Containers[0].Image)
	unit, ours := podspec.UnitOf(pod)
	assert.Equal(t, "mixer", unit)
	assert.True(t, ours)

	inlet := controlModule("inlet", "mixer", "flow")
	flow := modbusModule("flow", "tcp://192.0.2.1:502", 0)
	p.put(inlet, flow)
	p.expect("new tags", "mixer", "update configmap unit-runtime-mixer", "patch pod unit-runtime-mixer")
	again := p.pod("unit-runtime-mixer")
	assert.Equal(t, pod.UID, again.UID, "want the same pod with the hash of the new config")
	assert.Equal(t, podspec.ConfigHash([]byte(p.config("mixer"))), again.Annotations[podspec.ConfigHashAnnotation])

	moved := next(mixer, func(u *v1alpha1.Unit) { u.Spec.NodeSelector = map[string]string{"zone": "b"} })
	p.put(moved)
	p.expect("new nodeSelector", "mixer",
		"update configmap unit-runtime-mixer", "delete pod unit-runtime-mixer", "create pod unit-runtime-mixer")
	assert.Equal(t, "b", p.pod("unit-runtime-mixer").Spec.NodeSelector["zone"])

	p.c.Image = "unit-runtime:v2"
	p.expect("new image", "mixer", "delete pod unit-runtime-mixer", "create pod unit-runtime-mixer")

	p.remove(moved)
	p.expect("Unit deleted", "mixer", "delete pod unit-runtime-mixer", "delete configmap unit-runtime-mixer")
}

// Req: S-05
func TestActiveUnitHasDisruptionBudget(t *testing.T) {
	const budget = "poddisruptionbudget unit-runtime-mixer"
	p := newPlant(t)
	mixer := unitNamed("mixer")
	p.put(mixer)
	p.settle("mixer")
	as := func(state v1alpha1.UnitState) *v1alpha1.Unit {
		return next(mixer, func(u *v1alpha1.Unit) { u.Status.State = state })
	}
	p.put(as(v1alpha1.UnitRunning))
	p.expect("Unit started", "mixer", "update configmap unit-runtime-mixer", "patch pod unit-runtime-mixer", "create "+budget)
	created, err := p.host.PolicyV1().PodDisruptionBudgets(ns).Get(t.Context(), "unit-runtime-mixer", metav1.GetOptions{})
	require.NoError(t, err)
	selector, err := metav1.LabelSelectorAsSelector(created.Spec.Selector)
	require.NoError(t, err)
	assert.True(t, selector.Matches(labels.Set(p.pod("unit-runtime-mixer").Labels)), selector)
	assert.False(t, selector.Matches(labels.Set(podspec.Labels(podspec.Unit))), selector)
	p.put(as(v1alpha1.UnitHeld))
	p.expect("Unit held", "mixer")
	p.put(as(v1alpha1.UnitStopped))
	p.expect("Unit stopped", "mixer", "delete "+budget)

	p.put(as(v1alpha1.UnitRunning))
	p.settle("mixer")
	p.remove(mixer)
	p.expect("Unit deleted", "mixer", "delete pod unit-runtime-mixer", "delete configmap unit-runtime-mixer", "delete "+budget)
}

// Req: P-14
func TestConfigHasTagsAndTheirModules(t *testing.T) {
	p := newPlant(t)
	outlet := controlModule("outlet", "mixer", "valve", "gone")
	outlet.Spec.Tags[0].Access = v1alpha1.AccessReadWrite
	outlet.Spec.Tags[0].SafeValue = new("0")
	outlet.Spec.Tags[0].Scaling = &v1alpha1.Scaling{Factor: new(0.1)}
	outlet.Spec.Tags[0].EngineeringUnit = "bar"
	outlet.Spec.Tags[0].Alarm = &v1alpha1.TagAlarm{High: new(80.), Instruction: "close V7"}
	outlet.Spec.Tags[0].Description = "Pressure"
	outlet.Spec.Tags[1].Description = "Only alarms need it"
	mixer := unitNamed("mixer")
	mixer.Spec.KeyValues = []string{"inlet/of-flow"}
	p.put(mixer, unitNamed("boiler"),
		outlet, controlModule("inlet", "mixer", "flow"), controlModule("burner", "boiler", "flow", "flame"),
		modbusModule("flow", "tcp://192.0.2.1:502", 0), modbusModule("valve", "tcp://192.0.2.2:502", 0),
		modbusModule("flame", "tcp://192.0.2.3:502", 0),
		modbusModule("nobodys", "tcp://192.0.2.4:502", 0))
	p.settle("mixer")
	want := `{"unit":{"name":"mixer","uid":"uid-of-mixer","generation":1,"keyValues":["inlet/of-flow"]},
"modules":[
{"name":"flow","uid":"uid-of-flow","generation":1,"spec":{"protocol":"modbus","modbus":{"endpoint":"tcp://192.0.2.1:502"}}},
{"name":"valve","uid":"uid-of-valve","generation":1,"spec":{"protocol":"modbus","modbus":{"endpoint":"tcp://192.0.2.2:502"}}}
],
"tags":[
{"controlModule":"inlet","name":"of-flow","ioModule":"flow","address":"holding:1","dataType":"uint16","access":"Read","period":"1s"},
{"controlModule":"outlet","name":"of-valve","ioModule":"valve","address":"holding:1","dataType":"uint16",` +
		`"access":"ReadWrite","period":"1s","scaling":{"factor":0.1},"unit":"bar","safeValue":"0",` +
		`"alarm":{"high":80,"instruction":"close V7"},"description":"Pressure"},
{"controlModule":"outlet","name":"of-gone","ioModule":"gone","address":"holding:1","dataType":"uint16","access":"Read","period":"1s"}
]}
`
	assert.Equal(t, want, p.config("mixer"))

	is, err := runtimeconfig.Parse([]byte(want))
	require.NoError(t, err, "config rejected by the runtime")
	assert.Equal(t, podspec.ConfigHash([]byte(want)), is.Hash, "config rejected by the runtime")
	assert.NoError(t, is.NotUnderstood, "config rejected by the runtime")
	for _, tag := range is.Tags {
		assert.Empty(t, tag.Problem, "tag %s/%s", tag.ControlModule, tag.Name)
	}

	// After a ControlModule moves to another Unit, only the config of the new Unit contains it.
	p.put(next(outlet, func(c *v1alpha1.ControlModule) { c.Spec.UnitRef.Name = "boiler" }))
	p.settle("mixer", "boiler")
	assert.NotContains(t, p.config("mixer"), "outlet")
	assert.Contains(t, p.config("boiler"), "outlet")
}

// Req: P-14, P-15, S-02 (a device that allows fewer connections than it has clients is read through its probe)
func TestDeviceWithFewConnectionsIsReadThroughProbe(t *testing.T) {
	const (
		direct  = `"modbus"`
		through = `"via":{"address":"192.0.2.100:9443"}`
	)
	for _, tc := range []struct {
		name    string
		modules []*v1alpha1.IOModule
		// users has the devices of each Unit. The test checks the config of mixer.
		users map[string][]string
		want  bool
	}{
		{name: "no limit", modules: []*v1alpha1.IOModule{modbusModule("flow", "tcp://192.0.2.1:502", 0)},
			users: map[string][]string{"mixer": {"flow"}, "boiler": {"flow"}}},
		{name: "one connection, the probe and the Unit", modules: []*v1alpha1.IOModule{modbusModule("flow", "tcp://192.0.2.1:502", 1)},
			users: map[string][]string{"mixer": {"flow"}}, want: true},
		{name: "two connections, the probe and the Unit", modules: []*v1alpha1.IOModule{modbusModule("flow", "tcp://192.0.2.1:502", 2)},
			users: map[string][]string{"mixer": {"flow"}}},
		{name: "two connections, the probe and two Units", modules: []*v1alpha1.IOModule{modbusModule("flow", "tcp://192.0.2.1:502", 2)},
			users: map[string][]string{"mixer": {"flow"}, "boiler": {"flow"}}, want: true},
		{
			name:    "second client uses another module of the device",
			users:   map[string][]string{"mixer": {"flow"}, "boiler": {"level"}},
			want:    true,
			modules: []*v1alpha1.IOModule{modbusModule("flow", "tcp://192.0.2.1:502", 2), modbusModule("level", "tcp://192.0.2.1", 0)},
		},
		{name: "limit in another module of the device", users: map[string][]string{"mixer": {"flow"}}, want: true,
			modules: []*v1alpha1.IOModule{modbusModule("flow", "tcp://192.0.2.1:502", 0), modbusModule("level", "tcp://192.0.2.1:502", 1)}},
		{name: "second client on another port", users: map[string][]string{"mixer": {"flow"}, "boiler": {"level"}},
			modules: []*v1alpha1.IOModule{modbusModule("flow", "tcp://192.0.2.1:502", 2), modbusModule("level", "tcp://192.0.2.1:503", 0)}},
		{name: "two probes for the device", users: map[string][]string{"mixer": {"flow"}}, want: true,
			modules: []*v1alpha1.IOModule{
				modbusModule("flow", "tcp://192.0.2.1:502", 2), bound(modbusModule("level", "tcp://192.0.2.1:502", 0)),
			}},
		{name: "ControlModule without a Unit", modules: []*v1alpha1.IOModule{modbusModule("flow", "tcp://192.0.2.1:502", 2)},
			users: map[string][]string{"mixer": {"flow"}, "none": {"flow"}}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			p := newPlant(t, probeAt("192.0.2.100"))
			for _, m := range tc.modules {
				p.put(m)
			}
			for unit, modules := range tc.users {
				if unit != "none" {
					p.put(unitNamed(unit))
				}
				p.put(controlModule("of-"+unit, unit, modules...))
			}
			p.settle("mixer")
			config := p.config("mixer")
			assert.Contains(t, config, direct, "reads through the probe")
			assert.Equal(t, tc.want, strings.Contains(config, through), "reads through the probe")
			// Safe values can still go through the probe.
			assert.NotEqual(t, tc.want, strings.Contains(config, `"probe":"192.0.2.100:9443"`),
				"address of the probe as second path: %t", !tc.want)
		})
	}
}

func bound(m *v1alpha1.IOModule) *v1alpha1.IOModule {
	m.Spec.ControllerRef = &v1alpha1.ControllerReference{Name: "edge"}
	return m
}

// Req: P-15
func TestLostProbeDoesNotCauseDirectReads(t *testing.T) {
	p := newPlant(t)
	flow := modbusModule("flow", "tcp://192.0.2.1:502", 1)
	p.put(unitNamed("mixer"), controlModule("inlet", "mixer", "flow"), flow)
	p.settle("mixer")
	assert.Contains(t, p.config("mixer"), `"via":{"address":""}`, "without a probe")
	_, err := p.host.CoreV1().Pods(ns).Create(context.Background(), probeAt("192.0.2.100"), metav1.CreateOptions{})
	require.NoError(t, err)
	p.expect("new probe", "mixer", "update configmap unit-runtime-mixer", "patch pod unit-runtime-mixer")
	require.NoError(t, p.host.CoreV1().Pods(ns).Delete(context.Background(), "network-io-probe", metav1.DeleteOptions{}))
	p.expect("probe deleted, address kept", "mixer")
	_, err = p.host.CoreV1().Pods(ns).Create(context.Background(), probeAt("192.0.2.101"), metav1.CreateOptions{})
	require.NoError(t, err)
	p.expect("new probe with another address", "mixer", "update configmap unit-runtime-mixer", "patch pod unit-runtime-mixer")
	assert.Contains(t, p.config("mixer"), `"via":{"address":"192.0.2.101:9443"}`)
}

// Req: P-15
func TestTooLargeConfigIsReported(t *testing.T) {
	p := newPlant(t)
	small := controlModule("inlet", "mixer", "flow")
	huge := withHugeTags(small)
	p.put(unitNamed("mixer"), huge)
	p.expect("config too large, no runtime yet", "mixer", "update unit mixer")
	got, message := p.deployed("mixer")
	assert.Equal(t, "False ConfigTooLarge", got)
	assert.Contains(t, message, "2001 tags")
	assert.Contains(t, message, "900 KiB compressed). The Unit has no runtime")
	assert.Equal(t, 1, strings.Count(p.events(), "ConfigTooLarge"))
	p.put(next(huge, func(c *v1alpha1.ControlModule) { c.Spec = small.Spec }))
	p.expect("smaller config", "mixer", "create configmap unit-runtime-mixer", "create pod unit-runtime-mixer", "update unit mixer")
	got, _ = p.deployed("mixer")
	assert.Equal(t, "True AsExpected", got)
	before := p.config("mixer")
	p.put(next(next(huge, func(*v1alpha1.ControlModule) {}), func(*v1alpha1.ControlModule) {}))
	p.expect("config too large, existing runtime", "mixer", "update unit mixer")
	got, message = p.deployed("mixer")
	assert.Equal(t, "False ConfigTooLarge", got)
	assert.Contains(t, message, "keeps its last configuration")
	assert.Equal(t, before, p.config("mixer"))
}

// withHugeTags returns the next version of a ControlModule, which no config file can contain.
func withHugeTags(small *v1alpha1.ControlModule) *v1alpha1.ControlModule {
	return next(small, func(c *v1alpha1.ControlModule) {
		random := rand.New(rand.NewPCG(1, 1))
		for i := range 2000 {
			// Random text has a low compression ratio.
			address := make([]byte, 1000)
			for j := range address {
				address[j] = byte('!' + random.IntN(90))
			}
			tag := c.Spec.Tags[0]
			tag.Name = fmt.Sprint("t", i)
			tag.Address = string(address)
			c.Spec.Tags = append(c.Spec.Tags, tag)
		}
	})
}

// Admission refuses this, unless both objects arrive at the same time.
//
// Req: A-13
func TestRuntimeGetsNoBrokerAtAddressOfDevice(t *testing.T) {
	p := newPlant(t)
	unit := unitNamed("mixer")
	unit.Spec.Publish = &v1alpha1.UnitPublish{Broker: "mqtt://192.0.2.77:502"}
	p.put(unit, &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "press"}, Spec: v1alpha1.IOModuleSpec{
		Protocol: v1alpha1.ProtocolModbus, Modbus: &v1alpha1.ModbusConnection{Endpoint: "tcp://192.0.2.77"},
	}})
	p.settle("mixer")
	assert.NotContains(t, p.config("mixer"), "192.0.2.77")

	p.put(next(unit, func(u *v1alpha1.Unit) { u.Spec.Publish.Broker = "mqtt://192.0.2.77" }))
	p.settle("mixer")
	assert.Contains(t, p.config("mixer"), "mqtt://192.0.2.77")
}

// Req: R-02
func TestTooLargeConfigStillEndsPublishing(t *testing.T) {
	p := newPlant(t)
	unit := unitNamed("mixer")
	unit.Spec.Publish = &v1alpha1.UnitPublish{Broker: "mqtt://broker"}
	small := controlModule("inlet", "mixer", "flow")
	p.put(unit, small)
	p.settle("mixer")
	p.put(withHugeTags(small))
	p.settle("mixer")
	assert.Contains(t, p.config("mixer"), "mqtt://broker")

	p.put(next(unit, func(u *v1alpha1.Unit) { u.Spec.Publish = nil }))
	p.settle("mixer")
	assert.NotContains(t, p.config("mixer"), "mqtt://broker")
	assert.Contains(t, p.config("mixer"), `"flow"`)
	got, _ := p.deployed("mixer")
	assert.Equal(t, "False ConfigTooLarge", got)
}

// Req: P-15
//
//test:extended
func TestLargeConfigIsCompressed(t *testing.T) {
	p := newPlant(t)
	p.put(unitNamed("mixer"))
	for m := range 200 {
		p.put(modbusModule(fmt.Sprint("m", m), fmt.Sprintf("tcp://192.0.2.%d:502", m), 1))
	}
	for c := range 20 {
		module := controlModule(fmt.Sprint("c", c), "mixer")
		for i := range 1000 {
			module.Spec.Tags = append(module.Spec.Tags, v1alpha1.Tag{
				Name:        fmt.Sprint("process-value-", i),
				IOModuleRef: v1alpha1.IOModuleReference{Name: fmt.Sprint("m", i%200)},
				Address:     fmt.Sprint("holding:", i),
				DataType:    v1alpha1.DataTypeUint16,
				Access:      v1alpha1.AccessRead,
				Period:      &scalar.Duration{Duration: time.Second},
			})
		}
		p.put(module)
	}
	p.expect("large config", "mixer", "create configmap unit-runtime-mixer", "create pod unit-runtime-mixer")
	configMap, err := p.host.CoreV1().ConfigMaps(ns).Get(context.Background(), "unit-runtime-mixer", metav1.GetOptions{})
	require.NoError(t, err)
	file := configMap.BinaryData[podspec.ConfigKey]
	assert.Empty(t, configMap.Data)
	require.LessOrEqual(t, len(file), MaxConfigBytes)
	assert.Equal(t, podspec.ConfigHash(file), p.pod("unit-runtime-mixer").Annotations[podspec.ConfigHashAnnotation])
	is, err := runtimeconfig.Parse(file)
	require.NoError(t, err, "config rejected by the runtime")
	assert.Len(t, is.Tags, 20_000, "config rejected by the runtime")
	assert.Len(t, is.Modules, 200, "config rejected by the runtime")
	assert.Equal(t, podspec.ConfigHash(file), is.Hash, "config rejected by the runtime")
	t.Logf("20,000 tags need %d KiB, compressed %d KiB", len(textIn(configMap))>>10, len(file)>>10)

	_, err = p.host.CoreV1().Pods(ns).Create(context.Background(), probeAt("192.0.2.100"), metav1.CreateOptions{})
	require.NoError(t, err)
	p.expect("new probe", "mixer", "update configmap unit-runtime-mixer", "patch pod unit-runtime-mixer")
	require.NoError(t, p.host.CoreV1().Pods(ns).Delete(context.Background(), "network-io-probe", metav1.DeleteOptions{}))
	p.expect("probe deleted, address kept in the compressed config", "mixer")
	for c := range 20 {
		p.remove(controlModule(fmt.Sprint("c", c), "mixer"))
	}
	p.expect("fewer tags: uncompressed config", "mixer", "update configmap unit-runtime-mixer", "patch pod unit-runtime-mixer")
	assert.Contains(t, p.config("mixer"), `"name":"mixer"`)
}

// Req: P-15
func TestNameConflictIsReported(t *testing.T) {
	for _, kind := range []string{"ConfigMap", "Pod"} {
		t.Run(kind, func(t *testing.T) {
			p := newPlant(t)
			name := metav1.ObjectMeta{Namespace: ns, Name: "unit-runtime-mixer"}
			var err error
			if kind == "Pod" {
				_, err = p.host.CoreV1().Pods(ns).Create(context.Background(), &corev1.Pod{ObjectMeta: name}, metav1.CreateOptions{})
			} else {
				_, err = p.host.CoreV1().ConfigMaps(ns).Create(context.Background(), &corev1.ConfigMap{ObjectMeta: name},
					metav1.CreateOptions{})
			}
			require.NoError(t, err)
			p.put(unitNamed("mixer"))
			p.twice("mixer")
			got, message := p.deployed("mixer")
			assert.Equal(t, "False NameConflict", got)
			assert.True(t, strings.HasPrefix(message, kind+" unit-runtime-mixer"), message)
			for _, write := range p.writes {
				assert.False(t, strings.HasPrefix(write, "delete"), write)
				assert.False(t, strings.HasPrefix(write, "patch"), write)
			}
		})
	}
}

// twice reconciles twice. The controller retries after a name conflict.
func (p *plant) twice(unit string) {
	p.t.Helper()
	for range 2 {
		require.NoError(p.t, p.once(unit))
	}
}

// started starts a pod, like a kubelet.
func (p *plant) started(name string) *corev1.Pod {
	pod := p.pod(name)
	pod.Status.Phase = corev1.PodRunning
	p.update(pod)
	return pod
}

// runs sets the pod in the status of a Unit, like the Unit controller.
func (p *plant) runs(unit *v1alpha1.Unit, pod *corev1.Pod) *v1alpha1.Unit {
	named := next(unit, func(u *v1alpha1.Unit) {
		u.Status.RuntimePodName = pod.Name
		u.Status.RuntimePodUID = pod.UID
	})
	p.put(named)
	return named
}

// Req: P-11, P-15, S-03, S-11
func TestLostRuntimeGetsStandby(t *testing.T) {
	for _, tc := range []struct {
		name   string
		node   corev1.ConditionStatus
		after  time.Duration
		reason string
	}{
		{"node lost", corev1.ConditionUnknown, hostpods.NodeLostAfter, "RuntimeReplaced Node edge-1 is unreachable"},
		{"no response", corev1.ConditionTrue, failover.ResponseTimeout, "RuntimeReplaced Pod unit-runtime-mixer does not respond"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			p := newPlant(t, node("edge-1", nil, corev1.ConditionTrue, begin()))
			mixer := unitNamed("mixer")
			p.put(mixer)
			p.settle("mixer")
			pod := p.pod("unit-runtime-mixer")
			mixer = p.runs(mixer, pod)
			pod.Spec.NodeName = "edge-1"
			pod.Status.Phase = corev1.PodRunning
			p.update(pod)
			p.settle("mixer")
			p.clock.Step(time.Minute)
			_, err := p.host.CoreV1().Nodes().Update(context.Background(), node("edge-1", nil, tc.node, p.clock.Now()),
				metav1.UpdateOptions{})
			require.NoError(t, err)
			p.clock.Step(time.Hour)
			p.expect("runtime that responds", "mixer")
			p.unresponsiveFor = tc.after - time.Second
			p.expect("short silence", "mixer")

			p.unresponsiveFor = tc.after
			standby := podspec.StandbyName("mixer", pod.UID)
			p.expect("silence at the time limit", "mixer", "create pod "+standby, "update unit mixer", "update unit mixer")
			assert.Equal(t, 1, strings.Count(p.events(), tc.reason+". A new runtime starts"))
			assert.Equal(t, "unit-runtime-mixer", p.pod(standby).Spec.Volumes[0].ConfigMap.Name)

			p.unresponsiveFor = 0
			p.expect("response from the previous runtime", "mixer", "delete pod "+standby)
			p.unresponsiveFor = tc.after
			p.expect("second silence", "mixer", "create pod "+standby, "update unit mixer", "update unit mixer")
			p.unresponsiveFor = 0
			p.runs(mixer, p.started(standby))
			want := []string{"delete pod unit-runtime-mixer"}
			got := slices.DeleteFunc(p.settle("mixer"), func(write string) bool { return !strings.HasPrefix(write, "delete") })
			assert.Equal(t, want, got, "after the standby runtime took over")
		})
	}
}

// Req: S-21
func TestRuntimeThatSteppedDownIsReplaced(t *testing.T) {
	c := newCluster(t, v1alpha1.UnitRunning, "a")
	first := c.pods()[0]
	c.contact = func(contact *runtimelink.Contact) {
		contact.UnresponsiveFor = 0
		contact.Reported.SteppedDown = contact.UID == first.UID
	}
	assert.Subset(t, c.settle("mixer"), []string{"delete pod " + first.Name, "create pod " + podspec.StandbyName("mixer", first.UID)})
	assert.Contains(t, c.events(), "RuntimeReplaced Pod unit-runtime-mixer cannot operate the Unit")
}

// Req: S-11 (planned moves)
func TestMovingRuntimeRunsUntilStandbyTakesOver(t *testing.T) {
	for name, moves := range map[string]func(p *plant, mixer *v1alpha1.Unit, pod *corev1.Pod){
		"another nodeSelector": func(p *plant, mixer *v1alpha1.Unit, _ *corev1.Pod) {
			p.put(next(mixer, func(u *v1alpha1.Unit) { u.Spec.NodeSelector = map[string]string{"zone": "b"} }))
		},
		"another image": func(p *plant, _ *v1alpha1.Unit, _ *corev1.Pod) { p.c.Image = "unit-runtime:v2" },
		"node drained": func(p *plant, _ *v1alpha1.Unit, _ *corev1.Pod) {
			cordoned := node("edge-1", nil, corev1.ConditionTrue, begin())
			cordoned.Spec.Unschedulable = true
			_, err := p.host.CoreV1().Nodes().Update(context.Background(), cordoned, metav1.UpdateOptions{})
			require.NoError(p.t, err)
			require.NoError(p.t, p.host.Tracker().Add(node("edge-2", nil, corev1.ConditionTrue, begin())))
		},
		"pod deleted by a user": func(p *plant, _ *v1alpha1.Unit, pod *corev1.Pod) {
			pod.DeletionTimestamp = &metav1.Time{Time: p.clock.Now()}
			p.update(pod)
		},
		"program ended, pod still exists": func(p *plant, _ *v1alpha1.Unit, pod *corev1.Pod) {
			pod.DeletionTimestamp = &metav1.Time{Time: p.clock.Now()}
			pod.Status.Phase = corev1.PodSucceeded
			p.update(pod)
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPlant(t, node("edge-1", nil, corev1.ConditionTrue, begin()), probeAt("192.0.2.100"))
			mixer := unitNamed("mixer")
			p.put(mixer, controlModule("inlet", "mixer", "flow"), modbusModule("flow", "tcp://192.0.2.1:502", 2))
			p.settle("mixer")
			pod := p.pod("unit-runtime-mixer")
			mixer = p.runs(mixer, pod)
			pod.Spec.NodeName = "edge-1"
			pod.Status.Phase = corev1.PodRunning
			p.update(pod)
			p.settle("mixer")
			const through = `"via":{"address":"192.0.2.100:9443"}`
			require.NotContains(t, p.config("mixer"), through)

			moves(p, mixer, p.pod("unit-runtime-mixer"))
			writes := p.settle("mixer")
			standby := podspec.StandbyName("mixer", pod.UID)
			assert.Contains(t, writes, "create pod "+standby)
			assert.False(t, slices.ContainsFunc(writes, func(w string) bool { return strings.HasPrefix(w, "delete") }), "%q", writes)
			// The device allows two connections, and its probe has one.
			assert.Contains(t, p.config("mixer"), through, "two runtimes")
			got, message := p.deployed("mixer")
			assert.Equal(t, "False RuntimeMoving", got)
			golden.Record(t, message)

			mixer = p.known["units"]["mixer"].(*v1alpha1.Unit)
			p.runs(mixer, p.started(standby))
			p.settle("mixer")
			assert.Nil(t, p.pod(standby).DeletionTimestamp)
			if old, err := p.host.CoreV1().Pods(ns).Get(context.Background(), pod.Name, metav1.GetOptions{}); err == nil {
				assert.NotNil(t, old.DeletionTimestamp)
			}
		})
	}
}

// Req: P-15
func TestDeletedRuntimeOnLostNodeIsForceDeleted(t *testing.T) {
	p := newPlant(t, node("edge-1", nil, corev1.ConditionUnknown, begin()))
	p.put(unitNamed("mixer"))
	p.settle("mixer")
	p.remove(unitNamed("mixer"))
	stuck := p.pod("unit-runtime-mixer")
	stuck.Spec.NodeName = "edge-1"
	stuck.DeletionTimestamp = &metav1.Time{Time: p.clock.Now()}
	p.update(stuck)
	p.expect("deletion without a kubelet", "mixer", "delete pod unit-runtime-mixer", "delete configmap unit-runtime-mixer")
}

// Req: P-15
func TestUnschedulableRuntimeIsReported(t *testing.T) {
	p := newPlant(t, node("edge-1", map[string]string{"zone": "a"}, corev1.ConditionFalse, begin()))
	mixer := unitNamed("mixer")
	mixer.Spec.NodeSelector = map[string]string{"zone": "a"}
	p.put(mixer)
	p.settle("mixer")
	pod := p.pod("unit-runtime-mixer")
	pod.Status.Conditions = []corev1.PodCondition{{
		Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable,
	}}
	p.update(pod)
	p.expect("unschedulable pod", "mixer", "update unit mixer")
	got, message := p.deployed("mixer")
	assert.Equal(t, "False RuntimeUnschedulable", got)
	assert.Equal(t, "The runtime needs a node with zone=a: node edge-1 is not ready", message)
}

// Req: P-16 (a thousand Units without a node do not occupy the server)
func TestOnlyScheduledPodsArePolledForTimeouts(t *testing.T) {
	p := newPlant(t, node("edge-1", nil, corev1.ConditionTrue, begin()))
	p.put(unitNamed("mixer"))
	p.settle("mixer")
	for name, want := range map[string]time.Duration{"": hostpods.ResyncAfter, "edge-1": failover.PodCheck} {
		pod := p.pod("unit-runtime-mixer")
		pod.Spec.NodeName = name
		p.update(pod)
		p.refresh()
		again, err := p.c.reconcile(t.Context(), types.NamespacedName{Namespace: ns, Name: "mixer"})
		require.NoError(t, err)
		assert.Equal(t, work.After(want), again, "node %q", name)
	}
}

// Req: P-11
func TestCertificateIsEnsuredOnceForManyUnits(t *testing.T) {
	p := newPlant(t)
	p.certificate = errors.New("no CA")
	p.put(unitNamed("mixer"), unitNamed("boiler"))
	assert.ErrorIs(t, p.once("mixer"), p.certificate, "without a certificate")
	assert.Empty(t, p.writes, "without a certificate")
	p.certificate = nil
	p.certificates = 0
	p.settle("mixer", "boiler")
	assert.Equal(t, 1, p.certificates)
	p.certificateErrors.Publish(ns)
	p.certificate = errors.New("no CA")
	assert.ErrorIs(t, p.once("mixer"), p.certificate, "after a refusal: want 2 and an error")
	assert.Equal(t, 2, p.certificates, "after a refusal")
	p.put(controlModule("inlet", "mixer", "flow"))
	p.writes = nil
	assert.ErrorIs(t, p.once("mixer"), p.certificate, "running runtime without a certificate")
	assert.Len(t, p.writes, 2, "running runtime without a certificate")
}

// Req: P-12, P-15
func TestTerminatingUnitsGetNoRuntime(t *testing.T) {
	p := newPlant(t)
	going := unitNamed("mixer")
	going.DeletionTimestamp = &metav1.Time{Time: begin()}
	p.put(going)
	p.expect("Unit being deleted", "mixer")
	p.put(unitNamed("boiler"))
	gone := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: ns, DeletionTimestamp: &metav1.Time{Time: begin()}}}
	_, err := p.host.CoreV1().Namespaces().Update(context.Background(), gone, metav1.UpdateOptions{})
	require.NoError(t, err)
	p.expect("namespace being deleted", "boiler")
}

// Req: P-15
func TestNewUnitOfSameNameGetsNewPod(t *testing.T) {
	p := newPlant(t)
	p.put(unitNamed("mixer"))
	p.settle("mixer")
	renewed := unitNamed("mixer")
	renewed.UID = "another"
	renewed.ResourceVersion = "9"
	p.put(renewed)
	p.expect("new Unit with the same name", "mixer",
		"update configmap unit-runtime-mixer", "delete pod unit-runtime-mixer", "create pod unit-runtime-mixer")
	assert.EqualValues(t, "another", metav1.GetControllerOf(p.pod("unit-runtime-mixer")).UID)
}
