package networkprobe

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// Req: P-08, P-11
func TestWhichEventsEnqueueNamespaces(t *testing.T) {
	module := func(generation int64, version string) *v1alpha1.IOModule {
		m := modbus("flow", nil)
		m.Generation = generation
		m.ResourceVersion = version
		return m
	}
	pod := func(name string, labels map[string]string, nodeName string) *corev1.Pod {
		return &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name, Labels: labels}, Spec: corev1.PodSpec{NodeName: nodeName},
		}
	}
	ours := podspec.Labels(podspec.Network)
	beats := edge("edge-1")
	beats.Status.LastAlive = &metav1.Time{Time: begin()}
	renewed := edge("edge-1")
	renewed.UID = "another"
	well := node("n1", nil, corev1.ConditionTrue, begin())
	ill := node("n1", nil, corev1.ConditionFalse, begin())
	heartbeat := well.DeepCopy()
	heartbeat.Status.Conditions[0].LastHeartbeatTime = metav1.NewTime(begin().Add(time.Minute))

	for _, tc := range []struct {
		name          string
		source        int
		before, after any
		pods          []*corev1.Pod
		want          bool
	}{
		{name: "new module", source: 0, after: module(1, "1"), want: true},
		{name: "deleted module", source: 0, before: module(1, "1"), want: true},
		{
			name:   "deleted module, missed event",
			source: 0,
			before: cache.DeletedFinalStateUnknown{Key: ns + "/flow", Obj: module(1, "1")},
			want:   true,
		},
		{name: "changed specification of a module", source: 0, before: module(1, "1"), after: module(2, "2"), want: true},
		{name: "changed status of a module", source: 0, before: module(1, "1"), after: module(1, "2"), want: false},
		{name: "resync", source: 0, before: module(1, "1"), after: module(1, "1"), want: true},
		{name: "probe pod", source: 1, after: pod(BaseName, ours, ""), want: true},
		{name: "probe pod without its label", source: 1, before: pod("x", ours, ""), after: pod("x", nil, ""), want: true},
		{name: "foreign pod with the name of a probe", source: 1, before: pod(BaseName, nil, ""), want: true},
		{name: "foreign pod", source: 1, after: pod("x", nil, ""), want: false},
		{
			name:   "ConfigMap of a probe",
			source: 2,
			before: &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: BaseName, Labels: ours}},
			want:   true,
		},
		{
			name:   "node of a probe no longer ready",
			source: 3,
			before: well,
			after:  ill,
			pods:   []*corev1.Pod{pod(BaseName, ours, "n1")},
			want:   true,
		},
		{name: "deleted node of a probe", source: 3, before: well, pods: []*corev1.Pod{pod(BaseName, ours, "n1")}, want: true},
		{name: "new node for a waiting probe", source: 3, after: well, pods: []*corev1.Pod{pod(BaseName, ours, "")}, want: true},
		{name: "node without probes", source: 3, before: well, after: ill, pods: []*corev1.Pod{pod(BaseName, ours, "n2")}, want: false},
		{
			name:   "heartbeat of a node",
			source: 3,
			before: well,
			after:  heartbeat,
			pods:   []*corev1.Pod{pod(BaseName, ours, "n1")},
			want:   false,
		},
		{name: "probe pod of a Controller", source: 1, after: pod("x", podspec.Labels(podspec.Controller), ""), want: true},
		{name: "node of a Controller's probe no longer ready", source: 3, before: well, after: ill,
			pods: []*corev1.Pod{pod("x", podspec.Labels(podspec.Controller), "n1")}, want: true},
		{name: "Controller with a new node", source: 4, before: edge(""), after: edge("edge-1"), want: true},
		{name: "Controller on another node", source: 4, before: edge("edge-1"), after: edge("edge-2"), want: true},
		{name: "Controller without its previous node", source: 4, before: edge("edge-1"), after: edge(""), want: true},
		{name: "deleted Controller", source: 4, before: edge("edge-1"), want: true},
		{name: "new Controller with the same name", source: 4, before: edge("edge-1"), after: renewed, want: true},
		{name: "Controller without a node", source: 4, after: edge(""), want: false},
		{name: "heartbeat of a Controller", source: 4, before: edge("edge-1"), after: beats, want: false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPlant(t)
				for _, pod := range tc.pods {
					require.NoError(t, p.hostIndexers["pods"].Add(pod))
				}
				handler := p.c.sources[tc.source].Handler
				switch {
				case tc.before == nil:
					handler.OnAdd(tc.after, false)
				case tc.after == nil:
					handler.OnDelete(tc.before)
				default:
					handler.OnUpdate(tc.before, tc.after)
				}
				// The queue adds delayed keys in its own goroutine.
				synctest.Wait()
				p.clock.Step(batchWindow)
				synctest.Wait()
				assert.Equal(t, tc.want, p.c.queue.Len() > 0)
			})
		})
	}
}
