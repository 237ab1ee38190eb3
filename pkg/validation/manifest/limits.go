package manifest

import (
	"cmp"
	"fmt"
	"reflect"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

const (
	// maxStoredBytes is the largest object that etcd stores: 1.5 MiB, less some overhead.
	maxStoredBytes = (1536 - 32) << 10
	// defaultMaxStatusBytes is reserved for the status.
	defaultMaxStatusBytes = 256 << 10
	// defaultMaxBytes is enough for a small spec with labels and annotations.
	defaultMaxBytes = 128 << 10
	// maxMetadataItems limits each of the lists finalizers, ownerReferences and managedFields.
	maxMetadataItems = 16
	// maxMapEntries limits a stored map. It is lower than the limit that package shape sets for a map in a request. Otherwise many small
	// patches could grow a map until the server refuses every request that contains the whole object.
	maxMapEntries = 4096
)

// MaxStatusBytes returns the space that is reserved for the status of an object.
func MaxStatusBytes(obj Object) int { return cmp.Or(kindOf(obj).maxStatusBytes, defaultMaxStatusBytes) }

// CheckLimits checks the size of an object, and the lengths of its maps and of the lists in its metadata. old is nil for a new object.
func CheckLimits(obj, old Object) field.ErrorList {
	errs := CheckSize(obj, old)
	if len(errs) > 0 {
		return errs
	}
	entries := largestMap(obj)
	grows := func() bool { return old == nil || entries > largestMap(old) }
	if entries > maxMapEntries && grows() {
		errs = append(errs, field.Forbidden(field.NewPath("metadata"), fmt.Sprintf(
			"the labels, the annotations or a map in the spec have %d entries, and the limit is %d: remove some", entries, maxMapEntries)))
	}
	return append(errs, checkMetadataLists(obj, old)...)
}

// largestMap returns the number of entries in the largest map that users write.
func largestMap(obj Object) int {
	return max(len(obj.GetLabels()), len(obj.GetAnnotations()), Longest(reflect.Map, reflect.ValueOf(obj).Elem().FieldByName("Spec")))
}

// Longest searches a value and its nested fields for the longest map or the longest slice, as kind selects, and returns its length.
func Longest(kind reflect.Kind, value reflect.Value) int {
	length := 0
	if value.Kind() == kind {
		length = value.Len()
	}
	switch value.Kind() {
	case reflect.Pointer:
		length = Longest(kind, value.Elem())
	case reflect.Slice:
		for i := range value.Len() {
			length = max(length, Longest(kind, value.Index(i)))
		}
	case reflect.Struct:
		for _, field := range value.Fields() {
			// Skip unexported fields, so that the internal lists of a time.Time do not count.
			if field.CanInterface() {
				length = max(length, Longest(kind, field))
			}
		}
	default:
	}
	return length
}

// checkMetadataLists limits the lists in metadata, because the server must merge or compare them at each later write of the object.
func checkMetadataLists(obj, old Object) field.ErrorList {
	var errs field.ErrorList
	check := func(name string, length func(Object) int) {
		allowed := maxMetadataItems
		if old != nil {
			// A stored list that is already above the limit may keep its length.
			allowed = max(allowed, length(old))
		}
		if items := length(obj); items > allowed {
			errs = append(errs, field.TooMany(field.NewPath("metadata", name), items, maxMetadataItems))
		}
	}
	check("finalizers", func(o Object) int { return len(o.GetFinalizers()) })
	check("ownerReferences", func(o Object) int { return len(o.GetOwnerReferences()) })
	check("managedFields", countAppliers)
	return errs
}

// countAppliers counts the field managers of server-side apply. It leaves out those of updates, because Kubernetes itself limits them.
func countAppliers(obj Object) int {
	appliers := 0
	for _, entry := range obj.GetManagedFields() {
		if entry.Operation != metav1.ManagedFieldsOperationUpdate {
			appliers++
		}
	}
	return appliers
}

// CheckSize applies two limits to an object without its status. old is nil for a new object. A stored object may keep its size.
//
// The first is the limit of the kind (tooLarge). Without it, users of one namespace could fill the memory of the server, which serves all
// namespaces. It applies to the object without managedFields.
//
// The second reserves space in etcd for the status (noSpace). Without it, a large spec could keep the server from recording that a device
// has failed or that a Unit is held. It includes managedFields, because etcd stores them.
func CheckSize(obj, old Object) field.ErrorList {
	reserved := MaxStatusBytes(obj)
	maxBytes := cmp.Or(kindOf(obj).maxBytes, defaultMaxBytes)
	size, managed := sizeWithoutStatus(obj)
	contentBytes := size - managed
	tooLarge := contentBytes > maxBytes
	noSpace := size > maxStoredBytes-reserved
	overLimit := tooLarge || noSpace
	if old != nil && overLimit {
		// Refuse only an edit that makes the object larger. tooLarge leaves out managedFields, because each edit may add to them, even the
		// removal of a finalizer.
		before, managedBefore := sizeWithoutStatus(old)
		tooLarge = tooLarge && contentBytes > before-managedBefore
		noSpace = noSpace && size > before
	}
	switch {
	case tooLarge:
		roundedUpKiB := (contentBytes + 1023) >> 10
		return field.ErrorList{field.Forbidden(field.NewPath("metadata"), fmt.Sprintf(
			"the object has %d KiB without its status, and the limit is %d KiB: "+
				"remove labels, annotations or parts of the spec, or split the object",
			roundedUpKiB, maxBytes>>10))}
	case noSpace:
		return field.ErrorList{field.Forbidden(field.NewPath("metadata"), fmt.Sprintf(
			"the object has %d bytes without its status, and the limit is %d, because the status needs space: "+
				"remove labels, annotations or parts of the spec",
			size, maxStoredBytes-reserved))}
	}
	return nil
}

// sizeWithoutStatus returns the stored size of an object without its status, and the part of it that is managedFields.
func sizeWithoutStatus(obj Object) (size, managed int) {
	// A shallow copy is enough, because only its own fields change.
	shallow := reflect.New(reflect.TypeOf(obj).Elem())
	shallow.Elem().Set(reflect.ValueOf(obj).Elem())
	bare := shallow.Interface().(Object)
	clearStatus(bare)
	// Leave out the generation, because its encoding grows over time without any change by the user.
	bare.SetGeneration(0)
	// Size is generated for each API type. It returns the length in protobuf.
	stored, ok := bare.(interface {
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

func clearStatus(obj Object) {
	if status := reflect.ValueOf(obj).Elem().FieldByName("Status"); status.IsValid() {
		status.SetZero()
	}
}
