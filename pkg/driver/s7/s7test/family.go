package s7test

// Family is a series of CPUs.
type Family int

// Families of CPUs.
const (
	// S7300 is in slot 2, and has PDUs of 240 bytes. Its list 0x001C needs a follow-up request.
	S7300 Family = iota
	// S7400 is in slot 3, and has PDUs of 480 bytes.
	S7400
	// S71200 is in slot 0 or 1, and has PDUs of 240 bytes. It has no list 0x001C, and reports a missing block as OutOfRange.
	S71200
	// S71500 is in slot 0 or 1, and has PDUs of 960 bytes.
	S71500
	// LOGO has the TSAP 02.00 for a client with 01.00, and PDUs of 240 bytes. Its V memory is DB1. It hangs up when asked for a list.
	LOGO
)

// Families returns all families.
func Families() []Family { return []Family{S7300, S7400, S71200, S71500, LOGO} }

func (f Family) String() string {
	return [...]string{"S7-300", "S7-400", "S7-1200", "S7-1500", "LOGO"}[f]
}

// Slot returns the slot of the CPU in rack 0.
func (f Family) Slot() int { return f.model().slots[0] }

// classic reports whether the family is programmed with STEP 7 Classic. It refuses a connection with a disconnect request, and
// the others with a reset.
func (f Family) classic() bool { return f == S7300 || f == S7400 }

// Identity is what the system status lists 0x0011 and 0x001C report.
type Identity struct {
	OrderNumber, Serial, ModuleType string
	Firmware                        [3]byte
}

type model struct {
	slots   []int
	pduSize int
	// image is the size of the inputs and of the outputs, and flags that of the bit memory, in bytes.
	image, flags int
	identity     Identity
}

func (f Family) model() model {
	return [...]model{
		S7300:  {[]int{2}, 240, 2048, 2048, Identity{"6ES7 315-2EH14-0AB0", "S C-X4U421302009", "CPU 315-2 PN/DP", [3]byte{3, 2, 6}}},
		S7400:  {[]int{3}, 480, 8192, 8192, Identity{"6ES7 414-3EM07-0AB0", "SVPF1313847", "CPU 414-3 PN/DP", [3]byte{7, 0, 3}}},
		S71200: {[]int{1, 0}, 240, 1024, 8192, Identity{OrderNumber: "6ES7 214-1AG40-0XB0", Firmware: [3]byte{4, 5, 1}}},
		S71500: {[]int{1, 0}, 960, 32768, 16384, Identity{"6ES7 516-3AN02-0AB0", "S C-M5K812342020", "CPU 1516-3 PN/DP", [3]byte{2, 9, 4}}},
		LOGO:   {[]int{0}, 240, 8, 14, Identity{}},
	}[f]
}

// Mode is the operating mode in list 0x0424. Some CPUs add the previous mode in the upper four bits, as in Run | Stop<<4.
type Mode byte

// Operating modes. Only redundant CPUs have RunRedundant, LinkUp and Update, and execute their program in all three.
const (
	StopUpdate Mode = iota + 1
	StopMemoryReset
	StopInitializing
	Stop
	WarmRestart
	ColdRestart
	HotRestart
	Run
	RunRedundant
	Hold
	LinkUp
	Update
	Defect
)
