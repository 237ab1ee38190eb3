package taloscluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

func (s *site) refusePodLists() {
	s.kube.PrependReactor("list", "pods", func(action clienttesting.Action) (bool, runtime.Object, error) {
		return action.GetNamespace() == "kube-system", nil, errors.New("forbidden")
	})
}

func (s *site) removeNode(n int) {
	require.NoError(s.t, s.kube.Tracker().Delete(corev1.SchemeGroupVersion.WithResource("nodes"), "", nodeName(n)))
}

// Req: L-11
//
//test:extended
func TestEachMissingObservationStopsOperations(t *testing.T) {
	t.Parallel()
	fails := func(op machine.Op) func(*site) { return func(s *site) { s.node(2).Fail(op, nodeerror.NodeError) } }
	noPod := func(program string) func(*site) { return func(s *site) { s.deleteMirrorPod(program, 2) } }
	for title, tc := range map[string]struct {
		remove      func(*site)
		want        string
		overridable bool
	}{
		"status":             {fails(machine.OpStatus), "does not respond", false},
		"programs":           {fails(machine.OpPrograms), "does not respond", false},
		"etcd":               {fails(machine.OpEtcdMembers), "etcd of TalosMachine", false},
		"configuration":      {fails(machine.OpConfiguration), "cannot read its configuration", true},
		"static pods":        {func(s *site) { s.node(2).SetPrograms(machine.Programs{}) }, "the pod of kube-apiserver", true},
		"API server":         {noPod("kube-apiserver"), "the pod of kube-apiserver", true},
		"controller manager": {noPod("kube-controller-manager"), "the pod of kube-controller-manager", true},
		"scheduler":          {noPod("kube-scheduler"), "the pod of kube-scheduler", true},
		"list of pods":       {(*site).refusePodLists, "does not list the pods: forbidden", true},
		"Kubernetes API":     {func(s *site) { s.apiDown = true }, "the Kubernetes API does not respond", true},
		"control plane Node": {func(s *site) { s.removeNode(2) }, "no Node has its UUID", true},
		"worker Node":        {func(s *site) { s.removeNode(4) }, "no Node has its UUID", true},
	} {
		for kind, begin := range map[string]func(*site){
			"reboot": func(s *site) { s.request(1, v1alpha1.OperationReboot) },
			"change": func(s *site) { s.label(1, "a") },
		} {
			runCase(t, title+" "+kind, func(t *testing.T) {
				s := newSite(t, 3, 1, newTalos)
				disturbed := func() int { return len(s.reboots()) + len(s.changes()) }
				tc.remove(s)
				s.start()
				begin(s)
				s.pass(time.Minute)
				require.Zero(t, disturbed())
				assert.Contains(t, s.operation(1).Message, tc.want)
				assert.Equal(t, tc.overridable, strings.Contains(s.operation(1).Message, "machine consent"), s.operation(1).Message)
				assert.NotContains(t, s.operation(1).Message, "--skip-drain", "a last resort has no command to copy")

				s.consent(1)
				s.pass(time.Minute)
				assert.Equal(t, tc.overridable, disturbed() == 1)
				assert.Equal(t, tc.overridable, s.machine(1).Status.Operation == nil)
				assert.Nil(t, s.cluster().Status.UnverifiedChange)
			})
		}
	}
}

// Req: L-11
func TestImpossibleDrainHidesNoUnknownHealth(t *testing.T) {
	scenario(t, 3, 1, func(t *testing.T, s *site) {
		s.removeNode(4)
		s.deleteMirrorPod("kube-apiserver", 2)
		s.request(4, v1alpha1.OperationReboot)
		s.pass(time.Minute)
		assert.Regexp(t, "cannot be drained.*the pod of kube-apiserver", s.operation(4).Message)
	})
}

// Req: L-11
func TestMirrorReachesClusterWithoutImages(t *testing.T) {
	t.Parallel()
	for _, controlPlanes := range []int{1, 3} {
		runCase(t, fmt.Sprint(controlPlanes), func(t *testing.T) {
			s := newSite(t, controlPlanes, 1, newTalos)
			s.apiDown = true
			for n := 1; n <= s.machines; n++ {
				s.setTalos(n, func(status *machine.Status) { status.Ready = false })
			}
			s.start()
			s.patch("machine: {registries: {mirrors: {registry.k8s.io: {endpoints: ['https://r.example']}}}}")
			for n := 1; n <= s.machines; n++ {
				s.until("the next change, without consent", func() bool { return len(s.changes()) == n })
				s.setTalos(s.changes()[n-1], func(status *machine.Status) { status.Ready = true })
				s.setAPIDown(false)
			}
			s.untilUpToDate()
		})
	}
}

// A repair passes other broken control planes. Unknown health must not allow that.
//
// Req: L-11
func TestUnseenControlPlaneIsNoRepair(t *testing.T) {
	runCase(t, "another one is broken", func(t *testing.T) {
		s := newSite(t, 3, 0, newTalos)
		s.refusePodLists()
		s.setNodeReady(2, false)
		s.start()
		s.request(1, v1alpha1.OperationReboot)
		s.pass(time.Minute)
		s.consent(1)
		s.pass(time.Minute)
		assert.Empty(t, s.reboots())
		assert.Contains(t, s.operation(1).Message, "Node node-2 is not ready")
	})
}

// Req: L-11
func TestChangeThatHidesClusterReachesOneMachine(t *testing.T) {
	scenario(t, 1, 2, func(t *testing.T, s *site) {
		s.patch(harmless("10"))
		s.until("the change", func() bool { return len(s.changes()) == 1 })
		s.setAPIDown(true)
		s.pass(changeTimeout + time.Minute)
		assert.Equal(t, []int{2}, s.changes())
		assert.Equal(t, v1alpha1.StepFailed, s.operation(2).Step)
	})
}

// Req: L-11
func TestDisabledPartsAreNotMissed(t *testing.T) {
	t.Parallel()
	for patch, remove := range map[string]func(*site){
		"machine: {controlPlane: {scheduler: {disabled: true}}}":         func(s *site) { s.deleteMirrorPod("kube-scheduler", 2) },
		"machine: {controlPlane: {controllerManager: {disabled: true}}}": func(s *site) { s.deleteMirrorPod("kube-controller-manager", 2) },
		"machine: {kubelet: {skipNodeRegistration: true}}":               func(s *site) { s.removeNode(2) },
	} {
		runCase(t, patch, func(t *testing.T) {
			s := newSite(t, 3, 0, newTalos)
			s.runWith(2, patch)
			remove(s)
			s.start()
			s.request(1, v1alpha1.OperationReboot)
			s.pass(time.Minute)
			assert.Equal(t, []int{1}, s.reboots(), s.operation(1).Message)
		})
	}
}

// runWith installs a machine again, with a patch.
func (s *site) runWith(n int, patch string) {
	s.writeSpec(n, func(spec *v1alpha1.TalosMachineSpec) { spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: patch}} })
	s.install(n)
}

// Req: L-11
func TestRepairNeedsNoKubernetesAPI(t *testing.T) {
	t.Parallel()
	for _, controlPlanes := range []int{1, 3} {
		runCase(t, fmt.Sprint(controlPlanes), func(t *testing.T) {
			s := newSite(t, controlPlanes, 1, newTalos)
			s.apiDown = true
			s.setTalos(1, func(status *machine.Status) { status.Ready = false })
			s.start()
			s.label(1, "a")
			s.until("the repair", func() bool { return len(s.changes()) == 1 })
			s.setTalos(1, func(status *machine.Status) { status.Ready = true })
			s.untilUpToDate()
		})
	}
}
