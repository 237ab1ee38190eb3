package render

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"github.com/siderolabs/talos/pkg/machinery/config/types/etcd"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/config/types/runtime"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// trackConflicts returns an error if a configuration has a setting in two places. Talos has moved many settings from its main document to
// separate documents, for example machine.network.hostname to HostnameConfig, and refuses a configuration that uses both. Unlike Talos's
// own error, the result names the patch that has caused the conflict.
//
// Call it after each patch. provider is the configuration after that patch, and generated is the configuration without any patches. Pass
// the same origins to all calls: trackConflicts records there, for each kind of document, the first patch after which it had a conflict.
func trackConflicts(patch Patch, provider, generated config.Provider, origins map[string]string) error {
	raw := rawOf(provider)
	var kinds []string
	var cause error
	for _, document := range provider.Documents() {
		if validator, ok := document.(container.V1Alpha1ConflictValidator); ok {
			if err := validator.V1Alpha1ConflictValidate(raw); err != nil {
				origins[document.Kind()] = cmp.Or(origins[document.Kind()], patch.Field)
				kinds = append(kinds, document.Kind())
				cause = cmp.Or(cause, err)
			}
		}
	}
	if cause == nil {
		return nil
	}
	// The message names one patch. Take the patch of the first conflict, and leave out the conflicts that other patches have caused.
	origin := origins[kinds[0]]
	kinds = slices.DeleteFunc(slices.Compact(kinds), func(kind string) bool { return origins[kind] != origin })
	advice := "Move the setting to that document. If it has no such field, delete the document with $patch: delete"
	schedulesOnControlPlanes := raw.ClusterConfig != nil && raw.ClusterConfig.ScheduleOnControlPlanes()
	switch {
	// The server generates none of these documents, so a patch has added them.
	case !slices.ContainsFunc(kinds, generated.Has):
		advice = "Use only one of the two. If the server generates the field, raise spec.versionContract"
	// Talos reports both documents of etcd, and the general advice would have the user delete them.
	case kinds[0] == etcd.EtcdCAConfig:
		advice = "Move the setting to " + etcd.EtcdMemberConfig
	// Two old settings have no field of the same name in their new document, so they need their own advice: those of the installation, and
	// the permission to schedule pods on control planes.
	case kinds[0] == runtime.UnattendedInstallConfigKind:
		advice = "Name the installer in its installer.image. Kernel arguments and extensions belong in the installer's schematic"
	case kinds[0] == k8s.KubeNodeConfig && schedulesOnControlPlanes:
		advice = "Delete the taint " + constants.LabelNodeRoleControlPlane + " there, in a patch for the role controlplane"
	}
	return secretFreeError{fmt.Errorf("%s: conflict with the document %s (%w). %s", origin, prose.Or(kinds), cause, advice)}
}
