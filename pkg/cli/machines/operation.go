package machines

import (
	"fmt"
	"io"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/shortlist"
)

// shownUnits is the number of moving Units that a text names.
const shownUnits = 10

// Operation describes the upgrade, reboot, reset or replacement of a machine.
type Operation struct {
	// Title is for example "Upgrade to Talos v1.13.9".
	Title string
	Step  v1alpha1.OperationStep
	// Message is what the operation does or waits for.
	Message string
	// Effects are sentences about Units and the cluster.
	Effects []string
	// AwaitsConsent is true if the operation has effects that no user has accepted.
	AwaitsConsent bool
	// Command lets an operation continue that has failed or waits for consent.
	Command string
	Since   *metav1.Time
}

// OperationOf returns the operation of a machine, or nil.
func OperationOf(machine *v1alpha1.TalosMachine) *Operation {
	stored := machine.Status.Operation
	if stored == nil {
		return nil
	}
	o := &Operation{
		Title: string(stored.Type), Step: stored.Step, Message: stored.Message, Since: stored.StepStartedAt,
		AwaitsConsent: awaitsConsent(stored),
	}
	if o.Since == nil {
		o.Since = &stored.CreatedAt
	}
	if stored.Upgrade != nil {
		o.Title += " to Talos " + stored.Upgrade.TalosVersion
	}
	if stored.Impact != nil {
		o.Effects = effectsOf(stored.Impact)
	}
	switch {
	case o.AwaitsConsent && stored.Impact.DrainProblem != "":
		o.Command = pluginCommand(machine.Namespace, "consent machine", machine.Name, "--skip-drain")
	case o.AwaitsConsent:
		o.Command = pluginCommand(machine.Namespace, "consent machine", machine.Name)
	case o.Failed() && stored.Type == v1alpha1.OperationUpgrade:
		o.Command = resumeCommand(machine.Namespace, machine.Spec.ClusterRef.Name)
	case o.Failed():
		o.Command = pluginCommand(machine.Namespace, strings.ToLower(string(stored.Type)), "machine", machine.Name)
	}
	return o
}

// Failed reports whether there is an operation that has failed.
func (o *Operation) Failed() bool { return o != nil && o.Step == v1alpha1.StepFailed }

// TakesMachineDown reports whether there is an operation that explains why the machine does not answer.
func (o *Operation) TakesMachineDown() bool {
	return o != nil && (o.Step == v1alpha1.StepRebooting || o.Step == v1alpha1.StepRemoving)
}

// progress returns the step as one line, or the failure.
func (o *Operation) progress() progress {
	if o.Failed() {
		return progress{failure: terminal.NewUnfinished(terminal.Clean(joinParts(o.Title+" failed", o.Message)),
			"Solve the problem, then run: "+terminal.Clean(o.Command))}
	}
	return progress{text: withCommand(joinParts(string(o.Step), o.Message), o.Command)}
}

// awaitsConsent reports whether the consent of an operation does not cover its impact.
func awaitsConsent(operation *v1alpha1.MachineOperation) bool {
	beforeReboot := []v1alpha1.OperationStep{v1alpha1.StepWaiting, v1alpha1.StepInstalling, v1alpha1.StepDraining}
	if operation == nil || !slices.Contains(beforeReboot, operation.Step) {
		return false
	}
	needed := neededConsent(operation)
	given := consentOf(operation)
	return needed.AcceptQuorumLoss && !given.AcceptQuorumLoss || needed.SkipDrain && !given.SkipDrain ||
		slices.ContainsFunc(needed.Namespaces, func(namespace string) bool { return !slices.Contains(given.Namespaces, namespace) })
}

// neededConsent returns the consent that covers the impact of an operation. No consent removes a machine that Units or etcd need.
func neededConsent(operation *v1alpha1.MachineOperation) v1alpha1.Consent {
	impact := operation.Impact
	switch {
	case impact == nil || operation.Type == v1alpha1.OperationReplace:
		return v1alpha1.Consent{}
	case operation.Type == v1alpha1.OperationReset:
		return v1alpha1.Consent{SkipDrain: impact.DrainProblem != ""}
	default:
		return v1alpha1.Consent{Namespaces: impact.Namespaces, AcceptQuorumLoss: impact.QuorumLoss, SkipDrain: impact.DrainProblem != ""}
	}
}

func consentOf(operation *v1alpha1.MachineOperation) v1alpha1.Consent {
	if operation == nil || operation.Consent == nil {
		return v1alpha1.Consent{}
	}
	return *operation.Consent
}

// effectsOf returns the effects of a reboot as sentences.
func effectsOf(impact *v1alpha1.RebootImpact) []string {
	var effects []string
	add := func(applies bool, text string) {
		if applies {
			effects = append(effects, strings.TrimSuffix(text, ".")+".")
		}
	}
	add(len(impact.MovingUnits) > 0, "These Units move to other nodes without a hold: "+shortlist.Join(impact.MovingUnits, shownUnits))
	for _, unit := range impact.BlockingUnits {
		add(true, "This Unit needs the machine: "+unit)
	}
	add(len(impact.Namespaces) > 0 && len(impact.BlockingUnits) == 0 && impact.Outage == "", "Active Units need the machine")
	add(impact.Outage != "", "No HOLD can be sent meanwhile: "+impact.Outage)
	add(impact.QuorumLoss, "etcd loses its quorum. The Kubernetes API is down until the machine is back")
	add(impact.DrainProblem != "", "The Node cannot be drained: "+impact.DrainProblem)
	return effects
}

func pluginCommand(namespace string, words ...string) string {
	return "kubectl fieldplane -n " + namespace + " " + strings.Join(words, " ")
}

func resumeCommand(namespace, cluster string) string {
	return pluginCommand(namespace, "upgrade resume cluster", cluster)
}

// withCommand appends a command to a message, unless the server has named it there.
func withCommand(message, command string) string {
	if strings.Contains(message, command) {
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
	fmt.Fprintln(out, terminal.Wrap(terminal.Clean(heading)))
	printItems(out, operation.Effects...)
	if given := consentOf(machine.Status.Operation); given.User != "" {
		printItems(out, joinParts(given.User+" has given consent", given.Reason))
	}
}
