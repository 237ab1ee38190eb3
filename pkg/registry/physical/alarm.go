package physical

import (
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/registry/rest"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// Alarms serves the main resource.
type Alarms struct{ *object.REST }

var _ rest.CategoriesProvider = &Alarms{}

// Categories keeps Alarms out of the category fieldplane. Users export, apply and delete that category as a whole, which would fail for
// Alarms: only the server writes them.
func (*Alarms) Categories() []string { return nil }

// InstallAlarms adds the resource alarms and its subresources to a group.
func InstallAlarms(group object.Group) error {
	err := object.Install(group, object.Kind{
		Resource:   physical.Resource("alarms"),
		Empty:      &physical.Alarm{},
		EmptyList:  &physical.AlarmList{},
		Attributes: object.Attributes(alarmFields),
		Table:      newAlarmTable(group.Clock),
	}, object.SpecStatus[*physical.Alarm, physical.AlarmSpec, struct{}]{
		Spec: func(alarm *physical.Alarm) *physical.AlarmSpec { return &alarm.Spec },
		// Declare no status, so that the main resource writes the status together with the spec, and no Alarm exists without a state.
		// That is safe, because only the server writes Alarms.
		Status:         func(*physical.Alarm) *struct{} { return &struct{}{} },
		Validate:       validateAlarm,
		ValidateUpdate: func(alarm, _ *physical.Alarm) field.ErrorList { return validateAlarm(alarm) },
	})
	if err != nil {
		return err
	}
	store := group.Served["alarms"].(*object.REST)
	group.Served["alarms"] = &Alarms{store}
	group.Served["alarms/acknowledge"] = &Acknowledge{alarmAction{alarms: store, clock: group.Clock}}
	group.Served["alarms/shelve"] = &Shelve{alarmAction{alarms: store, clock: group.Clock}}
	return nil
}

func alarmFields(alarm *physical.Alarm) fields.Set {
	return fields.Set{
		physical.AlarmKindField:  alarm.Spec.Kind,
		physical.AlarmNameField:  alarm.Spec.Name,
		physical.AlarmStateField: string(alarm.Status.State),
	}
}

// validateAlarm requires the name that is derived from the spec. Names are unique, so each source of alarms has only one Alarm.
func validateAlarm(alarm *physical.Alarm) field.ErrorList {
	if name := isa18.Name(alarm.Spec); alarm.Name != name {
		return field.ErrorList{field.Invalid(field.NewPath("metadata", "name"), alarm.Name, "must be "+name+" for this spec")}
	}
	return nil
}
