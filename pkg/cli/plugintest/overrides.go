package plugintest

import (
	"cmp"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// TimedOverride returns an override of ada that lasts until the given time from now.
func TimedOverride(kind v1alpha1.OverrideType, subject, reason string, left time.Duration) v1alpha1.TimedOverride {
	return v1alpha1.TimedOverride{Type: kind, Subject: subject, Actor: "ada", Reason: reason, StartedAt: *Ago(0), Until: *Ago(-left)}
}

// Bypassed bypasses the interlock overfill of WithLogic until the given time from now.
func Bypassed(left time.Duration) func(*v1alpha1.Unit) {
	return func(u *v1alpha1.Unit) {
		u.Status.TimedOverrides = append(u.Status.TimedOverrides, TimedOverride(v1alpha1.OverrideBypass, "overfill", "new sensor", left))
	}
}

// Unlocked unlocks a Unit for a user until the given time from now.
func Unlocked(user string, left time.Duration) func(*v1alpha1.Unit) {
	return func(u *v1alpha1.Unit) {
		u.Status.TimedOverrides = append(u.Status.TimedOverrides, TimedOverride(v1alpha1.OverrideUnlock, user, "change 1042", left))
	}
}

// OutOfService takes a device out of service for an hour.
func OutOfService(module *v1alpha1.IOModule) {
	module.Status.TimedOverrides = []v1alpha1.TimedOverride{TimedOverride(v1alpha1.OverrideOutOfService, "", "new seal", time.Hour)}
}

// handleOverride handles an OverrideRequest of ada about a stored object. It stores nothing.
func (s *Session) handleOverride(action clienttesting.Action) (bool, runtime.Object, error) {
	if action.GetSubresource() != "override" {
		return false, nil, nil
	}
	create := action.(clienttesting.CreateActionImpl)
	stored, err := s.Client.Tracker().Get(create.Resource, create.Namespace, create.Name)
	if err != nil {
		return true, nil, err
	}
	response := create.Object.(*v1alpha1.OverrideRequest).DeepCopy()
	spec := response.Spec
	if !spec.End {
		if spec.Type == v1alpha1.OverrideUnlock {
			spec.Subject = cmp.Or(spec.Subject, "ada")
		}
		begun := TimedOverride(spec.Type, spec.Subject, spec.Reason, spec.Duration.Duration)
		response.Status.TimedOverrides = []v1alpha1.TimedOverride{begun}
		return true, response, nil
	}
	var all []v1alpha1.TimedOverride
	switch object := stored.(type) {
	case *v1alpha1.Unit:
		all = object.Status.TimedOverrides
	case *v1alpha1.IOModule:
		all = object.Status.TimedOverrides
	}
	for _, override := range all {
		if override.Type == spec.Type && (spec.Subject == "" || spec.Subject == override.Subject) {
			response.Status.TimedOverrides = append(response.Status.TimedOverrides, override)
		}
	}
	return true, response, nil
}
