package physical

import (
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

type controlModuleTable = object.Table[*physical.ControlModule]

// newControlModuleTable defines the columns of kubectl get controlmodules.
func newControlModuleTable(clock clock.PassiveClock) controlModuleTable {
	table := controlModuleTable{Clock: clock}
	table.Columns = []object.Column[*physical.ControlModule]{
		{
			Name:        "Unit",
			Description: "Unit that the ControlModule belongs to.",
			Cell:        func(m *physical.ControlModule) any { return m.Spec.UnitRef.Name },
		},
		{Name: "Tags", Description: "Number of tags.", Type: "integer", Cell: func(m *physical.ControlModule) any {
			if m.Status.TagCount != nil {
				return int64(*m.Status.TagCount)
			}
			return int64(len(m.Spec.Tags))
		}},
		{
			Name:        "References",
			Description: "Resolved, or the problem: a missing object, an invalid tag, or an output that another tag writes.",
			Cell:        func(m *physical.ControlModule) any { return referencesCell(m).Reason },
		},
		{
			Name:        "Message",
			Description: "Description of the problem.",
			Wide:        true,
			Cell:        func(m *physical.ControlModule) any { return referencesCell(m).Message },
		},
	}
	return table
}

// referencesCell returns the condition ReferencesResolved, or an empty one before it is known. If the references are resolved, a condition
// OutputConflict replaces it.
func referencesCell(m *physical.ControlModule) metav1.Condition {
	resolved := meta.FindStatusCondition(m.Status.Conditions, physical.ConditionReferencesResolved)
	if resolved == nil {
		return metav1.Condition{}
	}
	outputConflict := meta.FindStatusCondition(m.Status.Conditions, physical.ConditionOutputConflict)
	if outputConflict != nil && resolved.Status == metav1.ConditionTrue {
		return metav1.Condition{Reason: outputConflict.Type, Message: outputConflict.Message}
	}
	return *resolved
}
