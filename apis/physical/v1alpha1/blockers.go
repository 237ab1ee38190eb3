package v1alpha1

// MaxBlockers is the number of blockers that a status or a command lists.
const MaxBlockers = 32

// Reasons of the blockers of a Unit. Blockers also have the reasons of the conditions that show the same problem.
const (
	ReasonModuleNotMeasured = "ModuleNotMeasured"
	ReasonValueOutOfRange   = "ValueOutOfRange"
	ReasonLogicInvalid      = "LogicInvalid"
	ReasonRuntimeHolds      = "RuntimeHolds"
	ReasonFormerRuntime     = "FormerRuntime"
	ReasonInterlockTripped  = "InterlockTripped"
	ReasonPermissiveNotMet  = "PermissiveNotMet"
	ReasonNotSafe           = "NotSafe"
	ReasonSafeStateUnknown  = "SafeStateUnknown"
	ReasonNoRunToContinue   = "NoRunToContinue"
	ReasonUnitDeleted       = "UnitDeleted"
	ReasonMachineOperation  = "MachineOperation"
	ReasonTooManyBlockers   = "TooManyBlockers"
)

// Reasons of the warnings of a command to a Unit, besides Bypassed.
const (
	ReasonStartUnfinished  = "StartUnfinished"
	ReasonAlarmsActive     = "AlarmsActive"
	ReasonNoHoldValue      = "NoHoldValue"
	ReasonWrittenElsewhere = "WrittenElsewhere"
	ReasonFaultTimeLong    = "FaultTimeLong"
	ReasonProgramUnwatched = "ProgramUnwatched"
)

// Reasons of the alarms of a Unit, besides NotSafe.
const (
	ReasonOutsideLimits    = "OutsideLimits"
	ReasonBadMeasurement   = "BadMeasurement"
	ReasonSetpointNotKept  = "SetpointNotKept"
	ReasonRefreshFailed    = "RefreshFailed"
	ReasonHoldValueMissing = "HoldValueMissing"
)
