package physical

import (
	"context"
	"fmt"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// alarmAction is the common part of alarms/acknowledge and alarms/shelve.
type alarmAction struct {
	object.NoDestroy
	alarms rest.Updater
	clock  clock.PassiveClock
}

// change stores the result of a transition. It repeats the transition after a conflict with another writer.
func (a alarmAction) change(ctx context.Context, name string, dryRun []string, transition func(*physical.Alarm) error) error {
	// Present the write as an update of the main resource, because the generated validation does not know these subresources.
	const mainResource = ""
	_, err := object.Change(ctx, a.alarms, name, mainResource, dryRun, func(obj runtime.Object) error {
		return transition(obj.(*physical.Alarm))
	})
	return err
}

// alarmActorOf returns the authenticated user, at most 512 bytes of the name.
func alarmActorOf(ctx context.Context) string {
	name := object.UserName(ctx)
	return strings.ToValidUTF8(name[:min(len(name), 512)], "?")
}

// Acknowledge serves alarms/acknowledge.
type Acknowledge struct{ alarmAction }

var _ rest.NamedCreater = &Acknowledge{}

// New returns an empty request.
func (*Acknowledge) New() runtime.Object { return &physical.AlarmAcknowledgeRequest{} }

// Create acknowledges an occurrence. It returns a conflict if the alarm has recurred since then.
func (a *Acknowledge) Create(
	ctx context.Context, name string, obj runtime.Object, admit rest.ValidateObjectFunc, options *metav1.CreateOptions,
) (runtime.Object, error) {
	sent, err := object.Request[*physical.AlarmAcknowledgeRequest]("AlarmAcknowledgeRequest", name, obj)
	if err != nil {
		return nil, err
	}
	if errs := validateAcknowledgement(sent.Spec); len(errs) > 0 {
		return nil, apierrors.NewInvalid(physical.Kind("AlarmAcknowledgeRequest"), name, errs)
	}
	if err := admit(ctx, sent.DeepCopy()); err != nil {
		return nil, err
	}
	return sent, a.change(ctx, name, options.DryRun, func(alarm *physical.Alarm) error {
		if alarm.Status.OccurrenceID != sent.Spec.OccurrenceID {
			return apierrors.NewConflict(physical.Resource("alarms"), name, fmt.Errorf(
				"spec.occurrenceID is %q, but the alarm has begun again: look at it, then acknowledge it", sent.Spec.OccurrenceID))
		}
		alarm.Status = isa18.Acknowledge(alarm.Status, alarmActorOf(ctx), sent.Spec.Reason, a.clock.Now())
		return nil
	})
}

// Shelve serves alarms/shelve.
type Shelve struct{ alarmAction }

var _ rest.NamedCreater = &Shelve{}

// New returns an empty request.
func (*Shelve) New() runtime.Object { return &physical.AlarmShelveRequest{} }

// Create shelves or unshelves an alarm.
func (s *Shelve) Create(
	ctx context.Context, name string, obj runtime.Object, admit rest.ValidateObjectFunc, options *metav1.CreateOptions,
) (runtime.Object, error) {
	sent, err := object.Request[*physical.AlarmShelveRequest]("AlarmShelveRequest", name, obj)
	if err != nil {
		return nil, err
	}
	if errs := validatePeriod(sent.Spec.Duration, sent.Spec.Reason, "unshelve", sent.Spec.Unshelve); len(errs) > 0 {
		return nil, apierrors.NewInvalid(physical.Kind("AlarmShelveRequest"), name, errs)
	}
	if err := admit(ctx, sent.DeepCopy()); err != nil {
		return nil, err
	}
	now := s.clock.Now()
	return sent, s.change(ctx, name, options.DryRun, func(alarm *physical.Alarm) error {
		refuse := func(why string) error { return apierrors.NewBadRequest(name + " cannot be shelved: " + why) }
		switch {
		case sent.Spec.Unshelve:
			alarm.Status = isa18.Unshelve(alarm.Status, alarmActorOf(ctx), now)
		case alarm.Spec.Reason == physical.ReasonTooManyAlarms:
			return refuse("it stands for other alarms. Acknowledge it, and the Returned alarms")
		case !alarm.Shelvable():
			return refuse("NOT SAFE stays on every screen. Acknowledge it, and make the equipment safe")
		default:
			until := now.Add(sent.Spec.Duration.Duration).Round(time.Second)
			alarm.Status = isa18.Shelve(alarm.Status, alarmActorOf(ctx), sent.Spec.Reason, until)
		}
		return nil
	})
}
