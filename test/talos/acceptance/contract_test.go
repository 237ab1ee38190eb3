//go:build extended

package acceptance

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/test/talos/machines"
)

const patchCluster = "kubectl patch taloscluster plant --type=merge -p"

// contractOf returns nil, which is the newest contract, if the text is no version. init refuses such a text.
func contractOf(version string) *config.VersionContract {
	contract, _ := config.ParseContractFromVersion(version)
	return contract
}

func hasDocuments(version string) bool { return machines.HasDocuments(contractOf(version)) }

// inFormat returns a patch of v1alpha1 up to the contract v1.13, and else a document.
func (s *site) inFormat(previous, kind string, fields ...string) string {
	if machines.HasDocuments(s.contract) {
		return machines.Document(kind, fields...)
	}
	return previous
}

// workloadsPatch lets the server and the runtimes run on control planes.
func (s *site) workloadsPatch() string {
	return s.inFormat("cluster: {allowSchedulingOnControlPlanes: true}",
		"KubeNodeConfig", "taints: {node-role.kubernetes.io/control-plane: {$patch: delete}}")
}

// raiseContract gives a cluster the format of the next release. An API server that has restarted reads the Secret from etcd, so it must
// still have the key.
func (s *site) raiseContract(t *testing.T) {
	s.run(t, "kubectl create secret generic recipe --from-literal=speed=1450")
	before := s.nodeIdentities(t)
	boots := s.bootIDs(t)
	stop := s.watchAPIServers(t)

	if machines.HasDocuments(s.contract) {
		s.contract = &config.VersionContract{Major: s.contract.Major, Minor: s.contract.Minor + 1}
		s.run(t, patchCluster, fmt.Sprintf(`{"spec": {"versionContract": %q}}`, s.contract))
	} else {
		s.moveToDocuments(t)
	}

	for _, m := range slices.Backward(s.members()) {
		s.awaitUpToDate(t, m, is(waitsForReboot))
		require.Equal(t, boots[m.hostname], s.bootIDs(t)[m.hostname], "%s has rebooted without a request", m.hostname)
		s.retry(t, "kubectl fieldplane machine reboot "+m.uuid+" --yes --accept-quorum-loss")
		if m == s.members()[0] {
			// A consent covers only what the server has asked for.
			s.retry(t, "kubectl wait talosmachine/"+m.uuid+" --for=jsonpath={.status.operation.blockers[0].overridable}=true")
			s.retry(t, "kubectl fieldplane machine consent "+m.uuid+" --reason=acceptance --yes")
		}
		s.awaitUpToDate(t, m, s.isUpToDate)
		assert.NotEqual(t, boots[m.hostname], s.bootIDs(t)[m.hostname], "%s has not rebooted", m.hostname)
	}
	stop().expectOneAtATime(t)

	assert.Equal(t, "1450", s.retry(t, "kubectl get secret recipe -o", "go-template={{base64decode .data.speed}}"))
	assert.Equal(t, before, s.nodeIdentities(t))
	if len(s.members()) == 1 {
		s.restartHeldUnit(t)
	}
}

// moveToDocuments raises the contract v1.13, and rewrites the patches for it.
func (s *site) moveToDocuments(t *testing.T) {
	assert.Contains(t, s.refused(t, patchCluster, `{"spec": {"versionContract": "v1.14"}}`), "Kube", "the refusal names no document")
	s.contract = config.TalosVersion1_14
	s.proxyOutdated = true
	patches := append(s.documentsOf(t, "taloscluster plant"), s.clusterPatches()...)
	s.run(t, patchCluster, fmt.Sprintf(`{"spec": {"versionContract": "v1.14", "paused": true, "configPatches": %s}}`, toJSON(t, patches)))
	for _, m := range s.members() {
		object := "talosmachine " + m.uuid
		s.run(t, "kubectl patch "+object+" --type=merge -p", `{"spec": {"configPatches": `+toJSON(t, s.documentsOf(t, object))+`}}`)
	}
	s.run(t, patchCluster, `{"spec": {"paused": null}}`)
}

// isUpToDate reports whether a reason of the condition UpToDate is the best that a machine can have.
func (s *site) isUpToDate(reason string) bool {
	return reason == applied || (s.proxyOutdated && reason == waitsForApply)
}

// upgradeAlone upgrades Kubernetes on the only control plane. That needs no consent when the Unit is stopped.
func (s *site) upgradeAlone(t *testing.T) {
	s.run(t, "kubectl fieldplane stop "+s.running[0].name+" --reason=acceptance")
	s.running = nil
	s.upgradeKubernetes(t)
	assert.Contains(t, s.retry(t, "kubectl -n kube-system get daemonset kube-proxy -o yaml"), "--config=")
}

// documentsOf returns the patches of an object without their parts in v1alpha1, and without those in Secrets.
func (s *site) documentsOf(t *testing.T, object string) (patches []talos.ConfigPatch) {
	var stored struct {
		Spec struct{ ConfigPatches []talos.ConfigPatch }
	}
	s.await(t, func() error { return s.get(t, &stored, object) })
	for _, patch := range stored.Spec.ConfigPatches {
		for document := range strings.SplitSeq(patch.Inline, "---\n") {
			if strings.HasPrefix(document, "apiVersion:") {
				patches = append(patches, talos.ConfigPatch{Inline: document, Role: patch.Role})
			}
		}
	}
	return patches
}

// clusterPatches returns what the machines need in the format of the contract.
func (s *site) clusterPatches() []talos.ConfigPatch {
	needed := settings.Patches(s.contract)
	return slices.DeleteFunc([]talos.ConfigPatch{
		{Inline: s.workloadsPatch(), Role: talos.RoleControlPlane},
		{Inline: string(needed.All)},
		{Inline: string(needed.ControlPlane), Role: talos.RoleControlPlane},
	}, func(patch talos.ConfigPatch) bool { return patch.Inline == "" })
}

func toJSON(t *testing.T, patches []talos.ConfigPatch) string {
	text, err := json.Marshal(patches)
	require.NoError(t, err)
	return string(text)
}

// nodeIdentities describes what a new contract must keep of each Node.
func (s *site) nodeIdentities(t *testing.T) map[string]string {
	identities := map[string]string{}
	s.await(t, func() error {
		return s.checkNodes(t, s.members(), func(m *machine, node *corev1.Node) string {
			_, controlPlane := node.Labels["node-role.kubernetes.io/control-plane"]
			identities[m.hostname] = fmt.Sprint(node.UID, node.Spec.PodCIDRs, node.Spec.Taints, controlPlane)
			return takesPods(m, node)
		})
	})
	return identities
}
