package process

// DriveState is a state of CiA 402.
type DriveState int

// The states.
const (
	SwitchOnDisabled DriveState = iota
	ReadyToSwitchOn
	SwitchedOn
	OperationEnabled
	QuickStopActive
	Fault
)

// Bits of the control word.
const (
	switchOn        = 1 << 0
	enableVoltage   = 1 << 1
	noQuickStop     = 1 << 2
	enableOperation = 1 << 3
	faultReset      = 1 << 7
)

// Ramps, in rpm per second.
const (
	ramp      = 800
	quickRamp = 3000
	coasting  = 300
)

// Drive is a variable frequency drive with the state machine of CiA 402. It ignores a command that skips a state.
type Drive struct {
	State DriveState
	// Speed is in rpm.
	Speed float64

	lastControl uint16
	watchdog    watchdog
}

func (d *Drive) step(control uint16, setpoint float64, watchdog int32) {
	d.State = d.next(control)
	if d.watchdog.expired(watchdog, WatchdogTime) && d.State == OperationEnabled {
		d.State = Fault
	}
	d.lastControl = control
	switch {
	case d.State == OperationEnabled && control&enableOperation != 0:
		d.Speed = approach(d.Speed, min(setpoint, 3000), ramp)
	case d.State == OperationEnabled:
		d.Speed = approach(d.Speed, 0, ramp)
	case d.State == QuickStopActive:
		d.Speed = approach(d.Speed, 0, quickRamp)
	default:
		d.Speed = approach(d.Speed, 0, coasting)
	}
}

func (d *Drive) next(control uint16) DriveState {
	has := func(bit uint16) bool { return control&bit != 0 }
	switch {
	case d.State == Fault:
		if has(faultReset) && d.lastControl&faultReset == 0 {
			return SwitchOnDisabled
		}
	case !has(enableVoltage):
		return SwitchOnDisabled
	case d.State == QuickStopActive:
		if d.Speed == 0 {
			return SwitchOnDisabled
		}
	case !has(noQuickStop) && d.State == OperationEnabled:
		return QuickStopActive
	case !has(noQuickStop):
		return SwitchOnDisabled
	case !has(switchOn):
		return ReadyToSwitchOn
	case !has(enableOperation):
		if d.State == ReadyToSwitchOn || (d.State == OperationEnabled && d.Speed == 0) {
			return SwitchedOn
		}
	case d.State == SwitchedOn:
		return OperationEnabled
	}
	return d.State
}

// status returns the status word.
func (d *Drive) status() uint16 {
	return [...]uint16{
		SwitchOnDisabled: 0x50, ReadyToSwitchOn: 0x31, SwitchedOn: 0x33, OperationEnabled: 0x37, QuickStopActive: 0x17, Fault: 0x38,
	}[d.State]
}
