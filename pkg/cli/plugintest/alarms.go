package plugintest

import (
	"errors"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa18"
)

// TagAlarm returns an unacknowledged alarm of a Unit's tag that has been above its limit for five minutes.
func TagAlarm(unit, tag string, priority v1alpha1.AlarmPriority, edits ...func(*v1alpha1.Alarm)) *v1alpha1.Alarm {
	alarm := &v1alpha1.Alarm{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a"},
		Spec: v1alpha1.AlarmSpec{
			Kind: isa18.KindUnit, Name: unit, Reason: v1alpha1.ReasonOutsideLimits, Tag: tag, Limit: v1alpha1.LimitHigh,
		},
		Status: isa18.Begin(v1alpha1.AlarmStatus{}, "first", Now().Add(-5*time.Minute)),
	}
	alarm.Status.Priority = priority
	alarm.Status.Summary = tag + " is above 80"
	alarm.Status.Instruction = "Close valve V7."
	for _, edit := range edits {
		edit(alarm)
	}
	alarm.Name = isa18.Name(alarm.Spec)
	return alarm
}

// AlarmEnded ends an alarm a minute ago.
func AlarmEnded(alarm *v1alpha1.Alarm) {
	alarm.Status = isa18.End(alarm.Status, Now().Add(-time.Minute))
}

// AlarmAcknowledged lets bob acknowledge an alarm.
func AlarmAcknowledged(alarm *v1alpha1.Alarm) {
	alarm.Status = isa18.Acknowledge(alarm.Status, "bob", "", Now())
}

// AlarmShelved lets bob shelve an alarm for an hour.
func AlarmShelved(alarm *v1alpha1.Alarm) {
	alarm.Status = isa18.Shelve(alarm.Status, "bob", "loose sensor", Now().Add(time.Hour))
}

// handleAlarm acknowledges or shelves a stored alarm for the user alice.
func (s *Session) handleAlarm(action clienttesting.Action) (bool, runtime.Object, error) {
	create := action.(clienttesting.CreateActionImpl)
	stored, err := s.Client.Tracker().Get(create.Resource, create.Namespace, create.Name)
	if err != nil {
		return true, nil, err
	}
	alarm := stored.(*v1alpha1.Alarm)
	switch request := create.Object.(type) {
	case *v1alpha1.AlarmAcknowledgeRequest:
		if request.Spec.OccurrenceID != alarm.Status.OccurrenceID {
			return true, nil, apierrors.NewConflict(create.Resource.GroupResource(), alarm.Name, errors.New("it has begun again"))
		}
		alarm.Status = isa18.Acknowledge(alarm.Status, "alice", request.Spec.Reason, Now())
	case *v1alpha1.AlarmShelveRequest:
		if request.Spec.Unshelve {
			alarm.Status = isa18.Unshelve(alarm.Status, "alice", Now())
		} else {
			alarm.Status = isa18.Shelve(alarm.Status, "alice", request.Spec.Reason, Now().Add(request.Spec.Duration.Duration))
		}
	}
	return true, create.Object, s.Client.Tracker().Update(create.Resource, alarm, create.Namespace)
}
