package alarm

import (
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa18"
)

// A flood of alarms must not fill the store, so each namespace has a budget of Alarms. The problems beyond the budget get no Alarm of their
// own. The single Alarm TooManyAlarms lists them as its "consequences" instead.

// A namespace gets a new Alarm only while it has fewer Alarms than the budget for its priority.
const budgetHigh, budgetMedium, budgetLow = 1000, 800, 500

// withinBudget limits the number of Alarms in a namespace. stored is the number of Alarms that exist, and overflow is a track for the alarm
// TooManyAlarms. The problems that find no room become consequences of overflow, which is then the first problem of the result.
func withinBudget(problems []*problem, overflow *track, stored int) []*problem {
	excess := &problem{track: overflow, urgency: overflow.priority}
	var kept []*problem
	overflows := false
	for _, p := range problems {
		switch {
		case p.source == overflow.source:
			// A rule has raised the same alarm, because a runtime has more alarms than it can list.
			overflows = true
		case p.stored != nil:
			// The Alarm exists, so it needs no further room.
			kept = append(kept, p)
		case exempt(p.source) || stored < budgetOf(p.urgency):
			kept = append(kept, p)
			stored++
		default:
			overflows = true
			for _, t := range append(p.consequences, p.track) {
				excess.addConsequence(t)
			}
		}
	}
	if overflows {
		slices.SortFunc(excess.consequences, compareTracks)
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
		details:     "The missing alarms appear when there is room, the most urgent first. NOT SAFE always appears.",
	}
}
