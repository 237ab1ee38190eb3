package kubernetesupgrade

import (
	"slices"
	"strings"
)

// alsoRemovedGates returns the feature gates that a minor version of Kubernetes has removed, and that go-kubernetes does not list. Its list
// for 1.38 is from a beta release.
func alsoRemovedGates(minor uint) []string {
	return map[uint][]string{
		38: {
			"DisableAllocatorDualWrite", "InPlacePodVerticalScaling", "JobManagedBy", "MultiCIDRServiceAllocator", "NFTablesProxyMode",
			"PreferSameTrafficDistribution", "RecursiveReadOnlyMounts", "RelaxedEnvironmentVariableValidation", "ServiceAccountTokenJTI",
			"ServiceAccountTokenNodeBinding", "ServiceAccountTokenNodeBindingValidation",
		},
	}[minor]
}

// withJoinedGates puts the feature gates of all flags into the first argument, because go-kubernetes reads only one such flag.
func withJoinedGates(commandLine []string) []string {
	const flag = "--feature-gates="
	var gates []string
	for _, argument := range commandLine {
		if value, ok := strings.CutPrefix(argument, flag); ok {
			gates = append(gates, strings.ReplaceAll(value, " ", ""))
		}
	}
	return slices.Concat([]string{flag + strings.Join(gates, ",")}, commandLine)
}
