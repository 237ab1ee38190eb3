package adoption

import (
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// Adoption turns each difference between the generated and the running configuration into a patch. This file decides where the patch goes:
// into the TalosCluster, from which new machines get it too, or into one TalosMachine.

var (
	// perMachineField matches the settings that are chosen for each machine: host name, network section, install disk, taints, and the
	// labels node-role and node-restriction. A shared patch with them would be wrong for a new machine, or would overwrite what its
	// approver has chosen.
	perMachineField = regexp.MustCompile(`^(HostnameConfig.*|machine\.network(\.hostname)?|machine\.install\.disk|` +
		`machine\.nodeTaints.*|machine\.nodeLabels\.node-(role|restriction)\..*|` +
		`KubeNodeConfig\.(taints|labels\.node-(role|restriction)).*)$`)
	// addressField matches the paths of static addresses.
	addressField = regexp.MustCompile(`\.(addresses\[\]|cidr$)`)
	macAddress   = regexp.MustCompile(`(?i)([0-9a-f]{2}:){5}[0-9a-f]{2}`)
	// versionedImage matches the images that follow spec.kubernetesVersion or spec.installImage.
	versionedImage = regexp.MustCompile(`^(machine\.(kubelet|install)|cluster\.(apiServer|controllerManager|scheduler|proxy)|` +
		`Kube(let|APIServer|ControllerManager|Scheduler|Proxy)Config|UnattendedInstallConfig\.installer)\.image$`)
	// anyRoleField matches the settings that machines need in any role, such as the cluster's networks, registries, DNS and time servers.
	// If a cluster has no workers yet, only these settings of its control planes are passed on to future workers.
	anyRoleField = regexp.MustCompile(`^(cluster\.(network|discovery|clusterName)|machine\.(registries|time|install)|` +
		`machine\.features\.(hostDNS|kubePrism)|` +
		`(Registry\w+|TimeSync|Resolver|TrustedRoots|StaticEndpoints|` +
		`Kube(Network|Cluster|Prism)|DiscoveryService|UnattendedInstall)Config)($|[./])`)
	// controlPlaneField matches the changes of the programs and the manifests of a control plane.
	controlPlaneField = regexp.MustCompile(`^(cluster\.|Etcd|` +
		`Kube(APIServer|Admission|Audit|Auth|Controller|Scheduler|Proxy|CoreDNS|Flannel|\w+Manifest))`)
)

// pinnedImage returns the setting with which a change sets or deletes an image of Kubernetes or the installer. Such an image no longer
// follows the versions in the spec of the cluster.
func (c change) pinnedImage() (setting.Setting, bool) {
	for _, s := range c.settings {
		// A deletion is written as "image: {$patch: delete}", so its path has one more element.
		s.Path = strings.TrimSuffix(s.Path, ".$patch")
		if versionedImage.MatchString(s.Path) {
			return s, true
		}
	}
	return setting.Setting{}, false
}

// scope is the group of machines that get a patch. If machine is set, only that machine gets it. If role is set, all machines of that role
// get it. The empty scope stands for all machines of the cluster.
type scope struct {
	role    v1alpha1.MachineRole
	machine *v1alpha1.TalosMachine
}

// scopeOf returns the largest group of machines that can share the change c of the machine owner. all has every machine that is being
// adopted. The cases go from the smallest group to the largest.
func scopeOf(c change, owner *member, all []*member, kubernetesVersion string) scope {
	onlyOwner := scope{machine: owner.object}
	role := owner.object.Spec.Role
	sameRole := slices.DeleteFunc(slices.Clone(all), func(m *member) bool { return m.object.Spec.Role != role })
	hasChange := func(m *member) bool {
		return slices.ContainsFunc(m.changes, func(other change) bool { return other.text == c.text })
	}
	lacksChange := func(m *member) bool { return !hasChange(m) }
	onlyOwnerHasIt := !slices.ContainsFunc(all, func(m *member) bool { return m != owner && hasChange(m) })
	onlyOneRole := len(sameRole) == len(all)
	switch {
	case slices.ContainsFunc(sameRole, lacksChange) || c.isWrongForNewMachines(kubernetesVersion):
		return onlyOwner
	// No other machine has the change, so after the first case the owner must be the only machine of its role. Nothing then shows whether
	// the change is meant to be shared, so decide by its content.
	case onlyOwnerHasIt && c.mayBelongToOneMachine():
		return onlyOwner
	// All machines of this role have the change, but a machine of the other role does not.
	case slices.ContainsFunc(all, lacksChange):
		return scope{role: role}
	case onlyOneRole && !anyRoleField.MatchString(c.name()):
		return scope{role: role} // The cluster has only control planes, so it is unknown whether workers need the change.
	}
	return scope{} // All machines get the change.
}

// isWrongForNewMachines reports whether a change must not reach new machines, even if all present ones have it.
func (c change) isWrongForNewMachines(kubernetesVersion string) bool {
	// Taints are chosen for each machine, except for the deletion of the default taint of control planes. That deletion lets control planes
	// run workloads, and new control planes should do so too.
	schedulable := c.remove && c.name() == "KubeNodeConfig.taints."+constants.LabelNodeRoleControlPlane
	if perMachineField.MatchString(c.name()) && !schedulable {
		return true
	}
	if image, pinned := c.pinnedImage(); pinned && render.ImageVersion(image.Value) != kubernetesVersion {
		return true // New machines must get the versions of the cluster.
	}
	if strings.HasPrefix(c.name(), "StaticEndpointsConfig") {
		return false // Its addresses are those of the control planes.
	}
	return slices.ContainsFunc(c.settings, func(s setting.Setting) bool { return addressField.MatchString(s.Path) })
}

// mayBelongToOneMachine reports whether a change has a MAC address, or a secret that may be a key of its machine.
func (c change) mayBelongToOneMachine() bool {
	forCluster := controlPlaneField.MatchString(c.name()) || anyRoleField.MatchString(c.name())
	mayBeKey := !c.public() && !forCluster
	return mayBeKey || slices.ContainsFunc(c.settings, func(s setting.Setting) bool { return macAddress.MatchString(s.Value) })
}
