package sandbox

import (
	"fmt"
	"reflect"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/artifacts/profiles"
)

// Namespace gets the objects. If the manifests name several namespaces, it is the prefix of each.
const Namespace = "sim"

// Site has the objects of one namespace. No other kinds reach the cluster.
type Site struct {
	Namespace      string
	Profiles       []*v1alpha1.DeviceProfile
	IOModules      []*v1alpha1.IOModule
	ControlModules []*v1alpha1.ControlModule
	Units          []*v1alpha1.Unit
}

// SitesOf groups valid objects by their namespace in the sandbox. It also names what the sandbox leaves out.
func SitesOf(objects []metav1.Object) (sites []*Site, omitted []string, _ error) {
	namespaceOf := namespaceMapping(objects)
	siteOf := func(object metav1.Object) *Site {
		i := slices.IndexFunc(sites, func(s *Site) bool { return s.Namespace == namespaceOf(object) })
		if i < 0 {
			i = len(sites)
			sites = append(sites, &Site{Namespace: namespaceOf(object)})
		}
		return sites[i]
	}
	seen := sets.New[string]()
	for _, object := range objects {
		name := reflect.TypeOf(object).Elem().Name() + " " + object.GetName()
		switch o := object.(type) {
		case *v1alpha1.DeviceProfile:
			siteOf(o).Profiles = append(siteOf(o).Profiles, o)
		case *v1alpha1.IOModule:
			siteOf(o).IOModules = append(siteOf(o).IOModules, o)
		case *v1alpha1.ControlModule:
			siteOf(o).ControlModules = append(siteOf(o).ControlModules, o)
		case *v1alpha1.Unit:
			siteOf(o).Units = append(siteOf(o).Units, o)
			if o.Spec.Publish != nil {
				omitted = append(omitted, "spec.publish of "+name)
			}
		default:
			omitted = append(omitted, name)
			continue
		}
		key := namespaceOf(object) + "/" + name
		if seen.Has(key) {
			return nil, nil, fmt.Errorf("%s is declared twice: simulate one directory at a time, or set metadata.namespace", name)
		}
		seen.Insert(key)
	}
	for _, site := range sites {
		if err := site.addMissingProfiles(objects); err != nil {
			return nil, nil, err
		}
	}
	return sites, omitted, nil
}

// namespaceMapping returns the function that gives an object its namespace in the sandbox.
func namespaceMapping(objects []metav1.Object) func(metav1.Object) string {
	named := sets.New[string]()
	for _, object := range objects {
		named.Insert(object.GetNamespace())
	}
	// Manifests without a namespace have this one after their validation.
	named.Delete(metav1.NamespaceDefault)
	return func(object metav1.Object) string {
		if named.Len() > 1 {
			return Namespace + "-" + object.GetNamespace()
		}
		return Namespace
	}
}

func (s *Site) addMissingProfiles(objects []metav1.Object) error {
	for _, module := range s.IOModules {
		reference := module.Spec.ProfileRef
		if reference == nil || find(s.Profiles, reference.Name) != nil {
			continue
		}
		profile, err := sharedProfile(reference.Name, objects)
		if err != nil {
			return fmt.Errorf("IOModule %s: spec.profileRef: %w", module.Name, err)
		}
		s.Profiles = append(s.Profiles, profile)
	}
	return nil
}

// sharedProfile returns a profile whose manifest names no namespace, or an included one.
func sharedProfile(name string, objects []metav1.Object) (*v1alpha1.DeviceProfile, error) {
	for _, object := range objects {
		matches := object.GetName() == name && object.GetNamespace() == metav1.NamespaceDefault
		if profile, ok := object.(*v1alpha1.DeviceProfile); ok && matches {
			return profile, nil
		}
	}
	text, err := profiles.Files.ReadFile(name + ".yaml")
	if err != nil {
		return nil, fmt.Errorf("DeviceProfile %s is missing: add its file with -f", name)
	}
	profile := &v1alpha1.DeviceProfile{}
	return profile, yaml.Unmarshal(text, profile)
}

// find returns the object with a name, or nil.
func find[T metav1.Object](objects []T, name string) (missing T) {
	for _, object := range objects {
		if object.GetName() == name {
			return object
		}
	}
	return missing
}
