package frontend

import (
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa18"
)

// AlarmSources returns the source of an Alarm, and those of the consequences that it lists.
func AlarmSources(alarm *v1alpha1.Alarm) []v1alpha1.AlarmSpec {
	sources := []v1alpha1.AlarmSpec{alarm.Spec}
	for _, consequence := range alarm.Status.Consequences {
		sources = append(sources, consequence.Source)
	}
	return sources
}

// AlarmRank orders the alarms of one priority: unsafe equipment first, then what has stopped production, and then the others.
func AlarmRank(alarm *v1alpha1.Alarm) int {
	switch {
	case alarm.Spec.Reason == v1alpha1.ReasonNotSafe:
		return 0
	case slices.ContainsFunc(AlarmSources(alarm), func(source v1alpha1.AlarmSpec) bool { return source.Reason == isa18.ReasonHeld }):
		return 1
	default:
		return 2
	}
}
