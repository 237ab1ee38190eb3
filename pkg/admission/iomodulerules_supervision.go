package admission

import (
	"context"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/warning"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
)

// checkHeartbeat refuses a heartbeat that cannot be read, or that a tag writes. The IOModule has its profile.
func (r *IOModuleRules) checkHeartbeat(module *v1alpha1.IOModule) field.ErrorList {
	if module.Spec.Heartbeat == nil {
		return nil
	}
	path := field.NewPath("spec", "heartbeat")
	channels := effective.ChannelsOf(&module.Spec)
	for _, user := range r.index.Users(types.NamespacedName{Namespace: module.Namespace, Name: module.Name}) {
		for i := range user.Spec.Tags {
			if tag := &user.Spec.Tags[i]; tag.IOModuleRef.Name == module.Name && channels.WritesHeartbeat(tag) {
				return field.ErrorList{field.Forbidden(path,
					fmt.Sprintf("tag %s/%s writes this value: use one that only the program of the device changes", user.Name, tag.Name))}
			}
		}
	}
	return channels.CheckHeartbeat(path)
}

// warnAboutDevices warns about the supervision of each device at which a ControlModule has a Command or a watchdog.
func (r *IOModuleRules) warnAboutDevices(ctx context.Context, modules *moduleReader, controlModule *v1alpha1.ControlModule) {
	names := sets.New[string]()
	for i := range controlModule.Spec.Tags {
		if tag := &controlModule.Spec.Tags[i]; tag.Role == v1alpha1.TagRoleCommand || tag.Role == v1alpha1.TagRoleWatchdog {
			names.Insert(tag.IOModuleRef.Name)
		}
	}
	for _, name := range sets.List(names) {
		if spec := modules.lookup(ctx)(name); spec != nil {
			module := &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Namespace: modules.namespace, Name: name}, Spec: *spec}
			r.warnAboutSupervision(ctx, module, controlModule)
		}
	}
}

func (r *IOModuleRules) warnAboutSupervision(ctx context.Context, module *v1alpha1.IOModule, edited *v1alpha1.ControlModule) {
	for _, text := range r.index.SupervisionWarnings(module, edited) {
		warning.AddWarning(ctx, "", text)
	}
}
