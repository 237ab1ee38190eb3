package v1alpha1

// docs/reference/conditions.md explains each reason. A reason that several conditions share is listed with the first.

// ReasonNotObserved is the reason of Ready until a controller has processed the object, in both groups.
const ReasonNotObserved = "NotObserved"

// Reasons of ReconcileFailed, in both groups.
const (
	ReasonInternalError      = "InternalError"
	ReasonDependencyFailed   = "DependencyFailed"
	ReasonControllerDisabled = "ControllerDisabled"
)

// Reasons of an IOModule that the server finds. The probe reports all others, see pkg/driver and pkg/field/wire/probeapi.
const (
	// ReasonConfigNotPropagated: no probe lists the IOModule yet, or has not loaded it.
	ReasonConfigNotPropagated = "ConfigNotPropagated"
	// ReasonProbePending: the pod of the probe does not exist yet, or starts.
	ReasonProbePending = "ProbePending"
	// ReasonProbeUnschedulable: no node takes the pod of the probe.
	ReasonProbeUnschedulable = "ProbeUnschedulable"
	// ReasonProbeEvicted: the node ended the pod of the probe.
	ReasonProbeEvicted = "ProbeEvicted"
	// ReasonProbeEnded: the probe ended itself.
	ReasonProbeEnded = "ProbeEnded"
	// ReasonProbeDistrusted: the probe and the server refuse each other's certificate.
	ReasonProbeDistrusted = "ProbeDistrusted"
	// ReasonProbeNodeLost: neither the probe nor its node answers.
	ReasonProbeNodeLost = "ProbeNodeLost"
	// ReasonNotConnected: the probe has lost the device and reports no cause.
	ReasonNotConnected = "NotConnected"
	// ReasonControllerNotFound: the Controller that spec.controllerRef names does not exist.
	ReasonControllerNotFound = "ControllerNotFound"
	// ReasonAwaitingNode: the Controller has no node.
	ReasonAwaitingNode = "AwaitingNode"
	// ReasonControllerNotReady: the node of the Controller is not ready, and its probe does not answer.
	ReasonControllerNotReady = "ControllerNotReady"
	// ReasonControllerAlive: the simulation Controller has a recent heartbeat. The IOModule is Online.
	ReasonControllerAlive = "ControllerAlive"
	// ReasonControllerSilent: the last heartbeat of the simulation Controller is too old.
	ReasonControllerSilent = "ControllerSilent"
	// ReasonNeverSeen: the simulation Controller has no heartbeat yet, or none since the server started.
	ReasonNeverSeen = "NeverSeen"
)

// Reasons of ControllerFound, OutOfService, DeviceExchanged and NamespacesChanged of an IOModule.
const (
	ReasonFound              = "Found"
	ReasonMaintenance        = "Maintenance"
	ReasonIdentityNotAllowed = "IdentityNotAllowed"
	ReasonNamespaceMoved     = "NamespaceMoved"
	ReasonNamespaceMissing   = "NamespaceMissing"
)

// Reasons of Events about the probe of an IOModule.
const (
	ReasonProbeNameTaken               = "ProbeNameTaken"
	ReasonTooLargeForProbe             = "TooLargeForProbe"
	ReasonProbeTooSmall                = "ProbeTooSmall"
	ReasonProbeImageNotPulled          = "ProbeImageNotPulled"
	ReasonClientCertificateUnavailable = "ClientCertificateUnavailable"
)

// Reasons of Ready of a Controller.
const (
	ReasonSimulation        = "Simulation"
	ReasonNodeNotFound      = "NodeNotFound"
	ReasonMachineNotFound   = "MachineNotFound"
	ReasonMachineHasNoNode  = "MachineHasNoNode"
	ReasonNodeReady         = "NodeReady"
	ReasonNodeNotReady      = "NodeNotReady"
	ReasonNodeStatusUnknown = "NodeStatusUnknown"
)

// Reasons of ReferencesResolved and OutputTaken of a ControlModule.
const (
	ReasonResolved          = "Resolved"
	ReasonUnitNotFound      = "UnitNotFound"
	ReasonIOModuleNotFound  = "IOModuleNotFound"
	ReasonTagInvalid        = "TagInvalid"
	ReasonWrittenByOtherTag = "WrittenByOtherTag"
)

// Reasons of EquipmentHealthy of a Unit.
const (
	ReasonModulesOnline      = "ModulesOnline"
	ReasonNoModules          = "NoModules"
	ReasonModuleFault        = "ModuleFault"
	ReasonModuleOffline      = "ModuleOffline"
	ReasonModuleMissing      = "ModuleMissing"
	ReasonModuleUnknown      = "ModuleUnknown"
	ReasonModuleOutOfService = "ModuleOutOfService"
	ReasonDeviceUnreadable   = "DeviceUnreadable"
	ReasonDeviceExchanged    = "DeviceExchanged"
	ReasonDeviceLost         = "DeviceLost"
	ReasonDeviceHalted       = "DeviceHalted"
	ReasonValuesTooOld       = "ValuesTooOld"
)

// Reasons of RuntimeDeployed of a Unit.
const (
	ReasonDeployed             = "Deployed"
	ReasonConfigTooLarge       = "ConfigTooLarge"
	ReasonRuntimeNameTaken     = "RuntimeNameTaken"
	ReasonRuntimeNodeLost      = "RuntimeNodeLost"
	ReasonRuntimeReplaced      = "RuntimeReplaced"
	ReasonRuntimeMoving        = "RuntimeMoving"
	ReasonRuntimeUnschedulable = "RuntimeUnschedulable"
	ReasonOutputsLeaving       = "OutputsLeaving"
	ReasonHoldPlanIncomplete   = "HoldPlanIncomplete"
)

// ReasonRuntimeTooSmall is for Events of a Unit: the pod of its runtime requests less than it needs.
const ReasonRuntimeTooSmall = "RuntimeTooSmall"

// Reasons of RuntimeReady of a Unit.
const (
	ReasonRuntimeInContact     = "RuntimeInContact"
	ReasonRuntimeUnreachable   = "RuntimeUnreachable"
	ReasonRuntimeConfigPending = "RuntimeConfigPending"
	ReasonRuntimeConfigRefused = "RuntimeConfigRefused"
)

// Reasons of SafeState of a Unit, besides StopFailed. Only Confirmed means that safeWhen is true.
const (
	ReasonConfirmed             = "Confirmed"
	ReasonHoldValuesConfirmed   = "HoldValuesConfirmed"
	ReasonNothingToStop         = "NothingToStop"
	ReasonPending               = "Pending"
	ReasonNotSupervised         = "NotSupervised"
	ReasonNotReached            = "NotReached"
	ReasonHoldValuesUnreachable = "HoldValuesUnreachable"
	ReasonHoldValuesRefused     = "HoldValuesRefused"
	ReasonHoldValuesNotKept     = "HoldValuesNotKept"
	ReasonHoldValuesSent        = "HoldValuesSent"
	ReasonHoldValuesSkipped     = "HoldValuesSkipped"
	ReasonHoldPlanOutdated      = "HoldPlanOutdated"
)

// Reasons of Ready, WatchdogFailed, TransientStateTimeout and Restored of a Unit.
const (
	ReasonReadyToRun      = "ReadyToRun"
	ReasonWatchdogRefused = "WatchdogRefused"
	ReasonStateTooLong    = "StateTooLong"
	ReasonFromSnapshot    = "FromSnapshot"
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
	ReasonBrokerNotBound           = "BrokerNotBound"
	ReasonSessionTakenOver         = "SessionTakenOver"
	ReasonPacketTooLarge           = "PacketTooLarge"
	ReasonPrimaryHostOffline       = "PrimaryHostOffline"
	ReasonQueueFull                = "QueueFull"
	ReasonPublishNotUnderstood     = "PublishNotUnderstood"
)

// Reasons of Events of a Unit.
const (
	ReasonHeldByOperator     = "HeldByOperator"
	ReasonHeldByInterlock    = "HeldByInterlock"
	ReasonHeldByDevice       = "HeldByDevice"
	ReasonHeldBySequence     = "HeldBySequence"
	ReasonHeldByOutput       = "HeldByOutput"
	ReasonHeldByManual       = "HeldByManual"
	ReasonStopProven         = "StopProven"
	ReasonHeldBySystem       = "HeldBySystem"
	ReasonSequenceFailed     = "SequenceFailed"
	ReasonHoldCauseAdded     = "HoldCauseAdded"
	ReasonEquipmentRecovered = "EquipmentRecovered"
	ReasonStateChanged       = "StateChanged"
	ReasonCommandRefused     = "CommandRefused"
	ReasonCommandExpired     = "CommandExpired"
	ReasonAlarmBegan         = "AlarmBegan"
	ReasonRestored           = "Restored"
)

// Reasons of the conditions ReferencesResolved, InterlockBypassed and ManualRun of a Unit.
const (
	ReasonTagNotFound = "TagNotFound"
	ReasonBypassed    = "Bypassed"
	ReasonManual      = "Manual"
)
