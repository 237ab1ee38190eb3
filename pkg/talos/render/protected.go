package render

import (
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/types/etcd"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// protectedIn returns the settings that patches must not change, because they make the machine a member of its cluster, or because the
// approver has chosen them. Talos accepts many settings both in its main document and in a separate one. Both places are protected.
func protectedIn(settings []setting.Located, machine *v1alpha1.TalosMachineSpec) []setting.Located {
	// machine.install.disk is not protected if there is a disk selector, because Talos then ignores it.
	hasSelector := slices.ContainsFunc(settings, func(s setting.Located) bool {
		return strings.HasPrefix(s.Path, "machine.install.diskSelector.")
	})
	var protected []setting.Located
	for _, s := range settings {
		isIgnoredDisk := hasSelector && s.Path == "machine.install.disk"
		if s.Null || isIgnoredDisk {
			continue
		}
		source := s.Field().Decisions().DecidedBy // It is "" for a field that patches may change.
		leftToPatches := source == kinds.Install && patchesDecideInstall(machine)
		if source != "" && !leftToPatches {
			protected = append(protected, s)
		}
	}
	return protected
}

// checkProtected checks that two configurations have the same protected settings.
func checkProtected(before, after []setting.Located, machine *v1alpha1.TalosMachineSpec) error {
	// The fields of this document are free, but Talos runs etcd only if it exists.
	runsEtcd := func(s setting.Located) bool { return s.Path == etcd.EtcdMemberConfig+".kind" }
	if slices.ContainsFunc(before, runsEtcd) && !slices.ContainsFunc(after, runsEtcd) {
		return fmt.Errorf("must not delete %s, because a control plane needs etcd. Delete its fields instead", etcd.EtcdMemberConfig)
	}
	before = protectedIn(before, machine)
	after = protectedIn(after, machine)
	onlyBefore := addedSettings(after, before)
	onlyAfter := addedSettings(before, after)

	changed := slices.Concat(onlyBefore, onlyAfter)
	if len(changed) == 0 {
		return nil
	}
	return fmt.Errorf("must not change %s, which %s decides", changed[0].Shown(), changed[0].Field().Decisions().DecidedBy)
}

// checkKubelet refuses settings with which the kubelet would register its Node with other values than the approved ones. Talos does not
// correct a label or a taint that it has not set.
func checkKubelet(settings []setting.Located, machine *v1alpha1.TalosMachineSpec) error {
	hostname := ptr.Deref(machine.Network, v1alpha1.MachineNetwork{}).Hostname
	isApprovedLabel := func(label string) bool {
		key, _, _ := strings.Cut(label, "=")
		_, ok := machine.NodeLabels[strings.TrimSpace(key)]
		return ok
	}
	for _, s := range settings {
		field := s.Field()
		// Field turns an equals sign in the key into a dot. The appended dots match the whole name of the flag, with or without such a
		// rest.
		isFlag := func(name string) bool {
			return field.Kind == k8s.KubeletConfig && strings.HasPrefix(field.Path+".", "extraArgs."+name+".")
		}
		// Talos passes each entry of extraArgs as --KEY=VALUE. So the entry "node-labels=zone: a" gives --node-labels=zone=a, and hides a
		// part of the flag's value in its key. Check that part too.
		_, valueInKey, _ := strings.Cut(s.Path, "=")
		isTaintKey := field.Kind == k8s.KubeletConfig && field.Path == "config.registerWithTaints.key"
		setsApprovedTaint := isTaintKey &&
			slices.ContainsFunc(machine.NodeTaints, func(taint v1alpha1.NodeTaint) bool { return taint.Key == s.Value })
		replacesTaints := isFlag("register-with-taints") && len(machine.NodeTaints) > 0
		otherHostname := hostname != "" && valueInKey+s.Value != hostname
		var overriddenField string
		switch {
		case isFlag("hostname-override") && otherHostname:
			overriddenField = "spec.network"
		case replacesTaints || setsApprovedTaint:
			overriddenField = "spec.nodeTaints"
		case isFlag("node-labels") && slices.ContainsFunc(strings.Split(valueInKey+","+s.Value, ","), isApprovedLabel):
			overriddenField = "spec.nodeLabels"
		default:
			continue
		}
		return fmt.Errorf("must not set %s, which overrides the machine's %s", s.Shown(), overriddenField)
	}
	return nil
}
