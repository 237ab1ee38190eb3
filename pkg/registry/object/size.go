package object

import (
	"context"
	"reflect"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/pkg/validation/manifest"
)

const (
	// maxConditions and maxStatusItems limit the lists of a status that a user sends. The generated validation takes cubic time for
	// equal items, and writes to the log for each invalid condition.
	maxConditions  = 64
	maxStatusItems = 1024
)

// checkLimits checks the result of a write to the main resource. old is nil for a new object.
func checkLimits(ctx context.Context, obj, old Object) field.ErrorList {
	// For the server's own writes, check only the size. Otherwise a user could fill the list of finalizers to its limit, and keep the
	// server from adding its own.
	if isServer(ctx) {
		return manifest.CheckSize(obj, old)
	}
	return manifest.CheckLimits(obj, old)
}

// CheckSentStatus checks the status of a user's write to a subresource, before its validation.
func (s Main[T, Spec, Status]) CheckSentStatus(obj, old runtime.Object) field.ErrorList {
	sent := s.Parts.Status(obj.(T))
	if conditions := len(*s.Parts.Conditions(sent)); conditions > maxConditions {
		return field.ErrorList{field.TooMany(field.NewPath("status", "conditions"), conditions, maxConditions)}
	}
	// Limit the longest list in the status. If the stored status already has a longer list than the limit, allow that length.
	stored := manifest.Longest(reflect.Slice, reflect.ValueOf(s.Parts.Status(old.(T))))
	if items := manifest.Longest(reflect.Slice, reflect.ValueOf(sent)); items > max(maxStatusItems, stored) {
		return field.ErrorList{field.TooMany(field.NewPath("status"), items, maxStatusItems)}
	}
	return nil
}

// CheckSubresourceLimits checks the result of a user's write to a subresource.
func (s Main[T, Spec, Status]) CheckSubresourceLimits(ctx context.Context, obj, old runtime.Object) field.ErrorList {
	updated := obj.(T)
	stored := old.(T)
	errs := checkLimits(ctx, updated, stored)
	// Refuse an oversized status only if the write makes it larger.
	reserved := manifest.MaxStatusBytes(updated)
	if size := s.statusSize(updated); size > reserved && size > s.statusSize(stored) {
		errs = append(errs, field.TooLong(field.NewPath("status"), "", reserved))
	}
	return errs
}

// statusSize returns the stored size of the status.
func (s Main[T, Spec, Status]) statusSize(obj T) int {
	if status, hasStatus := any(s.Parts.Status(obj)).(interface{ Size() int }); hasStatus {
		return status.Size()
	}
	return 0
}
