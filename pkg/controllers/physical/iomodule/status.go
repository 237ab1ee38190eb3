package iomodule

import (
	"cmp"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

// assessment is the input of nextStatus.
type assessment struct {
	state    v1alpha1.ModuleState
	reason   string
	message  string
	health   v1alpha1.ModuleHealth
	identity *v1alpha1.DeviceIdentity
	// reportsMode is valid only while the IOModule is Online.
	reportsMode bool
	// namespaces are those that the OPC UA server last reported, or nil.
	namespaces []string
	// certificate is the one that the OPC UA server last presented, or nil.
	certificate *v1alpha1.ServerCertificate
	// channels is the number of channels that the probe found, or nil.
	channels *int32
	// otherDevice is true if the stored nameplate belongs to the previous device.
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
	v := assessment{state: c.state, reason: c.reason, health: c.health}
	if !c.fromProbe {
		return v
	}
	v.reason = probeReason(entry, c.reason)
	v.message = probeMessage(entry)
	if c.health != "" {
		v.health = health(entry.Health, c.health)
	}
	if c.state == v1alpha1.ModuleFault {
		// A device that does not answer has no valid outputs.
		v.health = v1alpha1.HealthFailure
	}
	v.identity = probeIdentity(entry.Identity)
	v.reportsMode = entry.ReportsMode
	v.namespaces = plantconfig.StorableNamespaces(entry.NamespaceURIs())
	v.certificate = probeCertificate(entry.Certificate)
	v.channels = probeChannels(entry.Channels)
	return v
}

// nextStatus returns the status for an assessment. It equals the previous one if nothing changed.
func nextStatus(module *v1alpha1.IOModule, v assessment, now metav1.Time) v1alpha1.IOModuleStatus {
	v.message = notice.Stable(v.message)
	status := *module.Status.DeepCopy()
	if status.LastTransitionTime == nil {
		// An IOModule begins as Unknown. This time shows that it was never measured.
		status.LastTransitionTime = new(cmp.Or(module.CreationTimestamp, now))
	}
	if status.State != v.state {
		status.LastTransitionTime = &now
	}
	status.State = v.state
	status.Reason = v.reason
	status.Message = v.message
	status.Health = v.health
	status.ChannelCount = channelCount(module, v)
	status.ObservedGeneration = v.observedGeneration
	status.ProbePodName = v.probePod
	// Keep the nameplate while the device is silent.
	if v.identity != nil || v.otherDevice {
		status.Identity = v.identity
	}
	if v.state == v1alpha1.ModuleOnline || v.otherDevice {
		status.ReportsMode = v.reportsMode
	}
	if v.certificate != nil || v.otherDevice {
		status.ServerCertificate = v.certificate
	}

	if module.OutOfServiceAt(now.Time) != nil {
		status.Health = v1alpha1.HealthFunctionCheck
	} else {
		status.TimedOverrides = nil
	}

	ready := metav1.Condition{
		Type: v1alpha1.ConditionReady, Status: readiness(v.state), Reason: v.reason, Message: v.message,
		ObservedGeneration: v.observedGeneration, LastTransitionTime: now,
	}
	meta.SetStatusCondition(&status.Conditions, ready)
	if v.controllerFound == nil {
		meta.RemoveStatusCondition(&status.Conditions, v1alpha1.ConditionControllerFound)
	} else {
		condition := *v.controllerFound
		condition.ObservedGeneration = v.observedGeneration
		condition.LastTransitionTime = now
		meta.SetStatusCondition(&status.Conditions, condition)
	}
	compareWithBaseline(&status, module, v, now)
	return status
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

// channelCount returns the number of channels. With a protocol that can be browsed, or with a profile, it is the number that the probe
// found last, or unknown before the first time. Otherwise it is the number of declared channels.
func channelCount(module *v1alpha1.IOModule, v assessment) *int32 {
	declared := ptr.To(int32(len(module.Spec.Channels)))
	if !protocol.Of(&module.Spec).ReportsChannels && module.Spec.ProfileRef == nil {
		return declared
	}
	switch {
	case v.channels != nil:
		return v.channels
	case module.Status.ChannelCount != nil && module.Status.ObservedGeneration == v.observedGeneration && !v.otherDevice:
		return module.Status.ChannelCount
	case *declared > 0:
		return declared
	default:
		return nil
	}
}
