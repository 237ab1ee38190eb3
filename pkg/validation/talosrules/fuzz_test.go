package talosrules

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"sigs.k8s.io/randfill"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// Validation of random objects must not panic, and its errors must be valid JSON.
//
// Req: A-04
func TestValidationSurvivesRandomObjects(t *testing.T) {
	fill := randfill.NewWithSeed(1).NilChance(0.2).NumElements(0, 3).Funcs(
		func(s *string, c randfill.Continue) {
			seeds := []string{
				"", "https://", "https://[::%25]:99999", "192.0.2.1", "10.0.0.1/24", "::/0", machineUUID, firstMAC, "/dev/sda", ">= 1GB",
				"9999999999999999999999GB", "v1.13", "\xff\x00", "%zz", "YQ==",
			}
			*s = seeds[c.Intn(len(seeds))]
			if c.Intn(3) == 0 {
				*s += c.String(20)
			}
		},
		func(r *talos.MachineRole, c randfill.Continue) {
			*r = []talos.MachineRole{"", "controlplane", "worker", "other"}[c.Intn(4)]
		},
	)
	send := func(kind string, errs field.ErrorList) {
		if len(errs) == 0 {
			return
		}
		_, err := json.Marshal(apierrors.NewInvalid(talos.Kind(kind), "x", errs).Status())
		require.NoError(t, err, "%v cannot be sent", errs)
	}
	for range testkit.Cases(100, 1000) {
		var (
			cluster talos.TalosCluster
			machine talos.TalosMachine
		)
		fill.Fill(&cluster)
		fill.Fill(&machine)
		send("TalosCluster", append(ValidateTalosCluster(&cluster), ValidateTalosClusterUpdate(&cluster, &cluster)...))
		send("TalosCluster", ValidateTalosClusterStatusUpdate(&cluster, &cluster))
		send("TalosMachine", append(ValidateTalosMachine(&machine), ValidateTalosMachineUpdate(&machine, &machine)...))
		send("TalosMachine", ValidateTalosMachineStatusUpdate(&machine, &machine))
	}
}
