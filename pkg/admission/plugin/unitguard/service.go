package unitguard

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/siderolabs/gen/xslices"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/admission"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// validateOutOfService checks a request to take a device out of service, for example for maintenance. It refuses the request if a run of a
// Unit has started equipment through this device, such as a pump. The user must first hold or stop the Unit. That rule does not apply to a
// device that has failed, or that is already out of service.
//
// A run can still switch equipment on just after this check. In that case, the runtime holds the Unit.
func (g *Plugin) validateOutOfService(ctx context.Context, a admission.Attributes) error {
	if !g.WaitForReady() {
		return notReady()
	}
	key := types.NamespacedName{Namespace: a.GetNamespace(), Name: a.GetName()}
	problem, err := g.useByRun(ctx, key)
	if problem == "" || err != nil {
		return err
	}
	module, err := g.client.PhysicalV1alpha1().IOModules(key.Namespace).Get(ctx, key.Name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	failed := module.Status.State == v1alpha1.ModuleFault || module.Status.State == v1alpha1.ModuleOffline
	if failed || module.OutOfServiceAt(time.Now()) != nil {
		return nil
	}
	refusal := apierrors.NewConflict(a.GetResource().GroupResource(), key.Name, nil)
	refusal.ErrStatus.Message = fmt.Sprintf("IOModule %s cannot leave service: %s. Hold or stop the Unit first", key.Name, problem)
	return refusal
}

// useByRun describes the first equipment that a run has started at a device, or returns "".
func (g *Plugin) useByRun(ctx context.Context, module types.NamespacedName) (string, error) {
	users := g.index.Users(module)
	names := xslices.Map(users, func(controlModule *v1alpha1.ControlModule) string { return controlModule.Spec.UnitRef.Name })
	slices.Sort(names)
	names = slices.Compact(names)
	units, err := g.readUnits(ctx, module.Namespace, names)
	if err != nil {
		return "", apierrors.NewServiceUnavailable(fmt.Sprintf("could not read the Units that use IOModule %s, try again: %v", module, err))
	}
	for _, controlModule := range users {
		// readUnits returns one Unit for each name, in the order of the names.
		u := units[slices.Index(names, controlModule.Spec.UnitRef.Name)]
		for i := range controlModule.Spec.Tags {
			tag := &controlModule.Spec.Tags[i]
			if tag.IOModuleRef.Name != module.Name {
				continue
			}
			if use := useOfTag(u, controlModule.Name+"/"+tag.Name, tag); use != "" {
				return "Unit " + u.Name + " " + use, nil
			}
		}
	}
	return "", nil
}

// useOfTag describes how the current run has started equipment with a tag, or is about to. It returns "" if the run does neither.
func useOfTag(u *v1alpha1.Unit, path string, tag *v1alpha1.Tag) string {
	// A sequence that is in progress may write the tag at any moment. Sequences that stop equipment do not count.
	if sequence := u.Status.State.Sequence(); !sequence.Stops() && plantconfig.WritesTag(u.Spec.Sequences.Declared(sequence), path) {
		return fmt.Sprintf("writes %s in its %s sequence", path, sequence)
	}
	// status.writes has the writes in progress, and for each tag the last write that was not refused.
	for _, write := range u.Status.Writes {
		switch {
		case write.Tag != path:
			continue
		case tag.Role == v1alpha1.TagRoleCommand:
			return "has sent the Command " + path
		case tag.SafeValue == nil:
			// Without a safe value, the tag has no "off" to compare with.
			continue
		case write.Outcome != v1alpha1.WriteDone || !plantconfig.SameValue(write.Value, *tag.SafeValue):
			// The output counts as on unless a write of its safe value has succeeded.
			return "has switched " + path + " on"
		}
	}
	return ""
}
