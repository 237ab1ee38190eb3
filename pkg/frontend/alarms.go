package frontend

import "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"

// AlarmSources returns the source of an Alarm, and those of the consequences that it lists.
func AlarmSources(alarm *v1alpha1.Alarm) []v1alpha1.AlarmSpec {
	sources := []v1alpha1.AlarmSpec{alarm.Spec}
	for _, consequence := range alarm.Status.Consequences {
		sources = append(sources, consequence.Source)
	}
	return sources
}
