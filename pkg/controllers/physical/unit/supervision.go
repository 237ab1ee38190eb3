package unit

import (
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/unit/decision"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// A Unit is supervised while the controllers can reconcile all objects from which they learn of its faults. If one of these reconciles
// panics, the server may miss a fault. It then refuses to start the Unit. It also stops sending desired states, because a runtime without
// them holds a running Unit by itself when it loses a device.
//
// The Tracker has these failures. It records each under the failed object and a Source: the controller, and the step of its work. A
// "failure" in this file is always such an internal error of the server, and a "fault" is a problem in the plant.

// dependenciesStep is the step for a failure that a Unit inherits from an object that it needs, such as an IOModule.
const dependenciesStep = "dependencies"

// supervise reconciles a Unit. After a panic it stops sending the desired state, so that the runtime holds the Unit if it loses a device.
func (c *Controller) supervise(ctx context.Context, key types.NamespacedName) (again work.Again, err error) {
	if caught := panics.Try(func() { again, err = c.reconcile(ctx, key) }); caught != nil {
		c.Runtimes.Forget(key)
		// Pass the panic on, so that the worker marks the Unit as failed.
		panic(caught)
	}
	return again, err
}

// endsSupervision reports whether a failure from this source can make the server miss a fault. That applies to the controllers that take
// part in detecting faults. The failures that earlier reconciles of the Unit itself have recorded do not count: the present reconcile
// replaces them, and the Unit would otherwise never recover.
func (c *Controller) endsSupervision(s failure.Source) bool {
	// A reconcile of the Unit leaves failures under two steps: the worker records a panic under Name, the name of this controller and its
	// queue, and checkSupervision records under dependenciesStep.
	isReconcileStep := s.Step == Name || s.Step == dependenciesStep
	ofUnitReconcile := s.Controller == Name && isReconcileStep
	return c.Tracker.Supervises(s.Controller) && !ofUnitReconcile
}

// failureChanged queues the Units that may depend on an object whose failure began or ended. Unless that object is a Unit, these are all
// Units of its namespace.
func (c *Controller) failureChanged(object failure.Object, source failure.Source) {
	if !c.endsSupervision(source) {
		return
	}
	if object.Kind == failure.Unit && object.Name != "" {
		c.queue.AddUrgent(types.NamespacedName{Namespace: object.Namespace, Name: object.Name})
		return
	}
	for _, unit := range c.Units.In(object.Namespace) {
		c.queue.Add(work.Key(unit))
	}
}

// checkSupervision returns why the server may miss a fault of the Unit, or "". It also updates the Tracker: the Unit inherits a failure
// while an object that it needs has failed.
func (c *Controller) checkSupervision(unit *v1alpha1.Unit, modules []decision.Module) string {
	if c.Tracker.Empty() {
		return ""
	}
	// If several objects have failed, name the alphabetically first, so that the message does not change between reconciles.
	var firstFailed string
	for _, object := range c.dependencies(unit, modules) {
		if _, failed := c.Tracker.Find(object, c.endsSupervision); !failed {
			continue
		}
		if name := fmt.Sprintf("%s %s", object.Kind, object.Name); firstFailed == "" || name < firstFailed {
			firstFailed = name
		}
	}
	var inherited failure.Failure
	if firstFailed != "" {
		inherited.Reason = v1alpha1.ReasonInternalError
		inherited.Message = fmt.Sprintf("The Unit is not supervised: %s cannot be reconciled. See its conditions and the server's log",
			firstFailed)
	}
	// An empty failure removes the entry.
	c.Tracker.Set(failure.Of(unit), failure.Source{Controller: Name, Step: dependenciesStep}, inherited)
	// Prefer a failure that was recorded for the Unit itself, for example by another controller.
	if f, failed := c.Tracker.Find(failure.Of(unit), c.endsSupervision); failed {
		return f.Message
	}
	return inherited.Message
}

// dependencies returns the objects from which the server learns of the Unit's faults.
func (c *Controller) dependencies(unit *v1alpha1.Unit, modules []decision.Module) []failure.Object {
	var objects []failure.Object
	add := func(kind failure.Kind, name string) {
		if name != "" {
			objects = append(objects, failure.Object{Kind: kind, Namespace: unit.Namespace, Name: name})
		}
	}
	add(failure.Pod, unit.Status.RuntimePodName)
	for _, controlModule := range c.Index.ControlModulesOf(work.Key(unit)) {
		add(failure.ControlModule, controlModule.Name)
	}
	for _, m := range modules {
		stored := c.Modules.Get(unit.Namespace, m.Name)
		if stored == nil {
			continue // A missing IOModule can hide no fault, because its absence holds the Unit anyway.
		}
		add(failure.IOModule, m.Name)
		add(failure.DeviceProfile, plantconfig.ProfileName(&stored.Spec))
		add(failure.Pod, stored.Status.ProbePodName)
		// A probe's ConfigMap has the name of its pod.
		add(failure.ConfigMap, stored.Status.ProbePodName)
		if ref := stored.Spec.ControllerRef; ref != nil {
			add(failure.Controller, ref.Name)
		}
	}
	return objects
}
