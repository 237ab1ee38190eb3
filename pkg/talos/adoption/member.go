package adoption

import (
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	talosv1alpha1 "github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/talos/validation"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

const adviceNewer = "This version of fieldplane renders the configurations of Talos up to 1.13. Keep using talosctl for this cluster."

// member is a machine during planning.
type member struct {
	Machine
	// running is its normalised configuration.
	running  []byte
	provider config.Provider
	object   *v1alpha1.TalosMachine
	// changes are the differences from the configuration that the objects give without patches.
	changes []change
}

func newMember(machine Machine, options Options) (*member, error) {
	running, _, err := render.Normalise(machine.Config)
	if kinds := render.UnknownKinds(machine.Config); len(kinds) > 0 {
		return nil, refuse(adviceNewer, "machine %s has documents of a newer Talos: %s", machine, shortlist.Join(kinds, maxListed))
	}
	m := &member{Machine: machine, running: running}
	if err == nil {
		m.provider, err = configloader.NewFromBytes(running)
	}
	if err != nil || !isComplete(m.provider.RawV1Alpha1()) {
		return nil, refuse(adviceNewer, "the configuration of machine %s is incomplete or not readable", machine)
	}
	section := m.provider.RawV1Alpha1().MachineConfig
	role := v1alpha1.MachineRole(section.MachineType)
	install := installOf(section.MachineInstall)
	switch {
	case machine.Identity.UUID == "":
		return nil, refuse("Give it a UUID in its firmware or hypervisor, or leave it out with --nodes.",
			"machine %s has no SMBIOS UUID, or a placeholder", machine)
	case role != v1alpha1.RoleControlPlane && role != v1alpha1.RoleWorker:
		return nil, refuse("Change it with talosctl edit machineconfig: init to controlplane, join to worker.",
			"machine.type of machine %s is %q", machine, role)
	case install == nil:
		return nil, refuse("Set machine.install.disk to its system disk with talosctl edit machineconfig.",
			"the configuration of machine %s has no install disk", machine)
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
			Approved: ptr.To(true),
			Trust:    &v1alpha1.MachineTrust{Mode: v1alpha1.TrustAdopt},
			Endpoint: machine.Address.String(),
			Install:  install,
		},
	}
	return m, nil
}

func isComplete(raw *talosv1alpha1.Config) bool {
	if raw == nil || raw.MachineConfig == nil || raw.ClusterConfig == nil {
		return false
	}
	controlPlane := raw.ClusterConfig.ControlPlane
	return controlPlane != nil && controlPlane.Endpoint != nil && controlPlane.Endpoint.URL != nil
}

// installOf returns nil if the section selects no disk. If it has both a selector and a path, the path becomes a patch.
func installOf(section *talosv1alpha1.InstallConfig) *v1alpha1.MachineInstall {
	if section == nil || (section.InstallDisk == "" && section.InstallDiskSelector == nil) {
		return nil
	}
	install := &v1alpha1.MachineInstall{Wipe: ptr.Deref(section.InstallWipe, false)}
	selector := section.InstallDiskSelector
	if selector == nil {
		install.Disk = section.InstallDisk
		return install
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

// takeLabels moves the labels that spec.nodeLabels accepts out of the changes.
func (m *member) takeLabels() {
	spec := &m.object.Spec
	m.changes = slices.DeleteFunc(m.changes, func(c change) bool {
		key, isLabel := strings.CutPrefix(c.name(), "machine.nodeLabels.")
		if !isLabel || c.remove || !c.public() {
			return false
		}
		value := c.values[0].Value
		labelled := v1alpha1.TalosMachineSpec{Role: spec.Role, NodeLabels: map[string]string{key: value}}
		if len(validation.ValidateTalosMachineUpdate(&v1alpha1.TalosMachine{Spec: labelled}, nil)) > 0 {
			return false
		}
		if spec.NodeLabels == nil {
			spec.NodeLabels = map[string]string{}
		}
		spec.NodeLabels[key] = value
		return true
	})
}

// checkPatchable refuses the changes that no patch may make.
func checkPatchable(m *member, changes []change) error {
	const sameSecrets = "All machines need the same secrets. Correct its configuration with talosctl, or leave it out with --nodes."
	for _, c := range changes {
		for _, fixed := range []struct{ fields, advice string }{
			{"machine.acceptedCAs cluster.acceptedCAs", "Finish the rotation of the CA with talosctl rotate-ca, or remove the field."},
			{"machine.token machine.ca cluster.id cluster.secret cluster.token cluster.ca cluster.aggregatorCA", sameSecrets},
			{"cluster.serviceAccount cluster.etcd.ca cluster.aescbcEncryptionSecret cluster.secretboxEncryptionSecret", sameSecrets},
			{"cluster.controlPlane.endpoint", "Give all machines the same endpoint with talosctl edit machineconfig."},
			{"machine.install.diskSelector", "Select the disk by size, model, serial, wwid, busPath or type."},
		} {
			for field := range strings.FieldsSeq(fixed.fields) {
				if strings.HasPrefix(c.name()+".", field+".") {
					return refuse(fixed.advice, "%s of machine %s differs from the value that the server would render", c.name(), m)
				}
			}
		}
	}
	return nil
}

// sharesHardware reports whether two machines have the same serial number or MAC address.
func (m *member) sharesHardware(other *member) bool {
	sameMAC := slices.ContainsFunc(m.Identity.MACs, func(mac string) bool { return slices.Contains(other.Identity.MACs, mac) })
	sameSerial := m.Identity.Serial != "" && m.Identity.Serial == other.Identity.Serial
	return m != other && (sameMAC || sameSerial)
}
