package unit

import (
	"context"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/klog/v2"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Users search for these lines; docs/howto/monitor.md lists them.

// maxLogged limits each text of a request, which may be invalid.
const maxLogged = 1024

func logged(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), maxLogged)], "")
}

func unitLogger(ctx context.Context, name string) klog.Logger {
	return klog.FromContext(ctx).WithValues("unit", klog.KRef(genericapirequest.NamespaceValue(ctx), logged(name)))
}

// logCommand logs a command with the response to it: the result, or the error.
func logCommand(ctx context.Context, unit string, spec physical.UnitCommandSpec, result *physical.UnitCommand, err error) {
	var outcome, message string
	switch {
	case err == nil:
		outcome = string(result.Status.Record.Outcome)
		message = result.Status.Record.Message
	case apierrors.IsConflict(err), apierrors.IsForbidden(err), apierrors.IsInvalid(err), apierrors.IsNotFound(err):
		outcome = string(physical.CommandRefused)
		message = err.Error()
	default:
		// The store may have the command.
		outcome = "Uncertain"
		message = err.Error()
	}
	unitLogger(ctx, unit).Info("Command", "command", logged(string(spec.Command)), "id", logged(spec.ID), "override", spec.Override,
		"user", actorOf(ctx), "reason", logged(spec.Reason), "outcome", outcome, "message", logged(message))
}

// logSuperseded logs the end of a command that the controller never executes.
func logSuperseded(ctx context.Context, unit string, c *physical.UnitCommandRecord) {
	unitLogger(ctx, unit).Info("Command finished", "command", c.Command, "id", c.ID,
		"user", c.Actor, "reason", c.Reason, "outcome", c.Outcome, "message", c.Message)
}

// logWrites logs each value of a request. Without outcomes, the error has refused all values.
func logWrites(ctx context.Context, unit string, request *physical.UnitTags, outcomes []tagOutcome, err error) {
	for i, write := range request.Writes[:min(len(request.Writes), maxWrites)] {
		var o tagOutcome
		if outcomes == nil {
			o = tagOutcome{outcome: physical.WriteRefused, message: err.Error()}
		} else {
			o = outcomes[i]
		}
		unitLogger(ctx, unit).Info("Write", "tag", logged(write.Tag), "value", logged(write.Value),
			"user", actorOf(ctx), "reason", logged(request.Reason), "outcome", o.outcome, "message", logged(o.message),
			"override", request.Override)
	}
}
