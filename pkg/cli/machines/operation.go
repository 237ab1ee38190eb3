package machines

import (
	"fmt"
	"io"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

const (
	// shownUnits is the number of moving Units that a text names.
	shownUnits = 10
	// shownBlockers is the number of blockers in one line.
	shownBlockers = 3
)

// Operation describes the change, upgrade, reboot, reset or replacement of a machine.
type Operation struct {
	// Title is for example "Upgrade to Talos v1.13.9".
	Title string
	Step  v1alpha1.OperationStep
	// Message is what the operation does or waits for, except for consent.
	Message string
	// Summary is like Message, but also has the effects that wait for consent.
	Summary string
	// Effects are sentences about Units and the cluster.
	Effects []string
	// AwaitsConsent is true if the operation has effects that no user has accepted.
	AwaitsConsent bool
	// Command is the next command for an operation that has failed or waits for consent.
	Command string
	// Advice is what to do after a failure. It ends with Command.
	Advice string
	Since  *metav1.Time
}

// OperationOf returns the operation of a machine, or nil.
func OperationOf(machine *v1alpha1.TalosMachine) *Operation {
	stored := machine.Status.Operation
	if stored == nil {
		return nil
	}
	o := &Operation{
		Title: string(stored.Type), Step: stored.Step, Message: stored.Message, Summary: stored.Message, Since: stored.StepStartedAt,
		Effects: effectsOf(&stored.Assessment), AwaitsConsent: awaitsConsent(stored),
	}
	if o.Since == nil {
		o.Since = &stored.CreatedAt
	}
	if stored.Upgrade != nil {
		o.Title += " to Talos " + stored.Upgrade.TalosVersion
	}
	if stored.Type == v1alpha1.OperationConfigure {
		o.Title = "Change of the configuration"
	}
	if o.AwaitsConsent {
		o.Message = joinBlockers(stored.FinalBlockers())
		o.Summary = joinBlockers(stored.Blockers)
	}
	switch {
	case o.AwaitsConsent && stored.BlockedBy(v1alpha1.ReasonDrainImpossible):
		o.Command = pluginCommand(machine.Namespace, "machine consent", machine.Name, "--skip-drain")
	case o.AwaitsConsent:
		o.Command = pluginCommand(machine.Namespace, "machine consent", machine.Name)
	case o.Failed() && stored.Type == v1alpha1.OperationUpgrade:
		o.Command = resumeCommand(machine.Namespace, machine.Spec.ClusterRef.Name)
	case o.Failed() && stored.Type == v1alpha1.OperationConfigure:
		o.Command = pluginCommand(machine.Namespace, "machine config", machine.Name)
	case o.Failed() && stored.Type == v1alpha1.OperationReset:
		o.Command = pluginCommand(machine.Namespace, "machine erase", machine.Name)
	case o.Failed():
		o.Command = pluginCommand(machine.Namespace, "machine", strings.ToLower(string(stored.Type)), machine.Name)
	}
	switch {
	case o.Failed() && stored.Type == v1alpha1.OperationConfigure:
		o.Advice = "Correct the TalosMachine or its TalosCluster. The server then sends the correction. To see it: " + o.Command
	case o.Failed():
		o.Advice = "Solve the problem, then run: " + o.Command
	}
	return o
}

// Failed reports whether there is an operation that has failed.
func (o *Operation) Failed() bool { return o != nil && o.Step == v1alpha1.StepFailed }

// TakesMachineDown reports whether there is an operation that explains why the machine does not answer.
func (o *Operation) TakesMachineDown() bool {
	down := []v1alpha1.OperationStep{v1alpha1.StepRebooting, v1alpha1.StepRemoving, v1alpha1.StepErasing}
	return o != nil && slices.Contains(down, o.Step)
}

// progress returns the step as one line, or the failure.
func (o *Operation) progress() progress {
	if o.Failed() {
		return progress{failure: terminal.NewUnfinished(terminal.Clean(joinParts(o.Title+" failed", o.Message)), terminal.Clean(o.Advice))}
	}
	return progress{text: withCommand(joinParts(string(o.Step), o.Summary), o.Command)}
}

// awaitsConsent reports whether there is an operation with a blocker that consent overrides.
func awaitsConsent(operation *v1alpha1.MachineOperation) bool {
	return operation != nil && len(operation.OverridableBlockers()) > 0
}

func consentOf(operation *v1alpha1.MachineOperation) v1alpha1.Consent {
	if operation == nil || operation.Consent == nil {
		return v1alpha1.Consent{}
	}
	return *operation.Consent
}

// effectsOf returns the blockers that wait for consent, and the warnings.
func effectsOf(assessment *v1alpha1.Assessment) []string {
	return append(v1alpha1.Messages(assessment.OverridableBlockers()), warningsOf(assessment)...)
}

// warningsOf returns the warnings. Units that move share one line.
func warningsOf(assessment *v1alpha1.Assessment) []string {
	var effects, moving []string
	for _, warning := range assessment.Warnings {
		switch {
		case warning.Reason == v1alpha1.ReasonUnitMoves && warning.Object != nil:
			moving = append(moving, warning.Object.Namespace+"/"+warning.Object.Name)
		case warning.Overridable:
			effects = append(effects, "accepted: "+warning.Message)
		default:
			effects = append(effects, warning.Message)
		}
	}
	if len(moving) > 0 {
		effects = append(effects, "these Units move to other nodes without a hold: "+shortlist.Join(moving, shownUnits))
	}
	return effects
}

func joinBlockers(blockers []v1alpha1.Blocker) string {
	return shortlist.JoinWith(v1alpha1.Messages(blockers), shownBlockers, "; ")
}

func pluginCommand(namespace string, words ...string) string {
	return "kubectl fieldplane -n " + namespace + " " + strings.Join(words, " ")
}

func resumeCommand(namespace, cluster string) string {
	return pluginCommand(namespace, "cluster resume", cluster)
}

// withCommand appends a command to a message, unless the command is empty.
func withCommand(message, command string) string {
	if command == "" {
		return message
	}
	return strings.TrimSuffix(message, ".") + ". To continue: " + command
}

// joinParts joins the parts that are not empty with colons.
func joinParts(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ": ")
}

// printOperation prints what the operation of a machine does, what it waits for, and its effects.
func printOperation(out io.Writer, machine *v1alpha1.TalosMachine) {
	operation := OperationOf(machine)
	heading := joinParts(fullName(machine), operation.Title, string(operation.Step), operation.Message)
	fmt.Fprintln(out, terminal.Clean(heading))
	printItems(out, operation.Effects...)
	if given := consentOf(machine.Status.Operation); given.User != "" {
		printItems(out, joinParts(given.User+" has given consent", given.Reason))
	}
}
