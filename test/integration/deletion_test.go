package integration

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: T-17, A-04
func TestApprovedMachineAndItsClusterCannotBeDeleted(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	cluster := kindOf("TalosCluster")
	machine := m.approved(t)
	other := m.pending(t)
	create(t, cluster, cluster.object(m.namespace, "empty"))
	m.grant(t, "*", "talosmachines,talosclusters")

	for _, dryRun := range [][]string{{"--dry-run=server"}, nil} {
		for _, what := range []struct{ kind, name, message string }{
			{m.kind.full(), machine.Name, "withdraw the approval first"}, {cluster.full(), "cluster", serial(machine.Name)},
		} {
			kubectlFails(t, "", append([]string{"delete", what.kind, what.name, "-n", m.namespace, "--as=" + m.user}, dryRun...),
				"Forbidden", what.message)
			// The administrator cannot delete them either.
			kubectlFails(t, "", append([]string{"delete", what.kind, what.name, "-n", m.namespace}, dryRun...), "Forbidden", what.message)
		}
	}
	// Deleting all objects removes only those that may be deleted.
	kubectlFails(t, "", []string{"delete", cluster.full() + "," + m.kind.full(), "--all", "-n", m.namespace, "--as=" + m.user},
		"Forbidden", machine.Name)
	left := env.MustKubectl(t, "", "get", cluster.full()+","+m.kind.full(), "-n", m.namespace, "-o", "name")
	assert.Equal(t, "taloscluster.talos.fieldplane.dev/cluster\ntalosmachine.talos.fieldplane.dev/"+machine.Name+"\n", left,
		"after delete --all there is\n%sand %s was pending", left, other.Name)
	err := m.admin.DeleteCollection(t.Context(), metav1.DeleteOptions{}, metav1.ListOptions{})
	assert.True(t, apierrors.IsForbidden(err), "deletecollection: %v", err)
	assert.Nil(t, m.read(t, machine.Name).DeletionTimestamp, "it is being deleted")

	_, err = m.admin.Patch(t.Context(), machine.Name, types.MergePatchType, []byte(`{"spec":{"approved":false}}`), metav1.PatchOptions{},
		"approval")
	require.NoError(t, err)
	env.MustKubectl(t, "", "delete", m.kind.full(), machine.Name, "-n", m.namespace, "--as="+m.user)
	env.MustKubectl(t, "", "delete", cluster.full(), "cluster", "-n", m.namespace, "--as="+m.user)
}

// waitNamespaceDeleted waits until the namespace no longer exists.
func waitNamespaceDeleted(t testing.TB, namespace string) {
	t.Helper()
	harness.Within(60*time.Second).Until(t, func() string {
		stored, err := env.Host().CoreV1().Namespaces().Get(t.Context(), namespace, metav1.GetOptions{})
		switch {
		case apierrors.IsNotFound(err):
			return ""
		case err != nil:
			return err.Error()
		}
		return "it is there: " + toJSON(stored.Status)
	})
}

func deleteNamespace(t testing.TB, namespace string) {
	t.Helper()
	require.NoError(t, env.DeleteNamespace(namespace))
}

// Req: T-17
func TestTerminatingNamespaceDeletesItsApprovedMachine(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	m.approved(t)
	deleteNamespace(t, m.namespace)
	waitNamespaceDeleted(t, m.namespace)
	list, err := m.admin.List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err, "machines are left")
	assert.Empty(t, list.Items, "machines are left")
}

// Req
//
//test:extended
func TestTerminatingNamespaceHonorsFinalizersOfEveryKind(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	const finalizer = "test.example/hold"
	held := kindOf("Unit")
	for _, k := range kinds() {
		for n := range 2 {
			create(t, k, k.object(namespace, k.name(n)))
		}
	}
	setFinalizers(t, held, namespace, held.name(0), finalizer)
	deleteNamespace(t, namespace)

	// Everything except the object with the finalizer is deleted. The namespace reports which finalizer remains.
	harness.Within(60*time.Second).Until(t, func() string {
		left := 0
		for _, k := range kinds() {
			list, err := objects(t, k, namespace).List(t.Context(), metav1.ListOptions{})
			if err != nil {
				return err.Error()
			}
			left += len(list.Items)
		}
		stored, err := env.Host().CoreV1().Namespaces().Get(t.Context(), namespace, metav1.GetOptions{})
		require.NoError(t, err, "the namespace did not wait for a finalizer")
		for _, condition := range stored.Status.Conditions {
			if left == 1 && condition.Type == corev1.NamespaceFinalizersRemaining && condition.Status == corev1.ConditionTrue &&
				strings.Contains(condition.Message, finalizer) {
				return ""
			}
		}
		return toJSON(stored.Status)
	})

	for _, k := range kinds() {
		for _, dryRun := range [][]string{{metav1.DryRunAll}, nil} {
			_, err := objects(t, k, namespace).Create(t.Context(), k.object(namespace, k.name(9)), metav1.CreateOptions{DryRun: dryRun})
			require.True(t, apierrors.IsForbidden(err), "create of %s in a namespace that terminates: %v", k.kind, err)
			assert.True(t, apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause),
				"create of %s in a namespace that terminates: %v", k.kind, err)
		}
	}
	setFinalizers(t, held, namespace, held.name(0))
	waitNamespaceDeleted(t, namespace)
	for _, k := range kinds() {
		var err error
		// Admission reads namespaces from an informer, which may still have the terminating one.
		harness.Within(stepLimit).For(t, "admission to see that the namespace is gone", func() bool {
			_, err = objects(t, k, namespace).Create(t.Context(), k.object(namespace, k.name(9)), metav1.CreateOptions{})
			return !apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause)
		})
		assert.True(t, apierrors.IsNotFound(err), "create of %s in a namespace that is gone: %v", k.kind, err)
	}
}

// Req: A-01
func TestOwnerDeletionHonorsPropagationPolicy(t *testing.T) {
	t.Parallel()
	// ControlModules own no objects of the host cluster. A Unit owns the ConfigMap of its runtime, through which the
	// garbage collector would find the Unit even without a watch.
	k := kindOf("ControlModule")
	createObject := func(namespace, name string, owner ...metav1.OwnerReference) metav1.OwnerReference {
		object := k.object(namespace, name)
		object.SetOwnerReferences(owner)
		made := create(t, k, object)
		return metav1.OwnerReference{
			APIVersion: k.gv.String(), Kind: k.kind, Name: name, UID: made.GetUID(), BlockOwnerDeletion: new(true),
		}
	}
	for _, tc := range []struct {
		name        string
		propagation metav1.DeletionPropagation
		remains     bool
	}{
		{"in the background", metav1.DeletePropagationBackground, false},
		{"in the foreground", metav1.DeletePropagationForeground, false},
		{"as orphans", metav1.DeletePropagationOrphan, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			namespace := env.Namespace(t)
			host := hosted{t, namespace}
			client := objects(t, k, namespace)
			// Our object owns one of ours and one of the host's. The host's object owns one of ours.
			owner := createObject(namespace, "owner")
			createObject(namespace, "owned", owner)
			host.make("owned", owner)
			createObject(namespace, "owned-by-host", host.make("owner"))

			// The garbage collector discovers our kinds every 30 s. Once it deletes both sentinels, whose owner does
			// not exist, it also knows the other objects.
			missingOwner := metav1.OwnerReference{APIVersion: "v1", Kind: "ConfigMap", Name: "nobody", UID: "nobody"}
			createObject(namespace, "sentinel", missingOwner)
			host.make("sentinel", missingOwner)
			harness.Within(60*time.Second).Until(t, func() string {
				if _, err := client.Get(t.Context(), "sentinel", metav1.GetOptions{}); !apierrors.IsNotFound(err) {
					return "our object with a missing owner is not collected"
				}
				if _, err := host.get("sentinel"); !apierrors.IsNotFound(err) {
					return "the host's object with a missing owner is not collected"
				}
				return ""
			})

			options := metav1.DeleteOptions{PropagationPolicy: &tc.propagation}
			require.NoError(t, client.Delete(t.Context(), "owner", options))
			require.NoError(t, host.remove("owner", options))
			state := func() string {
				var text []string
				describe := func(name string, object metav1.Object, err error) {
					switch {
					case apierrors.IsNotFound(err):
						text = append(text, name+" gone")
					case err != nil:
						text = append(text, name+" "+err.Error())
					case len(object.GetOwnerReferences()) == 0 && object.GetDeletionTimestamp() == nil:
						text = append(text, name+" free")
					default:
						text = append(text, name+" there")
					}
				}
				for _, name := range []string{"owner", "owned", "owned-by-host"} {
					object, err := client.Get(t.Context(), name, metav1.GetOptions{})
					describe("ours/"+name, object, err)
				}
				for _, name := range []string{"owner", "owned"} {
					object, err := host.get(name)
					describe("host/"+name, object, err)
				}
				return strings.Join(text, ", ")
			}
			want := "ours/owner gone, ours/owned gone, ours/owned-by-host gone, host/owner gone, host/owned gone"
			if tc.remains {
				want = "ours/owner gone, ours/owned free, ours/owned-by-host free, host/owner gone, host/owned free"
			}
			harness.Within(60*time.Second).Until(t, func() string {
				if have := state(); have != want {
					return have
				}
				return ""
			})
		})
	}
}

// hosted creates, reads and deletes ConfigMaps in the host cluster.
type hosted struct {
	t         *testing.T
	namespace string
}

func (h hosted) get(name string) (metav1.Object, error) {
	return env.Host().CoreV1().ConfigMaps(h.namespace).Get(h.t.Context(), name, metav1.GetOptions{})
}

func (h hosted) remove(name string, options metav1.DeleteOptions) error {
	return env.Host().CoreV1().ConfigMaps(h.namespace).Delete(h.t.Context(), name, options)
}

func (h hosted) make(name string, owner ...metav1.OwnerReference) metav1.OwnerReference {
	h.t.Helper()
	made, err := env.Host().CoreV1().ConfigMaps(h.namespace).Create(h.t.Context(), &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Name: name, OwnerReferences: owner},
	}, metav1.CreateOptions{})
	require.NoError(h.t, err)
	return metav1.OwnerReference{APIVersion: "v1", Kind: "ConfigMap", Name: name, UID: made.UID, BlockOwnerDeletion: new(true)}
}
