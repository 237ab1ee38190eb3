// Package admission has fieldplane's admission plugins: the rules that need a permission or another object. The files of a plugin begin
// with its name.
package admission

import "k8s.io/apiserver/pkg/admission"

// Plugin is one of fieldplane's admission plugins. It validates an object after all mutations. MachineApproval also keeps the field
// ownership records in users' writes.
type Plugin struct {
	// Name appears in errors and metrics.
	Name      string
	Validator admission.ValidationInterface
}

// Plugins returns fieldplane's plugins in their order.
func Plugins(d Dependencies) []Plugin {
	return []Plugin{
		{ioModuleRulesName, NewIOModuleRules(d)},
		{discoveryRangesName, NewDiscoveryRanges(d)},
		{permissionRulesName, NewPermissionRules(d)},
		{machineApprovalName, NewMachineApproval(d)},
		{machineEndpointName, NewMachineEndpoint(d)},
		{machineConfigName, NewMachineConfig(d)},
		{deleteGuardName, NewDeleteGuard(d)},
		{unitGuardName, NewUnitGuard(d)},
		{namespaceBudgetName, d.Budget},
		{warningsName, NewWarnings(d)},
		{machineWarningsName, NewMachineWarnings(d)},
	}
}

// isAction reports whether a request is a POST to a subresource, such as units/command. Its body is not an object of the stored kind.
func isAction(a admission.Attributes) bool {
	return a.GetOperation() == admission.Create && a.GetSubresource() != ""
}
