package machineconfiguration

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
)

var onceForeignBundle = sync.OnceValues(func() (*secrets.Bundle, error) {
	data, err := rendertest.GenerateBundle()
	if err != nil {
		return nil, err
	}

	return render.ParseBundle(data)
})

// Objects from a backup have no status. Their machines may still run, and wiping them would stop a plant.
//
// Req: T-18
func TestRunningMachineIsAdopted(t *testing.T) {
	data := bundleYAML(t)
	const static = "192.0.2.8"
	foreign, err := onceForeignBundle()
	require.NoError(t, err)
	for _, c := range []struct {
		name string
		// at is the address of the machine, uuid its reported UUID. foreign: it has a certificate of another cluster.
		at, uuid string
		foreign  bool
		class    nodeerror.Class
		want     string
	}{
		{"machine at its endpoint", endpoint, uuid, false, nodeerror.NotInMaintenance, v1alpha1.ReasonAdopted},
		{"machine at its static address", static, uuid, false, nodeerror.Unreachable, v1alpha1.ReasonAdopted},
		{"another machine of the cluster", endpoint, "0c1d2e3f-8899-4aab-bccd-ddeeff001122", false, nodeerror.NotInMaintenance,
			v1alpha1.ReasonNotInMaintenance},
		{"machine of another cluster", endpoint, uuid, true, nodeerror.NotInMaintenance, v1alpha1.ReasonNotInMaintenance},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode()
				n.dialErr = maintenanceError(c.class, "dial")
				member := n.configured.Node(c.at + ":50000").SetHardware(maintenance.Hardware{UUID: c.uuid}).OfCluster(bundleOf(t))
				if c.foreign {
					member.OfCluster(foreign)
				}
				w := start(t, n, cluster(), secret(data), machine(func(m *v1alpha1.TalosMachine) {
					m.Spec.Network = &v1alpha1.MachineNetwork{
						Links: []v1alpha1.MachineLinkConfig{{PermanentMAC: "b4:45:06:00:00:01", Addresses: []string{static + "/24"}}},
					}
				}))
				w.pass(time.Minute)
				w.expect(c.want)
				w.expectSends(0)
				configuration := w.machine().Status.Configuration
				adopted := configuration != nil && configuration.AppliedAt != nil && configuration.IntendedAt == nil &&
					configuration.BundleHash != ""
				assert.Equal(t, c.want == v1alpha1.ReasonAdopted, adopted, "have configuration %+v", configuration)
			})
		})
	}
}

// Req: T-13
func TestDuplicateValueIsNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		twin := func(name string, approved time.Time) *v1alpha1.TalosMachine {
			return machine(func(m *v1alpha1.TalosMachine) {
				m.Name = name
				m.Spec.Network = &v1alpha1.MachineNetwork{Hostname: "twin"}
				m.Status.Approval = &v1alpha1.MachineApproval{ApprovedAt: metav1.NewTime(approved)}
			})
		}
		other := twin("0c1d2e3f-8899-4aab-bccd-ddeeff001122", time.Now().Add(-time.Hour))
		other.Spec.Identity = v1alpha1.MachineIdentity{UUID: other.Name}
		other.Spec.Endpoint = ""
		w := start(t, newNode(), cluster(), secret(bundleYAML(t)), twin(uuid, time.Now()), other)
		w.settle()
		w.expect(v1alpha1.ReasonDuplicateValue)
		w.expectSends(0)
		assert.Contains(t, w.machine().Status.Blockers[0].Message, other.Name)
	})
}
