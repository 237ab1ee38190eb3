package unit

import (
	"context"
	"slices"

	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Users search for these lines; docs/howto/monitor.md lists them.

// logCommand logs the outcome of the command that a stored decision has finished.
func logCommand(ctx context.Context, before *v1alpha1.Unit, status *v1alpha1.UnitStatus) {
	c := status.LastCommand
	if c == nil || c.Outcome == before.Status.LastCommand.Outcome {
		return
	}
	log := klog.FromContext(ctx)
	if len(c.Warnings) > 0 {
		log = log.WithValues("warnings", c.Warnings)
	}
	log.Info("Command finished", "unit", klog.KObj(before), "command", c.Command, "id", c.ID,
		"user", c.Actor, "reason", c.Reason, "outcome", c.Outcome, "message", c.Message)
}

// logHold logs each cause that a stored decision has added to a hold.
func logHold(ctx context.Context, before *v1alpha1.Unit, hold *v1alpha1.UnitHold) {
	if hold == nil {
		return
	}
	var known []v1alpha1.UnitHoldCause
	if former := before.Status.Hold; former != nil && former.Episode == hold.Episode {
		known = former.Causes
	}
	for _, cause := range hold.Causes {
		if slices.ContainsFunc(known, func(c v1alpha1.UnitHoldCause) bool { return sameCause(c, cause) }) {
			continue
		}
		klog.FromContext(ctx).Info("Hold", "unit", klog.KObj(before), "episode", hold.Episode, "cause", cause.Cause,
			"causedBy", cause.Object, "reason", cause.Message)
	}
}

// logAlarms logs the alarms that have entered or left the status.
func logAlarms(ctx context.Context, before, after *v1alpha1.Unit) {
	log := func(message string, alarms []v1alpha1.UnitAlarm) {
		for _, a := range alarms {
			klog.FromContext(ctx).Info(message, "unit", klog.KObj(after), "tag", a.Tag,
				"reason", a.Message, "priority", a.Priority, "since", a.RaisedAt)
		}
	}
	ended := "Alarm ended"
	if int(after.Status.AlarmCount) > len(after.Status.Alarms) {
		// A more urgent alarm may have taken its place.
		ended = "Alarm no longer listed"
	}
	log(ended, alarmsWithout(before.Status.Alarms, after.Status.Alarms))
	log("Alarm began", alarmsWithout(after.Status.Alarms, before.Status.Alarms))
}

// alarmsWithout returns the alarms that are not among the others. An alarm with another begin is another alarm.
func alarmsWithout(alarms, others []v1alpha1.UnitAlarm) []v1alpha1.UnitAlarm {
	return slices.DeleteFunc(slices.Clone(alarms), func(a v1alpha1.UnitAlarm) bool {
		return slices.ContainsFunc(others, func(b v1alpha1.UnitAlarm) bool {
			return a.Tag == b.Tag && a.Message == b.Message && a.RaisedAt.Equal(b.RaisedAt)
		})
	})
}
