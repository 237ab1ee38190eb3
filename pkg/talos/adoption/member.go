package adoption

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/types/runtime"
	talosv1alpha1 "github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"github.com/siderolabs/talos/pkg/machinery/gendata"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
	"github.com/fieldplane/fieldplane/pkg/validation/talosrules"
)

const (
	adviceEncryption     = "Make secretbox the first provider for secrets. Keep the other providers, or their data become unreadable."
	adviceSameEncryption = "Give all control planes the same encryption. Keep all keys and their names, or data become unreadable."
)

func adviceNewer() string {
	return "This release of fieldplane knows Talos up to " + gendata.VersionTag + ". Upgrade it, or keep using talosctl for this cluster."
}

// member is a running machine that is to be adopted, with the TalosMachine that the plan creates for it.
type member struct {
	Machine
	// running is the normalized configuration of the machine as YAML, and provider is the same configuration parsed.
	running  []byte
	provider config.Provider
	object   *v1alpha1.TalosMachine
	// changes are the settings in which running differs from what the server would generate. They become patches.
	changes []change
}

func newMember(machine Machine, options Options) (*member, error) {
	if unknown := render.UnknownKinds(machine.Config); len(unknown) > 0 {
		return nil, refuse(adviceNewer(), "machine %s has documents of a newer Talos: %s", machine, shortlist.Join(unknown, maxListed))
	}
	m := &member{Machine: machine}
	err := m.loadConfig()
	if err != nil || !isComplete(m.provider) {
		return nil, refuse(adviceNewer(), "the configuration of machine %s is incomplete or not readable", machine)
	}
	role := v1alpha1.MachineRole(m.provider.RawV1Alpha1().MachineConfig.MachineType)
	switch {
	case machine.Identity.UUID == "":
		return nil, refuse("Give it a UUID in its firmware or hypervisor, or leave it out with --nodes.",
			"machine %s has no SMBIOS UUID, or a placeholder", machine)
	case role != v1alpha1.RoleControlPlane && role != v1alpha1.RoleWorker:
		return nil, refuse("Change it with talosctl edit machineconfig: init to controlplane, join to worker.",
			"machine.type of machine %s is %q", machine, role)
	}
	m.object = &v1alpha1.TalosMachine{
		TypeMeta:   metav1.TypeMeta{APIVersion: v1alpha1.SchemeGroupVersion.String(), Kind: "TalosMachine"},
		ObjectMeta: metav1.ObjectMeta{Namespace: options.Namespace, Name: machine.Identity.UUID},
		Spec: v1alpha1.TalosMachineSpec{
			ClusterRef: v1alpha1.ClusterReference{Name: options.Name},
			Identity: v1alpha1.MachineIdentity{
				UUID: machine.Identity.UUID, Serial: machine.Identity.Serial, MACAddresses: machine.Identity.MACs,
			},
			Role:     role,
			Approved: new(true),
			Trust:    &v1alpha1.MachineTrust{Mode: v1alpha1.TrustAdopt},
			Endpoint: machine.Address.String(),
			Install:  m.install(),
		},
	}
	return m, nil
}

// loadConfig sets running and provider.
func (m *member) loadConfig() (err error) {
	if m.running, _, err = render.Normalize(m.Config); err != nil {
		return err
	}
	m.provider, err = configloader.NewFromBytes(m.running)
	return err
}

func isComplete(provider config.Provider) bool {
	raw := provider.RawV1Alpha1()
	if raw == nil {
		return false
	}
	hasSections := raw.MachineConfig != nil && raw.ClusterConfig != nil
	if !hasSections {
		return false
	}
	cluster := provider.K8sClusterConfig()
	return cluster != nil && cluster.ClusterEndpoint() != nil
}

// requiredTalosMinor returns the minor version of the oldest Talos that knows all documents of the machine.
func (m *member) requiredTalosMinor() uint {
	settings, _ := setting.List(m.running) // It was normalized, so it is readable.
	since := 0
	for _, s := range settings {
		since = max(since, s.Field().Since(s.Value))
	}
	return uint(since)
}

// hasNewFormat reports whether the configuration has the format of Talos 1.14, which keeps the secrets of Kubernetes in documents.
func (m *member) hasNewFormat() bool { return m.provider.Has("KubeAPIServerCAConfig") }

var (
	// diskByPath matches the selector that talosctl gen config creates from --install-disk.
	diskByPath = regexp.MustCompile(`^disk\.dev_path == "(/dev/\w+)"$`)
	// installField matches the names of changes to the install settings, in both formats.
	installField = regexp.MustCompile(`^(machine\.install|UnattendedInstallConfig)`)
)

// install returns spec.install for the machine's install disk. It returns nil if spec.install cannot express the settings, which then go
// into a patch.
func (m *member) install() *v1alpha1.MachineInstall {
	if !m.hasNewFormat() {
		return installOf(m.provider.RawV1Alpha1().MachineConfig.MachineInstall)
	}
	document, ok := m.provider.UnattendedInstallConfig().(*runtime.UnattendedInstallConfigV1Alpha1)
	if !ok || document.ProvisioningSpec.Wipe == nil {
		return nil
	}
	match := diskByPath.FindStringSubmatch(document.VolumeSelector().String())
	if match == nil {
		return nil
	}
	return &v1alpha1.MachineInstall{Disk: match[1], Wipe: document.VolumeWipe()}
}

// installOf converts machine.install, the section of the older format. spec.install takes either a selector or a path. If the section has
// both, the result has the selector, and the path remains as a difference that becomes a patch.
func installOf(section *talosv1alpha1.InstallConfig) *v1alpha1.MachineInstall {
	if section == nil {
		return nil
	}
	if section.InstallDisk == "" && section.InstallDiskSelector == nil {
		return nil
	}
	install := &v1alpha1.MachineInstall{Wipe: ptr.Deref(section.InstallWipe, false)}
	selector := section.InstallDiskSelector
	if selector == nil {
		install.Disk = section.InstallDisk
		return install
	}
	// spec.install has no fields for these two properties.
	if selector.UUID != "" || selector.Modalias != "" {
		return nil
	}
	install.DiskSelector = &v1alpha1.DiskSelector{
		Model: selector.Model, Serial: selector.Serial, WWID: selector.WWID, BusPath: selector.BusPath,
		Type: v1alpha1.DiskType(selector.Type),
	}
	if selector.Size != nil {
		condition, _ := selector.Size.MarshalYAML() // It cannot fail.
		install.DiskSelector.Capacity, _ = condition.(string)
	}
	return install
}

// moveLabelsToSpec moves the labels of the Node from the patches to spec.nodeLabels, as far as that field accepts them.
func (m *member) moveLabelsToSpec() {
	spec := &m.object.Spec
	section := "machine.nodeLabels."
	if m.hasNewFormat() {
		section = "KubeNodeConfig.labels."
	}
	var remaining []change
	for _, c := range m.changes {
		key, isLabel := strings.CutPrefix(c.name(), section)
		if !isLabel || !m.specAcceptsLabel(key, c) {
			remaining = append(remaining, c)
			continue
		}
		if spec.NodeLabels == nil {
			spec.NodeLabels = map[string]string{}
		}
		spec.NodeLabels[key] = c.value.Value
	}
	m.changes = remaining
}

// specAcceptsLabel reports whether spec.nodeLabels can express a change of the label with the given key.
func (m *member) specAcceptsLabel(key string, c change) bool {
	// The spec cannot delete a label, and all viewers can read it.
	if c.remove || !c.public() {
		return false
	}
	// The kubelet's flag --node-labels may set the same label, in the form "key=value". Rendering can refuse a label that is both in that
	// flag and in spec.nodeLabels. So keep the label in a patch if "key=" occurs anywhere in the configuration.
	if bytes.Contains(m.running, []byte(key+"=")) {
		return false
	}
	// Validate a new machine that has only this label. nil stands for the missing previous version.
	labelled := v1alpha1.TalosMachineSpec{Role: m.object.Spec.Role, NodeLabels: map[string]string{key: c.value.Value}}
	return len(talosrules.ValidateTalosMachineUpdate(&v1alpha1.TalosMachine{Spec: labelled}, nil)) == 0
}

// moveInstallToOwnPatch moves the install settings of a machine without spec.install into a separate patch. A user must remove these
// settings before the machine is installed again, and can then do so without touching the other settings.
func (m *member) moveInstallToOwnPatch() {
	if m.object.Spec.Install != nil {
		return
	}
	isInstall := func(c change) bool { return c.public() && installField.MatchString(c.name()) }
	install := slices.DeleteFunc(slices.Clone(m.changes), func(c change) bool { return !isInstall(c) })
	m.changes = slices.DeleteFunc(m.changes, isInstall)
	if len(install) > 0 {
		text, _ := patchOf(install) // changesBetween has encoded each of them.
		m.object.Spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: string(text)}}
	}
}

// adviceForProtected returns what a user must do if a machine differs in a setting that no patch may change: a secret or the cluster's
// endpoint. It returns "" for other settings.
func adviceForProtected(s setting.Setting) string {
	switch source := s.Field().Decisions().DecidedBy; {
	case source == kinds.Endpoint:
		return "Give all machines the same endpoint, in the field of that format. Use talosctl edit machineconfig."
	case source != kinds.Bundle || s.NamesDocument():
		return "" // The setting is no value from the secrets bundle.
	case s.Field().Kind == "KubeEtcdEncryptionConfig":
		return adviceSameEncryption
	case strings.Contains(s.Path, ".accepted"): // For example, machine.acceptedCAs.
		return "Finish the rotation of the CA or the key, and remove the field."
	}
	return "All machines need the same secrets in one format. Use talosctl gen config --with-secrets, or leave it out with --nodes."
}

// encryption returns the text of the changes that concern the encryption of etcd, so that two machines can be compared.
func (m *member) encryption() string {
	var text strings.Builder
	for _, c := range m.changes {
		if c.isEncryption() {
			text.WriteString(c.text)
		}
	}
	return text.String()
}

// sharesHardware reports whether two machines have the same serial number or MAC address.
func (m *member) sharesHardware(other *member) bool {
	sameMAC := slices.ContainsFunc(m.Identity.MACs, func(mac string) bool { return slices.Contains(other.Identity.MACs, mac) })
	sameSerial := m.Identity.Serial != "" && m.Identity.Serial == other.Identity.Serial
	shares := sameMAC || sameSerial
	return m != other && shares
}
