package recording

import (
	"context"
	"maps"
	"path"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/storage"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal/records"
)

// lookupTimeout limits a read from the watch cache.
const lookupTimeout = time.Second

// affectedUnits returns the sorted names of the Units whose journals must show a change of another object. For example, the fault of a
// device appears in the journal of each Unit that uses the device.
//
// found has the records of the change, and is not empty. If the change is an edit of the object, that record comes first, and any other
// records follow.
func (s *Stores) affectedUnits(change records.Change, found []*physical.JournalRecord) []string {
	if found[0].Action == physical.ActionDeleted {
		change.New = nil // Treat the object as gone, even if a finalizer still keeps it.
	}
	var names []string
	switch object := change.Object().(type) {
	case *physical.ControlModule:
		names = s.unitsOfControlModule(change)
	case *physical.IOModule, *physical.DeviceProfile, *physical.Controller:
		if hasEdit := found[0].Type == physical.RecordEdit; hasEdit {
			names = slices.Collect(maps.Keys(s.Index.EffectsOf(change.Old, change.New)))
		}
		// A record that is not an edit is about the state of an IOModule, or its time out of service. That affects all Units that use the
		// device.
		if hasOtherRecord := found[len(found)-1].Type != physical.RecordEdit; hasOtherRecord {
			for _, unit := range s.Index.UnitsOf(types.NamespacedName{Namespace: object.GetNamespace(), Name: object.GetName()}) {
				names = append(names, unit.Name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// unitsOfControlModule returns the Units that a ControlModule affects before or after a change. A name can appear several times.
func (s *Stores) unitsOfControlModule(change records.Change) []string {
	var names []string
	for _, version := range []metav1.Object{change.Old, change.New} {
		if controlModule, ok := version.(*physical.ControlModule); ok {
			names = append(names, controlModule.Spec.UnitRef.Name)
			// Include the Units that write the same outputs, because this ControlModule can take an output from them.
			for _, conflict := range s.Index.Conflicts(controlModule) {
				names = append(names, conflict.Older.Unit, conflict.Newer.Unit)
			}
		}
	}
	return names
}

// declarations returns the ControlModules of a Unit, and the IOModules that they use.
func (s *Stores) declarations(namespace, name string) ([]*physical.ControlModule, []*physical.IOModule) {
	unit := types.NamespacedName{Namespace: namespace, Name: name}
	var modules []*physical.IOModule
	for _, required := range s.Index.ModulesOf(unit) {
		if module := s.Index.Module(types.NamespacedName{Namespace: namespace, Name: required}); module != nil {
			modules = append(modules, module)
		}
	}
	return s.Index.ControlModulesOf(unit), modules
}

// runOf returns the ID of the current run of a Unit from the watch cache, or "". It ignores a cancellation of the request, because a stored
// change needs its records even if the client has gone.
func (s *Stores) runOf(request context.Context, namespace, name string) string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(request), lookupTimeout)
	defer cancel()
	unit := &physical.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}}
	key, err := s.unitKey(unit)
	if err != nil || s.units.Get(ctx, key, storage.GetOptions{ResourceVersion: "0"}, unit) != nil {
		return ""
	}
	return records.OpenRun(unit)
}

// alarmsAt returns the Alarms in the namespace of a change from the watch cache. If that fails, it records a gap.
func (s *Stores) alarmsAt(request context.Context, change records.Change) []physical.Alarm {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(request), lookupTimeout)
	defer cancel()
	var list physical.AlarmList
	options := storage.ListOptions{ResourceVersion: "0", Predicate: storage.Everything, Recursive: true}
	if err := s.alarms.GetList(ctx, path.Join(s.alarmPrefix, change.Object().GetNamespace()), options, &list); err != nil {
		s.recordGap(change, nil, "its active alarms could not be read")
	}
	return list.Items
}
