package admission

import (
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/admission"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// profile returns a DeviceProfile, or nil if it does not exist or the name is empty.
func (r *IOModuleRules) profile(ctx context.Context, namespace, name string) (*v1alpha1.DeviceProfile, error) {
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

// moduleReader reads each IOModule of a request once.
type moduleReader struct {
	rules     *IOModuleRules
	namespace string
	specs     map[string]*v1alpha1.IOModuleSpec
	// err is the first failure to read. All later IOModules count as missing.
	err error
}

func (r *IOModuleRules) newModuleReader(namespace string) *moduleReader {
	return &moduleReader{rules: r, namespace: namespace, specs: map[string]*v1alpha1.IOModuleSpec{}}
}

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

// validateControlModule checks the tags of a ControlModule, and their effect on its Unit.
func (r *IOModuleRules) validateControlModule(ctx context.Context, a admission.Attributes) error {
	updated, ok := a.GetObject().(*v1alpha1.ControlModule)
	if !ok {
		return apierrors.NewInternalError(fmt.Errorf("%s: expected a ControlModule, have %T", ioModuleRulesName, a.GetObject()))
	}
	stored, _ := a.GetOldObject().(*v1alpha1.ControlModule)
	modules := r.newModuleReader(a.GetNamespace())
	// Check only changed tags. A later change of a channel may have made them invalid, and users must still remove finalizers.
	if stored == nil || !equality.Semantic.DeepEqual(stored.Spec.Tags, updated.Spec.Tags) {
		if err := validateTags(ctx, modules, updated); err != nil {
			return err
		}
	}
	if stored != nil {
		return nil
	}
	// The ControlModule is new: check that its Unit can stop its equipment with these tags.
	return r.validateStop(ctx, modules, updated)
}

// validateTags refuses tags that can never be read, or whose range or hold value is outside the range of their channel. If the IOModule
// does not exist yet, the ControlModule's status reports such tags later.
func validateTags(ctx context.Context, modules *moduleReader, module *v1alpha1.ControlModule) error {
	specOf := modules.lookup(ctx)
	channels := map[string]plantconfig.Channels{}
	var errs field.ErrorList
	for i := range module.Spec.Tags {
		tag := &module.Spec.Tags[i]
		name := tag.IOModuleRef.Name
		declared, known := channels[name]
		if !known {
			if spec := specOf(name); spec != nil {
				declared = plantconfig.ChannelsOf(spec)
			}
			channels[name] = declared
		}
		errs = append(errs, declared.CheckAdmitted(tag, field.NewPath("spec", "tags").Index(i))...)
	}
	switch {
	case modules.err != nil:
		return modules.err
	case len(errs) > 0:
		return apierrors.NewInvalid(v1alpha1.Kind("ControlModule"), module.Name, errs)
	}
	return nil
}
