// Package install registers the kinds of both groups with a scheme.
package install

import (
	"reflect"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Install registers the served version of each group, and the same types as the internal version, which k8s.io/apiserver requires.
func Install(scheme *runtime.Scheme) {
	// The served version is first, because events and decoders use the first version of a type.
	Served(scheme)
	addInternal(scheme, physical.SchemeGroupVersion)
	addInternal(scheme, talos.SchemeGroupVersion)
}

// Served registers only the served version of each group.
func Served(scheme *runtime.Scheme) {
	utilruntime.Must(physical.AddToScheme(scheme))
	utilruntime.Must(talos.AddToScheme(scheme))
	utilruntime.Must(scheme.SetVersionPriority(physical.SchemeGroupVersion))
	utilruntime.Must(scheme.SetVersionPriority(talos.SchemeGroupVersion))
}

func addInternal(scheme *runtime.Scheme, served schema.GroupVersion) {
	internal := schema.GroupVersion{Group: served.Group, Version: runtime.APIVersionInternal}
	// Each version also contains options and events of Kubernetes, which have their own internal types.
	kubernetesTypes := reflect.TypeFor[metav1.WatchEvent]().PkgPath()
	for _, goType := range scheme.KnownTypes(served) {
		if goType.PkgPath() != kubernetesTypes {
			scheme.AddKnownTypes(internal, reflect.New(goType).Interface().(runtime.Object))
		}
	}
}
