package console

import (
	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Mark shows the state of a device. It is empty for a normal device.
type Mark string

// The letters are those of NAMUR NE 107.
const (
	MarkFailure       Mark = "F"
	MarkFunctionCheck Mark = "C"
	MarkSpecification Mark = "S"
	MarkMaintenance   Mark = "M"
	MarkUnknown       Mark = "?"
)

// markOf returns the mark of a device, or "" if it is normal.
func markOf(module *physical.IOModule, outOfService bool) Mark {
	switch {
	case outOfService:
		return MarkFunctionCheck
	case module.Status.State == physical.ModuleFault || module.Status.State == physical.ModuleOffline:
		return MarkFailure
	case module.Status.State != physical.ModuleOnline:
		return MarkUnknown
	}
	switch module.Status.Health {
	case physical.HealthFailure:
		return MarkFailure
	case physical.HealthFunctionCheck:
		return MarkFunctionCheck
	case physical.HealthOutOfSpecification:
		return MarkSpecification
	case physical.HealthMaintenanceRequired:
		return MarkMaintenance
	default:
		return ""
	}
}

// reasonIn returns the reason of a Fault in brackets. Users can look it up in the documentation.
func reasonIn(module *physical.IOModule) string {
	if module.Status.State != physical.ModuleFault || module.Status.Reason == "" {
		return ""
	}
	return " (" + module.Status.Reason + ")"
}
