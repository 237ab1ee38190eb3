package frontend

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// Override begins or ends a timed override of a Unit or an IOModule. It returns the one that has begun, or those that have ended.
func Override(ctx context.Context, t Target, name string, spec physical.OverrideRequestSpec) ([]physical.TimedOverride, error) {
	resource := "units"
	send := t.Client.PhysicalV1alpha1().Units(t.Namespace).Override
	if spec.Type == physical.OverrideOutOfService {
		resource = "iomodules"
		send = t.Client.PhysicalV1alpha1().IOModules(t.Namespace).Override
	}
	response, err := send(ctx, name, &physical.OverrideRequest{Spec: spec}, metav1.CreateOptions{})
	switch {
	case err == nil:
		return response.Status.TimedOverrides, nil
	case OutcomeUnknown(err):
		return nil, &Error{
			Problem: "it is unknown whether the override was changed: " + Clean(err.Error()),
			Advice:  "Check it with: " + prose.PluginCommand(t.Namespace, "status"), Cause: err, Unfinished: true,
		}
	case NotFound(err, name) && !NotServed(err):
		return nil, NewError(
			fmt.Sprintf("there is no %s in namespace %s", name, t.Namespace),
			"List them with: kubectl get "+resource+" -A",
		)
	case apierrors.IsConflict(err):
		return nil, &Error{Problem: Clean(err.Error()), Advice: "Nothing changed.", Cause: err}
	case apierrors.IsInvalid(err):
		problem := "the server refuses: " + Refusal(err, func(field string) string { return field })
		return nil, &Error{Problem: problem, Advice: "Nothing changed. Correct the request and run the command again.", Cause: err}
	default:
		return nil, Explain(err, "change the override",
			"create on "+resource+"/override. To begin one, you also need the verb override, as in fieldplane-unit-override")
	}
}

// ActiveOverrides returns the timed overrides that are in effect.
func ActiveOverrides(all []physical.TimedOverride, now time.Time) []physical.TimedOverride {
	return slices.DeleteFunc(slices.Clone(all), func(o physical.TimedOverride) bool { return !o.ActiveAt(now) })
}

// DescribePendingStops returns a sentence for each device that has not taken its stop. It may be in service.
func DescribePendingStops(unit *physical.Unit) []string {
	var all []string
	for _, device := range unit.Status.OutOfService {
		switch device.PendingStop {
		case physical.PendingStopPending:
			all = append(all, device.Name+" has not taken its stop, and may run. The stop is sent whenever it responds")
		case physical.PendingStopOverdue:
			all = append(all, device.Name+" responds, but does not accept its stop")
		}
	}
	return all
}

// UnlockedFor returns the users for whom a Unit is unlocked.
func UnlockedFor(unit *physical.Unit, now time.Time) []string {
	var users []string
	for _, override := range ActiveOverrides(unit.Status.TimedOverrides, now) {
		if override.Type == physical.OverrideUnlock {
			users = append(users, override.Subject)
		}
	}
	return users
}

// OverrideEffect returns a sentence such as "Unit mixer is unlocked for ada". The name of the Unit or IOModule may be empty.
func OverrideEffect(name string, kind physical.OverrideType, subject string, ended bool) string {
	var what, during, after string
	switch kind {
	case physical.OverrideBypass:
		what = join(" of Unit ", "Interlock "+subject, name)
		if isTag := strings.Contains(subject, "/"); isTag {
			what = join(" of Unit ", "Tag "+subject+" in safeWhen", name)
		}
		during = "is bypassed"
		after = "is in effect again"
	case physical.OverrideUnlock:
		what = join(" ", "Unit", name)
		during = "is unlocked for " + subject
		after = "is locked again for " + subject
	default:
		what = join(" ", "IOModule", name)
		during = "is out of service"
		after = "is in service again"
	}
	if ended {
		return what + " " + after
	}
	return what + " " + during
}

// DescribeOverride returns the effect of a timed override with its end in the zone of now, its user and its reason, without control
// characters.
func DescribeOverride(name string, o physical.TimedOverride, now time.Time) string {
	return Clean(fmt.Sprintf("%s until %s (%s left). Set by %s: %s", OverrideEffect(name, o.Type, o.Subject, false),
		o.Until.In(now.Location()).Format(RecordTimeFormat), duration.HumanDuration(o.Until.Sub(now)), o.Actor, o.Reason))
}
