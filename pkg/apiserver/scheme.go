package apiserver

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/endpoints/openapi"

	"github.com/fieldplane/fieldplane/apis/install"
)

// NewScheme returns a scheme with all versions of both groups and the types that
// every API server needs.
func NewScheme() *runtime.Scheme { return schemeWith(install.Install) }

// newDefinitionNamer returns the namer that gives each OpenAPI type its group, version and kind. Its scheme omits the internal version,
// because the namer publishes every version that it knows.
func newDefinitionNamer() *openapi.DefinitionNamer {
	return openapi.NewDefinitionNamer(schemeWith(install.Served))
}

func schemeWith(addGroups func(*runtime.Scheme)) *runtime.Scheme {
	scheme := runtime.NewScheme()
	addGroups(scheme)

	unversioned := schema.GroupVersion{Version: "v1"}
	metav1.AddToGroupVersion(scheme, unversioned)
	scheme.AddUnversionedTypes(unversioned,
		&metav1.Status{}, &metav1.APIVersions{}, &metav1.APIGroupList{}, &metav1.APIGroup{}, &metav1.APIResourceList{})
	return scheme
}
