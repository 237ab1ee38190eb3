package physicalrules

import (
	"time"

	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
)

// Limits of spec.probe.
const (
	minProbePeriod  = 250 * time.Millisecond
	maxProbePeriod  = 60 * time.Second
	minProbeTimeout = 50 * time.Millisecond
	maxProbeTimeout = 30 * time.Second
)

// Limits of spec.faultTime.
const (
	minFaultTime = 250 * time.Millisecond
	maxFaultTime = 10 * time.Minute
)

// Limits of spec.heartbeat.timeout.
const (
	minHeartbeatTimeout = time.Second
	maxHeartbeatTimeout = time.Minute
)

// ValidateIOModule checks a new IOModule. Admission checks the Controller that it belongs to.
func ValidateIOModule(module *physical.IOModule) field.ErrorList {
	return append(validateName(&module.ObjectMeta), validateIOModuleSpec(&module.Spec, field.NewPath("spec"))...)
}

// ValidateIOModuleUpdate checks a changed IOModule.
func ValidateIOModuleUpdate(module, _ *physical.IOModule) field.ErrorList {
	return validateIOModuleSpec(&module.Spec, field.NewPath("spec"))
}

// ValidateIOModuleStatusUpdate checks a changed status.
func ValidateIOModuleStatusUpdate(module, _ *physical.IOModule) field.ErrorList {
	path := field.NewPath("status")
	errs := metavalidation.ValidateConditions(module.Status.Conditions, path.Child("conditions"))
	if count := module.Status.ChannelCount; count != nil && *count < 0 {
		errs = append(errs, field.Invalid(path.Child("channelCount"), *count, "must not be negative"))
	}
	return errs
}

func validateIOModuleSpec(spec *physical.IOModuleSpec, path *field.Path) field.ErrorList {
	errs := validateProtocolMembers(spec, path)
	errs = append(errs, validateDescription(spec.Description, path)...)
	errs = append(errs, validateAllowedIdentities(spec, path.Child("allowedIdentities"))...)

	for _, known := range protocol.All() {
		if known.Network != nil && known.HasSettings(spec) {
			errs = append(errs, known.Network.Validate(spec, path.Child(string(known.Name)))...)
		}
	}
	if placement := spec.ProbePlacement; placement != nil {
		errs = append(errs, validateNodeSelector(placement.NodeSelector, path.Child("probePlacement", "nodeSelector"))...)
	}
	if spec.ProfileRef != nil && spec.Protocol == physical.ProtocolSimulation {
		errs = append(errs, field.Forbidden(path.Child("profileRef"), "must be absent: a simulation declares its own channels"))
	}
	for i := range spec.Channels {
		errs = append(errs, validateDeclaredChannel(&spec.Channels[i], spec, path.Child("channels").Index(i))...)
	}
	errs = append(errs, validateChannelNames(spec.Channels, spec.ProfileRef != nil, path.Child("channels"))...)
	errs = append(errs, validateDuration(path.Child("faultTime"), spec.FaultTime, minFaultTime, maxFaultTime)...)
	if probe := spec.Probe; probe != nil {
		errs = append(errs, validateDuration(path.Child("probe", "period"), probe.Period, minProbePeriod, maxProbePeriod)...)
		errs = append(errs, validateDuration(path.Child("probe", "timeout"), probe.Timeout, minProbeTimeout, maxProbeTimeout)...)
	}
	return append(errs, validateHeartbeat(spec, path.Child("heartbeat"))...)
}

// validateHeartbeat checks the heartbeat, if any. Admission checks its channel, which may be in a profile.
func validateHeartbeat(spec *physical.IOModuleSpec, path *field.Path) field.ErrorList {
	heartbeat := spec.Heartbeat
	if heartbeat == nil {
		return nil
	}
	errs := validateOneOf(path, "remove one of the two",
		choice{"address", heartbeat.Address != ""}, choice{"channel", heartbeat.Channel != ""})
	errs = append(errs, validateDuration(path.Child("timeout"), heartbeat.Timeout, minHeartbeatTimeout, maxHeartbeatTimeout)...)
	return append(errs, ValidateChannel(&physical.Channel{Address: heartbeat.Address, DataType: heartbeat.DataType}, spec, path)...)
}

// validateProtocolMembers checks that only the field of the IOModule's protocol is set.
func validateProtocolMembers(spec *physical.IOModuleSpec, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	for _, known := range protocol.All() {
		child := path.Child(string(known.Name))
		needsSettings := spec.Protocol == known.Name && known.Network != nil
		switch {
		case needsSettings && !known.HasSettings(spec):
			errs = append(errs, field.Required(child, `spec.protocol is "`+string(spec.Protocol)+`": set its connection settings here`))
		case spec.Protocol != known.Name && known.HasSettings(spec):
			errs = append(errs, field.Forbidden(child,
				`spec.protocol is "`+string(spec.Protocol)+`": remove this field, or set spec.protocol to "`+string(known.Name)+`"`))
		}
	}
	return errs
}
