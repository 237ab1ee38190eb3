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

// answerOf converts the records of listMode. An unknown mode, such as the link-up of a redundant CPU, is no halt.
func answerOf(records [][]byte) driver.CheckResult {
	answer := driver.CheckResult{Health: driver.HealthNormal}
	if len(records) == 0 || len(records[0]) < 4 {
		return answer
	}
	answer.Readiness = driver.Ready
	answer.Mode = driver.ModeOther
	switch mode := records[0][3] & 0x0F; {
	case mode == modeRun || mode == modeRunRedundant:
		answer.Mode = driver.ModeRun
	case mode == modeDefect:
		answer.Readiness = driver.NotReady
		answer.Health = driver.HealthFailure
		answer.Reason = driver.ReasonDeviceFailure
		answer.Message = "the CPU is in mode DEFECT"
	case stoppedModes[mode] != "":
		answer.Mode = driver.ModeStop
		answer.Health = driver.HealthFunctionCheck
		answer.Reason = driver.ReasonProgramStopped
		answer.Message = "the program is stopped: the CPU is in mode " + stoppedModes[mode]
	}
	return answer
}
