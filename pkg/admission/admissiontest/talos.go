package admissiontest

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Sent returns a machine whose configuration is being sent or was applied.
func Sent(machine *talos.TalosMachine, applied bool) *talos.TalosMachine {
	now := metav1.Now()
	machine.Status.Configuration = &talos.MachineConfiguration{IntendedAt: &now}
	if applied {
		machine.Status.Configuration.AppliedAt = &now
	}
	return machine
}

// With returns the machine after a change.
func With(machine *talos.TalosMachine, change func(*talos.TalosMachineSpec)) *talos.TalosMachine {
	change(&machine.Spec)
	return machine
}

// Write lets a plugin validate a write by the user who. It is a create if stored is nil, and otherwise an update.
func Write[T interface {
	*talos.TalosMachine | *talos.TalosCluster
	runtime.Object
	GetName() string
}](plugin admission.ValidationInterface, stored, sent T, subresource string, dryRun bool, who string) error {
	resource := "talosmachines"
	if _, isCluster := any(sent).(*talos.TalosCluster); isCluster {
		resource = "talosclusters"
	}
	operation := admission.Create
	var name string // The path of a create has no name.
	var old runtime.Object
	if stored != nil {
		operation = admission.Update
		name = sent.GetName()
		old = stored
	}
	return plugin.Validate(context.Background(), admission.NewAttributesRecord(sent, old, schema.GroupVersionKind{}, Namespace, name,
		talos.SchemeGroupVersion.WithResource(resource), subresource, operation, nil, dryRun, &user.DefaultInfo{Name: who}), nil)
}
