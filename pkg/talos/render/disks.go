package render

import (
	"errors"
	"fmt"
	"path"
	"strings"
	"unicode/utf8"

	"github.com/siderolabs/talos/pkg/machinery/config"
	talosv1alpha1 "github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"go.yaml.in/yaml/v4"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// This file converts spec.install and spec.diskRoles of a machine to settings of Talos.

// patchesDecideInstall reports whether a machine has only the install section that its patches give it. An adopted machine is never
// installed, and may have a disk selector that spec.install cannot express.
func patchesDecideInstall(machine *v1alpha1.TalosMachineSpec) bool {
	return machine.Install == nil && machine.Trust.HasMode(v1alpha1.TrustAdopt)
}

func namesNoDisk(install *v1alpha1.MachineInstall) bool {
	return install.Disk == "" && install.DiskSelector == nil
}

// addInstall configures the installation. Since Talos 1.14 it returns a separate document. For older formats it adds the settings to
// main, the machine section of the main document.
func addInstall(main document, machine *v1alpha1.TalosMachineSpec, contract *config.VersionContract) ([]document, error) {
	install := machine.Install
	switch {
	case patchesDecideInstall(machine):
		return nil, nil
	case install == nil || namesNoDisk(install):
		// Without a disk, the installation would fail on the node. A guess could erase data.
		return nil, errors.New("machine spec.install: neither disk nor diskSelector is set")
	case install.Disk != "" && install.DiskSelector != nil:
		return nil, errors.New("machine spec.install: disk and diskSelector must not both be set")
	case !utf8.ValidString(install.Disk):
		// In a CEL expression, such a path would name another disk.
		return nil, errors.New("machine spec.install.disk: must be valid UTF-8")
	}
	// Describe the disk for both formats: as a section with fields for the older one, and as a CEL expression for the newer one.
	section := document{"wipe": install.Wipe, "disk": install.Disk}
	match := PathExpression(install.Disk)
	if install.DiskSelector != nil {
		section = document{"wipe": install.Wipe, "diskSelector": selectorSection(install.DiskSelector)}
		var err error
		if match, err = matchExpression(install.DiskSelector); err != nil {
			return nil, fmt.Errorf("machine spec.install.diskSelector: %w", err)
		}
	}
	if !contract.UnattendedInstallConfig() {
		main["install"] = section
		return nil, nil
	}
	// Always write wipe, because in this document its default is true.
	provisioning := document{"wipe": install.Wipe, "diskSelector": document{"match": match}}
	return []document{kind("UnattendedInstallConfig", document{"provisioning": provisioning})}, nil
}

// PathExpression returns the CEL expression for the disk with a path. Paths in directories such as /dev/disk/by-id are symbolic links.
func PathExpression(disk string) string {
	if path.Dir(disk) == "/dev" {
		return fmt.Sprintf("disk.dev_path == %q", disk)
	}
	return fmt.Sprintf("disk.dev_path == %[1]q || %[1]q in disk.symlinks", disk)
}

// InstallDiskOf returns the CEL expression for the install disk of a configuration, or "". It is the same in both formats.
func InstallDiskOf(provider config.Provider) string {
	if install := provider.UnattendedInstallConfig(); install != nil {
		return strings.TrimSpace(install.VolumeSelector().String())
	}
	install := provider.Machine().Install()
	if expression, err := install.DiskMatchExpression(); err == nil && expression != nil {
		return strings.TrimSpace(expression.String())
	}
	if install.Disk() == "" {
		return ""
	}
	return PathExpression(install.Disk())
}

func selectorSection(selector *v1alpha1.DiskSelector) document {
	section := document{}
	for key, value := range map[string]string{
		"size":    selector.Capacity,
		"model":   selector.Model,
		"serial":  selector.Serial,
		"wwid":    selector.WWID,
		"busPath": selector.BusPath,
		"type":    string(selector.Type),
	} {
		if value != "" {
			section[key] = value
		}
	}
	return section
}

// volumeDocuments configures a user volume for each disk role, on the first matching disk that is not the system disk.
func volumeDocuments(roles []v1alpha1.DiskRole, contract *config.VersionContract) ([]document, error) {
	if len(roles) > 0 && !contract.Greater(config.TalosVersion1_9) {
		return nil, fmt.Errorf("machine spec.diskRoles: needs Talos 1.10 or later, but the cluster's versionContract is %s", contract)
	}
	var out []document
	for i, role := range roles {
		match, err := matchExpression(&role.DiskSelector)
		if err != nil {
			return nil, fmt.Errorf("machine spec.diskRoles[%d].diskSelector: %w", i, err)
		}
		provisioning := document{"diskSelector": document{"match": "(" + match + ") && !system_disk"}}
		switch {
		case role.MinSize != "":
			provisioning["minSize"] = role.MinSize
		case role.MaxSize == "":
			provisioning["minSize"] = "100MiB" // Talos needs one of the sizes.
		}
		if role.MaxSize != "" {
			provisioning["maxSize"] = role.MaxSize
		} else {
			provisioning["grow"] = true
		}
		out = append(out, kind("UserVolumeConfig", document{"name": role.Role, "provisioning": provisioning}))
	}
	return out, nil
}

// matchExpression returns the same CEL expression that Talos creates for an install disk's selector.
func matchExpression(selector *v1alpha1.DiskSelector) (string, error) {
	section := selectorSection(selector)
	if len(section) == 0 {
		return "", errors.New("set at least one property; otherwise every disk matches")
	}
	text, err := yaml.Marshal(document{"diskSelector": section})
	if err != nil {
		return "", err
	}
	var install talosv1alpha1.InstallConfig
	if err := yaml.Unmarshal(text, &install); err != nil {
		return "", errors.New(oneLine(err))
	}
	expression, err := install.DiskMatchExpression()
	if err != nil {
		return "", err
	}
	return strings.TrimSpace(expression.String()), nil
}
