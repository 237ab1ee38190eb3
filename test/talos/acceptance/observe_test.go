//go:build extended

package acceptance

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/stretchr/testify/assert"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// object has the few fields of fieldplane's kinds that the test reads.
type object struct {
	Metadata metav1.ObjectMeta
	Status   struct {
		State      string
		Conditions []metav1.Condition
	}
}

// checkTrue returns an error unless all these conditions are True.
func (o object) checkTrue(types ...string) error {
	for _, name := range types {
		if !meta.IsStatusConditionTrue(o.Status.Conditions, name) {
			return fmt.Errorf("%s is not %s: %+v", o.Metadata.Name, name, meta.FindStatusCondition(o.Status.Conditions, name))
		}
	}
	return nil
}

// checkNodes returns an error unless each machine has a Node for which check returns "".
func (s *site) checkNodes(t *testing.T, selected []*machine, check func(*machine, *corev1.Node) (problem string)) error {
	var nodes corev1.NodeList
	if err := s.get(t, &nodes, "nodes"); err != nil {
		return err
	}
	if len(nodes.Items) != len(s.members()) {
		return fmt.Errorf("the cluster has %d Nodes and %d machines", len(nodes.Items), len(s.members()))
	}
	for _, m := range selected {
		i := slices.IndexFunc(nodes.Items, func(node corev1.Node) bool {
			return node.Name == m.hostname && strings.EqualFold(node.Status.NodeInfo.SystemUUID, m.uuid)
		})
		if i < 0 {
			return fmt.Errorf("there is no Node %s with the UUID %s", m.hostname, m.uuid)
		}
		if problem := check(m, &nodes.Items[i]); problem != "" {
			return fmt.Errorf("the Node %s %s", m.hostname, problem)
		}
	}
	return nil
}

func isReady(node *corev1.Node) bool {
	return slices.ContainsFunc(node.Status.Conditions, func(condition corev1.NodeCondition) bool {
		return condition.Type == corev1.NodeReady && condition.Status == corev1.ConditionTrue
	})
}

func takesPods(_ *machine, node *corev1.Node) (problem string) {
	switch {
	case !isReady(node):
		return "is not ready"
	case node.Spec.Unschedulable:
		return "is cordoned"
	case metav1.HasLabel(node.ObjectMeta, "fieldplane.dev/maintenance"):
		return "is marked for maintenance"
	}
	return ""
}

// expectInService waits until all Nodes and API servers work, and fieldplane reports the same.
func (s *site) expectInService(t *testing.T) {
	t.Helper()
	s.awaitRollout(t, func() error {
		if err := s.checkNodes(t, s.members(), takesPods); err != nil {
			return err
		}
		if down := withoutAPIServer(t.Context(), s.controlPlanes); len(down) > 0 {
			return fmt.Errorf("the API server of %s does not answer", down[0].hostname)
		}
		for _, m := range s.members() {
			var reported object
			if err := s.get(t, &reported, "talosmachine "+m.uuid); err != nil {
				return err
			}
			if err := reported.checkTrue("Ready"); err != nil {
				return err
			}
			upToDate := meta.FindStatusCondition(reported.Status.Conditions, "UpToDate")
			if upToDate == nil || !s.isUpToDate(upToDate.Reason) {
				return fmt.Errorf("%s is not up to date: %+v", m.hostname, upToDate)
			}
		}
		return nil
	})
}

// bootIDs returns the boot id of each member by its host name.
func (s *site) bootIDs(t *testing.T) map[string]string {
	t.Helper()
	ids := map[string]string{}
	s.await(t, func() error {
		return s.checkNodes(t, s.members(), func(m *machine, node *corev1.Node) string {
			ids[m.hostname] = node.Status.NodeInfo.BootID
			return testkit.Unless(ids[m.hostname] != "", "has no boot id")
		})
	})
	return ids
}

func apiServerOf(m *machine) string {
	return netip.AddrPortFrom(m.Address, constants.DefaultControlPlanePort).String()
}

// apiServerResponds reports whether the API server of a machine completes a handshake. It sends no data.
func apiServerResponds(ctx context.Context, m *machine) bool {
	ctx, cancel := context.WithTimeout(ctx, dialLimit)
	defer cancel()
	dialer := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}
	connection, err := dialer.DialContext(ctx, "tcp", apiServerOf(m))
	if err == nil {
		connection.Close()
	}
	return err == nil
}

// withoutAPIServer asks all machines at the same time, and returns those whose API server does not respond.
func withoutAPIServer(ctx context.Context, selected []*machine) (down []*machine) {
	answers := make([]bool, len(selected))
	var group sync.WaitGroup
	for i, m := range selected {
		group.Go(func() { answers[i] = apiServerResponds(ctx, m) })
	}
	group.Wait()
	for i, m := range selected {
		if !answers[i] {
			down = append(down, m)
		}
	}
	return down
}

// anyAPIServer returns the address of the API server that responds first, or "". So the test needs no virtual address.
func (s *site) anyAPIServer() string {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var (
		first   sync.Once
		group   sync.WaitGroup
		address string
	)
	for _, m := range s.named {
		group.Go(func() {
			if apiServerResponds(ctx, m) {
				first.Do(func() { address = apiServerOf(m) })
				cancel()
			}
		})
	}
	group.Wait()
	return address
}

// outages describes the API servers that did not respond.
type outages struct {
	hostnames sets.Set[string]
	// atOnce is the largest number at the same time.
	atOnce int
}

// watchAPIServers records outages until stop is called, or until the step ends.
func (s *site) watchAPIServers(t *testing.T) (stop func() outages) {
	controlPlanes := slices.Clone(s.controlPlanes)
	seen := outages{hostnames: sets.New[string]()}
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	group.Go(func() {
		wait.UntilWithContext(ctx, func(ctx context.Context) {
			down := withoutAPIServer(context.WithoutCancel(ctx), controlPlanes)
			seen.atOnce = max(seen.atOnce, len(down))
			for _, m := range down {
				seen.hostnames.Insert(m.hostname)
			}
		}, 500*time.Millisecond)
	})
	t.Cleanup(group.Wait)
	return func() outages {
		cancel()
		group.Wait()
		return seen
	}
}

func (o outages) expectOneAtATime(t *testing.T) {
	t.Helper()
	assert.LessOrEqual(t, o.atOnce, 1, "API servers that were down at the same time, among %v", sets.List(o.hostnames))
}

// expectEtcdMembers waits until the etcd of each control plane has exactly the control planes as its voting members.
func (s *site) expectEtcdMembers(t *testing.T) {
	t.Helper()
	for _, m := range s.controlPlanes {
		s.await(t, func() error {
			table, err := s.try(t, talosctlOn(m)+"etcd members")
			if err != nil {
				return err
			}
			rows := strings.Split(strings.TrimSpace(table), "\n")[1:]
			for _, member := range s.controlPlanes {
				votes := slices.ContainsFunc(rows, func(row string) bool {
					// The last column is LEARNER.
					return slices.Contains(strings.Fields(row), member.hostname) && strings.HasSuffix(row, "false")
				})
				if !votes || len(rows) != len(s.controlPlanes) {
					return fmt.Errorf("the etcd of %s has other members:\n%s", m.hostname, table)
				}
			}
			return nil
		})
	}
}
