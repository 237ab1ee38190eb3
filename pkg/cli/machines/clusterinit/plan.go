package clusterinit

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

const (
	// workloadsPatch lets control planes run workloads. oldWorkloadsPatch does the same in the formats before Talos 1.14.
	workloadsPatch = `apiVersion: v1alpha1
kind: KubeNodeConfig
taints:
  node-role.kubernetes.io/control-plane:
    $patch: delete
`
	oldWorkloadsPatch = `cluster:
  allowSchedulingOnControlPlanes: true
`
	// storePatch creates the directory in which fieldplane stores its data (see artifacts/deploy/local-volume.yaml). It cannot be a
	// partition, because the Talos partition EPHEMERAL takes all free space of the install disk.
	storePatch = `apiVersion: v1alpha1
kind: UserVolumeConfig
name: ` + kinds.StoreVolume + `
volumeType: directory
`
)

// plan has the objects from which the configuration is rendered, and which the server gets afterwards.
type plan struct {
	cluster *v1alpha1.TalosCluster
	machine *v1alpha1.TalosMachine
	// secretPatches are the keys of the Secret with patches.
	secretPatches map[string][]byte
	// patchPaths is that of the Request.
	patchPaths map[string]string
}

// newPlan returns the objects for a new cluster and its first machine. linkMAC selects the link with the static address, and is empty for
// DHCP. medium describes the image that the machine has booted, and is nil if that is unknown.
func newPlan(r Request, identity v1alpha1.MachineIdentity, linkMAC string, medium *v1alpha1.BootMedium) plan {
	// The version contract is the version of Talos whose configuration format the cluster uses.
	contract := r.contract(ptr.Deref(medium, v1alpha1.BootMedium{}).TalosVersion)
	p := plan{secretPatches: map[string][]byte{}, patchPaths: r.patchPaths}
	p.cluster = &v1alpha1.TalosCluster{
		ObjectMeta: metav1.ObjectMeta{Namespace: r.Namespace, Name: r.Name},
		Spec: v1alpha1.TalosClusterSpec{
			ControlPlaneEndpoint: r.endpoint(),
			SecretsRef:           v1alpha1.SecretReference{Name: r.Name + "-bundle"},
			VersionContract:      contract.String(),
			KubernetesVersion:    cmp.Or(r.KubernetesVersion, defaultKubernetes(contract)),
			InstallImage:         r.InstallImage,
			Upgrade:              v1alpha1.ClusterUpgrade{TalosVersion: r.TalosVersion},
		},
	}
	builtIn := []v1alpha1.ConfigPatch{{Inline: workloadsPatch, Role: v1alpha1.RoleControlPlane}}
	if !contract.MultidocKubernetesConfigSupported() {
		builtIn[0].Inline = oldWorkloadsPatch
	}
	if r.Mirror != "" {
		builtIn = append(builtIn, v1alpha1.ConfigPatch{Inline: mirrorPatch(r.Mirror)})
	}
	p.cluster.Spec.ConfigPatches = slices.Concat(
		builtIn,
		p.addPatches("patch", r.Patches, ""),
		p.addPatches("control-plane-patch", r.ControlPlanePatches, v1alpha1.RoleControlPlane))

	network := &v1alpha1.MachineNetwork{Hostname: r.Hostname, Nameservers: r.Nameservers, TimeServers: r.TimeServers}
	if linkMAC != "" {
		network.Links = []v1alpha1.MachineLinkConfig{
			{PermanentMAC: linkMAC, Addresses: []string{r.StaticAddress.String()}, Gateway: r.Gateway},
		}
	}
	p.machine = &v1alpha1.TalosMachine{
		ObjectMeta: metav1.ObjectMeta{Namespace: r.Namespace, Name: identity.UUID},
		Spec: v1alpha1.TalosMachineSpec{
			ClusterRef:    v1alpha1.ClusterReference{Name: r.Name},
			Identity:      identity,
			Role:          v1alpha1.RoleControlPlane,
			Endpoint:      r.finalAddress().String(),
			Install:       r.Install,
			Network:       network,
			ConfigPatches: append([]v1alpha1.ConfigPatch{{Inline: storePatch}}, p.addPatches("machine-patch", r.MachinePatches, "")...),
		},
		// Rendering reads the boot medium from the status.
		Status: v1alpha1.TalosMachineStatus{Approval: &v1alpha1.MachineApproval{BootMedium: medium}},
	}
	return p
}

// addPatches returns the entries of spec.configPatches for the files of a flag. A file that may contain a secret is added to
// p.secretPatches, and its entry only refers to it. For example, the second file of --patch gets the key "patch-2".
func (p plan) addPatches(flag string, files [][]byte, role v1alpha1.MachineRole) []v1alpha1.ConfigPatch {
	var out []v1alpha1.ConfigPatch
	for i, file := range files {
		text, _ := terminal.DecodeText(file, nil) // The command has checked the encoding.
		patch := v1alpha1.ConfigPatch{Role: role}
		if isPublic(text) {
			patch.Inline = string(text)
		} else {
			patch.SecretRef = &v1alpha1.SecretKeyReference{Name: p.patchSecretName(), Key: fmt.Sprintf("%s-%d", flag, i+1)}
			p.secretPatches[patch.SecretRef.Key] = text
		}
		out = append(out, patch)
	}
	return out
}

// isPublic reports whether all viewers may read a patch. A patch with a YAML comment is not public, because the comment may contain a
// secret.
func isPublic(patch []byte) bool {
	settings, err := setting.List(patch)
	if err != nil || len(settings) == 0 {
		return false
	}
	return setting.AllPublic(settings) && !bytes.Contains(patch, []byte("#"))
}

func (p plan) patchSecretName() string { return p.cluster.Name + "-patches" }

// input returns the input for rendering, without the bundle.
func (p plan) input() render.Input {
	in := render.Input{Cluster: p.cluster, Machine: p.machine, Secrets: render.SecretPatches{}}
	for key, text := range p.secretPatches {
		in.Secrets[v1alpha1.SecretKeyReference{Name: p.patchSecretName(), Key: key}] = render.SecretPatch{Text: text}
	}
	return in
}

// objects returns what the server gets.
func (p plan) objects(bundleYAML []byte) adoption.Plan {
	secrets := []*corev1.Secret{
		bundle.NewSecret(p.cluster, serverNamespace, p.cluster.Spec.SecretsRef.Name, map[string][]byte{bundle.Key: bundleYAML}),
	}
	if len(p.secretPatches) > 0 {
		secrets = append(secrets, bundle.NewSecret(p.cluster, serverNamespace, p.patchSecretName(), p.secretPatches))
	}
	// Drop the status. The server does not need the boot medium from it, because it finds that in the running configuration.
	p.machine.Status = v1alpha1.TalosMachineStatus{}
	return adoption.Plan{Cluster: p.cluster, Machines: []*v1alpha1.TalosMachine{p.machine}, Secrets: secrets}
}

// chooseLink returns the MAC address of the link that gets the static address, or "" without one.
func chooseLink(r Request, links []v1alpha1.MachineLink) (string, error) {
	if !r.StaticAddress.IsValid() {
		return "", nil
	}
	var macs []string
	for _, link := range links {
		named := r.Link == link.Name || strings.EqualFold(r.Link, link.PermanentMAC)
		candidate := r.Link == "" && link.Up
		chosen := named || candidate
		if chosen && link.PermanentMAC != "" {
			macs = append(macs, link.PermanentMAC)
		}
	}
	if len(macs) != 1 {
		return "", frontend.NewError(fmt.Sprintf("%d links could get --static-address, but exactly one must", len(macs)),
			"Choose one of the links above with --link. "+nothingSent)
	}
	return macs[0], nil
}
