package referencerules

import (
	"context"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/admission"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/lint"
)

// validateControlModule checks the tags of a ControlModule, and their effect on its Unit.
func (r *Plugin) validateControlModule(ctx context.Context, a admission.Attributes) error {
	updated, err := request.As[*v1alpha1.ControlModule](a.GetObject())
	if err != nil {
		return err
	}
	stored, _ := a.GetOldObject().(*v1alpha1.ControlModule)
	modules := r.newModuleReader(a.GetNamespace())
	// Check the tags only if the write changes them. Stored tags can become invalid when their IOModule changes, and that must not block
	// other writes, such as the removal of a finalizer.
	sameTags := stored != nil && equality.Semantic.DeepEqual(stored.Spec.Tags, updated.Spec.Tags)
	if sameTags {
		return nil
	}
	if err := validateTags(ctx, modules, updated); err != nil {
		return err
	}
	if err := validateAlarms(ctx, modules, stored, updated); err != nil {
		return err
	}
	return r.validateEffectOnUnit(ctx, modules, stored, updated)
}

// validateAlarms refuses a new alarm that would not notice a broken wire. stored is nil for a new ControlModule.
func validateAlarms(ctx context.Context, modules *moduleReader, stored, updated *v1alpha1.ControlModule) error {
	channelsOf := modules.lookup(ctx).Channels()
	errs := lint.UncheckedAlarms(updated, channelsOf)
	if stored != nil {
		errs = addedErrors(lint.UncheckedAlarms(stored, channelsOf), errs)
	}
	if len(errs) > 0 {
		return apierrors.NewInvalid(v1alpha1.Kind("ControlModule"), updated.Name, errs)
	}
	return nil
}

// validateTags refuses tags that can never be read, or whose range or safe value is outside the range of their channel. If the IOModule
// does not exist yet, the ControlModule's status reports such tags later.
func validateTags(ctx context.Context, modules *moduleReader, module *v1alpha1.ControlModule) error {
	specOf := modules.lookup(ctx)
	// channels caches the channels of each IOModule by its name. A missing IOModule gets the zero value, which CheckAdmitted supports.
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
