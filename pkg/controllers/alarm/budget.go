package alarm

import (
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa18"
)

// An alarm flood must not fill the store, so each namespace has an Alarm budget. The root causes beyond the budget get no Alarm of their
// own. The single Alarm TooManyAlarms lists them as its consequences instead.

// A namespace gets a new Alarm only while it has fewer Alarms than the budget for its priority.
const budgetHigh, budgetMedium, budgetLow = 1000, 800, 500

// withinBudget limits the number of Alarms in a namespace. stored is the number of Alarms that exist, and overflow is a condition for the
// alarm TooManyAlarms. The root causes that exceed the budget become consequences of overflow, which is then the first root cause of the
// result.
func withinBudget(rootCauses []*rootCause, overflow *alarmCondition, stored int) []*rootCause {
	excess := &rootCause{alarmCondition: overflow, urgency: overflow.priority}
	var kept []*rootCause
	overflows := false
	for _, rc := range rootCauses {
		switch {
		case rc.source == overflow.source:
			// A rule has raised the same alarm, because a runtime has more alarms than it can list.
			overflows = true
		case rc.stored != nil:
			// An existing Alarm already counts against the budget.
			kept = append(kept, rc)
		case exempt(rc.source) || stored < budgetOf(rc.urgency):
			kept = append(kept, rc)
			stored++
		default:
			overflows = true
			for _, cond := range append(rc.consequences, rc.alarmCondition) {
				excess.addConsequence(cond)
			}
		}
	}
	if overflows {
		slices.SortFunc(excess.consequences, compareConditions)
		kept = slices.Insert(kept, 0, excess)
	}
	return kept
}

// exempt reports whether a source gets an Alarm even if the budget is used up. These sources cannot cause a flood, because there is only
// one for each Unit, and a few for each namespace.
func exempt(source v1alpha1.AlarmSpec) bool {
	general := source.Kind == isa18.KindNamespace || source.Kind == isa18.KindServer
	return general || source.Reason == v1alpha1.ReasonNotSafe
}

func budgetOf(priority v1alpha1.AlarmPriority) int {
	switch priority {
	case v1alpha1.AlarmHigh:
		return budgetHigh
	case v1alpha1.AlarmMedium:
		return budgetMedium
	default:
		return budgetLow
	}
}

// tooMany returns the alarm of a namespace that cannot show all its alarms.
func tooMany(namespace string) (v1alpha1.AlarmSpec, finding) {
	return sourceOf(isa18.KindNamespace, namespace, v1alpha1.ReasonTooManyAlarms), finding{
		priority: v1alpha1.AlarmMedium, summary: "There are too many alarms to list them all", wait: settleDelay,
		instruction: "Watch the equipment. Acknowledge the Returned alarms, and remove the causes of the others.",
		details:     "The missing alarms appear when there is capacity, the most urgent first. NOT SAFE always appears.",
	}
}
