package object

import (
	"cmp"
	"fmt"
	"reflect"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

const (
	// maxStoredBytes is the largest object that etcd stores: 1.5 MiB, less some overhead.
	maxStoredBytes = 3<<19 - 32<<10
	// defaultMaxStatusBytes is reserved for the status.
	defaultMaxStatusBytes = 256 << 10
	// defaultMaxBytes is enough for a small spec with labels and annotations.
	defaultMaxBytes = 128 << 10
)

// checkSize refuses objects that are larger than their kind needs. Otherwise users of one namespace could fill the memory of the server,
// which serves all namespaces. It also refuses objects that leave too little space for the status. Otherwise a large spec could prevent the
// server from recording that a device failed or that a Unit is held. A stored object may keep its size.
func (s Main[T, Spec, Status]) checkSize(obj T, old *T) field.ErrorList {
	room := cmp.Or(s.Parts.MaxStatusBytes, defaultMaxStatusBytes)
	maxBytes := cmp.Or(s.Parts.MaxBytes, defaultMaxBytes)
	size, managed := s.sizeWithoutStatus(obj)
	tooLarge := size-managed > maxBytes
	noRoom := size > maxStoredBytes-room
	if old != nil && (tooLarge || noRoom) {
		// Each edit may add managedFields, even the removal of a finalizer. Therefore tooLarge does not count them.
		before, managedBefore := s.sizeWithoutStatus(*old)
		tooLarge = tooLarge && size-managed > before-managedBefore
		noRoom = noRoom && size > before
	}
	switch {
	case tooLarge:
		return field.ErrorList{field.Forbidden(field.NewPath("metadata"), fmt.Sprintf(
			"the object has %d KiB without its status, and the limit is %d KiB: "+
				"remove labels, annotations or parts of the spec, or split the object",
			(size-managed+1023)>>10, maxBytes>>10))}
	case !noRoom:
		return nil
	}
	return field.ErrorList{field.Forbidden(field.NewPath("metadata"), fmt.Sprintf(
		"the object has %d bytes without its status, and the limit is %d, because the status needs space: "+
			"remove labels, annotations or parts of the spec",
		size, maxStoredBytes-room))}
}

// sizeWithoutStatus returns the stored size of an object without its status, and the part of it that is managedFields.
func (s Main[T, Spec, Status]) sizeWithoutStatus(obj T) (size, managed int) {
	if s.Scheme == nil || len(s.Versions) == 0 {
		return 0, 0
	}
	version, err := schema.ParseGroupVersion(s.Versions[0])
	if err != nil {
		return 0, 0
	}
	// A shallow copy is enough, because only its own fields change.
	shallow := reflect.New(reflect.TypeOf(obj).Elem())
	shallow.Elem().Set(reflect.ValueOf(obj).Elem())
	bare := shallow.Interface().(T)
	var none Status
	*s.Parts.Status(bare) = none
	// Users do not write the generation, and its size grows.
	bare.SetGeneration(0)
	versioned, err := s.Scheme.UnsafeConvertToVersion(runtime.Object(bare), version)
	if err != nil {
		return 0, 0
	}
	stored, ok := versioned.(interface {
		metav1.Object
		Size() int
	})
	if !ok {
		return 0, 0
	}
	size = stored.Size()
	stored.SetManagedFields(nil)
	return size, size - stored.Size()
}
