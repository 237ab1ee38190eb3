package units

import (
	"maps"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
)

// Obstacle is a problem for which the server refuses START, RESTART, and RESET with a sequence.
type Obstacle struct {
	// Kind and Name are the object that has the problem. Kind is empty for the Unit itself.
	Kind, Name string
	// Module is an IOModule that is not Online. Otherwise Problem describes the problem.
	Module  *v1alpha1.IOModule
	Problem string
	// Final is true if no override ignores the problem.
	Final bool
}

// KindInterlock is the Kind of an Obstacle that is a tripped interlock.
const KindInterlock = "Interlock"

func (o Obstacle) describe(now time.Time) string {
	problem := o.Problem
	if o.Module != nil {
		problem = describeModule(o.Module, now)
	}
	if o.Kind == "" {
		return problem
	}
	return o.Kind + " " + o.Name + ": " + problem
}

// Obstacles returns the present problems for which the server would refuse to start a Unit. It ignores ControlModules of other Units.
// A nil Unit is one that the user may not read.
func Obstacles(
	name string, unit *v1alpha1.Unit, controlModules []*v1alpha1.ControlModule, modules map[string]*v1alpha1.IOModule, now time.Time,
) []Obstacle {
	var out []Obstacle
	required := map[string]bool{}
	for _, controlModule := range controlModules {
		if controlModule.Spec.UnitRef.Name != name {
			continue
		}
		for _, module := range effective.Requires(controlModule) {
			required[module] = true
		}
		conditions := controlModule.Status.Conditions
		found := meta.FindStatusCondition(conditions, v1alpha1.ConditionReferencesResolved)
		if found != nil && found.Status == metav1.ConditionFalse && found.Reason == v1alpha1.ReasonTagInvalid {
			out = append(out, Obstacle{Kind: "ControlModule", Name: controlModule.Name, Problem: found.Message})
		}
		found = meta.FindStatusCondition(conditions, v1alpha1.ConditionOutputTaken)
		if found != nil && found.Status == metav1.ConditionTrue {
			out = append(out, Obstacle{Kind: "ControlModule", Name: controlModule.Name, Problem: found.Message})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(required)) {
		switch module := modules[name]; {
		case module == nil:
			out = append(out, Obstacle{Kind: "IOModule", Name: name, Problem: "does not exist"})
		case module.Status.State != v1alpha1.ModuleOnline && !module.Spec.OutOfServiceAt(now):
			out = append(out, Obstacle{Kind: "IOModule", Name: name, Module: module})
		}
	}
	if unit == nil {
		return out
	}
	if problem := DeviceProblem(unit); problem != nil && problem.Reason != v1alpha1.ReasonValuesTooOld {
		out = append(out, Obstacle{Problem: problem.Message, Final: problem.Reason == v1alpha1.ReasonDeviceExchanged})
	}
	for _, interlock := range Interlocks(unit, now) {
		if interlock.Blocks() {
			out = append(out, Obstacle{Kind: KindInterlock, Name: interlock.Name, Problem: interlock.Trip.Message, Final: true})
		}
	}
	hasLogic := !effective.LogicOf(&unit.Spec).Empty()
	if unresolved := UnresolvedReferences(unit); unresolved != nil {
		out = append(out, Obstacle{Problem: unresolved.Message, Final: hasLogic})
	}
	if !meta.IsStatusConditionTrue(unit.Status.Conditions, v1alpha1.ConditionRuntimeReady) {
		out = append(out, Obstacle{
			Problem: strings.TrimSuffix("its runtime is not ready: "+describeCondition(unit, v1alpha1.ConditionRuntimeReady), ": "),
			Final:   hasLogic,
		})
	}
	return out
}

// DeviceProblem returns the condition EquipmentHealthy if the runtime reports a problem that the state of the IOModule does not show.
func DeviceProblem(unit *v1alpha1.Unit) *metav1.Condition {
	health := findCondition(unit, v1alpha1.ConditionEquipmentHealthy, metav1.ConditionFalse)
	if health == nil {
		return nil
	}
	switch health.Reason {
	case v1alpha1.ReasonModuleMissing, v1alpha1.ReasonModuleFault, v1alpha1.ReasonModuleOffline, v1alpha1.ReasonModuleOutOfService:
		return nil
	default:
		return health
	}
}
