package render

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// source has all values of objects and Secrets that a configuration is rendered from, except the bundle. Its encoding must stay the same
// in later versions of fieldplane: a new field needs omitempty.
type source struct {
	ClusterName   string                        `json:"clusterName"`
	Endpoint      string                        `json:"endpoint"`
	Contract      string                        `json:"contract"`
	InstallImage  string                        `json:"installImage,omitempty"`
	TalosVersion  string                        `json:"talosVersion,omitempty"`
	Versions      v1alpha1.KubernetesComponents `json:"versions"`
	Role          v1alpha1.MachineRole          `json:"role"`
	Install       *installSource                `json:"install,omitempty"`
	Network       *v1alpha1.MachineNetwork      `json:"network,omitempty"`
	NodeLabels    map[string]string             `json:"nodeLabels,omitempty"`
	NodeTaints    []v1alpha1.NodeTaint          `json:"nodeTaints,omitempty"`
	DiskRoles     []v1alpha1.DiskRole           `json:"diskRoles,omitempty"`
	ConfigPatches [][]byte                      `json:"configPatches,omitempty"`
}

// installSource is a MachineInstall whose encoding omits false.
type installSource struct {
	Disk         string                 `json:"disk,omitempty"`
	DiskSelector *v1alpha1.DiskSelector `json:"diskSelector,omitempty"`
	Wipe         bool                   `json:"wipe,omitempty"`
}

// SourceHash identifies the values from which Render computes a configuration. It does not depend on the version of fieldplane. It is
// keyed with a secret of the bundle, so that viewers cannot test guesses of a patch. It is "" without a bundle.
func SourceHash(in Input) string {
	if !hasOSCA(in.Bundle) {
		return ""
	}
	cluster := &in.Cluster.Spec
	machine := &in.Machine.Spec
	values := source{
		ClusterName:  in.Cluster.Name,
		Endpoint:     cluster.ControlPlaneEndpoint,
		Contract:     cluster.VersionContract,
		InstallImage: cluster.InstallImage,
		TalosVersion: cluster.Upgrade.TalosVersion,
		Versions:     VersionsOf(in.Cluster),
		Role:         machine.Role,
		Install:      (*installSource)(machine.Install),
		Network:      machine.Network,
		NodeLabels:   machine.NodeLabels,
		NodeTaints:   machine.NodeTaints,
		DiskRoles:    machine.DiskRoles,
	}
	// A worker's configuration has only the kubelet, so the versions of other components must not change its hash.
	if machine.Role != v1alpha1.RoleControlPlane {
		values.Versions = v1alpha1.KubernetesComponents{Kubelet: values.Versions.Kubelet}
	}
	for _, patch := range PatchesOf(in.Cluster, in.Machine) {
		values.ConfigPatches = append(values.ConfigPatches, patch.Text(in.Secrets))
	}
	mac := hmac.New(sha256.New, in.Bundle.Certs.OS.Key)
	if json.NewEncoder(mac).Encode(values) != nil {
		return ""
	}
	return hex.EncodeToString(mac.Sum(nil))
}
