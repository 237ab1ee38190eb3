package machines

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

// Req: A-08, T-04, T-05, T-07, T-09
func TestPendingListsMachinesAndFindings(t *testing.T) {
	s := newSession(plugintest.Site()...)
	s.Run(t, "machine", "list", "--pending", "-A").WantOK(t)
	plugintest.WantText(t, s.Out, `NAMESPACE   NAME                                   ADDRESS        ROLE   PHASE
site-a      4c4c4544-004d-4b10-8056-b4c04f4a3133   192.0.2.10            Pending
  WAITS FOR: approval
site-b      5d5d5544-004d-4b10-8056-b4c04f4a3134   198.51.100.7          Pending
  WAITS FOR: approval

Machines with an incomplete or ambiguous identity:
NAMESPACE  ADDRESS     SERIAL   PROBLEM                           MACHINE
site-a     192.0.2.20           missing: serial                   not registered
site-a     192.0.2.21  OTHER    has the UUID of another machine   not registered
site-a     192.0.2.22  7MK1J33  shares its serial or a MAC with   7f7f
                                another machine

192.0.2.20: qm set ID --smbios1 serial=S
192.0.2.21: has the UUID of machine 4c4c4544-004d-4b10-8056-b4c04f4a3133
192.0.2.22: same serial as 4c4c4544-004d-4b10-8056-b4c04f4a3133
`)
	list := s.Client.Actions()[0].(clienttesting.ListActionImpl)
	assert.Empty(t, list.Namespace)
}

// Req: T-05, T-13, T-18
func TestPendingShowsReasons(t *testing.T) {
	with := func(kind string, edit func(*v1alpha1.TalosMachine)) *v1alpha1.TalosMachine {
		return plugintest.PendingMachine(edit, func(m *v1alpha1.TalosMachine) {
			if kind != "" {
				m.Status.Conditions = []metav1.Condition{{Type: kind, Status: metav1.ConditionTrue, Message: "because\x1b"}}
			}
		})
	}
	waits := func(*v1alpha1.TalosMachine) {}
	rejected := func(m *v1alpha1.TalosMachine) {
		m.Spec.Rejected = &v1alpha1.MachineRejection{Reason: "scrap"}
		m.Status.Phase = v1alpha1.MachineRejected
	}
	runs := func(m *v1alpha1.TalosMachine) {
		plugintest.ApproveAs(m, v1alpha1.RoleWorker)
		m.Status.Phase = v1alpha1.MachineRunning
		m.Status.Configuration = &v1alpha1.MachineConfiguration{AppliedAt: ptr.To(metav1.NewTime(plugintest.Now()))}
	}
	unapprovedAgain := func(m *v1alpha1.TalosMachine) { runs(m); m.Spec.Approved = ptr.To(false) }
	for _, test := range []struct {
		name    string
		machine *v1alpha1.TalosMachine
		args    []string
		// want is empty if the machine is not shown.
		want string
	}{
		{name: "approval", machine: with("", waits), want: "approval"},
		{
			name:    "approval with shared hardware",
			machine: with("SharesHardware", waits),
			want:    "approval; --accept-shared-hardware: because\uFFFD",
		},
		{name: "renewed approval", machine: with("BackInMaintenance", runs), want: "renewed approval: back in maintenance mode"},
		{
			name:    "renewed approval after a withdrawn one",
			machine: with("BackInMaintenance", unapprovedAgain),
			want:    "renewed approval: back in maintenance mode",
		},
		{
			name: "new approval for another disk",
			machine: with("", func(m *v1alpha1.TalosMachine) {
				plugintest.ApproveAs(m, v1alpha1.RoleWorker)
				plugintest.WithBlocker("InstallDiskChanged", "because\x1b")(m)
			}),
			want: "another approval: InstallDiskChanged: because\uFFFD",
		},
		{name: "hidden: approved", machine: with("", func(m *v1alpha1.TalosMachine) { plugintest.ApproveAs(m, v1alpha1.RoleWorker) })},
		{name: "hidden: running", machine: with("SharesHardware", runs)},
		{name: "hidden: running, approval withdrawn", machine: with("", unapprovedAgain)},
		{name: "hidden: rejected", machine: with("", rejected)},
		{
			name:    "shown without --pending: rejected",
			machine: with("BackInMaintenance", rejected),
			args:    []string{"--pending=false"},
			want:    "nothing, rejected: scrap",
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(test.machine, plugintest.PlantCluster())
			s.Run(t, append([]string{"machine", "list", "--pending", "--no-headers"}, test.args...)...).WantOK(t)
			shown := strings.HasPrefix(s.Out, "7MK1J33 ")
			assert.Equal(t, test.want != "", shown)
			if test.want != "" {
				assert.True(t, strings.HasSuffix(strings.TrimSpace(s.Out), "   "+test.want), "%q, %s", test.want, s.Out)
			}
		})
	}
}

// Req: A-08, T-05
func TestPendingOutputs(t *testing.T) {
	for _, test := range []struct {
		name string
		args []string
		out  string
	}{
		{"one namespace", []string{"--no-headers"}, plugintest.UUID},
		{"wide has the fingerprint", []string{"-o", "wide"}, "b4:45:06:aa:00:01,b4:45:06:aa:00:02   " + plugintest.Fingerprint},
		{"names in the format of approve", []string{"-o", "name"}, "talosmachine.talos.fieldplane.dev/" + plugintest.UUID + "\n"},
		{"yaml", []string{"-o", "yaml"}, "kind: List\n"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.Site()...).Run(t, append([]string{"machine", "list", "--pending"}, test.args...)...).WantOK(t)
			plugintest.WantContains(t, s.Out, test.out)
			for _, foreign := range []string{plugintest.SecondUUID, "6e6e5544", "managedFields"} {
				assert.NotContains(t, s.Out, foreign)
			}
		})
	}

	t.Run("json has the stored objects", func(t *testing.T) {
		s := newSession(plugintest.Site()...).Run(t, "machine", "list", "--pending", "-A", "-o", "json").WantOK(t)
		var list v1alpha1.TalosMachineList
		require.NoError(t, json.Unmarshal([]byte(s.Out), &list), s.Out)
		assert.Equal(t, "List", list.Kind)
		require.Len(t, list.Items, 2)
		assert.Equal(t, "TalosMachine", list.Items[0].Kind)
		assert.Equal(t, "7MK1J33", list.Items[0].Spec.Identity.Serial)
	})

	t.Run("json without machines is an empty list", func(t *testing.T) {
		s := newSession().Run(t, "machine", "list", "--pending", "-o", "json").WantOK(t)
		plugintest.WantContains(t, s.Out, `"items": []`)
		assert.Empty(t, s.ErrOut)
	})

	t.Run("wide has disks and observed addresses", func(t *testing.T) {
		plugintest.WantContains(t, newSession(plugintest.Site()...).Run(t, "machine", "list", "--pending", "-o", "wide").Out,
			"/dev/nvme0n1 960 GB, /dev/sda 4.0 TB, /dev/sdb 4.0 TB ")
		plugintest.WantContains(t, newSession(plugintest.Site()...).Run(t, "machine", "list", "--pending", "-A", "-o", "wide").Out,
			" 198.51.100.9 ")
	})
}

// Req: T-01, T-10
func TestEmptyPendingExplainsDiscovery(t *testing.T) {
	const example = "The server searches only the addresses that a TalosCluster declares, for example:\n" +
		`  kubectl -n site-a patch taloscluster NAME --type=merge -p '{"spec":{"discovery":{"cidrs":["192.0.2.0/24"]}}}'` + "\n"
	swept := metav1.NewTime(plugintest.Now().Add(-40 * time.Second))
	for _, test := range []struct {
		name    string
		cluster func(*v1alpha1.TalosCluster)
		want    string
	}{
		{"no cluster", nil, ""},
		{"cluster without discovery ranges", func(c *v1alpha1.TalosCluster) { c.Spec.Discovery = v1alpha1.TalosDiscovery{} },
			"TalosCluster site-a/plant declares no addresses to search.\n"},
		{"cluster before its first sweep", func(*v1alpha1.TalosCluster) {},
			"TalosCluster site-a/plant declares 192.0.2.0/24; not searched yet.\n"},
		{"cluster during a sweep", func(c *v1alpha1.TalosCluster) { c.Status.Discovery = &v1alpha1.DiscoveryStatus{StartedAt: &swept} },
			"TalosCluster site-a/plant declares 192.0.2.0/24; the search is running.\n"},
		{"paused cluster", func(c *v1alpha1.TalosCluster) { c.Spec.Paused = true },
			"TalosCluster site-a/plant declares 192.0.2.0/24; it is paused and not searched.\n"},
		{"cluster after a sweep", func(c *v1alpha1.TalosCluster) {
			c.Spec.Discovery.Addresses = []string{"198.51.100.7"}
			c.Status.Discovery = &v1alpha1.DiscoveryStatus{StartedAt: &swept, CompletedAt: &swept, Candidates: 257, Answered: 1}
		},
			"TalosCluster site-a/plant declares 192.0.2.0/24, 198.51.100.7; searched 40s ago: " +
				"257 addresses, 1 answered in maintenance mode.\n"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession()
			if test.cluster != nil {
				s = newSession(plugintest.PlantCluster(test.cluster))
			}
			s.Run(t, "machine", "list", "--pending").WantOK(t)
			plugintest.WantText(t, s.ErrOut, "No machine waits for approval in namespace site-a.\n"+test.want+example)
			assert.Empty(t, s.Out)
		})
	}
	t.Run("all namespaces", func(t *testing.T) {
		plugintest.WantContains(t, newSession().Run(t, "machine", "list", "--pending", "-A").WantOK(t).ErrOut,
			"No machine waits for approval in any namespace.", "kubectl -n NAMESPACE patch")
	})
	t.Run("unregistered machines are shown", func(t *testing.T) {
		s := newSession(plugintest.Site()[3]).Run(t, "machine", "list", "--pending").WantOK(t)
		plugintest.WantContains(t, s.ErrOut, "No machine waits")
		plugintest.WantContains(t, s.Out, "missing: serial", "not registered", "qm set ID")
	})
}

// Req: T-13
func TestPendingNeedsNoRightOnClusters(t *testing.T) {
	s := newSession(plugintest.Site()...)
	s.Client.PrependReactor("list", "talosclusters", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, nil, apierrors.NewForbidden(v1alpha1.Resource("talosclusters"), "", errors.New("no"))
	})
	s.Run(t, "machine", "list", "--pending").WantOK(t)
	plugintest.WantContains(t, s.Out, plugintest.UUID)
	plugintest.WantContains(t, s.ErrOut, "you may not list talosclusters")
}

func TestPendingRefuses(t *testing.T) {
	for _, test := range []struct {
		name       string
		args       []string
		what, todo string
	}{
		{"unknown name", []string{"machine", "list", "cp-9"}, `has the name "cp-9"`, "machine list -A"},
		{"unsupported output", []string{"machine", "list", "-o", "csv"}, "use wide, name, json, yaml or jsonpath", "--help"},
	} {
		t.Run(test.name, func(t *testing.T) {
			newSession(plugintest.Site()...).Run(t, test.args...).WantRefused(t, test.what, test.todo)
		})
	}
	for resource, to := range map[string]string{"talosmachines": "list machines", "talosclusters": "list clusters"} {
		t.Run("server cannot "+to, func(t *testing.T) {
			s := newSession(plugintest.Site()...)
			s.Client.PrependReactor("list", resource, func(clienttesting.Action) (bool, runtime.Object, error) {
				return true, nil, errors.New("connection refused")
			})
			s.Run(t, "machine", "list", "--pending").WantRefused(t, "cannot "+to+": connection refused", "kubectl version")
		})
	}
	t.Run("all namespaces without permission", func(t *testing.T) {
		s := newSession()
		s.Client.PrependReactor("list", "talosmachines", func(clienttesting.Action) (bool, runtime.Object, error) {
			return true, nil, apierrors.NewForbidden(v1alpha1.Resource("talosmachines"), "", errors.New("no"))
		})
		s.Run(t, "machine", "list", "--pending", "-A").WantRefused(t, "forbidden", "Without -A, the command reads only one namespace.")
	})
}

// Req: T-18a
func TestWorkerWithoutControlPlaneIsExplained(t *testing.T) {
	worker := member(func(m *v1alpha1.TalosMachine) {
		m.Status.Phase = v1alpha1.MachineInstalling
		m.Status.Conditions = []metav1.Condition{
			{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonNoControlPlane},
		}
	})
	const want = "a control plane: approve one"
	s := newSession(worker, plugintest.PlantCluster())
	assert.Contains(t, s.Run(t, "machine", "list").WantOK(t).Out, want)
	assert.Contains(t, s.Run(t, "cluster", "status", "plant").WantOK(t).Out, want)
	row, shown := MachineRow(worker, plugintest.Now())
	assert.True(t, shown)
	assert.Contains(t, row.State, want)

	for cluster, warns := range map[string]bool{"plant": false, "other": true} {
		s := newSession(plugintest.PendingMachine(), plugintest.PlantCluster(), plugintest.SpareMachine(func(m *v1alpha1.TalosMachine) {
			plugintest.ApproveAs(m, v1alpha1.RoleControlPlane)
			m.Spec.ClusterRef.Name = cluster
		}))
		s.Run(t, plugintest.ApprovalArgs("--yes")...).WantOK(t)
		assert.Equal(t, warns, strings.Contains(s.Out, "waits for a control plane"), cluster)
	}
}
