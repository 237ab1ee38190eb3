package v1alpha1

// ConditionReady is on every kind with a status. It is True when the object has all that it needs: a Controller has a ready Node, an
// IOModule is Online, a ControlModule's references resolve and no other tag writes its outputs, a Unit can run.
// kubectl wait, Flux and Argo CD read it.
const ConditionReady = "Ready"

// ConditionReconcileFailed can be on every kind with a status, in both groups. It exists only while a controller cannot handle the object.
const ConditionReconcileFailed = "ReconcileFailed"

// Condition types of an IOModule.
const (
	// ConditionControllerFound is False when the Controller that spec.controllerRef names does not exist.
	ConditionControllerFound = "ControllerFound"
	// ConditionConnectionUnproven is True until the device responds with its present connection settings. Then it is absent.
	ConditionConnectionUnproven = "ConnectionUnproven"
	// ConditionDeviceReplaced is True while the device identity is not allowed. Otherwise it is absent.
	ConditionDeviceReplaced = "DeviceReplaced"
	// ConditionNamespacesChanged is True while an OPC UA namespace has a different index, or no longer exists. Otherwise it is absent.
	ConditionNamespacesChanged = "NamespacesChanged"
)

// Condition types of a ControlModule.
const (
	// ConditionReferencesResolved is True when the Unit and the IOModules of all tags exist and each tag is compatible with its IOModule. A
	// Unit has it if it has conditions or steps. It is True when their tags exist and suit their use.
	ConditionReferencesResolved = "ReferencesResolved"
	// ConditionOutputConflict is True while a tag writes an output that an older tag writes. Neither of their Units can start.
	ConditionOutputConflict = "OutputConflict"
)

// Condition types of a Unit.
const (
	// ConditionEquipmentHealthy is True when every required IOModule is Online, and the runtime gets current values from its device.
	// The message names overridden IOModules too.
	ConditionEquipmentHealthy = "EquipmentHealthy"
	// ConditionRuntimeDeployed is False while the server cannot deploy the pod or the configuration of the runtime.
	// It is set after the first such problem.
	ConditionRuntimeDeployed = "RuntimeDeployed"
	// ConditionRuntimeReady is True when the runtime is reachable and has loaded its configuration.
	ConditionRuntimeReady = "RuntimeReady"
	// ConditionSafeState is True while each output has its safe value and spec.safeWhen is true. It is set while the Unit holds.
	ConditionSafeState = "SafeState"
	// ConditionWatchdogFailed is True while a device does not accept the values of a watchdog tag. Otherwise it is absent.
	ConditionWatchdogFailed = "WatchdogFailed"
	// ConditionPublishing is True while an MQTT broker accepts the Unit's values. It is set if the Unit has spec.publish.
	ConditionPublishing = "Publishing"
	// ConditionTransientStateTimeout is True while a transient state lasts too long. Otherwise it is absent.
	ConditionTransientStateTimeout = "TransientStateTimeout"
	// ConditionRestored is True from a restore of the store until the Unit runs again.
	ConditionRestored = "Restored"
	// ConditionManualRun is True while the Unit is Running in a manual run. Otherwise it is absent.
	ConditionManualRun = "ManualRun"
	// ConditionRunFinished is True from the time at which the run in status.run reaches Complete, Stopped or Aborted. Otherwise it is
	// absent.
	ConditionRunFinished = "RunFinished"
)
