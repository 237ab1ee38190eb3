//go:build extended

package units

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	typed "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

func (s site) alarms() typed.AlarmInterface { return s.client.PhysicalV1alpha1().Alarms(s.name) }

func (s site) waitForAlarm(t *testing.T, name string, state v1alpha1.AlarmState) *v1alpha1.Alarm {
	t.Helper()
	var alarm *v1alpha1.Alarm
	harness.Within(settleLimit).NoError(t, func() (err error) {
		if alarm, err = s.alarms().Get(t.Context(), name, metav1.GetOptions{}); err == nil && alarm.Status.State != state {
			return fmt.Errorf("the Alarm %s is %s, want %s", name, alarm.Status.State, state)
		}
		return err
	})
	return alarm
}

// alarmsAs returns the client of a user with one role.
func (s site) alarmsAs(t *testing.T, role string) typed.AlarmInterface {
	t.Helper()
	_, err := env.Host().RbacV1().RoleBindings(s.name).Create(t.Context(), &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: "alarms-" + role},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: role},
		Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: role + "." + s.name}},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	alarms := env.As(t, role+"."+s.name).PhysicalV1alpha1().Alarms(s.name)
	harness.Within(settleLimit).NoError(t, func() error {
		_, err := alarms.List(t.Context(), metav1.ListOptions{})
		return err
	})
	return alarms
}

// Forty alarms begin and end with their value, do not hold the Unit, and stay until an operator has acknowledged them.
//
// Req: U-01, R-05
func TestAlarmsWaitForTheOperator(t *testing.T) {
	t.Parallel()
	const count = 40
	ctx := t.Context()
	s := newSite(t)
	d := newDevice(t, 1)
	d.Unit(1).SetHolding(0, 90)
	s.addModule(t, "pump", d, 1)
	var tags []v1alpha1.Tag
	for i := range count {
		level := readOnlyTag(fmt.Sprint("level", i), "pump", temperature)
		level.EngineeringUnit = "%"
		level.Description = "Level of the tank"
		level.Alarm = &v1alpha1.TagAlarm{
			High: new(80.), Delay: &scalar.Duration{}, Priority: v1alpha1.AlarmHigh, Instruction: "Close valve V7.",
		}
		tags = append(tags, level)
	}
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{}, tags...)
	operator := s.alarmsAs(t, "fieldplane-unit-operator")
	watcher := s.alarmsAs(t, "fieldplane-unit-stop")
	// waitFor waits until the other screen has a number of the Unit's alarms in a state.
	waitFor := func(want int, state v1alpha1.AlarmState) (alarms []v1alpha1.Alarm) {
		t.Helper()
		harness.Within(contactLimit).For(t, fmt.Sprint(want, " alarms are ", state), func() bool {
			selector := "spec.kind=Unit,spec.name=mixing,status.state=" + string(state)
			list, err := watcher.List(ctx, metav1.ListOptions{FieldSelector: selector})
			require.NoError(t, err)
			alarms = slices.DeleteFunc(list.Items, func(a v1alpha1.Alarm) bool { return a.Spec.Reason != v1alpha1.ReasonOutsideLimits })
			return len(alarms) == want
		})
		return alarms
	}
	acknowledge := func(user typed.AlarmInterface, alarm v1alpha1.Alarm) error {
		_, err := user.Acknowledge(ctx, alarm.Name, &v1alpha1.AlarmAcknowledgeRequest{
			Spec: v1alpha1.AlarmAcknowledgeRequestSpec{OccurrenceID: alarm.Status.OccurrenceID, Reason: "seen"},
		}, metav1.CreateOptions{})
		return err
	}
	shelve := func(user typed.AlarmInterface, name string, duration time.Duration) error {
		_, err := user.Shelve(ctx, name, &v1alpha1.AlarmShelveRequest{
			Spec: v1alpha1.AlarmShelveRequestSpec{Duration: &metav1.Duration{Duration: duration}, Reason: "repair"},
		}, metav1.CreateOptions{})
		return err
	}

	raised := waitFor(count, v1alpha1.AlarmUnacknowledged)
	first := raised[0]
	assert.Equal(t, "mixing.mixing.level0.high", first.Name)
	assert.Equal(t, "Level of the tank – above 80 %", first.Status.Summary)
	assert.Contains(t, first.Status.Details, "mixing/level0")
	waitForEvents(t, s.name, "mixing", "Warning", "AlarmRaised")
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)
	s.runPlugin(t, 0, []string{"status", "mixing", "-o", "wide"}, "mixing/level0", "above 80 %", "Close valve V7.")
	assert.Contains(t, env.MustKubectl(t, "", "get", "alarms", "-n", s.name), "above 80 %")

	assert.True(t, apierrors.IsForbidden(acknowledge(watcher, first)))
	assert.True(t, apierrors.IsForbidden(shelve(watcher, first.Name, time.Hour)))
	_, err := s.alarms().Update(ctx, &first, metav1.UpdateOptions{})
	assert.True(t, apierrors.IsForbidden(err), "only the server writes Alarms: %v", err)
	stale := first
	stale.Status.OccurrenceID = "previous"
	assert.True(t, apierrors.IsConflict(acknowledge(operator, stale)))

	require.NoError(t, acknowledge(operator, first))
	require.NoError(t, acknowledge(operator, first))
	assert.Equal(t, "fieldplane-unit-operator."+s.name, waitFor(1, v1alpha1.AlarmAcknowledged)[0].Status.Acknowledgement.Actor)
	require.NoError(t, shelve(operator, first.Name, time.Second))
	waitFor(count, v1alpha1.AlarmUnacknowledged)

	d.Unit(1).SetHolding(0, 60)
	for _, alarm := range waitFor(count, v1alpha1.AlarmReturned) {
		require.NoError(t, acknowledge(operator, alarm))
	}
	waitFor(0, v1alpha1.AlarmReturned)
	waitFor(0, v1alpha1.AlarmAcknowledged)
	harness.Within(settleLimit).For(t, "the Unit counts no alarm", func() bool { return s.unit(t, "mixing").Status.AlarmCount == 0 })
	assert.Equal(t, v1alpha1.UnitRunning, s.unit(t, "mixing").Status.State)
}

// A value leaves its limits. It has an Alarm, the trend shows the value, and a restart of the runtime does not begin the alarm again.
//
// Req: P-15, U-02
func TestAlarmOutlivesRestartOfRuntime(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "tank", d, 1)
	tag := readOnlyTag("temperature", "tank", temperature)
	tag.EngineeringUnit = "°C"
	tag.Alarm = &v1alpha1.TagAlarm{
		High: new(300.), Delay: &scalar.Duration{Duration: 3 * time.Second}, Priority: v1alpha1.AlarmHigh,
		Instruction: "Close valve V7.",
	}
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{KeyValues: []string{"mixing/temperature"}}, tag)
	s.ready(t, "mixing")
	// A Unit can be ready before it has read this tag, because no interlock uses it.
	harness.Within(settleLimit).For(t, "the runtime has read the normal temperature", func() bool {
		read, err := s.tag(t, "mixing", "temperature")
		return err == nil && ptr.Deref(read.Value, "") == "215"
	})
	const name = "mixing.mixing.temperature.high"
	alarms := kubekit.Record[*v1alpha1.Alarm](t, kubekit.Named(name, s.alarms().Watch))

	left := time.Now()
	d.Unit(1).SetHolding(0, 321)
	began := alarms.FirstSince(t, left, settleLimit, "an alarm", (*v1alpha1.Alarm).Active)
	alarm := began.Object.Status
	assert.Equal(t, "mixing/temperature", began.Object.Spec.Tag)
	assert.Equal(t, "mixing/temperature is above 300 °C", alarm.Summary)
	assert.Equal(t, v1alpha1.AlarmHigh, alarm.Priority)
	assert.Equal(t, "Close valve V7.", alarm.Instruction)
	require.NotNil(t, alarm.RaisedAt)
	assert.False(t, alarm.RaisedAt.Time.Before(left.Truncate(time.Second)), alarm)
	assert.False(t, alarm.RaisedAt.After(began.At), alarm)
	harness.Within(settleLimit).Until(t, func() string {
		tags, err := s.units().ListTags(t.Context(), "mixing", v1alpha1.TagListOptions{Since: "10m", Tags: []string{"mixing/temp*"}})
		require.NoError(t, err)
		lowest := 1e9
		highest := 0.
		for _, interval := range tags.Items[0].Trend {
			lowest = min(lowest, interval.Min)
			highest = max(highest, interval.Max)
		}
		if lowest != 215 || highest != 321 {
			return fmt.Sprintf("the trend is %+v", tags.Items[0].Trend)
		}
		return ""
	})
	s.runPlugin(t, 0, []string{"tags", "mixing", "--since", "1m"}, "MIN", "215", "321", "█")

	pod := s.pod(t, s.unit(t, "mixing").Status.RuntimePodName)
	killed := time.Now()
	require.NoError(t, syscall.Kill(pidOf(t, pod), syscall.SIGKILL))
	harness.Within(contactLimit).Until(t, func() string {
		if restarts := s.pod(t, pod.Name).Status.ContainerStatuses[0].RestartCount; restarts == 0 {
			return "the runtime has not restarted"
		}
		return ""
	})
	s.ready(t, "mixing")
	d.Unit(1).SetHolding(0, 215)
	ended := alarms.FirstSince(t, killed, settleLimit, "the end of the alarm", func(a *v1alpha1.Alarm) bool { return !a.Active() })
	assert.Equal(t, alarm.OccurrenceID, ended.Object.Status.OccurrenceID)
	assert.Equal(t, v1alpha1.AlarmReturned, ended.Object.Status.State)
	// The new program has measured the value inside the limits for the delay. Before, it could not end the alarm.
	assert.GreaterOrEqual(t, ended.At.Sub(killed), tag.Alarm.Delay.Duration)
}

// A device with alarms on all its tags and with interlocks fails. Only the device and NOT SAFE appear, and the hold after the repair.
//
// Req: R-07
func TestPulledCableRaisesThreeAlarms(t *testing.T) {
	t.Parallel()
	const count = 20
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "plc", d, 1)
	tags := []v1alpha1.Tag{outputTag("speed", "plc", speed, "0")}
	var spec v1alpha1.UnitSpec
	for i := range count {
		level := readOnlyTag(fmt.Sprint("level", i), "plc", temperature)
		level.Alarm = &v1alpha1.TagAlarm{High: new(1000.), Delay: &scalar.Duration{}, Instruction: "Close valve V7."}
		tags = append(tags, level)
		if i < 6 {
			condition := v1alpha1.TagCondition{Tag: "mixing/" + level.Name, Above: new(2000.)}
			spec.Interlocks = append(spec.Interlocks, v1alpha1.Interlock{Name: level.Name, TagCondition: condition})
		}
	}
	s.addUnit(t, "mixing", spec, tags...)
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)

	d.Blackhole(true)
	s.waitForAlarm(t, "mixing.not-safe", v1alpha1.AlarmUnacknowledged)
	harness.Within(settleLimit).For(t, "the device has its consequences", func() bool {
		return s.waitForAlarm(t, "plc.not-online", v1alpha1.AlarmUnacknowledged).Status.ConsequenceCount >= count
	})
	_, err := s.alarms().Shelve(t.Context(), "mixing.not-safe", &v1alpha1.AlarmShelveRequest{
		Spec: v1alpha1.AlarmShelveRequestSpec{Duration: &metav1.Duration{Duration: time.Hour}, Reason: "repair"},
	}, metav1.CreateOptions{})
	assert.True(t, apierrors.IsBadRequest(err), "%v", err)

	d.Blackhole(false)
	s.waitForAlarm(t, "plc.not-online", v1alpha1.AlarmReturned)
	s.waitForAlarm(t, "mixing.held", v1alpha1.AlarmUnacknowledged)
	s.waitForAlarm(t, "mixing.not-safe", v1alpha1.AlarmReturned)
	list, err := s.alarms().List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	assert.Len(t, list.Items, 3)
}
