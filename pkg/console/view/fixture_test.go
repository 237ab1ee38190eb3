package view

import (
	"maps"
	"slices"
	"strings"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/console/access"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
)

var now = plugintest.Now()

func named(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: "site-a", Name: name} }

// plantOf returns a site with these objects.
func plantOf(objects ...metav1.Object) *snapshot.Site {
	byResource := map[string]map[string]metav1.Object{}
	for _, object := range objects {
		var resource string
		switch object.(type) {
		case *physical.Unit:
			resource = snapshot.ResourceUnits
		case *physical.IOModule:
			resource = snapshot.ResourceModules
		case *physical.ControlModule:
			resource = snapshot.ResourceControlModules
		case *physical.Alarm:
			resource = snapshot.ResourceAlarms
		case *physical.DeviceScan:
			resource = snapshot.ResourceScans
		case *physical.Controller:
			resource = snapshot.ResourceControllers
		case *talos.TalosCluster:
			resource = snapshot.ResourceClusters
		default:
			resource = snapshot.ResourceMachines
		}
		if byResource[resource] == nil {
			byResource[resource] = map[string]metav1.Object{}
		}
		byResource[resource][object.GetName()] = object
	}
	source := snapshot.NewSource("site-a")
	for resource, byName := range byResource {
		source.Replace(resource, byName)
	}
	return source.Snapshot(access.User{Permissions: access.PermissionsOf(allRules), Readable: slices.Collect(maps.Keys(byResource))})
}

var allRules = []authorizationv1.ResourceRule{{Verbs: []string{"*"}, APIGroups: []string{"*"}, Resources: []string{"*"}}}

func device(name, address string, state physical.ModuleState, reason string, edits ...func(*physical.IOModule)) *physical.IOModule {
	module := &physical.IOModule{
		ObjectMeta: named(name),
		Spec: physical.IOModuleSpec{
			Protocol: physical.ProtocolModbus, Modbus: &physical.ModbusConnection{Endpoint: "tcp://" + address},
		},
		Status: physical.IOModuleStatus{
			State: state, Reason: reason, LastTransitionTime: plugintest.Ago(time.Minute), ProbePodName: "network-io-probe",
		},
	}
	for _, edit := range edits {
		edit(module)
	}
	return module
}

func mixer(name string, edits ...func(*physical.Unit)) *physical.Unit {
	unit := plugintest.Mixer(append([]func(*physical.Unit){func(u *physical.Unit) { u.Name = name }}, edits...)...)
	if unit.Status.Advice == nil && len(unit.Status.Blockers) == 0 {
		plugintest.Unblocked(unit)
	}
	return unit
}

// wire returns a ControlModule that makes a Unit need devices.
func wire(unit string, modules ...string) *physical.ControlModule {
	part := &physical.ControlModule{ObjectMeta: named(unit)}
	part.Spec.UnitRef.Name = unit
	for _, module := range modules {
		part.Spec.Tags = append(part.Spec.Tags, physical.Tag{
			Name: module, IOModuleRef: physical.IOModuleReference{Name: module}, Address: "holding:0",
			DataType: "uint16", Access: physical.AccessReadWrite,
			Range: &physical.ValueRange{Low: new(0.0), High: new(100.0)}, Role: physical.TagRoleSetpoint,
		})
	}
	return part
}

func heldByOperator(u *physical.Unit) {
	u.Status.State = physical.UnitHeld
	u.Status.Hold = &physical.UnitHold{
		Causes: []physical.UnitHoldCause{{Cause: physical.HoldCauseOperator, Object: "bob"}},
	}
	u.Status.LastCommand = &physical.UnitCommandRecord{
		Command: physical.CommandHold, Actor: "bob", Reason: "leak at the pump", Outcome: physical.CommandDone,
	}
}

// raised returns an unacknowledged Alarm with a name, which is also its message. The object is "Unit/mixing" or "Unit/mixing/tank/level".
func raised(name, object string, priority physical.AlarmPriority, edits ...func(*physical.Alarm)) *physical.Alarm {
	parts := append(strings.SplitN(object, "/", 3), "")
	alarm := &physical.Alarm{
		ObjectMeta: named(name),
		Spec:       physical.AlarmSpec{Kind: parts[0], Name: parts[1], Tag: parts[2], Reason: "Problem"},
		Status: physical.AlarmStatus{
			State: physical.AlarmUnacknowledged, OccurrenceID: "1", Priority: priority, Summary: name,
			RaisedAt: plugintest.Ago(time.Minute),
		},
	}
	for _, edit := range edits {
		edit(alarm)
	}
	return alarm
}

// suppresses adds a consequence of an object such as "Unit/mixing".
func suppresses(object string) func(*physical.Alarm) {
	kind, name, _ := strings.Cut(object, "/")
	return func(a *physical.Alarm) {
		source := physical.AlarmSpec{Kind: kind, Name: name}
		a.Status.Consequences = append(a.Status.Consequences, physical.AlarmConsequence{Source: source, Summary: object})
		a.Status.ConsequenceCount++
	}
}

func because(reason string) func(*physical.Alarm) {
	return func(a *physical.Alarm) { a.Spec.Reason = reason }
}

func acknowledged(a *physical.Alarm) { a.Status.State = physical.AlarmAcknowledged }

func returned(a *physical.Alarm) {
	a.Status.State = physical.AlarmReturned
	a.Status.ReturnedAt = plugintest.Ago(time.Second)
}

func shelved(a *physical.Alarm) {
	a.Status.State = physical.AlarmShelved
	a.Status.Shelf = &physical.AlarmShelf{Actor: "bob", Reason: "broken sensor", Until: *plugintest.Ago(-time.Hour)}
}

func names[T any](all []T, name func(T) string) []string {
	out := make([]string, len(all))
	for i := range all {
		out[i] = name(all[i])
	}
	return slices.Clip(out)
}
