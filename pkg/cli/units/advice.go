package units

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/siderolabs/gen/xslices"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// When a Unit is blocked, the server writes what the operator should do next into status.advice. This file turns those steps into
// command lines that the operator can copy, and adds them to the output of status and to errors.

// AdviceDetails returns the advice of the server, with the command line for its next step. The last resort gets none, because
// operators copy the command that they see, and a last resort can suspend a protection.
func AdviceDetails(unit *v1alpha1.Unit) []Detail {
	advice := unit.Status.Advice
	if advice == nil {
		return nil
	}
	all := []Detail{newDetail("Next", plantconfig.AdvisedSteps(unit), terminal.Plain)}
	if line := commandLine(unit, advice.Next()); line != "" {
		all = append(all, newDetail("Command", line, terminal.Plain))
	}
	if fallback := advice.Fallback; fallback != nil {
		all = append(all, newDetail("Last resort", fallback.Message, terminal.Plain))
	}
	return all
}

// commandLine returns the command of the plugin for a step, or "" for work at the equipment.
func commandLine(unit *v1alpha1.Unit, step v1alpha1.AdviceStep) string {
	var words []string
	switch step.Action {
	case v1alpha1.AdviceCommand:
		words = []string{strings.ToLower(string(step.Command)), unit.Name}
	case v1alpha1.AdviceOperate:
		// The step may name several tags that the operator can write. The command line shows only one, as an example.
		firstTag := cmp.Or(step.Tags...)
		words = []string{"write", unit.Name, firstTag + "=VALUE"}
	case v1alpha1.AdviceWrite:
		words = []string{"write", unit.Name, terminal.QuoteForShell(step.Object + "=" + cmp.Or(step.Value, "VALUE"))}
	case v1alpha1.AdviceReturnToService:
		words = []string{"device out-of-service", step.Object, "--end"}
	default:
		return ""
	}
	if step.Manual {
		words = append(words, "--manual")
	}
	return prose.PluginCommand(unit.Namespace, words...)
}

// nextSteps returns the advice of the server for an error, or else where to find it. The Unit may be nil.
func (c *unitCommand) nextSteps(unit *v1alpha1.Unit) string {
	if unit == nil || unit.Status.Advice == nil {
		return "For the next step: " + prose.PluginCommand(c.Namespace, "status", c.unit)
	}
	lines := xslices.Map(AdviceDetails(unit), func(detail Detail) string { return detail.Name + ": " + detail.Text })
	return strings.Join(lines, "\n")
}

// awaitAdvice waits a moment for the end of Holding, because the server gives its advice only after the equipment has stopped. It
// returns the latest Unit. The argument and the result are nil if the Unit could not be read.
func (c *unitCommand) awaitAdvice(ctx context.Context, unit *v1alpha1.Unit) *v1alpha1.Unit {
	const limit = 5 * time.Second
	for started := c.Clock.Now(); unit != nil && c.Clock.Since(started) < limit; {
		holding := unit.Status.State == v1alpha1.UnitHolding && unit.Status.Advice == nil
		if !holding || c.Pause(ctx, c.readEvery) != nil {
			break
		}
		read, err := frontend.GetUnit(ctx, c.Target, c.unit)
		unit = frontend.IfRead(read, err)
	}
	return unit
}

// withCommandLines improves the error of a command that the server has refused with a conflict. The message of the server has the form
// "PROBLEM; ADVICE", with the advice in plain words. This function cuts the advice off, and replaces it by the steps from the status of
// the Unit with their command lines. It modifies err in place, and leaves it unchanged if the Unit cannot be read.
func (c *unitCommand) withCommandLines(ctx context.Context, err error) error {
	refusal, ok := errors.AsType[*frontend.Error](err)
	if !ok || !apierrors.IsConflict(refusal.Cause) {
		return err
	}
	problem, _, advised := strings.Cut(refusal.Problem, "; "+plantconfig.AdvicePrefix)
	if !advised {
		return err
	}
	if unit, readErr := frontend.GetUnit(ctx, c.Target, c.unit); readErr == nil {
		refusal.Problem = problem
		refusal.Advice = c.nextSteps(unit)
	}
	return err
}
