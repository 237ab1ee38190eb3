package iomodule

import (
	"cmp"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

// assessment is what the controller has concluded about a device. nextStatus turns it into the status of the IOModule.
type assessment struct {
	state    v1alpha1.ModuleState
	reason   string
	message  string
	health   v1alpha1.ModuleHealth
	identity *v1alpha1.DeviceIdentity
	// reportsMode is true if the device reports whether its program runs. It is valid only while the IOModule is Online.
	reportsMode bool
	// namespaces are those that the OPC UA server last reported, or nil.
	namespaces []string
	// certificate is the one that the OPC UA server last presented, or nil.
	certificate *v1alpha1.ServerCertificate
	// channels is the number of channels that the probe found, or nil.
	channels *int32
	// otherDevice is true if an edit has pointed the IOModule to another device, and the probe still reports the previous device. The
	// stored identity and certificate are then out of date.
	otherDevice        bool
	probePod           string
	observedGeneration int64
	// confirmed is true if the IOModule is Online according to results since this controller started.
	confirmed bool
	// controllerFound is nil for an IOModule without a Controller.
	controllerFound *metav1.Condition
}

// conclude returns the assessment for an evidence. entry is the result of the probe, or nil.
func conclude(e evidence, entry *probeapi.ModuleState) assessment {
	c := consequences[e]
	result := assessment{state: c.state, reason: c.reason, health: c.health}
	if !c.fromProbe {
		return result
	}
	result.reason = probeReason(entry, c.reason)
	result.message = probeMessage(entry)
	// Evidence that gives the state Unknown has no health, whatever the probe reports.
	if c.health != "" {
		result.health = health(entry.Health, c.health)
	}
	if c.state == v1alpha1.ModuleFault {
		// Ignore the reported health: a device that does not respond has no valid outputs.
		result.health = v1alpha1.HealthFailure
	}
	result.identity = probeIdentity(entry.Identity)
	result.reportsMode = entry.ReportsMode
	result.namespaces = plantconfig.StorableNamespaces(entry.NamespaceURIs())
	result.certificate = probeCertificate(entry.Certificate)
	result.channels = probeChannels(entry.Channels)
	return result
}

// nextStatus returns the status for an assessment. It equals the previous one if nothing changed.
func nextStatus(module *v1alpha1.IOModule, result assessment, now metav1.Time) v1alpha1.IOModuleStatus {
	result.message = notice.Stable(result.message)
	status := *module.Status.DeepCopy()
	if status.LastTransitionTime == nil {
		// An IOModule is Unknown from its creation, so use that time. It shows that the device was never measured.
		status.LastTransitionTime = new(cmp.Or(module.CreationTimestamp, now))
	}
	if status.State != result.state {
		status.LastTransitionTime = &now
	}
	status.State = result.state
	status.Reason = result.reason
	status.Message = result.message
	status.Health = result.health
	status.ChannelCount = channelCount(module, result)
	status.ObservedGeneration = result.observedGeneration
	status.ProbePodName = result.probePod
	// An assessment may lack the identity, the mode and the certificate, for example while the probe is unresponsive. Keep the last known
	// values then, unless they belong to a previous device.
	if result.identity != nil || result.otherDevice {
		status.Identity = result.identity
	}
	if result.state == v1alpha1.ModuleOnline || result.otherDevice {
		status.ReportsMode = result.reportsMode
	}
	if result.certificate != nil || result.otherDevice {
		status.ServerCertificate = result.certificate
	}

	// A user can take a device out of service for a limited time. The health then shows FunctionCheck, the NAMUR NE 107 signal for work on
	// a device. Afterwards, remove the expired override.
	if module.OutOfServiceAt(now.Time) != nil {
		status.Health = v1alpha1.HealthFunctionCheck
	} else {
		status.TimedOverrides = nil
	}

	setConditions(&status, result, now)
	if result.state == v1alpha1.ModuleOnline {
		meta.RemoveStatusCondition(&status.Conditions, v1alpha1.ConditionConnectionUnproven)
	} else if module.Status.LastTransitionTime == nil {
		// The IOModule is new. The registry sets the condition for an edit.
		plantconfig.SetConnectionUnproven(&status, module.Generation, now)
	}
	compareWithBaseline(&status, module, result, now)
	return status
}

// setConditions sets the conditions Ready and ControllerFound.
func setConditions(status *v1alpha1.IOModuleStatus, result assessment, now metav1.Time) {
	ready := metav1.Condition{
		Type: v1alpha1.ConditionReady, Status: readiness(result.state), Reason: result.reason, Message: result.message,
		ObservedGeneration: result.observedGeneration, LastTransitionTime: now,
	}
	meta.SetStatusCondition(&status.Conditions, ready)
	if result.controllerFound == nil {
		meta.RemoveStatusCondition(&status.Conditions, v1alpha1.ConditionControllerFound)
	} else {
		condition := *result.controllerFound
		condition.ObservedGeneration = result.observedGeneration
		condition.LastTransitionTime = now
		meta.SetStatusCondition(&status.Conditions, condition)
	}
}

func readiness(state v1alpha1.ModuleState) metav1.ConditionStatus {
	switch state {
	case v1alpha1.ModuleOnline:
		return metav1.ConditionTrue
	case v1alpha1.ModuleFault, v1alpha1.ModuleOffline:
		return metav1.ConditionFalse
	default:
		return metav1.ConditionUnknown
	}
}

// channelCount returns the number of channels, or nil if it is unknown. Usually the spec declares all channels. But if the device reports
// its channels, or a profile adds some, only the probe knows the number. Without a number from the probe, channelCount falls back to the
// stored number if that is for the same spec, and then to the declared channels.
func channelCount(module *v1alpha1.IOModule, result assessment) *int32 {
	declared := new(int32(len(module.Spec.Channels)))
	if !protocol.Of(&module.Spec).ReportsChannels && module.Spec.ProfileRef == nil {
		return declared
	}
	storedIsCurrent := module.Status.ObservedGeneration == result.observedGeneration && !result.otherDevice
	switch {
	case result.channels != nil:
		return result.channels
	case module.Status.ChannelCount != nil && storedIsCurrent:
		return module.Status.ChannelCount
	case *declared > 0:
		return declared
	default:
		return nil
	}
}
