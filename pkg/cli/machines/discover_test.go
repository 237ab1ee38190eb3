package machines

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

func running(asked, answered, registered int32) func(*v1alpha1.TalosCluster) {
	return func(c *v1alpha1.TalosCluster) {
		c.Status.Discovery = plugintest.Sweep(1, 0)
		c.Status.Discovery.Asked = asked
		c.Status.Discovery.Answered = answered
		c.Status.Discovery.Registered = registered
	}
}

func ended(edit func(*v1alpha1.DiscoveryStatus)) func(*v1alpha1.TalosCluster) {
	return func(c *v1alpha1.TalosCluster) {
		c.Status.Discovery = plugintest.Sweep(1, 13)
		edit(c.Status.Discovery)
	}
}

// wantRequests asserts the number of requested sweeps, and that there are no other writes.
func wantRequests(t *testing.T, s *plugintest.Session, want int) {
	t.Helper()
	writes := s.Writes()
	assert.Len(t, writes, want)
	for _, action := range writes {
		assert.True(t, action.Matches("create", "talosclusters/discover"), "%#v", action)
		assert.Equal(t, "site-a", action.GetNamespace())
		assert.Equal(t, "plant", action.(clienttesting.CreateActionImpl).Name)
	}
}

// Req: T-04, T-05, T-07, T-10
func TestDiscoverShowsResponses(t *testing.T) {
	s := newSession(plugintest.PendingMachine(), plugintest.PlantCluster(), plugintest.PendingMachine(func(m *v1alpha1.TalosMachine) {
		m.Name = "7f7f5544-004d-4b10-8056-b4c04f4a3136"
		m.Spec.ClusterRef.Name = "of another cluster"
		m.Spec.Identity.Serial = "OTHER"
	}))
	s.ThenCluster(t, running(0, 0, 0)).ThenCluster(t, running(127, 2, 1)).ThenCluster(t, ended(func(d *v1alpha1.DiscoveryStatus) {
		d.Answered = 4
		d.Registered = 1
		d.Weak = []v1alpha1.WeakCandidate{{
			Address: "192.0.2.20", Missing: []string{"uuid", "serial"}, Hint: "qm set ID --smbios1 serial=S",
		}}
		d.Collisions = []v1alpha1.IdentityCollision{
			{
				Address:     "192.0.2.21",
				Identity:    v1alpha1.MachineIdentity{UUID: plugintest.UUID, Serial: "OTHER"},
				MachineName: plugintest.UUID,
				Message:     "looks like another box",
				Reason:      v1alpha1.FindingIdentityCollision,
			},
			{
				Address:     "192.0.2.22",
				Identity:    v1alpha1.MachineIdentity{UUID: plugintest.SecondUUID, Serial: "7MK1J33"},
				MachineName: plugintest.UUID,
				Message:     "same serial",
				Reason:      v1alpha1.FindingSharesHardware,
			},
		}
		err := s.Client.Tracker().Add(plugintest.PendingMachine(func(m *v1alpha1.TalosMachine) {
			m.Name = plugintest.SecondUUID
			m.Spec.Identity.Serial = "9XK1J44"
			m.Spec.Endpoint = "192.0.2.22"
			m.Status.ObservedEndpoint = "192.0.2.22"
			plugintest.WithCondition(v1alpha1.ConditionSharesHardware, "same serial as "+plugintest.UUID)(m)
		}))
		assert.NoError(t, err)
	}))
	wantRequests(t, s.Run(t, "cluster", "discover", "plant").WantOK(t), 1)
}

// Req: T-10
func TestDiscoverShowsProgress(t *testing.T) {
	steps := func(s *plugintest.Session) {
		s.ThenCluster(t, running(0, 0, 0)).ThenCluster(t, running(127, 2, 1))
		for range 11 {
			s.Steps = append(s.Steps, func() {})
		}
		s.ThenCluster(t, running(254, 3, 1)).ThenCluster(t, ended(func(*v1alpha1.DiscoveryStatus) {}))
	}
	s := newSession(plugintest.PlantCluster())
	steps(s)
	s.Run(t, "cluster", "discover", "plant").WantOK(t)
	assert.False(t, strings.ContainsAny(s.Out+s.ErrOut, "\r\x1b\b"), "control characters in a pipe: %q", s.Out+s.ErrOut)

	s = newSession(plugintest.PlantCluster())
	s.Draws = true
	steps(s)
	s.Run(t, "cluster", "discover", "plant").WantOK(t)
	assert.False(t, strings.ContainsAny(s.Out, "\r\x1b\b"), "control characters in the result: %q", s.Out)
}

// Req: T-10
func TestDiscoverIgnoresEarlierSweep(t *testing.T) {
	at := func(seconds int) *metav1.Time {
		return new(metav1.NewTime(plugintest.Now().Add(time.Duration(seconds) * time.Second)))
	}
	for _, test := range []struct {
		name          string
		swept, before *v1alpha1.DiscoveryStatus
		asked         *metav1.Time
		want          bool
	}{
		{"no sweep", &v1alpha1.DiscoveryStatus{}, nil, at(0), false},
		{"no status", nil, nil, at(0), false},
		{"earlier sweep", plugintest.Sweep(-1, 5), nil, at(0), false},
		{"later sweep", plugintest.Sweep(1, 5), plugintest.Sweep(-60, -50), at(0), true},
		{"new sweep in the same second", plugintest.Sweep(0, 5), plugintest.Sweep(-60, -50), at(0), true},
		{"sweep already running in the same second", plugintest.Sweep(0, 5), plugintest.Sweep(0, 0), at(0), false},
		{"sweep already ended in the same second", plugintest.Sweep(0, 1), plugintest.Sweep(0, 1), at(0), false},
		{"second sweep in the same second", plugintest.Sweep(0, 0), plugintest.Sweep(0, 1), at(0), true},
		{"fractions of a second are not stored", plugintest.Sweep(0, 5), nil,
			new(metav1.NewTime(plugintest.Now().Add(700 * time.Millisecond))), true},
		{"no request time from the server, earlier sweep", plugintest.Sweep(-60, -50), plugintest.Sweep(-60, -50), nil, false},
		{"no request time from the server, new sweep", plugintest.Sweep(1, 0), plugintest.Sweep(-60, -50), nil, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			assert.Equal(t, test.want, startedAfterRequest(test.swept, test.before, test.asked))
		})
	}

	t.Run("earlier sweep still running", func(t *testing.T) {
		s := newSession(plugintest.PlantCluster(func(c *v1alpha1.TalosCluster) { c.Status.Discovery = plugintest.Sweep(-10, 0) }))
		s.ThenCluster(t, func(c *v1alpha1.TalosCluster) { c.Status.Discovery = plugintest.Sweep(-10, 1) })
		s.ThenCluster(t, func(c *v1alpha1.TalosCluster) { c.Status.Discovery = plugintest.Sweep(2, 3) })
		s.Run(t, "cluster", "discover", "cluster/plant").WantOK(t)
	})
}

// Req: T-10
func TestDiscoverNoWaitReturnsAtOnce(t *testing.T) {
	s := newSession(plugintest.PlantCluster())
	wantRequests(t, s.Run(t, "cluster", "discover", "plant", "--no-wait").WantOK(t), 1)
}

// Req: T-01, T-10
func TestDiscoverRefuses(t *testing.T) {
	for _, args := range []string{
		"", "plant filling", "machine/" + plugintest.UUID, "clusters.cluster.x-k8s.io/plant", "../plant", "plant --timeout 0s", "filling",
	} {
		newSession(plugintest.PlantCluster()).Run(t, strings.Fields("cluster discover "+args)...).WantRefused(t)
	}
}

// Req: T-10
func TestDiscoverShowsServerErrors(t *testing.T) {
	group := v1alpha1.Resource("talosclusters")
	for name, answer := range map[string]error{
		"missing permission":  apierrors.NewForbidden(v1alpha1.Resource("talosclusters/discover"), "plant", errors.New("no")),
		"paused cluster":      apierrors.NewConflict(group, "plant", errors.New("spec.paused stops discovery")),
		"no such subresource": apierrors.NewGenericServerResponse(404, "post", group, "plant", "404 page not found", 0, true),
		"no response":         errors.New("i/o timeout"),
	} {
		t.Run(name, func(t *testing.T) {
			s := newSession(plugintest.PlantCluster())
			s.Fail("create", "talosclusters", answer)
			wantRequests(t, s.Run(t, "cluster", "discover", "plant"), 1)
			s.Client.ClearActions()
			s.WantRefused(t)
		})
	}
}

// Req: T-10
func TestDiscoverEndsWithoutResult(t *testing.T) {
	for name, edit := range map[string]func(*v1alpha1.TalosCluster){
		"sweep does not start in time": func(*v1alpha1.TalosCluster) {},
		"sweep does not end in time":   running(12, 0, 0),
		"machines cannot be registered": func(c *v1alpha1.TalosCluster) {
			c.Status.Discovery = plugintest.Sweep(1, 2)
			c.Status.Conditions = []metav1.Condition{{Type: "DiscoveryReady", Status: metav1.ConditionFalse, Message: "quota exceeded"}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, draws := range []bool{false, true} {
				s := newSession(plugintest.PlantCluster()).ThenCluster(t, edit)
				s.Draws = draws
				wantRequests(t, s.Run(t, "cluster", "discover", "plant"), 1)
				assert.NotZero(t, s.Code)
			}
		})
	}

	t.Run("server restart during the sweep", func(t *testing.T) {
		s := newSession(plugintest.PlantCluster()).ThenCluster(t, func(*v1alpha1.TalosCluster) {}).ThenCluster(t,
			ended(func(*v1alpha1.DiscoveryStatus) {}))
		gets := 0
		s.Client.PrependReactor("get", "talosclusters", func(clienttesting.Action) (bool, runtime.Object, error) {
			gets++
			return gets == 2, nil, apierrors.NewServiceUnavailable("no endpoints")
		})
		s.Run(t, "cluster", "discover", "plant").WantOK(t)
	})
}

// Req: T-10
func TestDiscoverReportsMissingInformation(t *testing.T) {
	t.Run("no permission to list machines", func(t *testing.T) {
		s := newSession(plugintest.PlantCluster(), plugintest.PendingMachine()).ThenCluster(t, ended(func(d *v1alpha1.DiscoveryStatus) {
			d.Answered = 1
		}))
		s.Fail("list", "talosmachines", apierrors.NewForbidden(v1alpha1.Resource("talosmachines"), "", errors.New("no")))
		s.Run(t, "cluster", "discover", "plant").WantOK(t)
	})
	t.Run("responses from known machines", func(t *testing.T) {
		s := newSession(plugintest.PlantCluster(), plugintest.PendingMachine(), plugintest.PendingMachine(func(m *v1alpha1.TalosMachine) {
			m.Name = plugintest.SecondUUID
		}))
		s.ThenCluster(t, ended(func(d *v1alpha1.DiscoveryStatus) { d.Answered = 1 })).Run(t, "cluster", "discover", "plant").WantOK(t)
	})
}
