package v1alpha1

// docs/reference/conditions.md explains each reason. A reason that several conditions share is listed with the first.
// Add a reason only if a program or an alert would branch on it. All other differences belong in the message.

// ReasonAsExpected is the reason of a condition that shows no problem.
const ReasonAsExpected = "AsExpected"

// ReasonNotObserved is the reason of Ready until a controller has processed the object, in both groups.
const ReasonNotObserved = "NotObserved"

// Reasons of ReconcileFailed, in both groups.
const (
	ReasonInternalError      = "InternalError"
	ReasonControllerDisabled = "ControllerDisabled"
)

// Reasons of an IOModule that the server finds. The probe reports all others, see pkg/driver and pkg/podapi/probeapi.
const (
	// ReasonProbePending: the probe pod is starting, or has not loaded the IOModule yet.
	ReasonProbePending = "ProbePending"
	// ReasonProbeUnschedulable: the probe pod cannot be scheduled.
	ReasonProbeUnschedulable = "ProbeUnschedulable"
	// ReasonProbeUntrusted: the probe and the server refuse each other's certificate.
	ReasonProbeUntrusted = "ProbeUntrusted"
	// ReasonProbeNodeLost: neither the probe nor its node responds.
	ReasonProbeNodeLost = "ProbeNodeLost"
	// ReasonNotConnected: the probe has lost its connection to the device and reports no cause.
	ReasonNotConnected = "NotConnected"
	// ReasonControllerNotFound: the Controller that spec.controllerRef names does not exist.
	ReasonControllerNotFound = "ControllerNotFound"
	// ReasonAwaitingNode: the Controller has no node.
	ReasonAwaitingNode = "AwaitingNode"
	// ReasonControllerNotReady: the node of the Controller is not ready, and its probe does not respond.
	ReasonControllerNotReady = "ControllerNotReady"
	// ReasonControllerAlive: the simulation Controller has a recent heartbeat. The IOModule is Online.
	ReasonControllerAlive = "ControllerAlive"
	// ReasonControllerUnresponsive: the last heartbeat of the simulation Controller is too old.
	ReasonControllerUnresponsive = "ControllerUnresponsive"
	// ReasonNeverSeen: the simulation Controller has no heartbeat yet, or none since the server started. It is also the reason of
	// ConnectionUnproven.
	ReasonNeverSeen = "NeverSeen"
)

// Reasons of NamespacesChanged of an IOModule.
const (
	ReasonNamespaceMoved   = "NamespaceMoved"
	ReasonNamespaceMissing = "NamespaceMissing"
)

// Reasons of Events about the probe of an IOModule.
const (
	ReasonProbeImageNotPulled          = "ProbeImageNotPulled"
	ReasonClientCertificateUnavailable = "ClientCertificateUnavailable"
)

// Reasons of Ready of a Controller.
const (
	ReasonNodeNotFound = "NodeNotFound"
	ReasonNodeNotReady = "NodeNotReady"
)

// Reasons of ReferencesResolved and OutputConflict of a ControlModule.
const (
	ReasonResolved          = "Resolved"
	ReasonReferenceNotFound = "ReferenceNotFound"
	ReasonTagInvalid        = "TagInvalid"
	ReasonWrittenByOtherTag = "WrittenByOtherTag"
)

// Reasons of EquipmentHealthy of a Unit.
const (
	ReasonModuleFault        = "ModuleFault"
	ReasonModuleMissing      = "ModuleMissing"
	ReasonModuleUnknown      = "ModuleUnknown"
	ReasonModuleOutOfService = "ModuleOutOfService"
	ReasonDeviceUnreadable   = "DeviceUnreadable"
	ReasonDeviceReplaced     = "DeviceReplaced"
	ReasonDeviceLost         = "DeviceLost"
	ReasonDeviceHalted       = "DeviceHalted"
	ReasonValuesTooOld       = "ValuesTooOld"
	// ReasonSubscriptionUnreliable has the status True: the runtime reads the values instead.
	ReasonSubscriptionUnreliable = "SubscriptionUnreliable"
)

// Reasons of RuntimeDeployed of a Unit.
const (
	ReasonConfigTooLarge       = "ConfigTooLarge"
	ReasonNameConflict         = "NameConflict"
	ReasonRuntimeReplaced      = "RuntimeReplaced"
	ReasonRuntimeMoving        = "RuntimeMoving"
	ReasonRuntimeUnschedulable = "RuntimeUnschedulable"
	ReasonOutputsRemoved       = "OutputsRemoved"
	ReasonHoldPlanIncomplete   = "HoldPlanIncomplete"
)

// Reasons of RuntimeReady of a Unit.
const (
	ReasonRuntimeUnreachable   = "RuntimeUnreachable"
	ReasonRuntimeConfigPending = "RuntimeConfigPending"
	ReasonRuntimeConfigRefused = "RuntimeConfigRefused"
)

// Reasons of SafeState of a Unit, besides StopFailed and Bypassed. Only Confirmed means that safeWhen is true.
const (
	ReasonConfirmed             = "Confirmed"
	ReasonSafeValuesConfirmed   = "SafeValuesConfirmed"
	ReasonNothingToStop         = "NothingToStop"
	ReasonPending               = "Pending"
	ReasonNotSupervised         = "NotSupervised"
	ReasonNotReached            = "NotReached"
	ReasonSafeValuesUnreachable = "SafeValuesUnreachable"
	ReasonSafeValuesRefused     = "SafeValuesRefused"
	ReasonSafeValuesNotKept     = "SafeValuesNotKept"
	ReasonSafeValuesSent        = "SafeValuesSent"
	ReasonSafeValuesSkipped     = "SafeValuesSkipped"
	ReasonHoldPlanOutdated      = "HoldPlanOutdated"
)

// Reasons of WatchdogFailed and TransientStateTimeout of a Unit.
const (
	ReasonWatchdogRefused = "WatchdogRefused"
	ReasonStateTooLong    = "StateTooLong"
)

// Reasons of Publishing of a Unit.
const (
	ReasonBrokerConnected          = "BrokerConnected"
	ReasonBrokerConnecting         = "BrokerConnecting"
	ReasonBrokerUnreachable        = "BrokerUnreachable"
	ReasonBrokerTLSFailed          = "BrokerTLSFailed"
	ReasonBrokerNotAuthorized      = "BrokerNotAuthorized"
	ReasonBrokerRefused            = "BrokerRefused"
	ReasonBrokerCredentialsInvalid = "BrokerCredentialsInvalid"
	ReasonSessionTakenOver         = "SessionTakenOver"
	ReasonPrimaryHostOffline       = "PrimaryHostOffline"
	ReasonQueueFull                = "QueueFull"
)

// Reasons of Events of a Unit.
const (
	ReasonHeld               = "Held"
	ReasonPodTooSmall        = "PodTooSmall"
	ReasonStopProven         = "StopProven"
	ReasonSequenceFailed     = "SequenceFailed"
	ReasonHoldCauseAdded     = "HoldCauseAdded"
	ReasonEquipmentRecovered = "EquipmentRecovered"
	ReasonStateChanged       = "StateChanged"
	ReasonCommandRefused     = "CommandRefused"
	ReasonCommandExpired     = "CommandExpired"
	ReasonAlarmRaised        = "AlarmRaised"
	ReasonRestored           = "Restored"
)

// Further reasons of the condition Restored of a Unit. They precede ReasonRestored.
const (
	ReasonRuntimeUnchecked   = "RuntimeUnchecked"
	ReasonEquipmentUnchecked = "EquipmentUnchecked"
	ReasonEquipmentRuns      = "EquipmentRuns"
)

// ReasonManual is the reason of the condition ManualRun of a Unit.
const ReasonManual = "Manual"
