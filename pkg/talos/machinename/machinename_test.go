package machinename

import (
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

func TestNameIsTheFirstUsableOne(t *testing.T) {
	for _, test := range []struct {
		host, node, serial string
		shared             metav1.ConditionStatus
		removed            bool
		want               string
	}{
		{host: "mixer-1", node: "talos-abc", serial: "7MK1J33", want: "mixer-1"},
		{node: "talos-abc", serial: "7MK1J33", want: "talos-abc"},
		{host: "mixer-1", serial: "7MK1J33", removed: true, want: "7MK1J33"},
		{serial: "7MK1J33", want: "7MK1J33"},
		{serial: "7MK1J33", shared: metav1.ConditionTrue, want: "own"},
		{serial: "a; reboot", want: "own"},
		{serial: "--yes", want: "own"},
		{serial: "4C4C4544-004D-4B10-8056-B4C04F4A3133", want: "own"},
	} {
		machine := &v1alpha1.TalosMachine{ObjectMeta: metav1.ObjectMeta{Name: "own"}}
		machine.Spec.Network = &v1alpha1.MachineNetwork{Hostname: test.host}
		machine.Spec.Approved = new(!test.removed)
		machine.Spec.Identity.Serial = test.serial
		machine.Status.NodeName = test.node
		machine.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionSharesHardware, Status: test.shared}}
		assert.Equal(t, test.want, Of(machine), "%+v", test)
	}
}
