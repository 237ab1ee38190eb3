package decision

import (
	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// The last readings of a runtime may be too old to start equipment. So for a pending START or RESTART, the desired state asks the runtime
// to read again. The request and the response carry the id of the command, so that a response for an earlier command never counts.

// permissiveRequestOf returns the request for a permissive, or nil if the pending command needs none.
func permissiveRequestOf(unit *v1alpha1.Unit) *runtimeapi.Check {
	c := PendingCommand(&unit.Status)
	if c == nil || !beginsRun(c.Command) {
		return nil
	}
	if !plantconfig.LogicOf(&unit.Spec).HasConditions() && len(unit.Status.Writes) == 0 {
		return nil
	}
	return &runtimeapi.Check{
		ID: c.ID, Command: c.Command, Manual: c.ManualFor != nil, Parameters: plantconfig.RunParameters(unit, c),
	}
}

// permissive returns what the runtime has read for the pending command, or nil.
func (b *statusBuilder) permissive() *runtimeapi.Permissive {
	check := permissiveRequestOf(b.Unit)
	if check == nil {
		return nil
	}
	if result := b.Runtime.Reported.Permissive; result != nil && result.Check == check.ID {
		return result
	}
	return nil
}

// awaitsPermissive reports whether the pending command must wait for the runtime's fresh reading. It does not wait for an unresponsive
// runtime. That is safe, because an unresponsive runtime refuses the command elsewhere (runtimeBlockers), even with override if the Unit
// has conditions.
func (b *statusBuilder) awaitsPermissive() bool {
	unanswered := permissiveRequestOf(b.Unit) != nil && b.permissive() == nil
	return unanswered && b.runtimeReports()
}
