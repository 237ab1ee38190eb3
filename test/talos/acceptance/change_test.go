//go:build extended

package acceptance

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// changeLabels follows docs/howto/configure-machines.md. A label is a change that kubectl can see on each machine.
func (s *site) changeLabels(t *testing.T) {
	const label = "example.com/acceptance"
	boots := s.bootIDs(t)
	stop := s.watchAPIServers(t)

	patch := s.inFormat("machine: {nodeLabels: {"+label+": changed}}", "KubeNodeConfig", "labels: {"+label+": changed}")
	s.run(t, "kubectl patch taloscluster plant --type=json -p", s.adding(t, patch))
	s.awaitRollout(t, func() error {
		return s.checkNodes(t, s.members(), func(_ *machine, node *corev1.Node) string {
			return testkit.Unless(node.Labels[label] == "changed", "lacks the label")
		})
	})
	s.expectInService(t)

	assert.Empty(t, stop().hostnames, "API servers that were down")
	assert.Equal(t, boots, s.bootIDs(t), "a machine has rebooted")
}

const rolledBack = "RolledBack"

// crashOfAPIServer matches a message that names the program and its end. A message that only waits for the program is not enough.
var crashOfAPIServer = regexp.MustCompile(`kube-apiserver.*(exit code|unknown flag)`)

// mistypeFlag gives the API servers a flag that they do not know, and corrects it after the rollback.
func (s *site) mistypeFlag(t *testing.T) {
	patches := s.retry(t, "kubectl get taloscluster plant -o", `go-template={{len .spec.configPatches}}`)
	setFlag := func(operation, name string) {
		args := "extraArgs: {" + name + ": 2h}"
		inline := s.inFormat("cluster: {apiServer: {"+args+"}}", "KubeAPIServerConfig", args)
		patch := fmt.Sprintf(`{"role": "controlplane", "inline": %q}`, inline)
		s.run(t, "kubectl patch taloscluster plant --type=json -p",
			fmt.Sprintf(`[{"op": %q, "path": "/spec/configPatches/%s", "value": %s}]`, operation, patches, patch))
	}
	boots := s.bootIDs(t)
	stop := s.watchAPIServers(t)

	var broken *machine
	setFlag("add", "event-tll")
	s.awaitRollout(t, func() error {
		down := withoutAPIServer(t.Context(), s.controlPlanes)
		require.Less(t, len(down), 2, "API servers that are down")
		if len(down) == 0 {
			return errors.New("all API servers still answer")
		}
		broken = down[0]
		messages, err := s.try(t, "kubectl get talosmachine "+down[0].uuid+" -o", "jsonpath={.status..message}")
		if err == nil && !crashOfAPIServer.MatchString(messages) {
			return fmt.Errorf("the status of %s does not name the cause:\n%s", down[0].hostname, messages)
		}
		return err
	})
	s.expectUnitsUndisturbed(t)
	s.expectHoldWorks(t)
	if settings.Simulated() {
		require.True(t, broken.Node.ExpireTrial(), "the machine would keep the flag")
	}
	s.awaitUpToDate(t, broken, is(rolledBack))
	time.Sleep(s.quiet)
	require.Len(t, stop().hostnames, 1, "API servers that have got the flag")

	stop = s.watchAPIServers(t)
	setFlag("replace", "event-ttl")
	s.awaitRollout(t, func() error {
		commands, err := s.try(t, "kubectl -n kube-system get pods -l k8s-app=kube-apiserver -o",
			"jsonpath={.items[*].spec.containers[0].command}")
		if count := strings.Count(commands, "--event-ttl=2h"); err == nil && count != len(s.controlPlanes) {
			return fmt.Errorf("%d API servers have the correct flag", count)
		}
		return err
	})
	s.expectInService(t)
	stop().expectOneAtATime(t)
	assert.Equal(t, boots, s.bootIDs(t), "a machine has rebooted")
}

// reboot reboots a control plane whose configuration has not changed.
func (s *site) reboot(t *testing.T) {
	m := s.controlPlanes[1]
	before := s.bootIDs(t)
	stop := s.watchAPIServers(t)

	s.run(t, "kubectl fieldplane machine reboot "+m.uuid+" --yes --wait")

	for hostname, boot := range s.bootIDs(t) {
		assert.Equal(t, hostname == m.hostname, boot != before[hostname], "whether %s has rebooted", hostname)
	}
	stop().expectOneAtATime(t)
}
