package discovery

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
)

func sharesHardware(machine *v1alpha1.TalosMachine) string {
	if condition := meta.FindStatusCondition(machine.Status.Conditions, v1alpha1.ConditionSharesHardware); condition != nil {
		return fmt.Sprintf("%s %s: %s", condition.Status, condition.Reason, condition.Message)
	}
	return ""
}

const swappedA = "521c7a6f-1e3b-8f4d-9a60-0cc47ab01056" // uuidA in the other byte order

// boxLike returns another machine that shares hardware with the first one.
func boxLike(uuid string, edit func(*maintenance.Hardware)) maintenance.Hardware {
	read := box(uuid, 2)
	edit(&read)
	return read
}

// Req: T-05, T-09
func TestSharedHardwareIsReported(t *testing.T) {
	first := box(uuidA, 1)
	for _, c := range []struct {
		name  string
		read  maintenance.Hardware
		shows string
	}{
		{"same serial", boxLike(uuidB, func(h *maintenance.Hardware) { h.Serial = first.Serial }),
			`it has the serial number "SN-0001-X" of machine ` + uuidA},
		{"same MAC address", boxLike(uuidB, func(h *maintenance.Hardware) { h.Links = first.Links[:1] }),
			"it has the MAC address b4:45:06:00:01:02 of machine " + uuidA},
		{"everything except the UUID", boxLike(uuidB, func(h *maintenance.Hardware) { *h = first; h.UUID = uuidB }),
			"and the MAC addresses"},
		{"same UUID in the other byte order", box(swappedA, 2), "other byte order, of machine " + uuidA},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPlant()
				p.put("192.0.2.7", &node{hardware: first})
				w := start(t, p, clusterOf("c", addresses("192.0.2.7", "192.0.2.8")))
				w.pass(Interval / 2)
				p.put("192.0.2.8", &node{hardware: c.read})
				// The first stored status of the machine already has the condition.
				var once sync.Once
				earliest := ""
				w.api.After(func(_ context.Context, call fakeapi.Call) error {
					if call.Verb == "updatestatus" && call.Name == c.read.UUID {
						once.Do(func() { earliest = sharesHardware(w.machine(call.Name)) })
					}
					return nil
				})
				w.pass(5 * Interval)
				machine := w.machine(c.read.UUID)
				assert.Nil(t, machine.Spec.Approved)
				assert.Equal(t, v1alpha1.MachinePending, machine.Status.Phase)
				assert.Equal(t, "192.0.2.8", machine.Spec.Endpoint)
				have := sharesHardware(machine)
				assert.True(t, strings.HasPrefix(have, "True SharesHardware: it has "), "%q", have)
				assert.Contains(t, have, c.shows)
				assert.Equal(t, have, earliest)
				assert.Empty(t, sharesHardware(w.machine(uuidA)), "earlier machine")
				eventLines := w.events.Lines()
				require.Len(t, eventLines, 1)
				assert.True(t, strings.HasPrefix(eventLines[0], "TalosCluster site-a/c Warning SharesHardware: machine "+c.read.UUID),
					"%q", eventLines)
				assert.Contains(t, eventLines[0], c.shows)
				list := w.found("c").Collisions
				require.Len(t, list, 1)
				assert.Equal(t, v1alpha1.FindingSharesHardware, list[0].Reason)
				assert.Equal(t, "192.0.2.8", list[0].Address)
				assert.Equal(t, uuidA, list[0].MachineName)
				assert.Equal(t, c.read.UUID, list[0].Identity.UUID)
				assert.NotNil(t, list[0].SeenAt)
				// The event is repeated after one hour, but not after a restart.
				w.stop()
				w.run()
				w.pass(30 * time.Minute)
				assert.Len(t, w.events.Lines(), 1)
				w.pass(time.Hour)
				assert.Len(t, w.events.Lines(), 2)
				// When the other machine is deleted, the condition ends.
				p.put("192.0.2.7", nil)
				w.remove(uuidA)
				w.settle()
				assert.Empty(t, sharesHardware(w.machine(c.read.UUID)))
				// The next sweep may begin a whole Interval later, and then waits for the unresponsive address.
				w.pass(Interval + 2*CandidateTimeout)
				assert.Empty(t, w.found("c").Collisions)
			})
		})
	}
}

// One sweep finds two machines that share hardware. The later one has the condition, in any order of writes.
// Req: T-05, T-09
func TestLaterMachineReportsSharedHardware(t *testing.T) {
	for _, first := range []string{"192.0.2.1", "192.0.2.2"} {
		for _, apart := range []time.Duration{0, 500 * time.Millisecond, 1500 * time.Millisecond} {
			t.Run(fmt.Sprintf("%s first, other machine after %s", first, apart), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					shared := func(uuid string, n int) maintenance.Hardware {
						read := box(uuid, n)
						read.Serial = "SN-SAME"
						return read
					}
					nodes := map[string]*node{
						"192.0.2.1": {hardware: shared(uuidA, 1), readTakes: apart},
						"192.0.2.2": {hardware: shared(uuidB, 2), readTakes: apart},
					}
					nodes[first].readTakes = 0
					p := newPlant()
					for addr, n := range nodes {
						p.put(addr, n)
					}
					w := start(t, p, clusterOf("c", addresses("192.0.2.1", "192.0.2.2")))
					w.pass(Interval / 2)
					a := w.machine(uuidA)
					b := w.machine(uuidB)
					later := a
					earlier := b // within one second, the name decides
					if a.CreationTimestamp.Before(&b.CreationTimestamp) {
						later = b
						earlier = a
					}
					assert.Contains(t, sharesHardware(later), "of machine "+earlier.Name, later.Name)
					assert.Empty(t, sharesHardware(earlier))
					list := w.found("c").Collisions
					require.Len(t, list, 1)
					assert.Equal(t, later.Name, list[0].Identity.UUID)
					assert.Equal(t, earlier.Name, list[0].MachineName)
					assert.Len(t, w.events.Lines(), 1)
					writes := len(w.api.Writes())
					w.pass(10 * time.Second)
					assert.Zero(t, len(w.api.Writes())-writes)
				})
			})
		}
	}
}

// Req: T-09
func TestManuallyRegisteredMachinesReportSharedHardware(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		same := func(h *maintenance.Hardware) { h.Serial = "SN-0001-X" }
		// Discovery sends no requests.
		w := start(t, newPlant(), clusterOf("c", v1alpha1.TalosDiscovery{}), byHand(box(uuidA, 1)))
		w.settle()
		w.register(byHand(boxLike(uuidB, same)))
		w.settle()
		assert.Contains(t, sharesHardware(w.machine(uuidB)), `serial number "SN-0001-X" of machine `+uuidA)

		eventLines := w.events.WithReason(v1alpha1.ReasonSharesHardware)
		require.Len(t, eventLines, 1)
		assert.True(t, strings.HasPrefix(eventLines[0], "TalosCluster site-a/c Warning SharesHardware: machine "+uuidB), "%q", eventLines)
		// A third machine shares hardware with two earlier ones.
		third := boxLike(uuidOf(3), same)
		third.Links = box("", 2).Links
		time.Sleep(time.Second)
		w.register(byHand(third))
		w.settle()
		have := sharesHardware(w.machine(uuidOf(3)))
		assert.Contains(t, have, "of machine "+uuidA)
		assert.Contains(t, have, "of machine "+uuidB)

		// If a user removes the condition or sets it to False, the controller restores it.
		machine := w.machine(uuidB)
		machine.Status.Conditions = nil
		_, err := w.api.Fake.TalosV1alpha1().TalosMachines(namespace).UpdateStatus(context.Background(), machine, metav1.UpdateOptions{})
		require.NoError(t, err)
		w.settle()
		assert.NotEmpty(t, sharesHardware(w.machine(uuidB)))

		// The first machine is deleted. Now the second one is the earliest.
		w.remove(uuidA)
		w.settle()
		assert.Empty(t, sharesHardware(w.machine(uuidB)))
		have = sharesHardware(w.machine(uuidOf(3)))
		assert.Contains(t, have, "of machine "+uuidB)
		assert.NotContains(t, have, uuidA)

		assert.LessOrEqual(t, len(w.events.Lines()), 3)
	})
}

// Req: T-09
func TestFailedWriteOfConditionIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newPlant(), clusterOf("c", v1alpha1.TalosDiscovery{}), byHand(box(uuidA, 1)))
		w.settle()
		w.api.Before(func(_ context.Context, call fakeapi.Call) error {
			if call.Resource == "talosmachines" {
				return fmt.Errorf("the store is away")
			}
			return nil
		})
		w.register(byHand(boxLike(uuidB, func(h *maintenance.Hardware) { h.Serial = "SN-0001-X" })))
		w.pass(10 * time.Second)
		w.api.Before(nil)
		w.pass(time.Minute)
		assert.NotEmpty(t, sharesHardware(w.machine(uuidB)))
		assert.Len(t, w.events.Lines(), 1)
	})
}

func in(ns string, cluster *v1alpha1.TalosCluster) *v1alpha1.TalosCluster {
	cluster.Namespace = ns
	return cluster
}

// Req: P-12, T-05
func TestUUIDOfAnotherNamespaceIsNotRegistered(t *testing.T) {
	for name, read := range map[string]maintenance.Hardware{"the same machine": box(uuidA, 1), "another one": box(uuidA, 2)} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPlant()
				p.put("192.0.2.7", &node{hardware: read})
				holder := byHand(box(uuidA, 1))
				holder.Namespace = "site-of-somebody-else"
				holder.Spec.Endpoint = "198.51.100.9"
				w := start(t, p, clusterOf("c", addresses("192.0.2.7")), holder)
				w.pass(5 * Interval)
				machines := w.machines()
				require.Len(t, machines, 1)
				assert.Empty(t, machines[0].Status.Conditions)
				assert.Empty(t, machines[0].Status.ObservedEndpoint)
				list := w.found("c").Collisions
				require.Len(t, list, 1)
				assert.Equal(t, v1alpha1.FindingIdentityClaimed, list[0].Reason)
				assert.Equal(t, "192.0.2.7", list[0].Address)
				assert.Equal(t, uuidA, list[0].Identity.UUID)
				eventLines := w.events.Lines()
				require.Len(t, eventLines, 1)
				assert.True(t,
					strings.HasPrefix(eventLines[0], "TalosCluster site-a/c Warning IdentityClaimed: the machine at 192.0.2.7 "), "%q",
					eventLines)
				for _, text := range append(eventLines, fmt.Sprintf("%+v", w.cluster("c"))) {
					assert.NotContains(t, text, holder.Namespace, "other namespace found in")
					assert.NotContains(t, text, holder.Spec.Endpoint, "other namespace found in")
					if name == "another one" {
						assert.NotContains(t, text, holder.Spec.Identity.Serial, "serial number from the other namespace found in")
					}
				}
				// The owner deletes its machine.
				err := w.api.Fake.TalosV1alpha1().TalosMachines(holder.Namespace).Delete(context.Background(), uuidA,
					metav1.DeleteOptions{})
				require.NoError(t, err)
				w.pass(Interval)
				w.machine(uuidA)
			})
		})
	}
}

// The ranges of two namespaces overlap.
// Req: P-12, T-05
func TestMachineInTwoNamespacesIsRegisteredOnce(t *testing.T) {
	for _, delay := range []time.Duration{0, 300 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			p := newPlant()
			for n := range 40 {
				p.put(fmt.Sprintf("192.0.2.%d", n), &node{hardware: box(uuidOf(n), n), readTakes: delay})
			}
			ranges := v1alpha1.TalosDiscovery{Cidrs: []string{"192.0.2.0/26"}}
			w := start(t, p, clusterOf("c", ranges), in("site-b", clusterOf("c", ranges)), in("site-d", clusterOf("c", ranges)))
			w.api.Before(func(ctx context.Context, _ fakeapi.Call) error { return wait(ctx, delay) })
			w.pass(5 * Interval)
			machines := w.machines()
			var names []string
			for _, machine := range machines {
				names = append(names, machine.Name)
			}
			slices.Sort(names)
			assert.Len(t, slices.Compact(names), 40)
			assert.Len(t, machines, 40)
		})
	}
}

// The informer does not yet have the latest writes of discovery. In this test, it never gets them.
// Req: P-12, T-05
func TestSlowInformerCausesNoSecondRegistration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant()
		p.put("192.0.2.7", &node{hardware: box(uuidA, 1)})
		p.put("192.0.2.8", &node{hardware: box(uuidB, 2)})
		w := &fixture{t: t, api: fakeapi.New(), plant: p, events: &kubekit.Events{}}
		controller := w.unstarted()
		own := clusterOf("c", addresses("192.0.2.7"))
		result := controller.DiscoverAll(t.Context(), own, candidatesOf(own), false)
		require.EqualValues(t, 1, result.Registered)
		other := in("site-b", clusterOf("c", addresses("192.0.2.7", "192.0.2.8")))
		result = controller.DiscoverAll(t.Context(), other, candidatesOf(other), false)
		assert.Len(t, w.machines(), 2)
		assert.EqualValues(t, 1, result.Registered)
		require.Len(t, result.Collisions, 1)
		assert.Equal(t, v1alpha1.FindingIdentityClaimed, result.Collisions[0].Reason)
	})
}

func TestUnknownCreationBlocksOtherNamespaces(t *testing.T) {
	now := time.Unix(1000, 0)
	c := newCreations()
	c.add("u", "a", now)
	for _, tc := range []struct {
		name, uuid, namespace string
		at                    time.Time
		want                  bool
	}{
		{"other namespace", "u", "b", now.Add(time.Second), true},
		{"same namespace", "u", "a", now.Add(time.Second), false},
		{"other machine", "v", "b", now, false},
		{"much later", "u", "b", now.Add(lateCreation + 1), false},
	} {
		assert.Equal(t, tc.want, c.pendingInOtherNamespace(tc.uuid, tc.namespace, tc.at), tc.name)
	}
	c.add("w", "a", now.Add(time.Hour))
	assert.Len(t, c.open, 1)
}
