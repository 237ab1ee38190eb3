package nodetaints

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
)

// An editor changes the spec, an administrator changes other taints of the Node, and the cluster fails in several ways.
func TestEditsNeverChangeTaintsOfAdministrators(t *testing.T) {
	for seed := range uint64(40) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runEdits(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func runEdits(t *testing.T, random *rand.Rand) {
	f := start(t)
	m := f.managed
	spec := map[string]corev1.Taint{}
	foreign := map[string]corev1.Taint{}
	generate := func() corev1.Taint {
		effects := []corev1.TaintEffect{corev1.TaintEffectNoSchedule, corev1.TaintEffectNoExecute}
		return corev1.Taint{Key: "k" + strconv.Itoa(random.IntN(4)), Value: strconv.Itoa(random.IntN(2)), Effect: effects[random.IntN(2)]}
	}
	sorted := func(taints map[string]corev1.Taint) (out []corev1.Taint) {
		for _, key := range slices.Sorted(maps.Keys(taints)) {
			out = append(out, taints[key])
		}
		return out
	}
	// toggle adds or removes a taint of the administrator, unless the key belongs to the server.
	toggle := func(next corev1.Taint, owned []string) {
		taints := &m.nodes[0].Spec.Taints
		if old, exists := foreign[next.Key]; exists {
			delete(foreign, next.Key)
			*taints = slices.DeleteFunc(*taints, func(taint corev1.Taint) bool { return taint == old })
		} else if !slices.Contains(owned, next.Key) {
			foreign[next.Key] = next
			*taints = append(*taints, next)
		}
	}

	// The kubelet registers with the taints of the first configuration, which the spec may no longer have.
	first := generate()
	f.want(first)
	assert.Equal(t, "Unknown NodeNotFound", f.condition())
	f.want()
	m.change(func() { m.join("worker", first) })

	for range 40 {
		next := generate()
		owned := f.machine().Status.ManagedTaints
		switch random.IntN(8) {
		case 0, 1:
			spec[next.Key] = next
			f.want(sorted(spec)...)
		case 2:
			delete(spec, next.Key)
			f.want(sorted(spec)...)
		case 3:
			m.change(func() { toggle(next, owned) })
		case 4:
			// The administrator is faster than the server, with the same key.
			spec[next.Key] = next
			m.change(func() {
				if !errors.Is(m.patchErr, errSilent) {
					m.beforePatch = func() { toggle(taint(next.Key, "faster"), owned) }
				}
			})
			f.want(sorted(spec)...)
			m.change(func() { m.beforePatch = nil })
		case 5:
			m.change(func() {
				m.listErr = []error{nil, nil, errSilent}[random.IntN(3)]
				m.patchErr = []error{nil, nil, errSilent, apierrors.NewBadRequest("no")}[random.IntN(4)]
				m.lostAnswer = []error{nil, errSilent}[random.IntN(2)]
			})
		default:
			f.pass(time.Duration(random.IntN(70)) * time.Second)
		}
		owned = f.machine().Status.ManagedTaints
		have := m.taints()
		require.Subset(t, have, sorted(foreign))
		for _, taint := range have {
			require.NotEqual(t, foreign[taint.Key] == taint, slices.Contains(owned, taint.Key), "%v needs exactly one owner", taint)
		}
	}

	m.change(func() {
		m.listErr = nil
		m.patchErr = nil
		m.lostAnswer = nil
	})
	f.pass(2 * checkPeriod)
	all := maps.Clone(spec)
	maps.Copy(all, foreign)
	assert.ElementsMatch(t, sorted(all), m.taints())
	switch {
	case len(spec) == 0:
		assert.Empty(t, f.condition())
	case slices.ContainsFunc(sorted(spec), func(taint corev1.Taint) bool { return all[taint.Key] != taint }):
		assert.Equal(t, "False TaintConflict", f.condition())
	default:
		assert.Equal(t, "True Applied", f.condition())
	}

	f.want()
	assert.ElementsMatch(t, sorted(foreign), m.taints())
	assert.Empty(t, f.machine().Status.ManagedTaints)
	assert.Empty(t, f.condition())
}

// Req: T-12, T-18a
func TestOnlyApprovedWorkersCauseConnections(t *testing.T) {
	type (
		cluster = *v1alpha1.TalosCluster
		machine = *v1alpha1.TalosMachine
	)
	tainted := func(_ cluster, m machine) { m.Spec.NodeTaints = []v1alpha1.NodeTaint{specOf(taint("a", "1"))} }
	for name, edit := range map[string]func(cluster, machine){
		"no taints":      func(_ cluster, m machine) { m.Spec.NodeTaints = nil },
		"not approved":   func(_ cluster, m machine) { m.Spec.Approved = new(false) },
		"not configured": func(_ cluster, m machine) { m.Status.Configuration = nil },
		"being deleted":  func(_ cluster, m machine) { m.DeletionTimestamp = new(metav1.Now()) },
		"control plane":  func(_ cluster, m machine) { m.Spec.Role = v1alpha1.RoleControlPlane },
		"other cluster":  func(_ cluster, m machine) { m.Spec.ClusterRef.Name = "other" },
		"paused":         func(c cluster, _ machine) { c.Spec.Paused = true },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := start(t, tainted, edit)
				f.pass(10 * time.Minute)
				assert.Zero(t, f.managed.requests)
				assert.Empty(t, f.api.Writes())
			})
		})
	}
}

// Req: T-12
func TestNodeChangesOnlyAfterStoredOwnership(t *testing.T) {
	for name, interfere := range map[string]func(*fixture) error{
		"status cannot be written": func(*fixture) error { return errSilent },
		"approval withdrawn meanwhile": func(f *fixture) error {
			f.edit(func(spec *v1alpha1.TalosMachineSpec) { spec.Approved = new(false) })
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := start(t)
				f.managed.change(func() { f.managed.join("worker") })
				f.api.Before(func(_ context.Context, call fakeapi.Call) error {
					if call.Verb == "updatestatus" {
						return interfere(f)
					}
					return nil
				})
				f.want(taint("a", "1"))
				f.pass(2 * checkPeriod)
				assert.NotZero(t, f.managed.requests)
				assert.Empty(t, f.managed.taints())
			})
		})
	}
}

func TestConditionShowsWhyTaintsAreMissing(t *testing.T) {
	refusal := apierrors.NewForbidden(corev1.Resource("nodes"), "worker", errors.New("a policy"))
	for want, obstruct := range map[string]func(*managedCluster){
		"Unknown Unreachable":  func(m *managedCluster) { m.listErr = errSilent },
		"Unknown SeveralNodes": func(m *managedCluster) { m.join("twin") },
		"False Refused":        func(m *managedCluster) { m.patchErr = refusal },
	} {
		t.Run(want, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := start(t)
				f.managed.change(func() {
					f.managed.join("worker")
					obstruct(f.managed)
				})
				f.want(taint("a", "1"))
				assert.Equal(t, want, f.condition())
				assert.Empty(t, f.machine().Status.ManagedTaints)
				for _, node := range f.managed.nodes {
					assert.Empty(t, node.Spec.Taints)
				}
			})
		})
	}
}

func TestRemovedTaintReturnsWithinAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		f.managed.change(func() { f.managed.join("worker") })
		f.want(taint("a", "1"))
		writes := len(f.api.Writes())
		f.pass(10 * checkPeriod)
		assert.Len(t, f.api.Writes(), writes, "checks without a change write nothing")

		f.managed.change(func() { f.managed.nodes[0].Spec.Taints = nil })
		f.pass(checkPeriod)
		assert.Equal(t, []corev1.Taint{taint("a", "1")}, f.managed.taints())
	})
}

func TestKeysOfMissingNodeAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t)
		for i := range 140 {
			f.want(taint("kept", ""), taint(strconv.Itoa(i), ""))
		}
		owned := f.machine().Status.ManagedTaints
		assert.Len(t, owned, 128)
		assert.Subset(t, owned, []string{"kept", "138", "139"})
	})
}
