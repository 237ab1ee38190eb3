//go:build extended

package acceptance

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// changeLabels follows docs/howto/configure-machines.md. A label is a change that kubectl can see on each machine.
func (s *site) changeLabels(t *testing.T) {
	const label = "example.com/acceptance"
	boots := s.bootIDs(t)
	stop := s.watchAPIServers(t)

	s.run(t, "kubectl patch taloscluster plant --type=json -p",
		fmt.Sprintf(`[{"op":"add","path":"/spec/configPatches/-","value":{"inline":"machine: {nodeLabels: {%s: changed}}"}}]`, label))
	s.awaitRollout(t, func() error {
		return s.checkNodes(t, s.members(), func(_ *machine, node *corev1.Node) string {
			return testkit.Unless(node.Labels[label] == "changed", "lacks the label")
		})
	})
	s.expectInService(t)

	assert.Empty(t, stop().hostnames, "API servers that were down")
	assert.Equal(t, boots, s.bootIDs(t), "a machine has rebooted")
}
