package apiserver

import (
	"encoding/json"
	"io"
	"reflect"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	strictjson "sigs.k8s.io/json"
)

// spellingCodecs return a spec as the last kubectl apply has spelled it. The store has 1m0s for 60s, and omits false and empty values.
// kubectl and Argo CD compare the response with the manifest, and would show a difference for ever.
type spellingCodecs struct{ runtime.NegotiatedSerializer }

// SupportedMediaTypes changes the serializer of JSON.
func (c spellingCodecs) SupportedMediaTypes() []runtime.SerializerInfo {
	infos := slices.Clone(c.NegotiatedSerializer.SupportedMediaTypes())
	for i, info := range infos {
		if info.MediaType == runtime.ContentTypeJSON {
			infos[i].Serializer = spellingSerializer{info.Serializer}
		}
	}
	return infos
}

type spellingSerializer struct{ runtime.Serializer }

// Encode writes an object or a list.
func (s spellingSerializer) Encode(obj runtime.Object, w io.Writer) error {
	if lastApplied(obj) != "" {
		return s.Serializer.Encode(spelled{obj}, w)
	}
	items, err := meta.ExtractList(obj)
	if err != nil || !slices.ContainsFunc(items, func(item runtime.Object) bool { return lastApplied(item) != "" }) {
		return s.Serializer.Encode(obj, w)
	}
	list := &metav1.List{ListMeta: *obj.(metav1.ListMetaAccessor).GetListMeta().(*metav1.ListMeta)}
	list.SetGroupVersionKind(obj.GetObjectKind().GroupVersionKind())
	for _, item := range items {
		list.Items = append(list.Items, runtime.RawExtension{Object: spelled{item}})
	}
	return s.Serializer.Encode(list, w)
}

// lastApplied returns the manifest of the last kubectl apply, or "" if the object has none or no spec.
func lastApplied(obj runtime.Object) string {
	if object, ok := obj.(metav1.Object); ok && specOf(obj).IsValid() {
		return object.GetAnnotations()[corev1.LastAppliedConfigAnnotation]
	}
	return ""
}

func specOf(obj runtime.Object) reflect.Value {
	return reflect.Indirect(reflect.ValueOf(obj)).FieldByName("Spec")
}

type spelled struct{ runtime.Object }

// MarshalJSON uses the spelling of the manifest only if the result decodes to the stored spec. So it never hides a change.
func (s spelled) MarshalJSON() ([]byte, error) {
	data, err := json.Marshal(s.Object)
	var manifest struct{ Spec any }
	if err != nil || json.Unmarshal([]byte(lastApplied(s.Object)), &manifest) != nil {
		return data, err
	}
	stored := specOf(s.Object)
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(stored.Addr().Interface())
	if err != nil {
		return nil, err
	}
	if _, changed := respell(fields, manifest.Spec); !changed {
		return data, nil
	}
	spec, err := json.Marshal(fields)
	if err != nil || !decodesTo(spec, stored) {
		return data, err
	}
	var parts map[string]json.RawMessage
	if err := json.Unmarshal(data, &parts); err != nil {
		return nil, err
	}
	parts["spec"] = spec
	return json.Marshal(parts)
}

func decodesTo(data []byte, want reflect.Value) bool {
	decoded := reflect.New(want.Type())
	unknownFields, err := strictjson.UnmarshalStrict(data, decoded.Interface())
	return err == nil && len(unknownFields) == 0 && equality.Semantic.DeepEqual(decoded.Elem().Interface(), want.Interface())
}

// respell gives a stored value the durations and the empty values of a written one. It changes maps and lists in place.
func respell(stored, written any) (result any, changed bool) {
	switch stored := stored.(type) {
	case nil:
		empty := func(value any) bool { return reflect.DeepEqual(value, written) }
		return written, slices.ContainsFunc([]any{false, 0.0, "", []any{}, map[string]any{}}, empty)
	case string:
		text, _ := written.(string)
		duration, err := time.ParseDuration(text)
		return text, err == nil && text != stored && duration.String() == stored
	case []any:
		items, _ := written.([]any)
		for i := range min(len(stored), len(items)) {
			if item, ok := respell(stored[i], items[i]); ok {
				stored[i], changed = item, true
			}
		}
	case map[string]any:
		fields, _ := written.(map[string]any)
		for name := range fields {
			if value, ok := respell(stored[name], fields[name]); ok {
				stored[name], changed = value, true
			}
		}
	}
	return stored, changed
}
