package s7

import (
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Operating modes in the lowest four bits of the fourth byte of listMode.
const (
	modeRun          = 0x8
	modeRunRedundant = 0x9
	modeDefect       = 0xD
)

// stoppedModes are the modes in which a CPU does not execute its cyclic program.
var stoppedModes = map[byte]string{
	0x1: "STOP", 0x2: "STOP", 0x3: "STOP", 0x4: "STOP", 0x5: "STARTUP", 0x6: "STARTUP", 0x7: "STARTUP", 0xA: "HOLD",
}

// checkResultOf converts the records of listMode. An unknown mode, such as the link-up of a redundant CPU, is no halt.
func checkResultOf(records [][]byte) driver.CheckResult {
	result := driver.CheckResult{Health: driver.HealthNormal}
	if len(records) == 0 || len(records[0]) < 4 {
		return result
	}
	result.Readiness = driver.Ready
	result.Mode = driver.ModeOther
	switch mode := records[0][3] & 0x0F; {
	case mode == modeRun || mode == modeRunRedundant:
		result.Mode = driver.ModeRun
	case mode == modeDefect:
		result.Readiness = driver.NotReady
		result.Health = driver.HealthFailure
		result.Reason = driver.ReasonDeviceFailure
		result.Message = "the CPU is in mode DEFECT"
	case stoppedModes[mode] != "":
		result.Mode = driver.ModeStop
		result.Health = driver.HealthFunctionCheck
		result.Reason = driver.ReasonProgramStopped
		result.Message = "the program is stopped: the CPU is in mode " + stoppedModes[mode]
	}
	return result
}
