package referencerules

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// moduleReader reads IOModules on demand for one request, and caches them. The checks of package plantconfig get IOModules through a
// lookup function that cannot return an error. So a failed read looks like a missing IOModule to them, and the caller must look at err
// afterwards to tell the two apart.
type moduleReader struct {
	rules     *Plugin
	namespace string
	specs     map[string]*v1alpha1.IOModuleSpec
	// err is the first failure to read. All later IOModules count as missing.
	err error
}

func (r *Plugin) newModuleReader(namespace string) *moduleReader {
	return &moduleReader{rules: r, namespace: namespace, specs: map[string]*v1alpha1.IOModuleSpec{}}
}

// lookup returns a function that finds the spec of an IOModule by name. That function returns nil for a missing IOModule.
func (m *moduleReader) lookup(ctx context.Context) plantconfig.SpecLookup {
	return func(name string) *v1alpha1.IOModuleSpec {
		if _, known := m.specs[name]; !known && m.err == nil {
			m.specs[name], m.err = m.read(ctx, name)
		}
		return m.specs[name]
	}
}

// read returns the specification of an IOModule with its profile, or nil if the IOModule does not exist.
func (m *moduleReader) read(ctx context.Context, name string) (*v1alpha1.IOModuleSpec, error) {
	module, err := m.rules.client.PhysicalV1alpha1().IOModules(m.namespace).Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, apierrors.NewServiceUnavailable(fmt.Sprintf("could not read IOModule %s to check its tags, try again: %v", name, err))
	}
	profile, err := m.rules.profile(ctx, m.namespace, plantconfig.ProfileName(&module.Spec))
	if err != nil {
		return nil, err
	}
	return &plantconfig.WithProfile(module, profile).Spec, nil
}

// profile returns a DeviceProfile, or nil if it does not exist or the name is empty.
func (r *Plugin) profile(ctx context.Context, namespace, name string) (*v1alpha1.DeviceProfile, error) {
	if name == "" {
		return nil, nil
	}
	profile, err := r.client.PhysicalV1alpha1().DeviceProfiles(namespace).Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, apierrors.NewServiceUnavailable(fmt.Sprintf("could not read DeviceProfile %s, try again: %v", name, err))
	}
	return profile, nil
}
