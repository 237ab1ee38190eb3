package taloscluster

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
)

func ownTaint() corev1.Taint { return corev1.Taint{Key: "own", Effect: corev1.TaintEffectNoSchedule} }

func (s *site) wantTaint(n int) {
	s.editSpec(n, func(spec *v1alpha1.TalosMachineSpec) { spec.NodeTaints = []v1alpha1.NodeTaint{specOf(ownTaint())} })
}

// Req: T-12, T-18a
func TestOnlyApprovedWorkersGetTaints(t *testing.T) {
	t.Parallel()
	edit := func(change func(*v1alpha1.TalosMachineSpec)) func(*site) {
		return func(s *site) { s.editSpec(2, change) }
	}
	for title, c := range map[string]struct {
		n       int
		prepare func(*site)
	}{
		"control plane": {1, func(*site) {}},
		"not approved":  {2, edit(func(spec *v1alpha1.TalosMachineSpec) { spec.Approved = new(false) })},
		"other cluster": {2, edit(func(spec *v1alpha1.TalosMachineSpec) { spec.ClusterRef.Name = "other" })},
		"not configured": {2, func(s *site) {
			s.editStatus(2, func(status *v1alpha1.TalosMachineStatus) { status.Configuration = nil })
		}},
		"paused": {2, func(s *site) { s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.Paused = true }) }},
	} {
		runCase(t, title, func(t *testing.T) {
			s := newSite(t, 1, 1, newTalos)
			c.prepare(s)
			s.wantTaint(c.n)
			s.start()
			s.pass(time.Minute)
			assert.Empty(t, s.kubeNode(nodeName(c.n)).Spec.Taints)
			assert.Empty(t, s.machine(c.n).Status.ManagedTaints)
		})
	}
}

// Req: T-12
func TestNodeChangesOnlyAfterStoredOwnership(t *testing.T) {
	t.Parallel()
	for title, interfere := range map[string]func(*site) error{
		"the status cannot be written": func(*site) error { return errors.New("down") },
		"the approval is withdrawn meanwhile": func(s *site) error {
			s.writeSpec(2, func(spec *v1alpha1.TalosMachineSpec) { spec.Approved = new(false) })
			return nil
		},
	} {
		runCase(t, title, func(t *testing.T) {
			s := newSite(t, 1, 1, newTalos)
			s.start()
			s.pass(time.Minute)
			s.api.Before(func(_ context.Context, call fakeapi.Call) error {
				if call.Verb == "updatestatus" && call.Name == name(2) {
					return interfere(s)
				}
				return nil
			})
			s.wantTaint(2)
			s.pass(time.Minute)
			assert.Empty(t, s.kubeNode(nodeName(2)).Spec.Taints)
		})
	}
}

func TestConditionShowsWhyTaintsAreMissing(t *testing.T) {
	t.Parallel()
	for want, obstruct := range map[string]func(*site){
		"Unknown Unreachable": func(s *site) { s.setAPIDown(true) },
		"Unknown SeveralNodes": func(s *site) {
			twin := s.kubeNode(nodeName(2))
			twin.Name = "twin"
			require.NoError(s.t, s.kube.Tracker().Add(twin))
		},
		"False Refused": func(s *site) {
			s.kube.PrependReactor("patch", "nodes", func(clienttesting.Action) (bool, runtime.Object, error) {
				return true, nil, apierrors.NewForbidden(corev1.Resource("nodes"), nodeName(2), errors.New("a policy"))
			})
		},
	} {
		runCase(t, want, func(t *testing.T) {
			s := newSite(t, 1, 1, newTalos)
			obstruct(s)
			s.start()
			s.wantTaint(2)
			s.pass(30 * time.Second)
			assert.Contains(t, s.condition(2, v1alpha1.ConditionTaintsApplied), want)
			assert.Empty(t, s.machine(2).Status.ManagedTaints)
			assert.Empty(t, s.kubeNode(nodeName(2)).Spec.Taints)
		})
	}
}

func TestRemovedTaintReturnsWithinAMinute(t *testing.T) {
	scenario(t, 1, 1, func(t *testing.T, s *site) {
		s.wantTaint(2)
		s.pass(time.Minute)
		writes := len(s.api.Writes())
		s.pass(5 * time.Minute)
		assert.Len(t, s.api.Writes(), writes, "checks without a change write nothing")

		s.editNode(2, func(node *corev1.Node) { node.Spec.Taints = nil })
		s.pass(time.Minute)
		assert.Equal(t, []corev1.Taint{ownTaint()}, s.kubeNode(nodeName(2)).Spec.Taints)
	})
}

func TestKeysOfMissingNodeAreLimited(t *testing.T) {
	scenario(t, 1, 1, func(t *testing.T, s *site) {
		const limit = 128
		require.NoError(t, s.kube.CoreV1().Nodes().Delete(t.Context(), nodeName(2), metav1.DeleteOptions{}))
		s.editStatus(2, func(status *v1alpha1.TalosMachineStatus) {
			for i := range limit {
				status.ManagedTaints = append(status.ManagedTaints, strconv.Itoa(i))
			}
		})
		s.wantTaint(2)
		s.pass(30 * time.Second)
		assert.Contains(t, s.condition(2, v1alpha1.ConditionTaintsApplied), "Unknown NodeNotFound")
		owned := s.machine(2).Status.ManagedTaints
		assert.Len(t, owned, limit)
		assert.Subset(t, owned, []string{ownTaint().Key, strconv.Itoa(limit - 1)})
	})
}
