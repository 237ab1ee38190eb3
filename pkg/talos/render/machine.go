package render

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"go.yaml.in/yaml/v4"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/internal/plainyaml"
)

// document is a part of a Talos configuration before encoding to YAML.
type document = map[string]any

// machinePatch returns a YAML patch with the settings that the machine's approval decides. YAML is Talos's stable interface;
// its Go types change with each version.
func machinePatch(machine *v1alpha1.TalosMachineSpec, contract *config.VersionContract) ([]byte, error) {
	// main is the section machine of the main document. Depending on the contract, the functions below add their settings to it, or return
	// separate documents.
	main := document{}
	install, installErr := addInstall(main, machine, contract)
	node, nodeErr := addNode(main, machine, contract)
	network, networkErr := addNetwork(main, machine.Network, contract)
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

// addNode configures the labels of a Node, and the taints of a control plane. Workers get their taints from registerTaints. Since Talos
// 1.14 it returns a separate document. For older formats it adds the settings to main.
func addNode(main document, machine *v1alpha1.TalosMachineSpec, contract *config.VersionContract) ([]document, error) {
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
func registerTaints(
	provider config.Provider, machine *v1alpha1.TalosMachineSpec, contract *config.VersionContract,
) (config.Provider, error) {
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
	return merge(provider, patch, contract)
}

// kind adds the header of a Talos document of the given kind.
func kind(name string, doc document) document {
	doc["apiVersion"] = "v1alpha1"
	doc["kind"] = name
	return doc
}
