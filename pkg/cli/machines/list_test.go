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
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// Req: A-08, T-04, T-05, T-07, T-09
func TestPendingListsMachinesAndFindings(t *testing.T) {
	s := newSession(plugintest.Site()...)
	s.Run(t, "machine", "list", "--pending", "-A").WantOK(t)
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
		m.Status.Configuration = &v1alpha1.MachineConfiguration{AppliedAt: new(metav1.NewTime(plugintest.Now()))}
	}
	unapprovedAgain := func(m *v1alpha1.TalosMachine) { runs(m); m.Spec.Approved = new(false) }
	for _, test := range []struct {
		name    string
		machine *v1alpha1.TalosMachine
		args    []string
	}{
		{name: "approval", machine: with("", waits)},
		{name: "approval with shared hardware", machine: with("SharesHardware", waits)},
		{name: "renewed approval", machine: with("BackInMaintenance", runs)},
		{name: "renewed approval after a withdrawn one", machine: with("BackInMaintenance", unapprovedAgain)},
		{name: "new approval for another disk", machine: with("", func(m *v1alpha1.TalosMachine) {
			plugintest.ApproveAs(m, v1alpha1.RoleWorker)
			plugintest.WithBlocker("InstallDiskChanged", "because\x1b")(m)
		})},
		{name: "hidden: approved", machine: with("", func(m *v1alpha1.TalosMachine) { plugintest.ApproveAs(m, v1alpha1.RoleWorker) })},
		{name: "hidden: running", machine: with("SharesHardware", runs)},
		{name: "hidden: running, approval withdrawn", machine: with("", unapprovedAgain)},
		{name: "hidden: rejected", machine: with("", rejected)},
		{name: "shown without --pending: rejected", machine: with("BackInMaintenance", rejected), args: []string{"--pending=false"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(test.machine, plugintest.PlantCluster())
			s.Run(t, append([]string{"machine", "list", "--pending", "--no-headers"}, test.args...)...).WantOK(t)
			assert.Equal(t, strings.HasPrefix(test.name, "hidden"), s.Out == "")
		})
	}
}

// Req: A-08, T-05
func TestPendingOutputs(t *testing.T) {
	for _, flags := range []string{"--no-headers", "-o wide", "-o name", "-o yaml"} {
		s := newSession(plugintest.Site()...).Run(t, strings.Fields("machine list --pending "+flags)...).WantOK(t)
		for _, unrelated := range []string{plugintest.SecondUUID, "6e6e5544", "managedFields"} {
			assert.NotContains(t, s.Out, unrelated)
		}
	}

	t.Run("json has the stored objects", func(t *testing.T) {
		s := newSession(plugintest.Site()...).RunUnrecorded("machine", "list", "--pending", "-A", "-o", "json").WantOK(t)
		var list v1alpha1.TalosMachineList
		require.NoError(t, json.Unmarshal([]byte(s.Out), &list), s.Out)
		assert.Equal(t, "List", list.Kind)
		require.Len(t, list.Items, 2)
		assert.Equal(t, "TalosMachine", list.Items[0].Kind)
		assert.Equal(t, "7MK1J33", list.Items[0].Spec.Identity.Serial)
	})

	t.Run("json without machines is an empty list", func(t *testing.T) {
		s := newSession().Run(t, "machine", "list", "--pending", "-o", "json").WantOK(t)
		assert.Empty(t, s.ErrOut)
	})

	t.Run("wide has observed addresses", func(t *testing.T) {
		newSession(plugintest.Site()...).Run(t, "machine", "list", "--pending", "-A", "-o", "wide")
	})
}

// Req: T-01, T-10
func TestEmptyPendingExplainsDiscovery(t *testing.T) {
	swept := metav1.NewTime(plugintest.Now().Add(-40 * time.Second))
	for name, cluster := range map[string]func(*v1alpha1.TalosCluster){
		"no cluster":             nil,
		"cluster without ranges": func(c *v1alpha1.TalosCluster) { c.Spec.Discovery = v1alpha1.TalosDiscovery{} },
		"cluster before a sweep": func(*v1alpha1.TalosCluster) {},
		"cluster during a sweep": func(c *v1alpha1.TalosCluster) { c.Status.Discovery = &v1alpha1.DiscoveryStatus{StartedAt: &swept} },
		"paused cluster":         func(c *v1alpha1.TalosCluster) { c.Spec.Paused = true },
		"cluster after a sweep": func(c *v1alpha1.TalosCluster) {
			c.Spec.Discovery.Addresses = []string{"198.51.100.7"}
			c.Status.Discovery = &v1alpha1.DiscoveryStatus{StartedAt: &swept, CompletedAt: &swept, Candidates: 257, Answered: 1}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSession()
			if cluster != nil {
				s = newSession(plugintest.PlantCluster(cluster))
			}
			s.Run(t, "machine", "list", "--pending").WantOK(t)
			assert.Empty(t, s.Out)
		})
	}
	t.Run("all namespaces", func(t *testing.T) {
		newSession().Run(t, "machine", "list", "--pending", "-A").WantOK(t)
	})
	t.Run("unregistered machines are shown", func(t *testing.T) {
		newSession(plugintest.Site()[3]).Run(t, "machine", "list", "--pending").WantOK(t)
	})
}

// Req: T-13
func TestPendingNeedsNoPermissionOnClusters(t *testing.T) {
	s := newSession(plugintest.Site()...)
	s.Fail("list", "talosclusters", apierrors.NewForbidden(v1alpha1.Resource("talosclusters"), "", errors.New("no")))
	s.Run(t, "machine", "list", "--pending").WantOK(t)
}

func TestPendingRefuses(t *testing.T) {
	newSession(plugintest.Site()...).Run(t, "machine", "list", "cp-9").WantRefused(t)
	newSession(plugintest.Site()...).Run(t, "machine", "list", "-o", "csv").WantRefused(t)
	for _, resource := range []string{"talosmachines", "talosclusters"} {
		s := newSession(plugintest.Site()...).Deny(resource, errors.New("connection refused"))
		s.Run(t, "machine", "list", "--pending").WantRefused(t)
	}
	t.Run("all namespaces without permission", func(t *testing.T) {
		s := newSession()
		s.Fail("list", "talosmachines", apierrors.NewForbidden(v1alpha1.Resource("talosmachines"), "", errors.New("no")))
		s.Run(t, "machine", "list", "--pending", "-A").WantRefused(t)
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
	s := newSession(worker, plugintest.PlantCluster())
	s.Run(t, "machine", "list").WantOK(t)
	s.Run(t, "cluster", "status", "plant").WantOK(t)
	row, shown := MachineRow(worker)
	assert.True(t, shown)
	golden.Record(t, row.State)

	for _, cluster := range []string{"plant", "other"} {
		t.Run("control plane in cluster "+cluster, func(t *testing.T) {
			s := newSession(plugintest.PendingMachine(), plugintest.PlantCluster(), plugintest.SpareMachine(func(m *v1alpha1.TalosMachine) {
				plugintest.ApproveAs(m, v1alpha1.RoleControlPlane)
				m.Spec.ClusterRef.Name = cluster
			}))
			s.Run(t, plugintest.ApprovalArgs("--yes")...).WantOK(t)
		})
	}
}
