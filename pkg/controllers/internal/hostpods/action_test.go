package hostpods

import (
	"cmp"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/pkg/podspec"
)

func begin() time.Time { return time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC) }

// Req: P-08, P-10, P-11, S-11
func TestDecide(t *testing.T) {
	probe := podspec.Pod{Namespace: "site-north", Name: "network-io-probe", Kind: podspec.Network, Image: "v1", ConfigHash: "aa"}
	want := podspec.Build(probe)
	now := begin()
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	pod := func(change func(*corev1.Pod)) *corev1.Pod {
		p := want.DeepCopy()
		p.CreationTimestamp = metav1.NewTime(ago(time.Hour))
		p.Status.Phase = corev1.PodRunning
		if change != nil {
			change(p)
		}
		return p
	}
	phase := func(phase corev1.PodPhase, age time.Duration) *corev1.Pod {
		return pod(func(p *corev1.Pod) {
			p.Status.Phase = phase
			p.CreationTimestamp = metav1.NewTime(ago(age))
		})
	}
	deleting := pod(func(p *corev1.Pod) { p.DeletionTimestamp = &metav1.Time{Time: now} })
	lost := func(d time.Duration) NodeHealth {
		return NodeHealth{Lost: true, Since: ago(d), Reason: "node n is not ready"}
	}

	for _, tc := range []struct {
		name string
		have *corev1.Pod
		node NodeHealth
		// unresponsiveFor is the time since the last response of the pod, by default one hour.
		unresponsiveFor time.Duration
		want            Action
		// after is the time until the next check.
		after time.Duration
	}{
		{name: "no pod", want: Create},
		{name: "pod up to date", have: pod(nil), want: Keep},
		{name: "pending pod", have: phase(corev1.PodPending, 0), want: Keep},
		{name: "pod with another image",
			have: pod(func(p *corev1.Pod) { p.Annotations[podspec.SpecHashAnnotation] = "old" }), want: Recreate},
		{name: "pod with another configuration",
			have: pod(func(p *corev1.Pod) { p.Annotations[podspec.ConfigHashAnnotation] = "old" }), want: Patch},
		{name: "failed pod", have: phase(corev1.PodFailed, time.Hour), want: Recreate},
		{name: "succeeded pod", have: phase(corev1.PodSucceeded, time.Hour), want: Recreate},
		{
			name:  "pod failed immediately after its creation",
			have:  phase(corev1.PodFailed, 4*time.Second),
			want:  Keep,
			after: 6 * time.Second,
		},
		{name: "pod being deleted", have: deleting, want: Wait},
		{name: "node lost for 14 s", have: pod(nil), node: lost(14 * time.Second), want: Keep, after: time.Second},
		{name: "node lost for 15 s", have: pod(nil), node: lost(15 * time.Second), want: ForceRecreate},
		{name: "node deleted", have: pod(nil), node: NodeHealth{Lost: true, Reason: "node n is gone"}, want: ForceRecreate},
		{name: "pod being deleted on a lost node", have: deleting, node: lost(time.Minute), want: ForceRecreate},
		{name: "new pod on a lost node",
			have: phase(corev1.PodPending, 3*time.Second), node: lost(time.Minute), want: Keep, after: 7 * time.Second},
		{
			name:            "node lost for a long time, pod responds",
			have:            pod(nil),
			node:            lost(time.Hour),
			unresponsiveFor: time.Second,
			want:            Keep,
			after:           responseCheck,
		},
		{
			name:            "node deleted, pod responds",
			have:            pod(nil),
			node:            NodeHealth{Lost: true, Reason: "node n is gone"},
			unresponsiveFor: time.Second,
			want:            Keep,
			after:           responseCheck,
		},
		{
			name:            "node lost, no response for 12 s",
			have:            pod(nil),
			node:            lost(time.Hour),
			unresponsiveFor: 12 * time.Second,
			want:            Keep,
			after:           3 * time.Second,
		},
		{name: "node lost, 15 s timeout", have: pod(nil), node: lost(time.Hour), unresponsiveFor: 15 * time.Second, want: ForceRecreate},
		{
			name:            "pod being deleted on a lost node, pod responds",
			have:            deleting,
			node:            lost(time.Hour),
			unresponsiveFor: time.Second,
			want:            Wait,
			after:           responseCheck,
		},
		{name: "new configuration on a node lost just now",
			have:  pod(func(p *corev1.Pod) { p.Annotations[podspec.ConfigHashAnnotation] = "old" }),
			node:  lost(5 * time.Second),
			want:  Patch,
			after: 10 * time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got := Decide(tc.have, want, tc.node, cmp.Or(tc.unresponsiveFor, time.Hour), now)
			assert.Equal(t, tc.want, got.Action)
			assert.Equal(t, tc.after, got.After)
		})
	}
}

// Req: P-04, P-11
func TestDecideForControllerProbe(t *testing.T) {
	build := func(node string, owner types.UID) *corev1.Pod {
		return podspec.Build(podspec.Pod{
			Namespace:  "site-north",
			Name:       "controller-io-probe-edge",
			Kind:       podspec.Controller,
			Image:      "v1",
			ConfigHash: "aa",
			NodeName:   node,
			Owner:      &metav1.OwnerReference{APIVersion: "v", Kind: "Controller", Name: "edge", UID: owner, Controller: new(true)},
		})
	}
	want := build("edge-1", "u1")
	old := func(pod *corev1.Pod) *corev1.Pod {
		pod.CreationTimestamp = metav1.NewTime(begin().Add(-time.Hour))
		pod.Status.Phase = corev1.PodRunning
		return pod
	}
	deleting := old(build("edge-1", "u1"))
	deleting.DeletionTimestamp = &metav1.Time{Time: begin()}
	stranger := old(build("edge-1", "u1"))
	stranger.OwnerReferences = nil
	lost := NodeHealth{Lost: true, Since: begin().Add(-time.Hour), Reason: "node edge-1 is unreachable"}

	for _, tc := range []struct {
		name string
		have *corev1.Pod
		node NodeHealth
		want Action
	}{
		{"pod on the node of the Controller", old(build("edge-1", "u1")), NodeHealth{}, Keep},
		{"node of the Controller lost", old(build("edge-1", "u1")), lost, Keep},
		{"Controller on another node", old(build("edge-0", "u1")), NodeHealth{}, Recreate},
		{"Controller on another node, previous node lost", old(build("edge-0", "u1")), lost, ForceRecreate},
		{"new Controller with the same name", old(build("edge-1", "u0")), NodeHealth{}, Recreate},
		{"new Controller with the same name, node lost", old(build("edge-1", "u0")), lost, ForceRecreate},
		{"pod without an owner reference", stranger, NodeHealth{}, Recreate},
		{"pod being deleted", deleting, NodeHealth{}, Wait},
		{"pod being deleted on a lost node", deleting, lost, ForceRecreate},
	} {
		t.Run(tc.name, func(t *testing.T) {
			assert.Equal(t, tc.want, Decide(tc.have, want, tc.node, time.Hour, begin()).Action)
		})
	}
}

// Req: P-11
func TestHealthOf(t *testing.T) {
	for _, tc := range []struct {
		name   string
		status corev1.ConditionStatus
		want   NodeHealth
	}{
		{"ready", corev1.ConditionTrue, NodeHealth{}},
		{"not ready", corev1.ConditionFalse, NodeHealth{Lost: true, Since: begin(), Reason: "node n is not ready"}},
		{"unreachable", corev1.ConditionUnknown, NodeHealth{Lost: true, Since: begin(), Reason: "node n is unreachable"}},
		{"never reported", "", NodeHealth{Lost: true, Since: begin().Add(-time.Hour), Reason: "node n has not reported"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n", CreationTimestamp: metav1.NewTime(begin().Add(-time.Hour))}}
			if tc.status != "" {
				node.Status.Conditions = []corev1.NodeCondition{{
					Type: corev1.NodeReady, Status: tc.status, LastTransitionTime: metav1.NewTime(begin()),
				}}
			}
			assert.Equal(t, tc.want, HealthOf(node))
		})
	}
}

// Req: P-11, P-15
func TestSmallPodIsReplacedOnlyWhileOutOfMemory(t *testing.T) {
	running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
	waiting := corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}}
	for _, tc := range []struct {
		name     string
		size     podspec.Size
		state    corev1.ContainerState
		lastExit string
		want     Action
	}{
		{"too small, out of memory", podspec.Smallest, waiting, "OOMKilled", Recreate},
		{"too small, runs again", podspec.Smallest, running, "OOMKilled", Keep},
		{"too small, another crash", podspec.Smallest, waiting, "Error", Keep},
		{"a new pod would be the same", podspec.Smallest + 1, waiting, "OOMKilled", Keep},
	} {
		have := podspec.Build(podspec.Pod{Kind: podspec.Unit, Size: tc.size})
		have.Status.ContainerStatuses = []corev1.ContainerStatus{{
			State: tc.state, LastTerminationState: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Reason: tc.lastExit}},
		}}
		want := podspec.Build(podspec.Pod{Kind: podspec.Unit, Size: podspec.Smallest + 1})
		assert.Equal(t, tc.want, Decide(have, want, NodeHealth{}, 0, begin()).Action, tc.name)
	}
}

// Req: P-10, P-15
func TestSmallPodIsReplacedBeforeItStarts(t *testing.T) {
	want := podspec.Build(podspec.Pod{Kind: podspec.Unit, Size: podspec.Smallest + 1})
	have := podspec.Build(podspec.Pod{Kind: podspec.Unit})
	have.Status.Phase = corev1.PodPending
	assert.Equal(t, Recreate, Decide(have, want, NodeHealth{}, 0, begin()).Action)

	have.Annotations[podspec.WantedSizeAnnotation] = podspec.SizeOf(want).String()
	assert.Equal(t, Keep, Decide(have, want, NodeHealth{}, 0, begin()).Action, "the wanted size has found no room")
}
