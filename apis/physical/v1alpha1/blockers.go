package v1alpha1

// MaxBlockers is the maximum number of blockers that a status or a command lists.
const MaxBlockers = 32

// Reasons of the blockers of a Unit. Blockers also have the reasons of the conditions that show the same problem.
const (
	ReasonModuleNotMeasured = "ModuleNotMeasured"
	ReasonLogicInvalid      = "LogicInvalid"
	ReasonLogicUnsafe       = "LogicUnsafe"
	ReasonRuntimeHolds      = "RuntimeHolds"
	ReasonStopFailed        = "StopFailed"
	ReasonStopPending       = "StopPending"
	ReasonStopUnproven      = "StopUnproven"
	ReasonAlreadyComplete   = "AlreadyComplete"
	ReasonInterlockTripped  = "InterlockTripped"
	ReasonOutputDiffers     = "OutputDiffers"
	ReasonPermissiveNotMet  = "PermissiveNotMet"
	ReasonNotSafe           = "NotSafe"
	ReasonSafeStateUnknown  = "SafeStateUnknown"
	ReasonNoRunToContinue   = "NoRunToContinue"
	ReasonUnitDeleted       = "UnitDeleted"
	ReasonMachineOperation  = "MachineOperation"
	ReasonTooManyBlockers   = "TooManyBlockers"
)

// Reasons of the warnings of a command to a Unit, besides WrittenByOtherTag.
const (
	ReasonBypassed         = "Bypassed"
	ReasonStartUnfinished  = "StartUnfinished"
	ReasonTimeContinues    = "TimeContinues"
	ReasonAlarmsActive     = "AlarmsActive"
	ReasonEquipmentMayMove = "EquipmentMayMove"
)

// Reasons of the alarms of a Unit, besides NotSafe. ValueLost is also a blocker.
const (
	ReasonOutsideLimits  = "OutsideLimits"
	ReasonAbnormalState  = "AbnormalState"
	ReasonBadMeasurement = "BadMeasurement"
	ReasonValueLost      = "ValueLost"
)

// ReasonTooManyAlarms is the reason of the Alarm that represents all alarms beyond the namespace budget.
const ReasonTooManyAlarms = "TooManyAlarms"
