// Package referencerules refuses objects that do not fit the objects that they refer to. A user then sees the mistake at once, and not when
// the equipment runs. It refuses:
//   - an IOModule with an unsuitable Controller, probe placement, profile or heartbeat
//   - tags with an address or value that their IOModule does not support
//   - Units and command parameters that misuse a tag, for example by writing 1.5 to an integer
//   - Units and ControlModules that make logic unsafe, as lint.Unsafe defines it
package referencerules

import (
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/lint"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
)

// PluginName appears in errors and metrics.
const PluginName = "ReferenceRules"

// Plugin is the admission plugin ReferenceRules.
type Plugin struct {
	*admission.Handler
	client versioned.Interface
	// index finds the other users of a device. All other objects are read live.
	index *sharedindex.Index
}

// New returns the plugin.
func New(client versioned.Interface, index *sharedindex.Index) *Plugin {
	return &Plugin{Handler: admission.NewHandler(admission.Create, admission.Update), client: client, index: index}
}

// Validate implements admission.ValidationInterface.
func (r *Plugin) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	switch resource := a.GetResource().GroupResource(); {
	case resource == physical.Resource("units") && a.GetSubresource() == "command":
		return r.validateParameters(ctx, a)
	case a.GetSubresource() != "":
		return nil
	case resource == physical.Resource("units"):
		return r.validateReferences(ctx, a)
	case resource == physical.Resource("controlmodules"):
		return r.validateControlModule(ctx, a)
	case resource == physical.Resource("iomodules"):
		return r.validateIOModule(ctx, a)
	}
	return nil
}

func (r *Plugin) validateIOModule(ctx context.Context, a admission.Attributes) error {
	module, err := request.As[*physical.IOModule](a.GetObject())
	if err != nil {
		return err
	}
	stored, _ := a.GetOldObject().(*physical.IOModule)
	// A missing profile is nil, not an error, because the user may create it after the IOModule.
	profile, err := r.profile(ctx, a.GetNamespace(), plantconfig.ProfileName(&module.Spec))
	if err != nil {
		return err
	}
	errs := lint.CheckBinding(&module.Spec, profile)
	keepsProfile := stored != nil && ptr.Equal(stored.Spec.ProfileRef, module.Spec.ProfileRef)
	profileTerminating := profile != nil && profile.DeletionTimestamp != nil
	if profileTerminating && !keepsProfile {
		errs = append(errs,
			field.Invalid(field.NewPath("spec", "profileRef", "name"), profile.Name, "is being deleted: use another DeviceProfile"))
	}
	// Check only a changed spec. A later profile or tag may have made the heartbeat invalid, and users must still remove finalizers.
	if stored == nil || !equality.Semantic.DeepEqual(stored.Spec, module.Spec) {
		errs = append(errs, r.checkHeartbeat(plantconfig.WithProfile(module, profile))...)
	}
	if len(errs) > 0 {
		return apierrors.NewInvalid(physical.Kind("IOModule"), module.Name, errs)
	}
	return nil
}

// checkHeartbeat refuses a heartbeat that cannot be read, or that a tag writes. The caller has merged the profile into the IOModule.
func (r *Plugin) checkHeartbeat(module *physical.IOModule) field.ErrorList {
	if module.Spec.Heartbeat == nil {
		return nil
	}
	path := field.NewPath("spec", "heartbeat")
	channels := plantconfig.ChannelsOf(&module.Spec)
	for _, user := range r.index.Users(types.NamespacedName{Namespace: module.Namespace, Name: module.Name}) {
		for i := range user.Spec.Tags {
			if tag := &user.Spec.Tags[i]; tag.IOModuleRef.Name == module.Name && channels.WritesHeartbeat(tag) {
				return field.ErrorList{field.Forbidden(path,
					fmt.Sprintf("tag %s/%s writes this value: use one that only the device's program changes", user.Name, tag.Name))}
			}
		}
	}
	return channels.CheckHeartbeat(path)
}
