package alarm

import (
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa18"
)

// Stored returns a function that returns the active alarms of a Unit's tags. known is false until the cache has all Alarms.
func Stored(alarms caches.Alarms) func(unit types.NamespacedName) (active []runtimeapi.Alarm, known bool) {
	keyOf := func(namespace, kind, name string) types.NamespacedName {
		return types.NamespacedName{Namespace: namespace, Name: kind + "/" + name}
	}
	alarmsOf := alarms.Index("object", func(a *v1alpha1.Alarm) types.NamespacedName { return keyOf(a.Namespace, a.Spec.Kind, a.Spec.Name) })
	return func(unit types.NamespacedName) ([]runtimeapi.Alarm, bool) {
		known := alarms.HasSynced()
		var active []runtimeapi.Alarm
		for _, alarm := range alarmsOf(keyOf(unit.Namespace, isa18.KindUnit, unit.Name)) {
			if status := &alarm.Status; alarm.Active() && alarm.Spec.Tag != "" {
				active = append(active, runtimeapi.Alarm{
					TagKey: runtimeapi.ParseTagKey(alarm.Spec.Tag), Reason: alarm.Spec.Reason, Limit: alarm.Spec.Limit,
					Occurrence: status.OccurrenceID, Priority: string(status.Priority), Since: timeOf(status.RaisedAt).UTC(),
					Summary: status.Summary, Instruction: status.Instruction, Details: status.Details,
				})
			}
		}
		return active, known
	}
}
