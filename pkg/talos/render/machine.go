package render

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/siderolabs/gen/xslices"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	talosv1alpha1 "github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"go.yaml.in/yaml/v4"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/internal/plainyaml"
)

// document is a part of a Talos configuration before encoding to YAML.
type document = map[string]any

// machinePatch returns a YAML patch with the settings that the machine's approval decides. YAML is Talos's stable interface;
// its Go types change with each version.
func machinePatch(machine *v1alpha1.TalosMachineSpec, contract *config.VersionContract) ([]byte, error) {
	// main is the section machine of the main document. Depending on the contract, which is the format of the configuration, the functions
	// below add their settings to it, or return separate documents.
	main := document{}
	install, installErr := installDocuments(main, machine, contract)
	node, nodeErr := nodeDocuments(main, machine, contract)
	network, networkErr := networkDocuments(main, machine.Network, contract)
	volumes, volumesErr := volumeDocuments(machine.DiskRoles, contract)
	if err := cmp.Or(installErr, nodeErr, networkErr, volumesErr); err != nil {
		return nil, err
	}

	documents := slices.Concat(install, node, network, volumes)
	if len(main) > 0 {
		documents = slices.Insert(documents, 0, document{"machine": main})
	}
	if len(documents) == 0 {
		return nil, nil
	}
	return plainyaml.Encode(documents, 4)
}

// patchesDecideInstall reports whether a machine has only the install section that its patches give it. An adopted machine is never
// installed, and may have a disk selector that spec.install cannot express.
func patchesDecideInstall(machine *v1alpha1.TalosMachineSpec) bool {
	return machine.Install == nil && machine.Trust.HasMode(v1alpha1.TrustAdopt)
}

func namesNoDisk(install *v1alpha1.MachineInstall) bool {
	return install.Disk == "" && install.DiskSelector == nil
}

// installDocuments configures the installation. Since Talos 1.14 it is a separate document, before that it is in the machine section.
func installDocuments(main document, machine *v1alpha1.TalosMachineSpec, contract *config.VersionContract) ([]document, error) {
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
	section := document{"wipe": install.Wipe, "disk": install.Disk}
	match := pathExpression(install.Disk)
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

// pathExpression returns the CEL expression for the disk with a path. Paths in folders such as /dev/disk/by-id are symbolic links.
func pathExpression(disk string) string {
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
	return pathExpression(install.Disk())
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

// nodeDocuments configures the labels of a Node, and the taints of a control plane. Since Talos 1.14 they are in a separate document.
func nodeDocuments(main document, machine *v1alpha1.TalosMachineSpec, contract *config.VersionContract) ([]document, error) {
	taints, err := taintSection(machine.NodeTaints)
	if err != nil {
		return nil, err
	}
	node := document{}
	section := main
	labelsKey, taintsKey := "nodeLabels", "nodeTaints"
	if contract.MultidocKubernetesConfigSupported() {
		section = node
		labelsKey, taintsKey = "labels", "taints"
	}
	if len(machine.NodeLabels) > 0 {
		section[labelsKey] = machine.NodeLabels
	}
	if len(taints) > 0 && machine.Role == v1alpha1.RoleControlPlane {
		section[taintsKey] = taints
	}
	if len(node) == 0 {
		return nil, nil
	}
	return []document{kind(k8s.KubeNodeConfig, node)}, nil
}

func taintSection(taints []v1alpha1.NodeTaint) (document, error) {
	section := document{}
	for i, taint := range taints {
		if _, dup := section[taint.Key]; dup {
			return nil, fmt.Errorf("machine spec.nodeTaints[%d]: Talos allows only one taint for each key; %q occurs twice", i, taint.Key)
		}
		section[taint.Key] = taint.Value + ":" + string(taint.Effect)
	}
	return section, nil
}

// registerTaints makes the kubelet of a worker create its Node with the taints. Talos cannot set them later: Kubernetes refuses
// each update in which a kubelet changes taints, and Talos sets the labels in the same update.
func registerTaints(provider config.Provider, machine *v1alpha1.TalosMachineSpec) (config.Provider, error) {
	if machine.Role != v1alpha1.RoleWorker || len(machine.NodeTaints) == 0 {
		return provider, nil
	}
	const field = "registerWithTaints"
	patched, _ := provider.K8sKubeletConfig().ExtraConfig()[field].([]any)
	var taints []document
	for i, taint := range machine.NodeTaints {
		hasKey := func(item any) bool {
			other, _ := item.(document)
			return other["key"] == taint.Key
		}
		if slices.ContainsFunc(patched, hasKey) {
			return nil, fmt.Errorf("machine spec.nodeTaints[%d]: a patch has the same key in %s. Remove one of them", i, field)
		}
		taints = append(taints, document{"key": taint.Key, "value": taint.Value, "effect": string(taint.Effect)})
	}
	kubelet := document{"machine": document{"kubelet": document{"extraConfig": document{field: taints}}}}
	if provider.Has(k8s.KubeletConfig) {
		kubelet = kind(k8s.KubeletConfig, document{"config": document{field: taints}})
	}
	patch, err := yaml.Marshal(kubelet)
	if err != nil {
		return nil, err
	}
	return merge(provider, patch)
}

// networkDocuments configures host name, links, name servers and time servers. Since Talos 1.12 these are separate documents, before
// that they are in the machine section.
func networkDocuments(main document, network *v1alpha1.MachineNetwork, contract *config.VersionContract) ([]document, error) {
	if network == nil {
		return nil, nil
	}
	links, err := parseInterfaces(network.Links)
	if err != nil {
		return nil, err
	}

	if !contract.MultidocNetworkConfigSupported() {
		legacyNetwork(main, network, links)
		return nil, nil
	}
	var out []document
	if network.Hostname != "" {
		// Turn auto off, because the generated document has auto: stable, which Talos does not allow together with a host name.
		out = append(out, kind("HostnameConfig", document{"hostname": network.Hostname, "auto": "off"}))
	}

	for i, link := range links {
		name := fmt.Sprintf("fieldplane%d", i)
		settings := document{"name": name, "up": true}
		if mtu := ptr.Deref(link.MTU, 0); mtu != 0 {
			settings["mtu"] = mtu
		}
		if len(link.Addresses) > 0 {
			settings["addresses"] = xslices.Map(link.Addresses, func(a string) any { return document{"address": a} })
		}
		if link.Gateway != "" {
			settings["routes"] = []any{document{"gateway": link.Gateway}}
		}
		out = append(out,
			kind("LinkAliasConfig", document{
				"name": name, "selector": document{"match": fmt.Sprintf("mac(link.permanent_addr) == %q", link.PermanentMAC)},
			}),
			kind("LinkConfig", settings))
		if len(link.Addresses) == 0 {
			out = append(out, kind("DHCPv4Config", document{"name": name}))
		}
	}

	if len(network.Nameservers) > 0 {
		out = append(out, kind("ResolverConfig", document{
			"nameservers": xslices.Map(network.Nameservers, func(a string) any { return document{"address": a} }),
		}))
	}
	if len(network.TimeServers) > 0 {
		out = append(out, kind("TimeSyncConfig", document{"ntp": document{"servers": network.TimeServers}}))
	}
	return out, nil
}

// legacyNetwork adds the network settings to the machine section, as Talos before 1.12 needs them.
func legacyNetwork(main document, network *v1alpha1.MachineNetwork, links []v1alpha1.MachineLinkConfig) {
	section := document{}
	if network.Hostname != "" {
		section["hostname"] = network.Hostname
	}
	if len(network.Nameservers) > 0 {
		section["nameservers"] = network.Nameservers
	}

	var interfaces []any
	for _, link := range links {
		settings := document{
			"deviceSelector": document{"permanentAddr": link.PermanentMAC},
			"dhcp":           len(link.Addresses) == 0,
		}
		if len(link.Addresses) > 0 {
			settings["addresses"] = link.Addresses
		}
		if mtu := ptr.Deref(link.MTU, 0); mtu != 0 {
			settings["mtu"] = mtu
		}
		if link.Gateway != "" {
			settings["routes"] = []any{document{"network": "0.0.0.0/0", "gateway": link.Gateway}}
		}
		interfaces = append(interfaces, settings)
	}

	if len(interfaces) > 0 {
		section["interfaces"] = interfaces
	}
	if len(section) > 0 {
		main["network"] = section
	}
	if len(network.TimeServers) > 0 {
		main["time"] = document{"servers": network.TimeServers}
	}
}

func parseInterfaces(configs []v1alpha1.MachineLinkConfig) ([]v1alpha1.MachineLinkConfig, error) {
	var out []v1alpha1.MachineLinkConfig
	for i, c := range configs {
		mac, err := net.ParseMAC(c.PermanentMAC)
		if err != nil || len(mac) != 6 {
			return nil, fmt.Errorf("machine spec.network.links[%d].permanentMAC: %q is not a MAC address", i, c.PermanentMAC)
		}
		if len(c.Addresses) == 0 && c.Gateway != "" {
			return nil, fmt.Errorf(
				"machine spec.network.links[%d].gateway: needs addresses, because without them DHCP provides the gateway", i)
		}
		c.PermanentMAC = mac.String()
		out = append(out, c)
	}
	return out, nil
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

// kind adds the header of a Talos document of the given kind.
func kind(name string, doc document) document {
	doc["apiVersion"] = "v1alpha1"
	doc["kind"] = name
	return doc
}
