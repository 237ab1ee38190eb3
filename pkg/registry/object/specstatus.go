package object

import (
	"context"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/validation/manifest"
)

// Object is an API object.
type Object = manifest.Object

// SpecStatus describes a kind with a spec and a status to the generic strategies.
type SpecStatus[T Object, Spec, Status any] struct {
	// Spec and Status return pointers into an object.
	Spec   func(T) *Spec
	Status func(T) *Status
	// Conditions returns a pointer to the conditions in a status. It is nil for a kind without a status, whose Status is struct{}.
	Conditions func(*Status) *[]metav1.Condition
	// InitialStatus returns the status of a new object. If nil, the status is empty.
	InitialStatus func(T) Status
	// SetDerived, if set, is the last step of each write. It sets fields that depend on the rest of the object.
	SetDerived func(T)
	// Record, if set, changes the status or labels in a write of the main resource. stored is nil for a new object.
	Record func(ctx context.Context, obj, stored T)
	// Validate and ValidateUpdate check the rules that markers on the types cannot express.
	// Validate is nil for the kinds that users declare: package manifest has their rules.
	Validate       func(T) field.ErrorList
	ValidateUpdate func(obj, old T) field.ErrorList
	// ValidateStatus checks a written status.
	ValidateStatus func(obj, old T) field.ErrorList
}

// Main is the strategy of a kind's main resource. It writes everything except the status.
type Main[T Object, Spec, Status any] struct {
	Strategy
	ResetStatus
	Parts SpecStatus[T, Spec, Status]
	// Prepare, if set, sets further fields of an updated object before validation and admission.
	Prepare func(ctx context.Context, obj, old T)
	// PrepareNew, if set, sets further fields of a new object.
	PrepareNew func(ctx context.Context, obj T)
}

// PrepareForCreate replaces the status that the client sent with the initial status.
func (s Main[T, Spec, Status]) PrepareForCreate(ctx context.Context, obj runtime.Object) {
	created := obj.(T)
	var status Status
	if s.Parts.InitialStatus != nil {
		status = s.Parts.InitialStatus(created)
	}
	if s.Parts.Conditions != nil {
		// Begin with Ready=Unknown. Without that condition, kubectl wait and GitOps tools would consider the new object ready.
		*s.Parts.Conditions(&status) = []metav1.Condition{{
			Type:               v1alpha1.ConditionReady,
			Status:             metav1.ConditionUnknown,
			Reason:             v1alpha1.ReasonNotObserved,
			Message:            "no controller has processed the object yet",
			LastTransitionTime: created.GetCreationTimestamp(),
		}}
	}
	*s.Parts.Status(created) = status
	created.SetGeneration(1)
	if s.Parts.Record != nil {
		var none T
		s.Parts.Record(ctx, created, none)
	}
	if s.PrepareNew != nil {
		s.PrepareNew(ctx, created)
	}
	s.Parts.setDerived(created)
}

// PrepareForUpdate keeps the stored status and increments the generation if the spec changed.
func (s Main[T, Spec, Status]) PrepareForUpdate(ctx context.Context, obj, old runtime.Object) {
	updated := obj.(T)
	stored := old.(T)
	*s.Parts.Status(updated) = *s.Parts.Status(stored.DeepCopyObject().(T))
	if s.Parts.Record != nil {
		s.Parts.Record(ctx, updated, stored)
	}
	if s.Prepare != nil {
		s.Prepare(ctx, updated, stored)
	}
	NextGeneration(updated, stored, s.Parts.Spec(updated), s.Parts.Spec(stored))
	s.Parts.setDerived(updated)
}

func (of SpecStatus[T, Spec, Status]) setDerived(obj T) {
	if of.SetDerived != nil {
		of.SetDerived(obj)
	}
}

// Validate checks a new object.
func (s Main[T, Spec, Status]) Validate(ctx context.Context, obj runtime.Object) field.ErrorList {
	created := obj.(T)
	if errs := checkLimits(ctx, created, nil); len(errs) > 0 {
		return errs
	}
	if s.Parts.Validate != nil {
		return s.Parts.Validate(created)
	}
	return manifest.CheckRules(created)
}

// ValidateUpdate checks a changed object. It ignores errors that the stored object already has, as Kubernetes does (ratcheting).
// Otherwise users could not label such an object or remove its finalizers.
func (s Main[T, Spec, Status]) ValidateUpdate(ctx context.Context, obj, old runtime.Object) field.ErrorList {
	updated := obj.(T)
	stored := old.(T)
	if errs := checkLimits(ctx, updated, stored); len(errs) > 0 {
		return errs
	}
	errs := s.Parts.ValidateUpdate(updated, stored)
	if len(errs) > 0 {
		// Validate the stored object against itself to find the errors that it already has.
		known := map[string]bool{}
		for _, err := range s.Parts.ValidateUpdate(stored, stored) {
			known[err.Error()] = true
		}
		errs = slices.DeleteFunc(errs, func(err *field.Error) bool { return known[err.Error()] })
	}
	return append(manifest.CheckEncoding(updated, stored), errs...)
}

// StatusOnly is the strategy of a kind's status subresource. It writes only the status.
type StatusOnly[T Object, Spec, Status any] struct {
	Strategy
	Parts SpecStatus[T, Spec, Status]
	// Prepare, if set, restores fields of the status that clients must not write.
	Prepare func(ctx context.Context, obj, old T)
}

// PrepareForUpdate restores everything except the status.
func (s StatusOnly[T, Spec, Status]) PrepareForUpdate(ctx context.Context, obj, old runtime.Object) {
	updated := obj.(T)
	stored := old.DeepCopyObject().(T)
	KeepMetadata(updated, stored)
	*s.Parts.Spec(updated) = *s.Parts.Spec(stored)
	if s.Prepare != nil {
		s.Prepare(ctx, updated, stored)
	}
	s.Parts.setDerived(updated)
}

// ValidateUpdate checks the status.
func (s StatusOnly[T, Spec, Status]) ValidateUpdate(_ context.Context, obj, old runtime.Object) field.ErrorList {
	return s.Parts.ValidateStatus(obj.(T), old.(T))
}
