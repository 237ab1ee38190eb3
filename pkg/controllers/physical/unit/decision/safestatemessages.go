package decision

import (
	"fmt"
	"strings"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file has the reasons and messages of the condition SafeState.

// outstandingByReason describes the outputs that are not known to have their safe values, grouped by the reason.
func outstandingByReason(reported *runtimeapi.ReportedState) map[string][]string {
	texts := map[string][]string{}
	// explained has the devices whose refusal is described. Once is enough, and leaves room for the names of the other outputs.
	explained := map[string]bool{}
	for _, output := range reported.Outstanding {
		if output.Refused {
			if explained[output.IOModule+output.Reason] {
				output.Message = ""
			}
			explained[output.IOModule+output.Reason] = true
		}
		reason, text := describeOutstanding(output)
		texts[reason] = append(texts[reason], text)
	}
	return texts
}

func describeOutstanding(output runtimeapi.HoldWrite) (reason, text string) {
	name := fmt.Sprintf("%s/%s of %s", output.ControlModule, output.Name, output.IOModule)
	switch {
	case output.Reason == runtimeapi.ReasonSkipped:
		return v1alpha1.ReasonSafeValuesSkipped, fmt.Sprintf("%s (skipped: %s)", name, v1alpha1.ConditionOutputConflict)
	case output.Reason == runtimeapi.ReasonOutOfService:
		return v1alpha1.ReasonNotSupervised, name + " (out of service)"
	case output.Reason == runtimeapi.ReasonUnobserved:
		return v1alpha1.ReasonNotSupervised, name
	case output.Reason == runtimeapi.ReasonNotKept:
		return v1alpha1.ReasonSafeValuesNotKept, fmt.Sprintf("%s (%s)", name, output.Message)
	case output.Unreachable:
		return v1alpha1.ReasonSafeValuesUnreachable, fmt.Sprintf("%s (unreachable: %s)", name, output.Reason)
	case output.Refused:
		refusal := strings.TrimSuffix("the device refuses it: "+output.Message, ": ")
		return v1alpha1.ReasonSafeValuesRefused, fmt.Sprintf("%s (%s)", name, refusal)
	case output.Reason != "":
		return v1alpha1.ReasonSafeValuesRefused, fmt.Sprintf("%s (not accepted: %s)", name, output.Reason)
	default:
		return v1alpha1.ReasonPending, name
	}
}

// describeNotSafe returns the most severe reason why the equipment is not safe, and a message with all failures. outputs has the strings of
// describeOutstanding by reason.
func describeNotSafe(outputs map[string][]string, equipment runtimeapi.Equipment) (reason, message string) {
	var parts []string
	reason, failed := mostSevere(outputs, v1alpha1.ReasonSafeValuesRefused, v1alpha1.ReasonSafeValuesNotKept,
		v1alpha1.ReasonSafeValuesUnreachable, v1alpha1.ReasonSafeValuesSkipped)
	if equipment.State == runtimeapi.EquipmentNotSafe {
		reason = v1alpha1.ReasonNotReached
		parts = append(parts, "the equipment does not show its safe state: "+equipment.Message)
	}
	if len(failed) > 0 {
		parts = append(parts, "safe values are missing: "+joinSome(failed))
	}
	return reason, strings.Join(parts, "; ")
}

// describeNotSupervised returns the message for a stop in which nothing is known to have failed, but some outputs or sensors cannot be
// evaluated. atGoal is true if all supervised equipment is known to have stopped.
func describeNotSupervised(outstanding map[string][]string, equipment runtimeapi.Equipment, atGoal bool) string {
	unknown := outstanding[v1alpha1.ReasonNotSupervised]
	if equipment.Message != "" {
		unknown = append(unknown, equipment.Message)
	}
	problem := "equipment is not supervised: "
	if !atGoal {
		problem = "the stop was confirmed, but values are missing now: "
	}
	return strings.TrimSuffix(problem+joinSome(unknown), ": ")
}

// describeSafe returns the reason and message for a successful stop. They claim only what is known: an accepted write proves less than a
// value that was read back, and only the sensors of safeWhen show that the equipment itself is safe.
func describeSafe(reported *runtimeapi.ReportedState, hasSafeWhen bool) (reason, message string) {
	switch {
	case len(reported.Sent) > 0:
		return v1alpha1.ReasonSafeValuesSent,
			"every device has accepted its safe values. These cannot be read back: " +
				joinSome(xslices.Map(reported.Sent, runtimeapi.TagKey.Path))
	case hasSafeWhen:
		return v1alpha1.ReasonConfirmed, "the equipment shows its safe state"
	case reported.Confirmed > 0:
		return v1alpha1.ReasonSafeValuesConfirmed, "the outputs have their safe values"
	default:
		return v1alpha1.ReasonNothingToStop, "the Unit has nothing to stop: it has neither safe values nor safeWhen"
	}
}
