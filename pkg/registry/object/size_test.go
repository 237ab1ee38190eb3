package object_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// etcdLimit is the size from which etcd refuses an object.
const etcdLimit = 3 << 19

// Users who write everything except the status must not prevent the server from writing the status.
//
// Req: P-16, P-16a
func TestLargeObjectsLeaveSpaceForStatus(t *testing.T) {
	each(t, func(t *testing.T, scheme *runtime.Scheme, k kind) {
		reserved := 250 << 10
		if k.gvk.Kind == "Unit" {
			reserved = 1 << 20
		}
		for name, pad := range map[string]func(obj object.Object, bytes int){
			"labels": func(obj object.Object, bytes int) {
				labels := map[string]string{}
				for i := range bytes / 70 {
					labels[fmt.Sprintf("l%06d", i)] = strings.Repeat("v", 60)
				}
				obj.SetLabels(labels)
			},
			"finalizers": func(obj object.Object, bytes int) {
				obj.SetFinalizers([]string{"example.com/" + strings.Repeat("f", bytes)})
			},
			"owners": func(obj object.Object, bytes int) {
				obj.SetOwnerReferences([]metav1.OwnerReference{{Name: strings.Repeat("o", bytes)}})
			},
			"managed fields": func(obj object.Object, bytes int) {
				obj.SetManagedFields([]metav1.ManagedFieldsEntry{{FieldsV1: metav1.NewFieldsV1(strings.Repeat("m", bytes))}})
			},
			"spec": func(obj object.Object, bytes int) {
				if unit, ok := obj.(*physical.Unit); ok {
					unit.Spec.NodeSelector = map[string]string{"a": strings.Repeat("n", bytes)}
				} else {
					obj.SetAnnotations(map[string]string{"a": strings.Repeat("a", bytes)})
				}
			},
		} {
			t.Run(name, func(t *testing.T) {
				padded := func(bytes int) object.Object {
					obj := named(k.main.New().(object.Object))
					pad(obj, bytes)
					return obj
				}
				ctx := request(k, "update", "")
				update := func(obj, old object.Object) bool { return noSpace(k.main.UpdateStrategy.ValidateUpdate(ctx, obj, old)) }
				small := padded(1000)
				large := padded(etcdLimit - reserved)
				larger := padded(etcdLimit - reserved + 1000)
				assert.False(t, noSpace(k.main.CreateStrategy.Validate(ctx, small)), "a small object is refused")
				assert.False(t, update(small, small))
				assert.True(t, noSpace(k.main.CreateStrategy.Validate(ctx, large)),
					"an object that leaves no space for its status is created")
				assert.True(t, update(large, small), "an object grows until it leaves no space for its status")
				assert.True(t, update(larger, large))
				assert.False(t, update(large, larger), "a stored object that is too large cannot shrink or keep its size")
				assert.False(t, update(small, larger))
				assert.False(t, update(large, large))
			})
		}
	})
}

func noSpace(errs field.ErrorList) bool {
	for _, err := range errs {
		if strings.Contains(err.Detail, "without its status") {
			return true
		}
	}
	return false
}

// Req: P-16
func TestStatusSizeDoesNotCount(t *testing.T) {
	each(t, func(t *testing.T, scheme *runtime.Scheme, k kind) {
		unit, ok := named(k.main.New().(object.Object)).(*physical.Unit)
		if !ok {
			return
		}
		unit.Status.Hold = &physical.UnitHold{Causes: []physical.UnitHoldCause{{Message: strings.Repeat("m", 1<<20)}}}
		old := unit.DeepCopy()
		old.Status = physical.UnitStatus{}
		assert.False(t, noSpace(k.main.UpdateStrategy.ValidateUpdate(request(k, "update", ""), unit, old)),
			"the spec of a Unit with a large status cannot be written")
		assert.Len(t, unit.Status.Hold.Causes, 1, "the size check removed the status")
	})
}

// One namespace must not fill the memory of the server, which serves all namespaces.
func TestObjectSizeIsLimitedByKind(t *testing.T) {
	each(t, func(t *testing.T, scheme *runtime.Scheme, k kind) {
		module, ok := named(k.main.New().(object.Object)).(*physical.IOModule)
		if !ok {
			return
		}
		low := 0.0
		high := 100.0
		for i := range 4096 {
			module.Spec.Channels = append(module.Spec.Channels, physical.Channel{
				Name:            fmt.Sprintf("temperature-%04d", i),
				Address:         fmt.Sprintf("holding:%d", i),
				DataType:        physical.DataTypeFloat32,
				Access:          physical.AccessReadWrite,
				Scaling:         &physical.Scaling{Factor: &high, Offset: &low},
				EngineeringUnit: "°C",
				Range:           &physical.ValueRange{Low: &low, High: &high},
			})
		}
		errs := k.main.CreateStrategy.Validate(request(k, "create", ""), module)
		assert.False(t, noSpace(errs), "a module with the maximum number of channels: %v", errs)
		module.Annotations = map[string]string{"a": strings.Repeat("a", 768<<10)}
		errs = k.main.CreateStrategy.Validate(request(k, "create", ""), module)
		assert.True(t, noSpace(errs), "a module of more than 768 KiB")
		assert.Contains(t, fmt.Sprint(errs), "the limit is 512 KiB", "a module of more than 768 KiB")
	})
}

// Users can edit a stored object that exceeds the limit, and remove its finalizers.
func TestStoredObjectAboveLimitStaysEditable(t *testing.T) {
	each(t, func(t *testing.T, scheme *runtime.Scheme, k kind) {
		large := 700 << 10
		if k.gvk.Kind == "Unit" {
			large = 200 << 10 // its status needs more space
		}
		old := named(k.main.New().(object.Object))
		old.SetAnnotations(map[string]string{"a": strings.Repeat("a", large)})
		old.SetFinalizers([]string{"example.com/f"})
		old.SetGeneration(127)
		edited := old.DeepCopyObject().(object.Object)
		edited.SetGeneration(128)
		edited.SetManagedFields([]metav1.ManagedFieldsEntry{{
			Manager: "kubectl-edit", FieldsV1: metav1.NewFieldsV1(strings.Repeat("m", 200)),
		}})
		update := func() field.ErrorList {
			return k.main.UpdateStrategy.ValidateUpdate(request(k, "update", ""), edited, old)
		}
		errs := update()
		assert.False(t, noSpace(errs), "an edit of the same size: %v", errs)
		edited.SetFinalizers(nil)
		errs = update()
		assert.False(t, noSpace(errs), "without its finalizer: %v", errs)
		edited.SetFinalizers([]string{"example.com/f", "example.com/g"})
		assert.True(t, noSpace(update()), "the object can grow")
	})
}
