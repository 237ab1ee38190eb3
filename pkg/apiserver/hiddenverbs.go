package apiserver

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"

	apidiscoveryv2 "k8s.io/api/apidiscovery/v2"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apiserver/pkg/endpoints"
	"k8s.io/apiserver/pkg/endpoints/discovery"
	genericapiserver "k8s.io/apiserver/pkg/server"
)

// hiddenVerbs returns the verbs that each resource serves, but that discovery does not show. Tools that work on all resources choose them
// by their verbs. Clients that name a resource, such as kubectl get, ignore the verbs.
func hiddenVerbs() map[string]sets.Set[string] {
	return map[string]sets.Set[string]{
		// Hide the journal from tools that cache all resources. They would read all records, and would fail whenever its database fails.
		"journalrecords": sets.New("list", "watch"),
		// Hide Alarms from backup tools, which could not restore them: only the server writes Alarms. The other verbs stay visible,
		// because the namespace controller needs them.
		"alarms": sets.New("create", "update", "patch"),
	}
}

// hideVerbs removes hiddenVerbs from the legacy and the aggregated discovery of an installed version.
func hideVerbs(server *genericapiserver.GenericAPIServer, version schema.GroupVersion) error {
	// Send an in-process discovery request, because the library has no function that returns the installed resources.
	path := "/apis/" + version.String()
	response := httptest.NewRecorder()
	server.Handler.GoRestfulContainer.Dispatch(response, httptest.NewRequest(http.MethodGet, path, nil))
	var list metav1.APIResourceList
	if err := json.Unmarshal(response.Body.Bytes(), &list); err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	resources := list.APIResources
	for i, resource := range resources {
		resources[i].Verbs = slices.DeleteFunc(resource.Verbs, hiddenVerbs()[resource.Name].Has)
	}

	aggregated, err := endpoints.ConvertGroupVersionIntoToDiscovery(resources)
	if err != nil {
		return err
	}
	server.AggregatedDiscoveryGroupManager.AddGroupVersion(version.Group, apidiscoveryv2.APIVersionDiscovery{
		Version: version.Version, Resources: aggregated, Freshness: apidiscoveryv2.DiscoveryFreshnessCurrent,
	})

	lister := discovery.APIResourceListerFunc(func() []metav1.APIResource { return resources })
	for _, service := range server.Handler.GoRestfulContainer.RegisteredWebServices() {
		if service.RootPath() != path {
			continue
		}
		// Replace the route of the legacy discovery. RemoveRoute needs dynamic routes. Switch them off again afterwards, because the
		// router copies dynamic routes for each request.
		service.SetDynamicRoutes(true)
		err = service.RemoveRoute(path+"/", http.MethodGet)
		service.SetDynamicRoutes(false)
		discovery.NewAPIVersionHandler(server.Serializer, version, lister).AddToWebService(service)
	}
	return err
}
