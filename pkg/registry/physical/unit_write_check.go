package physical

import (
	"context"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/registry/rest"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/typo"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// This file checks a user's request to write tags, before any value is stored or sent to a device.

// check returns the writes of a request with their declarations, or why no value may be sent.
func (t *Tags) check(
	ctx context.Context, unit *physical.Unit, request *physical.UnitTags, admit rest.ValidateObjectUpdateFunc,
) ([]declaredWrite, error) {
	if request.UID != "" && request.UID != unit.UID {
		return nil, refuseCommand(unit, "metadata.uid is %s, but the Unit has %s: it was created again", request.UID, unit.UID)
	}
	if errs := physicalrules.ValidateUnitTags(request); len(errs) > 0 {
		return nil, apierrors.NewInvalid(physical.Kind("UnitTags"), unit.Name, errs)
	}
	if err := admit(ctx, request.DeepCopy(), &physical.UnitTags{ObjectMeta: metaOf(unit)}); err != nil {
		return nil, err
	}
	declared, err := t.checkWrites(ctx, unit, request)
	if err != nil {
		return nil, err
	}
	if err := checkAllowed(unit, declared, t.clock.Now()); err != nil {
		return nil, err
	}
	return declared, t.runtimes.Reach(ctx, unit)
}

// checkWrites checks each value against the declaration of its tag in a ControlModule, and against the IOModule of that tag. It collects
// the mistakes in the request into one Invalid error. If the state of the plant forbids a write, it returns a Conflict at once.
func (t *Tags) checkWrites(ctx context.Context, unit *physical.Unit, request *physical.UnitTags) ([]declaredWrite, error) {
	var writes []declaredWrite
	modules := map[string]*physical.ControlModule{}
	devices := map[string]writtenDevice{}
	var errs field.ErrorList
	for i, write := range request.Writes {
		path := field.NewPath("writes").Index(i)
		key := runtimeapi.ParseTagKey(write.Tag)
		module, err := t.controlModuleOf(ctx, unit, key.ControlModule, modules)
		if err != nil {
			return nil, err
		}
		tag, invalid := writableTag(module, write, path)
		if invalid != nil {
			errs = append(errs, invalid)
			continue
		}
		// Refuse the write if another tag writes the same output (condition OutputConflict). A Running Unit is exempt, because a user has
		// accepted the conflict by an override.
		taken := meta.FindStatusCondition(module.Status.Conditions, physical.ConditionOutputConflict)
		if taken != nil && unit.Status.State != physical.UnitRunning {
			return nil, refuseCommand(unit, "%s cannot be written while its ControlModule has %s: %s. Correct the addresses",
				write.Tag, taken.Type, taken.Message)
		}
		device, err := t.deviceOf(ctx, tag.IOModuleRef.Name, devices)
		if err != nil {
			return nil, err
		}
		if device.outOfService {
			return nil, refuseCommand(unit, "%s cannot be written while IOModule %s is out of service", write.Tag, tag.IOModuleRef.Name)
		}
		writes = append(writes, declaredWrite{TagWrite: write, role: tag.Role, safeValue: tag.SafeValue})
		errs = append(errs, device.channels.CheckValue(tag, write.Value, path.Child("value"))...)
	}
	if len(errs) > 0 {
		return nil, apierrors.NewInvalid(physical.Kind("UnitTags"), unit.Name, errs)
	}
	return writes, nil
}

// writableTag returns the declaration of the tag that a write names, or why users cannot write that tag. module is nil if the Unit does
// not have the ControlModule of the tag.
func writableTag(module *physical.ControlModule, write physical.TagWrite, path *field.Path) (*physical.Tag, *field.Error) {
	key := runtimeapi.ParseTagKey(write.Tag)
	if module == nil {
		missing := field.NotFound(path.Child("tag"), write.Tag)
		missing.Detail = "the Unit has no ControlModule " + key.ControlModule
		return nil, missing
	}
	n := slices.IndexFunc(module.Spec.Tags, func(tag physical.Tag) bool { return tag.Name == key.Name })
	if n < 0 {
		missing := field.NotFound(path.Child("tag"), write.Tag)
		missing.Detail = "the writable tags of its ControlModule are: " + typo.List(key.Name, writableNames(module))
		if len(module.Spec.TagsFrom) > 0 {
			missing.Detail += ". To write a tag of spec.tagsFrom, list it in spec.tags with access ReadWrite"
		}
		return nil, missing
	}
	tag := &module.Spec.Tags[n]
	if tag.Role == physical.TagRoleWatchdog {
		return nil, field.Invalid(path.Child("tag"), write.Tag, "is a watchdog: only the Unit's runtime writes it")
	}
	if !tag.Access.Writable() {
		return nil, field.Invalid(path.Child("tag"), write.Tag, "is read-only: set its access to ReadWrite to write it")
	}
	return tag, nil
}

// writableNames returns the names of the tags that users can write.
func writableNames(module *physical.ControlModule) (names []string) {
	for _, tag := range module.Spec.Tags {
		if tag.Access.Writable() && tag.Role != physical.TagRoleWatchdog {
			names = append(names, tag.Name)
		}
	}
	return names
}

// controlModuleOf reads a ControlModule, and caches the result in known. It returns nil if the ControlModule does not exist, or if it
// belongs to another Unit.
func (t *Tags) controlModuleOf(
	ctx context.Context, unit *physical.Unit, name string, known map[string]*physical.ControlModule,
) (*physical.ControlModule, error) {
	if module, ok := known[name]; ok {
		return module, nil
	}
	var module *physical.ControlModule
	obj, err := t.plant.ControlModules.Get(ctx, name, &metav1.GetOptions{})
	switch {
	case err == nil:
		module = obj.(*physical.ControlModule)
	case !apierrors.IsNotFound(err):
		return nil, err
	}
	if module != nil && module.Spec.UnitRef.Name != unit.Name {
		module = nil
	}
	known[name] = module
	return module, nil
}

// writtenDevice is what a write needs to know about its IOModule.
type writtenDevice struct {
	channels     plantconfig.Channels
	outOfService bool
}

// deviceOf reads an IOModule, and caches the result in known. A missing IOModule is not an error here, because the runtime refuses the
// write.
func (t *Tags) deviceOf(ctx context.Context, name string, known map[string]writtenDevice) (writtenDevice, error) {
	if device, ok := known[name]; ok {
		return device, nil
	}
	obj, err := t.plant.IOModules.Get(ctx, name, &metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		known[name] = writtenDevice{}
	case err != nil:
		return writtenDevice{}, err
	default:
		module := obj.(*physical.IOModule)
		profile, err := t.profile(ctx, plantconfig.ProfileName(&module.Spec))
		if err != nil {
			return writtenDevice{}, err
		}
		known[name] = writtenDevice{
			channels:     plantconfig.ChannelsOf(plantconfig.SpecWithProfile(&module.Spec, profile)),
			outOfService: module.OutOfServiceAt(t.clock.Now()) != nil,
		}
	}
	return known[name], nil
}

// profile returns the specification of a DeviceProfile, or nil if it does not exist or the name is empty.
func (t *Tags) profile(ctx context.Context, name string) (*physical.DeviceProfileSpec, error) {
	if name == "" {
		return nil, nil
	}
	obj, err := t.plant.DeviceProfiles.Get(ctx, name, &metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return &obj.(*physical.DeviceProfile).Spec, nil
}
