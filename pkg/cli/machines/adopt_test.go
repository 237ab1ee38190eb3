package machines

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption/adoptiontest"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// adoptionWrites counts two Secrets, the cluster and two machines.
const adoptionWrites = 5

func adoptArgs(more ...string) []string {
	return append([]string{"cluster", "adopt", "factory", "--talosconfig", os.DevNull}, more...)
}

// adoptionSession returns a session with a running cluster. stored returns the objects on the server; it may change the plan.
func adoptionSession(t *testing.T, stored func(adoption.Plan) []runtime.Object) *plugintest.Session {
	t.Helper()
	s := newSession().WithRunningCluster(t)
	if stored == nil {
		return s
	}
	plan, err := adoption.NewPlan(s.Running, adoption.Options{Namespace: "site-a", Name: "factory", SecretNamespace: serverNamespace})
	require.NoError(t, err)
	for _, object := range stored(plan) {
		tracker := s.Client.Tracker()
		if _, ok := object.(*corev1.Secret); ok {
			tracker = s.Core.Tracker()
		}
		require.NoError(t, tracker.Add(object))
	}
	return s
}

func expectNoSecrets(t *testing.T, s *plugintest.Session) {
	t.Helper()
	for _, secret := range append(render.BundleMaterial(adoptiontest.Bundle(t)), adoptiontest.Secret) {
		assert.NotContains(t, s.Out+s.ErrOut, secret)
	}
}

func expectAdopted(t *testing.T, s *plugintest.Session) {
	t.Helper()
	for _, running := range s.Running {
		machine, err := s.Client.TalosV1alpha1().TalosMachines("site-a").Get(t.Context(), running.Identity.UUID, metav1.GetOptions{})
		require.NoError(t, err)
		assert.True(t, v1alpha1.IsApproved(machine))
		assert.Equal(t, &v1alpha1.MachineTrust{Mode: v1alpha1.TrustAdopt}, machine.Spec.Trust)
	}
	assert.Contains(t, s.Out, "is adopted")
}

// Req: L-05
func TestAdoptShowsPatchesBeforeItAsks(t *testing.T) {
	t.Parallel()
	s := adoptionSession(t, nil)
	s.Input = "n\n"
	s.Run(t, adoptArgs()...)
	assert.Empty(t, s.Stores())

	s.Input = "y\n"
	s.Run(t, adoptArgs()...).WantOK(t)
	assert.Len(t, s.Stores(), adoptionWrites)
	expectAdopted(t, s)
	expectNoSecrets(t, s)
}

// Req: L-05
func TestAdoptWithoutQuestionWarns(t *testing.T) {
	t.Parallel()
	s := adoptionSession(t, nil).RunUnrecorded(adoptArgs("--yes")...).WantOK(t)
	assert.Contains(t, s.ErrOut, "patches pin machine.kubelet.image")
}

// Req: L-05
func TestAdoptDryRunRevealsAndStoresNothing(t *testing.T) {
	t.Parallel()

	manifests := adoptionSession(t, nil).RunUnrecorded(adoptArgs("--dry-run", "-o", "yaml")...)
	assert.Contains(t, manifests.Out, "kind: TalosMachine")
	for _, s := range []*plugintest.Session{manifests, adoptionSession(t, nil).Run(t, adoptArgs("--dry-run")...)} {
		assert.Empty(t, s.WantOK(t).Stores())
		expectNoSecrets(t, s)
		for _, write := range s.Writes() {
			if secret, ok := write.(clienttesting.CreateAction).GetObject().(*corev1.Secret); ok {
				assert.Empty(t, secret.Data)
			}
		}
	}
}

// Req: L-05
//
//test:extended
func TestAdoptContinuesAfterFailureOfEachWrite(t *testing.T) {
	t.Parallel()
	for failing := range adoptionWrites {
		for _, arrives := range []bool{false, true} {
			t.Run(fmt.Sprint(failing, arrives), func(t *testing.T) {
				t.Parallel()
				s := newSession()
				writes := 0
				for fake, tracker := range map[*clienttesting.Fake]clienttesting.ObjectTracker{
					&s.Client.Fake: s.Client.Tracker(), &s.Core.Fake: s.Core.Tracker(),
				} {
					fake.PrependReactor("create", "*", func(action clienttesting.Action) (bool, runtime.Object, error) {
						writes++
						if writes != failing+1 {
							return false, nil, nil
						}
						if arrives {
							_, _, err := clienttesting.ObjectReaction(tracker)(action)
							require.NoError(t, err)
						}
						return true, nil, errors.New("connection reset")
					})
				}
				s.WithRunningCluster(t).RunUnrecorded(adoptArgs("--yes")...)
				require.Contains(t, s.ErrOut, "run the command again")
				expectAdopted(t, s.RunUnrecorded(adoptArgs("--yes")...).WantOK(t))
				want := adoptionWrites + 1
				if arrives {
					want = adoptionWrites
				}
				assert.Equal(t, want, writes)
			})
		}
	}
}

// Req: L-05
func TestAdoptChecksAllPermissionsBeforeItWrites(t *testing.T) {
	for _, missing := range []string{
		"get on secrets", "create on secrets", "get on talosclusters", "create on talosclusters", "get on talosmachines",
		"create on talosmachines", "approve on talosmachines/approval", "update on talosmachines/endpoint",
	} {
		t.Run(missing, func(t *testing.T) {
			t.Parallel()
			s := adoptionSession(t, nil)
			s.Denied = func(r authorizationv1.ResourceAttributes) bool {
				name := r.Verb + " on " + r.Resource
				return (name == missing && r.Subresource == "") || name+"/"+r.Subresource == missing
			}
			s.RunUnrecorded(adoptArgs("--yes")...).WantRefused(t)
			golden.Record(t, s.ErrOut)
		})
	}
}

// Req: L-05
func TestAdoptKeepsObjectsThatAgree(t *testing.T) {
	t.Parallel()
	s := adoptionSession(t, func(plan adoption.Plan) []runtime.Object {
		secrets := plan.Secrets[0]
		secrets.Data[bundle.Key] = append(secrets.Data[bundle.Key], "# from talosctl gen secrets\n"...)
		plan.Cluster.Spec.Discovery.Cidrs = []string{"192.0.2.0/24"}
		pending := plan.Machines[0]
		pending.Spec = v1alpha1.TalosMachineSpec{ClusterRef: pending.Spec.ClusterRef, Identity: pending.Spec.Identity}
		return []runtime.Object{secrets, plan.Cluster, pending}
	})
	// The cluster declares the addresses.
	s.Denied = func(r authorizationv1.ResourceAttributes) bool { return r.Subresource == "endpoint" }
	expectAdopted(t, s.Run(t, adoptArgs("--yes")...).WantOK(t))
	assert.Len(t, s.Stores(), adoptionWrites-2)
}

// Req: L-05
func TestAdoptNeedsNoPermissionsInOtherNamespaces(t *testing.T) {
	t.Parallel()
	s := adoptionSession(t, nil)
	s.Fail("list", "talosmachines", apierrors.NewForbidden(v1alpha1.Resource("talosmachines"), "", errors.New("no permission")))
	expectAdopted(t, s.RunUnrecorded(adoptArgs("--yes")...).WantOK(t))
}

// Req: L-05
//
//test:extended
func TestAdoptReplacesNothing(t *testing.T) {
	for name, edit := range map[string]func(adoption.Plan){
		"other secrets":              func(p adoption.Plan) { p.Secrets[0].Data[bundle.Key] = plugintest.BundleForTests(t) },
		"secrets of another cluster": func(p adoption.Plan) { p.Secrets[0].Labels[bundle.ClusterLabel] = "site.a-factory" },
		"other patches":              func(p adoption.Plan) { p.Cluster.Spec.ConfigPatches = nil },
		"paused cluster":             func(p adoption.Plan) { p.Cluster.Spec.Paused = true },
		"machine of another cluster": func(p adoption.Plan) { p.Machines[1].Spec.ClusterRef.Name = "plant" },
		"another serial number":      func(p adoption.Plan) { p.Machines[1].Spec.Identity.Serial = "OTHER" },
		"approved in another namespace": func(p adoption.Plan) {
			p.Machines[1].Namespace = "b"
			plugintest.ApproveAs(p.Machines[1], v1alpha1.RoleWorker)
		},
		"rejected machine":           func(p adoption.Plan) { plugintest.RejectedMachine(p.Machines[1]) },
		"approved with other values": func(p adoption.Plan) { p.Machines[1].Spec.Trust = nil },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := adoptionSession(t, func(plan adoption.Plan) []runtime.Object {
				edit(plan)
				return []runtime.Object{plan.Secrets[0], plan.Cluster, plan.Machines[1]}
			})
			s.RunUnrecorded(adoptArgs("--yes")...).WantRefused(t)
			golden.Record(t, s.ErrOut)
		})
	}
}

// Req: L-05
//
//test:extended
func TestAdoptReportsMachinesThatAreNotAdopted(t *testing.T) {
	configured := metav1.Condition{Type: v1alpha1.ConditionConfigured, Status: metav1.ConditionTrue}
	for name, tc := range map[string]struct {
		conditions []metav1.Condition
		code       int
	}{
		"maintenance mode": {nil, terminal.ExitFailed},
		"changed":          {[]metav1.Condition{configured, {Type: "Drifted", Status: "True", Message: "changed"}}, terminal.ExitFailed},
		"no answer":        {[]metav1.Condition{{Type: configured.Type, Status: "False", Message: "no answer"}}, terminal.ExitUnfinished},
		"not compared yet": {[]metav1.Condition{configured}, terminal.ExitUnfinished},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := adoptionSession(t, func(plan adoption.Plan) []runtime.Object {
				plan.Machines[1].Status.Conditions = tc.conditions
				if tc.conditions == nil {
					plugintest.WithBlocker(v1alpha1.ReasonFingerprintMismatch, "")(plan.Machines[1])
				}
				return []runtime.Object{plan.Machines[1]}
			}).RunUnrecorded(adoptArgs("--yes", "--timeout", "2s")...)
			assert.Equal(t, tc.code, s.Code)
			golden.Record(t, s.ErrOut)
		})
	}
}
