package lint

import (
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// CheckBinding checks that an IOModule belongs either to a Controller or to a shared probe, and fits its profile, which may be nil.
func CheckBinding(spec *v1alpha1.IOModuleSpec, profile *v1alpha1.DeviceProfile) field.ErrorList {
	var errs field.ErrorList
	path := field.NewPath("spec")

	simulation := spec.Protocol == v1alpha1.ProtocolSimulation
	if simulation && spec.ControllerRef == nil {
		errs = append(errs, field.Required(path.Child("controllerRef"),
			`protocol "simulation" needs a simulation Controller, whose heartbeat replaces the device`))
	}

	// An empty selector is the same as an absent one.
	if placement := spec.ProbePlacement; placement != nil && len(placement.NodeSelector) > 0 {
		selector := path.Child("probePlacement", "nodeSelector")
		switch {
		case simulation:
			errs = append(errs, field.Invalid(selector, placement.NodeSelector,
				`must be absent for protocol "simulation", which needs no probe`))
		case spec.ControllerRef != nil:
			errs = append(errs, field.Invalid(selector, placement.NodeSelector,
				fmt.Sprintf(
					"must be absent when spec.controllerRef is set: the probe runs on the node of Controller %q; remove one of the two",
					spec.ControllerRef.Name)))
		}
	}
	if profile != nil && profile.Spec.Protocol != spec.Protocol {
		errs = append(errs, field.Invalid(path.Child("profileRef", "name"), profile.Name,
			fmt.Sprintf("is for protocol %s, and this IOModule has %s", profile.Spec.Protocol, spec.Protocol)))
	}
	return errs
}

// ioModule checks the references, the heartbeat and the channels of an IOModule, and warns if another IOModule has the same device.
func (c *check) ioModule(module *v1alpha1.IOModule) {
	path := field.NewPath("spec")
	// resolve returns the object that a field names. Let it report every missing Controller or profile.
	const mayBeAppliedLater = false
	if name := plantconfig.ControllerOf(module); name != "" {
		resolve[*v1alpha1.Controller](c, path.Child("controllerRef", "name"), name, mayBeAppliedLater)
	}
	var profile *v1alpha1.DeviceProfile
	if ref := module.Spec.ProfileRef; ref != nil {
		profile = resolve[*v1alpha1.DeviceProfile](c, path.Child("profileRef", "name"), ref.Name, mayBeAppliedLater)
	}
	c.fail(CheckBinding(&module.Spec, profile)...)
	merged := plantconfig.WithProfile(module, profile)
	if heartbeat := module.Spec.Heartbeat; heartbeat != nil {
		c.fail(plantconfig.ChannelsOf(&merged.Spec).CheckHeartbeat(path.Child("heartbeat"))...)
		c.addresses(&merged.Spec, []v1alpha1.Channel{{Name: "heartbeat", Address: heartbeat.Address, DataType: heartbeat.DataType}},
			func(int) *field.Path { return path.Child("heartbeat") })
	}
	// Check the encoding here, because the word order may come from the profile, which the validation of one object cannot see.
	for i := range module.Spec.Channels {
		if err := protocol.CheckEncoding(&merged.Spec, &module.Spec.Channels[i], path.Child("channels").Index(i)); err != nil {
			c.fail(err)
		}
	}
	// c.addresses compares the given channels with those in the spec. Pass a spec without channels, so that no channel meets itself.
	device := merged.Spec
	device.Channels = nil
	c.addresses(&device, module.Spec.Channels, path.Child("channels").Index)
	var noEditedControlModule *v1alpha1.ControlModule
	c.supervision(path, merged, noEditedControlModule)

	// Warn about two IOModules for one device, unless their probes differ: that can be intended.
	probe := func(m *v1alpha1.IOModule) []any {
		return []any{m.Spec.ControllerRef, m.Spec.ProbePlacement, m.Spec.Probe}
	}
	isSame := func(other *v1alpha1.IOModule) bool { return plantconfig.SameDevice(&module.Spec, &other.Spec) }
	endpoint := protocol.SettingsOf(&module.Spec).Endpoint
	// withRecent adds IOModules that were written so recently that the Index may lack them.
	for _, other := range withRecent(c, c.Index.WithSameUnitID(module), isSame) {
		if endpoint == "" || other.Name == module.Name {
			continue
		}
		if isSame(other) && equality.Semantic.DeepEqual(probe(module), probe(other)) {
			c.warn(path.Child(string(module.Spec.Protocol), "endpoint"), endpoint,
				"is the same device as IOModule %s: correct the endpoint, unit id or path, or use only one IOModule", other.Name)
			break
		}
	}
}

// addresses warns about addresses that are probably mistaken. The values are compared with each other and with the channels of spec.
func (c *check) addresses(spec *v1alpha1.IOModuleSpec, values []v1alpha1.Channel, pathOf func(int) *field.Path) {
	if memory := protocol.Of(spec).Memory; memory != nil && len(values) > 0 {
		suspects := memory.Suspects(spec, values)
		for _, i := range slices.Sorted(maps.Keys(suspects)) {
			c.warn(pathOf(i).Child("address"), values[i].Address, "%s", suspects[i])
		}
	}
}

// supervision notes a missing heartbeat, and watchdogs of several Units at one device. Both can be correct. edited is a ControlModule to
// assume instead of its stored version, or nil.
func (c *check) supervision(path *field.Path, module *v1alpha1.IOModule, edited *v1alpha1.ControlModule) {
	sharedWatchdogs, noHeartbeat := c.Index.SupervisionWarnings(module, edited)
	for _, text := range []string{noHeartbeat, sharedWatchdogs} {
		if text != "" {
			c.findings = append(c.findings, Finding{c.object, Note, field.Invalid(path, field.OmitValueType{}, text)})
		}
	}
}
