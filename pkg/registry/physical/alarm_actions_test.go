package physical

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"
	clocktesting "k8s.io/utils/clock/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa18"
)

// oneAlarm is a store with one Alarm.
type oneAlarm struct {
	rest.Updater
	alarm *physical.Alarm
}

func (s *oneAlarm) Update(ctx context.Context, _ string, info rest.UpdatedObjectInfo, _ rest.ValidateObjectFunc,
	_ rest.ValidateObjectUpdateFunc, _ bool, options *metav1.UpdateOptions,
) (runtime.Object, bool, error) {
	updated, err := info.UpdatedObject(ctx, s.alarm)
	if err == nil && len(options.DryRun) == 0 {
		s.alarm = updated.(*physical.Alarm)
	}
	return updated, false, err
}

// Req: R-05
func TestRequestsChangeOnlyWhatTheyName(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	acknowledge := func(id, note string) runtime.Object {
		return &physical.AlarmAcknowledgeRequest{Spec: physical.AlarmAcknowledgeRequestSpec{OccurrenceID: id, Reason: note}}
	}
	shelve := func(duration time.Duration, reason string, unshelve bool) runtime.Object {
		sent := &physical.AlarmShelveRequest{Spec: physical.AlarmShelveRequestSpec{Reason: reason, Unshelve: unshelve}}
		if duration != 0 {
			sent.Spec.Duration = &metav1.Duration{Duration: duration}
		}
		return sent
	}
	raised := isa18.Begin(physical.AlarmStatus{}, "second", now)
	for name, tc := range map[string]struct {
		sent    runtime.Object
		dryRun  []string
		denied  error
		want    physical.AlarmStatus
		refused func(error) bool
	}{
		"acknowledge":         {sent: acknowledge("second", "seen"), want: isa18.Acknowledge(raised, "alice", "seen", now)},
		"dry run":             {sent: acknowledge("second", ""), dryRun: []string{metav1.DryRunAll}, want: raised},
		"previous occurrence": {sent: acknowledge("first", ""), refused: apierrors.IsConflict},
		"no occurrence":       {sent: acknowledge("", ""), refused: apierrors.IsInvalid},
		"escape in the note":  {sent: acknowledge("second", "\x1b[2J"), refused: apierrors.IsInvalid},
		"long note":           {sent: acknowledge("second", strings.Repeat("a", 1025)), refused: apierrors.IsInvalid},
		"policy":              {sent: acknowledge("second", ""), denied: apierrors.NewBadRequest("no"), refused: apierrors.IsBadRequest},
		"shelve": {sent: shelve(time.Hour, "repair", false),
			want: isa18.Shelve(raised, "alice", "repair", now.Add(time.Hour))},
		"no reason":          {sent: shelve(time.Hour, " ", false), refused: apierrors.IsInvalid},
		"no end":             {sent: shelve(0, "repair", false), refused: apierrors.IsInvalid},
		"too short":          {sent: shelve(time.Millisecond, "repair", false), refused: apierrors.IsInvalid},
		"too long":           {sent: shelve(169*time.Hour, "repair", false), refused: apierrors.IsInvalid},
		"unshelve with time": {sent: shelve(time.Hour, "", true), refused: apierrors.IsInvalid},
		"unshelve, no shelf": {sent: shelve(0, "", true), want: raised},
		"policy for shelves": {sent: shelve(0, "", true), denied: errors.New("no"), refused: func(err error) bool { return err != nil }},
	} {
		t.Run(name, func(t *testing.T) {
			store := &oneAlarm{alarm: &physical.Alarm{Status: raised}}
			shared := alarmAction{alarms: store, clock: clocktesting.NewFakeClock(now)}
			var subresource rest.NamedCreater = &Shelve{shared}
			if _, ok := tc.sent.(*physical.AlarmAcknowledgeRequest); ok {
				subresource = &Acknowledge{shared}
			}
			ctx := request.WithUser(t.Context(), &user.DefaultInfo{Name: "alice"})
			admit := func(context.Context, runtime.Object) error { return tc.denied }
			_, err := subresource.Create(ctx, "mixing.held", tc.sent, admit, &metav1.CreateOptions{DryRun: tc.dryRun})
			if tc.refused != nil {
				assert.True(t, tc.refused(err), "%v", err)
				assert.Equal(t, raised, store.alarm.Status)
				return
			}
			require.NoError(t, err)
			assert.Equal(t, tc.want, store.alarm.Status)
		})
	}
}

// Req: R-07
func TestSomeAlarmsCannotBeShelved(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for _, reason := range []string{physical.ReasonNotSafe, physical.ReasonTooManyAlarms} {
		raised := isa18.Begin(physical.AlarmStatus{}, "first", now)
		store := &oneAlarm{alarm: &physical.Alarm{Spec: physical.AlarmSpec{Reason: reason}, Status: raised}}
		shelve := &Shelve{alarmAction{alarms: store, clock: clocktesting.NewFakeClock(now)}}
		sent := &physical.AlarmShelveRequest{
			Spec: physical.AlarmShelveRequestSpec{Reason: "repair", Duration: &metav1.Duration{Duration: time.Hour}},
		}
		_, err := shelve.Create(t.Context(), "a", sent, func(context.Context, runtime.Object) error { return nil }, &metav1.CreateOptions{})
		assert.True(t, apierrors.IsBadRequest(err), "%s: %v", reason, err)
		assert.Equal(t, raised, store.alarm.Status)
	}
}
