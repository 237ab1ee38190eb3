package discovery

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/inventory"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/validation/talosrules"
)

// These tests do what a finding advises.

const address = "192.0.2.7"

// withIdentity returns a machine of cluster c for an identity that a user has copied.
func withIdentity(id v1alpha1.MachineIdentity) *v1alpha1.TalosMachine {
	return &v1alpha1.TalosMachine{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: id.UUID},
		Spec:       v1alpha1.TalosMachineSpec{ClusterRef: v1alpha1.ClusterReference{Name: "c"}, Identity: id, Endpoint: address},
	}
}

// wantRecognized checks that the next sweep accepts the hardware as machine uuidA of cluster c, and that it would get a configuration.
func (w *fixture) wantRecognized(read maintenance.Hardware) {
	w.t.Helper()
	w.pass(2 * Interval)
	assert.Empty(w.t, w.found("c").Weak)
	assert.Empty(w.t, w.found("c").Collisions)
	machine := w.machine(uuidA)
	assert.Equal(w.t, "c", machine.Spec.ClusterRef.Name)
	assert.Equal(w.t, address, machine.Status.ObservedEndpoint)
	machine.Spec.Install = &v1alpha1.MachineInstall{Disk: "/dev/sda"}
	assert.Nil(w.t, inventory.Verify(machine, address, read, read.Fingerprint))
}

// Req: T-04
func TestHintForWeakIdentityWorks(t *testing.T) {
	const placeholder = "03000200-0400-0500-0006-000700080009"
	for _, tc := range []struct {
		name, uuid, serial string
		withoutMAC         bool
		// needsFirmware is true if neither the META key nor a manual registration is enough.
		needsFirmware bool
	}{
		{name: "placeholder serial", uuid: uuidA, serial: "Default string"},
		{name: "repeated character as serial", uuid: uuidA, serial: "0000"},
		{name: "no serial, UUID in capitals", uuid: strings.ToUpper(uuidA)},
		{name: "no MAC", uuid: uuidA, serial: "SN-1", withoutMAC: true},
		{name: "placeholder UUID", uuid: placeholder, serial: "SN-1"},
		{name: "UUID of zeros", uuid: "00000000-0000-0000-0000-000000000000", serial: "SN-1"},
		{name: "text as UUID", uuid: "rack-7", serial: "SN-1"},
		{name: "placeholder UUID and serial", uuid: placeholder, serial: "Default string"},
		{name: "only a UUID", uuid: uuidA, serial: "None", withoutMAC: true, needsFirmware: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				read := box(tc.uuid, 1)
				read.Serial = tc.serial
				if tc.withoutMAC {
					read.Links = nil
				}
				p := newPlant()
				p.put(address, &node{hardware: read})
				w := start(t, p, clusterOf("c", addresses(address)))
				w.settle()
				require.Empty(t, w.machines())

				const manually = "create the TalosMachine yourself"
				weak := w.found("c").Weak[0]
				if tc.needsFirmware {
					assert.NotContains(t, weak.Hint, manually)
					assert.NotContains(t, weak.Hint, "META")
					return
				}
				if strings.Contains(weak.Hint, "META key 0x0f") {
					assert.NotContains(t, weak.Hint, manually)
					read.UUID = uuidA
					p.put(address, &node{hardware: read})
					w.pass(2 * Interval)
				}
				for _, weak := range w.found("c").Weak {
					require.Contains(t, weak.Hint, manually)
					require.Empty(t, talosrules.ValidateTalosMachine(withIdentity(weak.Identity)))
					w.register(withIdentity(weak.Identity))
				}
				w.wantRecognized(read)
			})
		})
	}
}

// Req: T-04, T-07
func TestWrongManualRegistrationCanBeCorrected(t *testing.T) {
	for _, serial := range []string{"SN-1", "Default string"} {
		synctest.Test(t, func(t *testing.T) {
			read := box(uuidA, 1)
			read.Serial = serial
			p := newPlant()
			p.put(address, &node{hardware: read})
			w := start(t, p, clusterOf("c", addresses(address)), withIdentity(v1alpha1.MachineIdentity{UUID: uuidA}))
			w.settle()
			require.Len(t, w.found("c").Collisions, 1)
			collision := w.found("c").Collisions[0]

			require.Contains(t, collision.Message, "If it is the same one, delete TalosMachine "+uuidA)
			w.remove(uuidA)
			if strings.Contains(collision.Message, "create it with the identity in status.discovery.collisions") {
				w.register(withIdentity(collision.Identity))
			}
			w.wantRecognized(read)
		})
	}
}

// Req: T-07
func TestMachineOfOtherClusterCanBeMoved(t *testing.T) {
	const removeAddress = "remove " + address + " from spec.discovery of TalosCluster old"
	for _, tc := range []struct {
		name string
		// declared is the address of the old cluster, or "" if that is deleted.
		declared string
		advice   string
	}{
		{"deleted cluster", "", "old, which no longer exists"},
		{"cluster with other addresses", "192.0.2.8", "To use it here, delete"},
		{"cluster with the same address", address, removeAddress},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				read := box(uuidA, 1)
				p := newPlant()
				p.put(address, &node{hardware: read})
				w := start(t, p, clusterOf("old", addresses(address)))
				w.settle()
				clusters := w.api.Fake.TalosV1alpha1().TalosClusters(namespace)
				if tc.declared == "" {
					require.NoError(t, clusters.Delete(context.Background(), "old", metav1.DeleteOptions{}))
				} else {
					w.change("old", func(c *v1alpha1.TalosCluster) {
						c.Spec.Discovery = addresses(tc.declared)
						c.Spec.Paused = true
					})
				}
				w.settle()
				before := w.machine(uuidA)
				read.Fingerprint = "OF THE NEXT BOOT"
				p.put(address, &node{hardware: read})
				_, err := clusters.Create(context.Background(), clusterOf("c", addresses(address)), metav1.CreateOptions{})
				require.NoError(t, err)
				w.pass(2 * Interval)

				assert.Equal(t, before, w.machine(uuidA), "only its own cluster writes a machine")
				require.Len(t, w.found("c").Collisions, 1)
				found := w.found("c").Collisions[0]
				assert.Equal(t, v1alpha1.FindingIdentityClaimed, found.Reason)
				assert.Contains(t, found.Message, "belongs to TalosCluster old")
				assert.Contains(t, found.Message, tc.advice)
				assert.Equal(t, []string{"TalosCluster site-a/c Warning IdentityClaimed: " + found.Message}, w.events.Lines())

				if tc.declared != "" {
					w.change("old", func(c *v1alpha1.TalosCluster) {
						c.Spec.Paused = false
						if strings.Contains(found.Message, removeAddress) {
							c.Spec.Discovery = addresses()
						}
					})
				}
				require.Contains(t, found.Message, "delete TalosMachine "+uuidA)
				w.remove(uuidA)
				w.wantRecognized(read)
			})
		})
	}
}

// Req: T-07
func TestAdviceEndsApprovalBeforeDeletion(t *testing.T) {
	r := response{hardware: box(uuidA, 2)}
	holder := byHand(box(uuidA, 1))
	advice := func() string { return collisionFinding(r, inventory.Identity(r.hardware), holder).collision.Message }

	holder.Spec.Approved = new(true)
	assert.Contains(t, advice(), "set its spec.approved to false, and delete TalosMachine "+uuidA)

	holder.Status.Configuration = &v1alpha1.MachineConfiguration{AppliedAt: &metav1.Time{}}
	assert.Contains(t, advice(), "replace subresource")

	holder.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Reason: v1alpha1.ReasonReady}}
	assert.NotContains(t, advice(), "delete", "the registered machine runs")
}

// Req: T-18
func TestWithdrawnMachineFailsWhenWiped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withdrawn := byHand(box(uuidA, 1))
		withdrawn.Status.Phase = v1alpha1.MachineRunning
		withdrawn.Status.Configuration = &v1alpha1.MachineConfiguration{AppliedAt: new(metav1.NewTime(time.Now().Add(-time.Hour)))}
		p := newPlant()
		p.put(address, &node{hardware: box(uuidA, 1)})
		w := start(t, p, clusterOf("c", addresses(address)), withdrawn)
		w.settle()
		assert.Equal(t, v1alpha1.MachineFailed, w.machine(uuidA).Status.Phase)
		assert.Contains(t, machinestate.Of(w.machine(uuidA)).Message, v1alpha1.HowToRenew)
	})
}
