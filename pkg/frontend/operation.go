package frontend

import (
	"cmp"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/machinerisk"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// shownBlockers is the number of blockers in one line.
const shownBlockers = 3

// Operation describes the change, upgrade, reboot, reset or replacement of a machine. A user can accept an overridable blocker with
// "machine consent", but not a final one.
type Operation struct {
	// Title is for example "Upgrade to Talos v1.13.9".
	Title string
	Step  talos.OperationStep
	// Message is what the operation does or waits for. While it awaits consent, Message has only the final blockers.
	Message string
	// Summary equals Message, except while the operation awaits consent. It then also has the overridable blockers.
	Summary string
	// Effects are sentences about Units and the cluster.
	Effects []string
	// AwaitsConsent is true if the operation has effects that no user has accepted.
	AwaitsConsent bool
	// Command is the next command for an operation that has failed or waits for consent.
	Command string
	// Advice is what to do after a failure, or instead of consent. After a failure, it ends with Command.
	Advice string
	Since  *metav1.Time
}

// OperationOf returns the operation of a machine, or nil.
func OperationOf(machine *talos.TalosMachine) *Operation {
	stored := machine.Status.Operation
	if stored == nil {
		return nil
	}
	o := &Operation{
		Title: string(stored.Type), Step: stored.Step, Message: stored.Message, Summary: stored.Message, Since: stored.StepStartedAt,
		Effects: machinerisk.AllEffects(&stored.Assessment), AwaitsConsent: AwaitsConsent(stored),
	}
	o.Since = cmp.Or(o.Since, &stored.CreatedAt)
	if stored.Upgrade != nil {
		o.Title += " to Talos " + stored.Upgrade.TalosVersion
	}
	if stored.Type == talos.OperationConfigure {
		o.Title = "Configuration change"
	}
	if o.AwaitsConsent {
		// Leave the overridable blockers out of Message, because Effects already lists them.
		o.Message = JoinBlockers(stored.FinalBlockers())
		o.Summary = JoinBlockers(stored.Blockers)
	}
	o.setNextStep(machine)
	return o
}

// setNextStep sets Command and Advice if the operation needs a user, because it waits for consent or has failed.
func (o *Operation) setNextStep(machine *talos.TalosMachine) {
	switch {
	case o.AwaitsConsent:
		// Never add --skip-drain, which is a last resort. The command explains it.
		o.Command = prose.PluginCommand(machine.Namespace, "machine consent", machinename.Of(machine))
		if machine.Status.Operation.BlockedBy(talos.ReasonUnitNeedsMachine) {
			o.Advice = "Let the Units finish, or stop them: the operation then continues. With consent it begins at once, and holds them."
		}
	case o.Failed():
		o.Advice, o.Command = machinestate.AfterFailure(machine)
	}
}

// Failed reports whether there is an operation that has failed.
func (o *Operation) Failed() bool { return o != nil && o.Step == talos.StepFailed }

// AwaitsConsent reports whether there is an operation with a blocker that consent overrides.
func AwaitsConsent(operation *talos.MachineOperation) bool {
	return operation != nil && len(operation.OverridableBlockers()) > 0
}

// JoinBlockers returns the first blockers in one line.
func JoinBlockers(blockers []talos.Blocker) string {
	return shortlist.JoinWith(talos.Messages(blockers), shownBlockers, "; ")
}

// JoinParts joins the parts that are not empty with colons.
func JoinParts(parts ...string) string { return join(": ", parts...) }
