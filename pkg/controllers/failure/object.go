package failure

import (
	"reflect"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// Kind is the kind of an object.
type Kind string

// Kinds that controllers name.
const (
	ConfigMap     Kind = "ConfigMap"
	Controller    Kind = "Controller"
	ControlModule Kind = "ControlModule"
	DeviceProfile Kind = "DeviceProfile"
	DeviceScan    Kind = "DeviceScan"
	IOModule      Kind = "IOModule"
	Pod           Kind = "Pod"
	TalosCluster  Kind = "TalosCluster"
	TalosMachine  Kind = "TalosMachine"
	Unit          Kind = "Unit"
)

// Object identifies an object. Without a name it means all objects of the kind in the namespace, or in all namespaces.
type Object struct {
	Kind            Kind
	Namespace, Name string
}

// Named returns the object with a key.
func (k Kind) Named(key types.NamespacedName) Object { return Object{k, key.Namespace, key.Name} }

// InNamespace returns all objects of the kind in the namespace key.Name.
func (k Kind) InNamespace(key types.NamespacedName) Object {
	return Object{Kind: k, Namespace: key.Name}
}

// All returns all objects of the kind. It ignores the key.
func (k Kind) All(types.NamespacedName) Object { return Object{Kind: k} }

// Of identifies a typed object.
func Of(object metav1.Object) Object {
	// Objects from informers have an empty TypeMeta.
	return Object{Kind(reflect.TypeOf(object).Elem().Name()), object.GetNamespace(), object.GetName()}
}

// String returns the text for logs.
func (o Object) String() string { return string(o.Kind) + " " + o.Namespace + "/" + o.Name }
