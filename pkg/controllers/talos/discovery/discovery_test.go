package discovery

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
)

// Req: T-01
func TestWithoutRangesNothingIsDialed(t *testing.T) {
	for name, cluster := range map[string]*v1alpha1.TalosCluster{
		"no ranges":  clusterOf("c", v1alpha1.TalosDiscovery{}),
		"bad ranges": clusterOf("c", v1alpha1.TalosDiscovery{Cidrs: []string{"192.0.2.0/23"}}),
		"paused": func() *v1alpha1.TalosCluster {
			c := clusterOf("c", addresses("192.0.2.1"))
			c.Spec.Paused = true
			return c
		}(),
		"being deleted": func() *v1alpha1.TalosCluster {
			c := clusterOf("c", addresses("192.0.2.1"))
			c.DeletionTimestamp = &metav1.Time{Time: time.Now()}
			return c
		}(),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := start(t, newPlant(), cluster)
				w.pass(10 * time.Minute)
				assert.Zero(t, w.plant.touched())
				assert.LessOrEqual(t, len(w.api.Writes()), 1, "want at most the condition")
			})
		})
	}
}

// Req: T-02
func TestEachDeclaredAddressIsAskedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newPlant(), clusterOf("c", v1alpha1.TalosDiscovery{
			Addresses: []string{"198.51.100.7", "192.0.2.1"},
			Cidrs:     []string{"192.0.2.0/30"},
		}))
		w.pass(5 * time.Second)
		want := map[string]int{"198.51.100.7": 1, "192.0.2.0": 1, "192.0.2.1": 1, "192.0.2.2": 1, "192.0.2.3": 1}
		testkit.Equal(t, want, w.plant.dials)
		assert.Empty(t, w.plant.odd)
		assert.EqualValues(t, 5, w.found("c").Candidates)
	})
}

// Req: T-03, T-05, T-19
func TestNewMachineIsRegisteredAsPending(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant()
		read := box(strings.ToUpper(uuidA), 1)
		p.put("192.0.2.7", &node{hardware: read})
		w := start(t, p, clusterOf("c", addresses("192.0.2.7")))
		w.settle()
		machine := w.machine(uuidA)
		wantSpec := v1alpha1.TalosMachineSpec{
			ClusterRef: v1alpha1.ClusterReference{Name: "c"},
			Identity: v1alpha1.MachineIdentity{
				UUID: uuidA, Serial: "SN-0001-X", MACAddresses: []string{"b4:45:06:00:01:01", "b4:45:06:00:01:02"},
			},
			Endpoint: "192.0.2.7",
		}
		testkit.Equal(t, wantSpec, machine.Spec)

		wantStatus := v1alpha1.TalosMachineStatus{
			Phase:            v1alpha1.MachinePending,
			ObservedEndpoint: "192.0.2.7",
			TalosVersion:     "v1.13.9",
			Hardware: &v1alpha1.MachineHardware{
				Manufacturer: "Example Inc.", Product: "Box 9", Fingerprint: "FINGERPRINT",
				Disks: []v1alpha1.MachineDisk{
					{Path: "/dev/nvme0n1", SizeBytes: 1 << 39, Transport: "nvme"},
					{Path: "/dev/sda", SizeBytes: 1 << 40, Model: "Disk", Serial: "D1", WWID: "w1", Transport: "sata", Rotational: true},
				},
				Links: []v1alpha1.MachineLink{
					{Name: "eth0", PermanentMAC: "b4:45:06:00:01:01", Driver: "igb", Up: true},
					{Name: "eth1", PermanentMAC: "b4:45:06:00:01:02", Driver: "igb"},
				},
			},
		}
		testkit.Equal(t, wantStatus, machine.Status)

		found := w.found("c")
		assert.EqualValues(t, 1, found.Candidates)
		assert.EqualValues(t, 1, found.Answered)
		assert.EqualValues(t, 1, found.Registered)
		assert.Empty(t, found.Weak)
		assert.Empty(t, found.Collisions)
		assert.Empty(t, w.events.Lines())
		assert.Zero(t, p.open)
	})
}

// Req: T-04, T-09
func TestWeakIdentityIsReportedButNotRegistered(t *testing.T) {
	without := func(edit func(*maintenance.Hardware)) maintenance.Hardware {
		read := box(uuidA, 1)
		edit(&read)
		return read
	}
	for _, c := range []struct {
		name    string
		read    maintenance.Hardware
		missing []string
		shows   string
	}{
		{"no UUID", without(func(h *maintenance.Hardware) { h.UUID = "" }), []string{"uuid"}, `serial "SN-0001-X"`},
		{"invalid UUID", without(func(h *maintenance.Hardware) { h.UUID = "rack 7 / left" }), []string{"uuid"}, `uuid "rack 7 / left"`},
		{"UUID with a path", without(func(h *maintenance.Hardware) { h.UUID = "../../secrets" }), []string{"uuid"}, `uuid "../../secrets"`},
		{"UUID too long", without(func(h *maintenance.Hardware) { h.UUID = strings.Repeat("ü", 127) }), []string{"uuid"}, `uuid "ü`},
		{"placeholder UUID", without(func(h *maintenance.Hardware) { h.UUID = "03000200-0400-0500-0006-000700080009" }), []string{"uuid"},
			"03000200"},
		{"no serial", without(func(h *maintenance.Hardware) { h.Serial = "" }), []string{"serial"}, uuidA},
		{"placeholder serial", without(func(h *maintenance.Hardware) { h.Serial = "Default string" }), []string{"serial"},
			`"Default string"`},
		{"no permanent MAC", without(func(h *maintenance.Hardware) { h.Links = nil }), []string{"macAddresses"}, "MAC addresses none"},
		{"no identity at all", maintenance.Hardware{}, []string{"uuid", "serial", "macAddresses"}, "uuid, serial, macAddresses"},
		{"QEMU", without(func(h *maintenance.Hardware) {
			h.Serial = ""
			h.Manufacturer = "QEMU"
		}), []string{"serial"}, "qm set"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPlant()
				p.put("192.0.2.7", &node{hardware: c.read})
				w := start(t, p, clusterOf("c", addresses("192.0.2.7")))
				w.settle()
				assert.Empty(t, w.machines())
				eventLines := w.events.Lines()
				require.Len(t, eventLines, 1)
				assert.True(t, strings.HasPrefix(eventLines[0], "TalosCluster site-a/c Warning WeakIdentity: the machine at 192.0.2.7 "),
					"%q", eventLines)
				assert.Contains(t, eventLines[0], c.shows)
				assert.Contains(t, eventLines[0], strings.Join(c.missing, ", "))
				weak := w.found("c").Weak
				require.Len(t, weak, 1)
				assert.Equal(t, "192.0.2.7", weak[0].Address)
				assert.Equal(t, c.missing, weak[0].Missing)
				assert.NotEmpty(t, weak[0].Hint)
				assert.NotNil(t, weak[0].SeenAt)
				assert.LessOrEqual(t, len(weak[0].Identity.UUID), 128)
			})
		})
	}
}

// A machine has no system information shortly after it starts. A machine without SMBIOS never has any.
// Req: T-03, T-04
func TestMissingSystemInformationIsReportedAtSecondSweep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant()
		p.put("192.0.2.7", &node{readErr: &nodeerror.Error{Class: nodeerror.IdentityAbsent}})
		p.put("192.0.2.8", &node{readErr: &nodeerror.Error{Class: nodeerror.IdentityAbsent}})
		w := start(t, p, clusterOf("c", addresses("192.0.2.7", "192.0.2.8")))
		w.settle()
		assert.Empty(t, w.events.Lines())
		p.put("192.0.2.8", &node{hardware: box(uuidB, 8)})
		w.pass(Interval)
		eventLines := w.events.WithReason(v1alpha1.ReasonWeakIdentity)
		require.Len(t, eventLines, 1)
		assert.Contains(t, eventLines[0], "192.0.2.7")
		w.machine(uuidB)
	})
}

// Req: T-06
func TestNewAddressChangesOnlyTheStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant()
		p.put("192.0.2.7", &node{hardware: box(uuidA, 1)})
		w := start(t, p, clusterOf("c", addresses("192.0.2.7", "192.0.2.9")))
		w.settle()
		before := w.machine(uuidA)
		// The same machine, with its links in another order.
		moved := box(uuidA, 1)
		slices.Reverse(moved.Links)
		p.put("192.0.2.7", nil)
		p.put("192.0.2.9", &node{hardware: moved})
		w.pass(Interval + 5*time.Second)
		after := w.machine(uuidA)
		testkit.Equal(t, before.Spec, after.Spec)

		assert.Equal(t, "192.0.2.9", after.Status.ObservedEndpoint)
		assert.Len(t, w.machines(), 1)
		assert.Empty(t, w.events.Lines())
	})
}

// Req: T-06
func TestUnchangedMachineIsNotWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant()
		// One machine with two addresses in the range.
		p.put("192.0.2.7", &node{hardware: box(uuidA, 1)})
		p.put("192.0.2.9", &node{hardware: box(uuidA, 1)})
		w := start(t, p, clusterOf("c", addresses("192.0.2.9", "192.0.2.7")))
		w.pass(2 * Interval)
		before := w.machine(uuidA)
		w.pass(time.Hour)
		after := w.machine(uuidA)
		assert.Equal(t, before.ResourceVersion, after.ResourceVersion, "have new writes without a change: %+v", after.Status)
		found := w.found("c")
		assert.EqualValues(t, 2, found.Answered)
		assert.Zero(t, found.Registered)
		assert.Empty(t, w.events.Lines())
	})
}

// Req: T-07, T-09
func TestKnownUUIDOfAnotherMachineIsACollision(t *testing.T) {
	other := func(edit func(*maintenance.Hardware)) maintenance.Hardware {
		read := box(uuidA, 1)
		edit(&read)
		return read
	}
	for _, c := range []struct {
		name  string
		read  maintenance.Hardware
		shows string
	}{
		{"another serial", other(func(h *maintenance.Hardware) { h.Serial = "SN-7777" }), "serial number differs"},
		{"missing network card", other(func(h *maintenance.Hardware) { h.Links = h.Links[:1] }), "change of network cards"},
		{"all other MACs", other(func(h *maintenance.Hardware) { h.Links = box(uuidA, 2).Links }), "only the serial number is the same"},
		{"only the UUID is the same", box(uuidA, 2), "serial number and MAC addresses differ"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPlant()
				p.put("192.0.2.7", &node{hardware: box(uuidA, 1)})
				w := start(t, p, clusterOf("c", addresses("192.0.2.7", "192.0.2.8")))
				w.pass(Interval)
				before := w.machine(uuidA)
				p.put("192.0.2.8", &node{hardware: c.read})
				w.pass(2 * Interval)
				assert.Equal(t, before.ResourceVersion, w.machine(uuidA).ResourceVersion)
				assert.Len(t, w.machines(), 1)
				eventLines := w.events.Lines()
				require.Len(t, eventLines, 1)
				assert.True(t,
					strings.HasPrefix(eventLines[0], "TalosCluster site-a/c Warning IdentityCollision: the machine at 192.0.2.8 "), "%q",
					eventLines)
				assert.Contains(t, eventLines[0], c.shows)
				collisions := w.found("c").Collisions
				require.Len(t, collisions, 1)
				assert.Equal(t, "192.0.2.8", collisions[0].Address)
				assert.Equal(t, uuidA, collisions[0].MachineName)
				assert.Equal(t, c.read.Serial, collisions[0].Identity.Serial)
				assert.NotNil(t, collisions[0].SeenAt)
			})
		})
	}
}

// Req: T-05, T-07
func TestMachineKeepsItsCluster(t *testing.T) {
	owned := func() *v1alpha1.TalosMachine {
		return &v1alpha1.TalosMachine{
			ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: uuidA},
			Spec: v1alpha1.TalosMachineSpec{
				ClusterRef: v1alpha1.ClusterReference{Name: "other"},
				Endpoint:   "198.51.100.1",
				Approved:   new(true),
				Identity: v1alpha1.MachineIdentity{
					UUID: uuidA, Serial: "SN-0001-X", MACAddresses: []string{"b4:45:06:00:01:02", "b4:45:06:00:01:01"},
				},
			},
		}
	}

	for _, c := range []struct {
		name    string
		read    maintenance.Hardware
		finding v1alpha1.IdentityFinding
	}{
		{"same machine", box(uuidA, 1), v1alpha1.FindingIdentityClaimed},
		{"different machine", box(uuidA, 2), v1alpha1.FindingIdentityCollision},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPlant()
				p.put("192.0.2.7", &node{hardware: c.read})
				w := start(t, p, clusterOf("c", addresses("192.0.2.7")), owned())
				w.settle()
				testkit.Equal(t, owned().Spec, w.machine(uuidA).Spec)
				require.Len(t, w.found("c").Collisions, 1)
				assert.Equal(t, c.finding, w.found("c").Collisions[0].Reason)
			})
		})
	}
}

// Req: T-04, T-06
func TestManuallyRegisteredWeakMachineIsKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		read := box(uuidA, 1)
		read.Serial = "none"
		p := newPlant()
		p.put("192.0.2.7", &node{hardware: read})
		w := start(t, p, clusterOf("c", addresses("192.0.2.7")), &v1alpha1.TalosMachine{
			ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: uuidA},
			Spec: v1alpha1.TalosMachineSpec{ClusterRef: v1alpha1.ClusterReference{Name: "c"}, Identity: v1alpha1.MachineIdentity{
				UUID: uuidA, MACAddresses: []string{"b4:45:06:00:01:01", "b4:45:06:00:01:02"},
			}},
		})
		w.settle()
		got := w.machine(uuidA).Status
		assert.Equal(t, "192.0.2.7", got.ObservedEndpoint)
		assert.NotNil(t, got.Hardware)
		assert.Empty(t, w.events.Lines())
	})
}

// Req: T-09
func TestUnreachableCandidateLeavesNoTrace(t *testing.T) {
	for name, n := range map[string]*node{
		"no machine":       nil,
		"silent after TCP": {silent: true},
		"no Talos":         {dialErr: &nodeerror.Error{Class: nodeerror.NotTalos}},
		"configured node":  {readErr: &nodeerror.Error{Class: nodeerror.NotInMaintenance}},
		"node error":       {readErr: &nodeerror.Error{Class: nodeerror.NodeError}},
		"unexpected error": {dialErr: fmt.Errorf("boom")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPlant()
				p.put("192.0.2.77", n)
				w := start(t, p, clusterOf("c", addresses("192.0.2.77")))
				w.pass(10 * time.Minute)
				assert.Empty(t, w.events.Lines())
				assert.Empty(t, w.machines())
				found := w.found("c")
				assert.Zero(t, found.Answered)
				assert.Empty(t, found.Weak)
				assert.Empty(t, found.Collisions)
				w.mu.Lock()
				defer w.mu.Unlock()
				for _, line := range w.logs {
					assert.NotContains(t, line, "192.0.2.77", "unexpected log line")
					assert.NotContains(t, line, "boom", "unexpected log line")
				}
			})
		})
	}
}

// Req: T-09
func TestFindingHasOneEventAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant()
		weak := func(n int) *node {
			read := box(uuidOf(n), n)
			read.Serial = ""
			return &node{hardware: read}
		}

		for n := 1; n <= 40; n++ {
			p.put(fmt.Sprintf("192.0.2.%d", n), weak(n))
		}
		w := start(t, p, clusterOf("c", v1alpha1.TalosDiscovery{Cidrs: []string{"192.0.2.0/24"}}))
		w.pass(10 * time.Minute)
		require.Len(t, w.events.Lines(), 40)

		p.put("192.0.2.200", weak(200))
		w.pass(2 * time.Minute)
		list := w.found("c").Weak
		require.Len(t, list, 32)
		assert.Equal(t, "192.0.2.200", list[0].Address)
		assert.Equal(t, "192.0.2.1", list[1].Address)
		assert.False(t, list[1].SeenAt.After(list[0].SeenAt.Time))
		// After a restart, findings that the status shows have no new event.
		w.stop()
		w.run()
		before := len(w.events.WithReason("WeakIdentity"))
		w.pass(30 * time.Minute)
		// only findings that did not fit into the list
		assert.LessOrEqual(t, len(w.events.WithReason("WeakIdentity"))-before, 9, "want at most 9")

		w.pass(3 * time.Hour)
		last := make(map[string]time.Time)
		for i, event := range w.events.All() {
			line := event.Message
			addr, _, _ := strings.Cut(line[strings.Index(line, "192.0.2."):], ":")
			if at, ok := last[addr]; ok && event.At.Sub(at) < time.Hour && i < before {
				t.Errorf("%s: have a new event %s after the last one, want at least 1h", addr, event.At.Sub(at))
			}
			last[addr] = event.At
		}

		assert.GreaterOrEqual(t, len(w.events.Lines()), 41*4, "want one per finding and hour")
	})
}

// Req: T-18
func TestConfiguredMachineBackInMaintenanceIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant()
		p.put("192.0.2.7", &node{hardware: box(uuidA, 1)})
		w := start(t, p, clusterOf("c", addresses("192.0.2.7")), &v1alpha1.TalosMachine{
			ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: uuidA},
			Spec: v1alpha1.TalosMachineSpec{
				ClusterRef: v1alpha1.ClusterReference{Name: "c"},
				Approved:   new(true),
				Identity: v1alpha1.MachineIdentity{
					UUID: uuidA, Serial: "SN-0001-X", MACAddresses: []string{"b4:45:06:00:01:01", "b4:45:06:00:01:02"},
				},
			},
			Status: v1alpha1.TalosMachineStatus{
				Phase:         v1alpha1.MachineRunning,
				Configuration: &v1alpha1.MachineConfiguration{AppliedAt: &metav1.Time{Time: time.Now()}},
			},
		})
		w.settle()
		assert.False(t, meta.IsStatusConditionTrue(w.machine(uuidA).Status.Conditions, v1alpha1.ConditionBackInMaintenance),
			"have BackInMaintenance immediately after the configuration, want it later")

		w.pass(3 * Interval)
		machine := w.machine(uuidA)
		assert.True(t, meta.IsStatusConditionTrue(machine.Status.Conditions, v1alpha1.ConditionBackInMaintenance), machine.Status)
		assert.Equal(t, v1alpha1.MachineRunning, machine.Status.Phase)
	})
}

// A device in a declared range can copy an identity from a label. A false BackInMaintenance would lead a user to
// renew the approval of a running machine.
// Req: T-06, T-18
func TestCopiedIdentityChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant()
		p.put("192.0.2.8", &node{hardware: box(uuidA, 1)})
		machine := byHand(box(uuidA, 1))
		machine.Spec.Approved = new(true)
		machine.Spec.Endpoint = "192.0.2.7"
		machine.Status.Phase = v1alpha1.MachineRunning
		machine.Status.Configuration = &v1alpha1.MachineConfiguration{AppliedAt: &metav1.Time{Time: time.Now()}}
		machine.Status.Conditions = []metav1.Condition{{Type: "Ready", Status: metav1.ConditionTrue, Reason: "Ready"}}
		w := start(t, p, clusterOf("c", addresses("192.0.2.8")), machine)
		w.pass(time.Hour)
		testkit.Equal(t, machine.Status, w.machine(uuidA).Status)

		collisions := w.cluster("c").Status.Discovery.Collisions
		require.Len(t, collisions, 1)
		assert.Equal(t, "192.0.2.8", collisions[0].Address)
		assert.Equal(t, uuidA, collisions[0].MachineName)
		assert.Equal(t, v1alpha1.FindingIdentityCollision, collisions[0].Reason)
		// The machine no longer responds at its own address, so it can be the one that responds here.
		gone := w.machine(uuidA)
		gone.Status.Conditions[0].Status = metav1.ConditionUnknown
		gone.Status.Conditions[0].Reason = "Unreachable"
		_, err := w.api.Fake.TalosV1alpha1().TalosMachines(namespace).UpdateStatus(t.Context(), gone, metav1.UpdateOptions{})
		require.NoError(t, err)

		w.pass(maxSkip + Interval)
		assert.True(t, meta.IsStatusConditionTrue(w.machine(uuidA).Status.Conditions, v1alpha1.ConditionBackInMaintenance),
			"have no BackInMaintenance for the wiped machine")
	})
}

// Req: T-09
func TestLatestFindingsAreKept(t *testing.T) {
	f := newFindings()
	cluster := clusterOf("c", addresses("192.0.2.7"))
	now := time.Unix(1000, 0)
	for n := range maxRecordedFindings + 100 {
		require.True(t, f.recordSighting(cluster,
			findingKey{addr: "192.0.2.7", identity: fmt.Sprint(n)}, now.Add(time.Duration(n)*time.Second)),
			"finding %d: have no event, want one", n)
	}
	known := f.clusters[cluster.UID]
	require.Len(t, known, maxRecordedFindings)
	assert.Nil(t, known[findingKey{addr: "192.0.2.7", identity: "99"}])
	assert.NotNil(t, known[findingKey{addr: "192.0.2.7", identity: "100"}])
}

// A device that always reports new identities must not fill the store.
// Req: T-05, T-09
func TestNumberOfWaitingMachinesIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant()
		p.put("192.0.2.7", &node{hardware: box(uuidA, 1)})
		objects := []runtime.Object{clusterOf("c", addresses("192.0.2.7"))}
		for n := range maxWaiting {
			other := box(fmt.Sprintf("6f7a1c52-3b1e-4d8f-9a60-0cc4%08x", n), 2)
			other.Serial = fmt.Sprint(n)
			other.Links = nil
			objects = append(objects, byHand(other))
		}

		w := start(t, p, objects...)
		w.pass(Interval)
		require.Len(t, w.machines(), maxWaiting)
		ready := meta.FindStatusCondition(w.cluster("c").Status.Conditions, v1alpha1.ConditionDiscoveryReady)
		require.NotNil(t, ready)
		assert.Equal(t, v1alpha1.ReasonRegistrationFailed, ready.Reason)
		assert.Contains(t, ready.Message, "192.0.2.7")
		assert.Contains(t, ready.Message, "delete")

		w.remove(objects[1].(*v1alpha1.TalosMachine).Name)
		w.pass(2 * Interval)
		assert.NotNil(t, w.machine(uuidA))
	})
}

// When a user renews the approval, the server removes the configuration from the status.
// Req: T-18
func TestBackInMaintenanceEndsWithNewApproval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant()
		p.put("192.0.2.7", &node{hardware: box(uuidA, 1)})
		w := start(t, p, clusterOf("c", addresses("192.0.2.7")))
		w.settle()
		update := func(edit func(*v1alpha1.TalosMachine)) {
			t.Helper()
			machine := w.machine(uuidA)
			edit(machine)
			_, err := w.api.Fake.TalosV1alpha1().TalosMachines(namespace).UpdateStatus(t.Context(), machine, metav1.UpdateOptions{})
			require.NoError(t, err)
		}
		back := func() bool {
			return meta.IsStatusConditionTrue(w.machine(uuidA).Status.Conditions, v1alpha1.ConditionBackInMaintenance)
		}
		configure := func() {
			t.Helper()
			update(func(m *v1alpha1.TalosMachine) {
				m.Status.Phase = v1alpha1.MachineInstalling
				m.Status.Configuration = &v1alpha1.MachineConfiguration{AppliedAt: &metav1.Time{Time: time.Now()}}
			})
			p.put("192.0.2.7", &node{readErr: &nodeerror.Error{Class: nodeerror.NotInMaintenance}})
		}

		configure()
		w.pass(time.Hour)
		assert.False(t, back(), "have BackInMaintenance for a running machine")
		p.put("192.0.2.7", &node{hardware: box(uuidA, 1)})
		w.pass(maxSkip + Interval)
		require.True(t, back(), "have no BackInMaintenance for the wiped machine")

		// After the new approval, the machine is not back in maintenance until it is wiped again.
		update(func(m *v1alpha1.TalosMachine) {
			m.Status.Phase = v1alpha1.MachineApproved
			m.Status.Configuration = nil
			meta.RemoveStatusCondition(&m.Status.Conditions, v1alpha1.ConditionBackInMaintenance)
		})
		w.pass(10 * Interval)
		assert.False(t, back(), "have BackInMaintenance before the machine is configured")

		configure()
		w.pass(time.Hour)
		assert.False(t, back(), "have BackInMaintenance for a running machine")
		p.put("192.0.2.7", &node{hardware: box(uuidA, 1)})
		w.pass(maxSkip + Interval)
		assert.True(t, back(), "have no BackInMaintenance after the second wipe")
	})
}

// Discovery may store a response long after the machine sent it, even after the machine was configured.
// Req: T-18
func TestOldResponseDoesNotMeanBackInMaintenance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fixture{t: t, api: fakeapi.New(), plant: newPlant(), events: &kubekit.Events{}}
		s := w.unstarted().newSweep(clusterOf("c", addresses("192.0.2.7")), nil, false)
		machine := byHand(box(uuidA, 1))
		machine.Status.Configuration = &v1alpha1.MachineConfiguration{AppliedAt: &metav1.Time{Time: time.Now()}}
		for after, want := range map[time.Duration]bool{
			-time.Minute: false, 0: false, maintenanceGrace: false, maintenanceGrace + time.Second: true,
		} {
			a := response{addr: netip.MustParseAddr("192.0.2.7"), at: time.Now().Add(after), hardware: box(uuidA, 1)}
			observed := s.withObservation(machine, a)
			got := meta.IsStatusConditionTrue(observed.Status.Conditions, v1alpha1.ConditionBackInMaintenance)
			assert.Equal(t, want, got, "response %s after the configuration", after)
		}
	})
}
