package unitruntime

import (
	"context"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// Req: P-14, P-15, P-11
func TestWhichEventsEnqueueUnits(t *testing.T) {
	mixer := unitNamed("mixer")
	started := next(mixer, func(u *v1alpha1.Unit) { u.Status.State = v1alpha1.UnitRunning })
	started.Generation = mixer.Generation
	restarting := next(started, func(u *v1alpha1.Unit) { u.Status.State = v1alpha1.UnitRestarting })
	restarting.Generation = mixer.Generation
	restarting.ResourceVersion = "3"
	inlet := controlModule("inlet", "mixer", "flow")
	resolved := next(inlet, func(*v1alpha1.ControlModule) {})
	resolved.Generation = inlet.Generation
	flow := modbusModule("flow", "tcp://192.0.2.1:502", 2)
	measured := next(flow, func(m *v1alpha1.IOModule) { m.Status.State = v1alpha1.ModuleFault })
	measured.Generation = flow.Generation
	moved := next(measured, func(m *v1alpha1.IOModule) { m.Status.ProbePodName = "another" })
	moved.Generation = flow.Generation
	serviced := measured.DeepCopy()
	serviced.ResourceVersion = "9"
	serviced.Status.TimedOverrides = []v1alpha1.TimedOverride{{Type: v1alpha1.OverrideOutOfService}}
	own := podspec.Build(podspec.Pod{Namespace: ns, Name: "unit-runtime-mixer", Kind: podspec.Unit})
	metav1.SetMetaDataAnnotation(&own.ObjectMeta, podspec.UnitAnnotation, "mixer")
	bare := own.DeepCopy()
	bare.Labels = nil
	placed := own.DeepCopy()
	placed.Spec.NodeName = "n1"
	well := node("n1", nil, corev1.ConditionTrue, begin())
	ill := node("n1", nil, corev1.ConditionFalse, begin())
	heartbeat := well.DeepCopy()
	heartbeat.Status.Conditions[0].LastHeartbeatTime = metav1.NewTime(begin().Add(time.Minute))
	elsewhere := probeAt("192.0.2.101")
	busy := probeAt("192.0.2.100")
	busy.Status.Message = "busy"

	for _, tc := range []struct {
		name          string
		source        int
		before, after any
		pod           *corev1.Pod
		want          []string
	}{
		{name: "new Unit wakes Units with shared devices", source: 0, after: mixer, want: []string{"boiler", "mixer"}},
		{name: "Unit started", source: 0, before: mixer, after: started, want: []string{"mixer"}},
		{name: "changed status of an active Unit", source: 0, before: started, after: restarting},
		{name: "deleted Unit wakes Units with shared devices", source: 0, before: mixer, want: []string{"boiler", "mixer"}},
		{
			name:   "deleted Unit, missed event",
			source: 0,
			before: cache.DeletedFinalStateUnknown{Key: ns + "/mixer", Obj: mixer},
			want:   []string{"boiler", "mixer"},
		},
		{name: "resync", source: 1, before: inlet, after: inlet, want: []string{"mixer"}},
		{name: "changed status of a ControlModule", source: 1, before: inlet, after: resolved},
		{name: "moved ControlModule wakes both Units and Units with shared devices",
			source: 1,
			before: inlet,
			after:  next(inlet, func(c *v1alpha1.ControlModule) { c.Spec.UnitRef.Name = "dryer" }),
			want:   []string{"boiler", "dryer", "mixer"}},
		{name: "tags of a ControlModule changed, same modules", source: 1, before: inlet,
			after: next(inlet, func(c *v1alpha1.ControlModule) { c.Spec.Tags[0].Address = "coil:0" }), want: []string{"mixer"}},
		{name: "deleted ControlModule", source: 1, before: inlet, want: []string{"boiler", "mixer"}},
		{name: "changed state of a module", source: 2, before: flow, after: measured},
		{name: "module measured by another pod", source: 2, before: measured, after: moved, want: []string{"boiler", "mixer"}},
		{name: "module back in service", source: 2, before: serviced, after: measured, want: []string{"boiler", "mixer"}},
		{name: "unused module", source: 2, after: modbusModule("other", "tcp://192.0.2.9:502", 0)},
		{name: "deleted module", source: 2, before: flow, want: []string{"boiler", "mixer"}},
		{name: "runtime pod", source: 3, after: own, want: []string{"mixer"}},
		{name: "runtime pod without its labels", source: 3, before: own, after: bare, want: []string{"mixer"}},
		{name: "foreign pod", source: 3, after: bare},
		{name: "deleted ConfigMap of a runtime", source: 4, before: &corev1.ConfigMap{ObjectMeta: own.ObjectMeta}, want: []string{"mixer"}},
		{
			name:   "probe with another address",
			source: 5,
			before: probeAt("192.0.2.100"),
			after:  elsewhere,
			want:   []string{"boiler", "mixer"},
		},
		{name: "changed probe with the same address", source: 5, before: probeAt("192.0.2.100"), after: busy},
		{name: "node of a runtime no longer ready", source: 6, before: well, after: ill, pod: placed, want: []string{"mixer"}},
		{name: "new node for a waiting runtime", source: 6, after: well, pod: own, want: []string{"mixer"}},
		{name: "heartbeat of a node", source: 6, before: well, after: heartbeat, pod: placed},
	} {
		t.Run(tc.name, func(t *testing.T) {
			p := newPlant(t)
			p.put(mixer, unitNamed("boiler"), inlet, controlModule("burner", "boiler", "flow"), flow)
			if tc.pod != nil {
				require.NoError(t, p.hostIndexers["pods"].Add(tc.pod))
			}
			woken := map[string]bool{}
			p.c.wake = func(units ...types.NamespacedName) {
				for _, unit := range units {
					woken[unit.Name] = true
				}
			}
			handler := p.handler(tc.source)
			switch {
			case tc.before == nil:
				handler.OnAdd(tc.after, false)
			case tc.after == nil:
				handler.OnDelete(tc.before)
			default:
				handler.OnUpdate(tc.before, tc.after)
			}
			assert.Equal(t, tc.want, slices.Sorted(maps.Keys(woken)))
		})
	}
}

// Req: P-15
func TestRunLeavesNoGoroutines(t *testing.T) {
	p := newPlant(t)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- p.c.Run(ctx) }()
	time.Sleep(20 * time.Millisecond)
	cancel()
	assert.NoError(t, testkit.Receive(t, 10*time.Second, ended, "the end of the controller"))
}
