package opcua

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// states maps each ServerState to its name, whether it is a fault, and otherwise what it means (OPC 10000-5, 12.6). In state Test, the
// outputs are disconnected from the hardware.
var states = [...]struct {
	name      string
	fault     bool
	health    driver.Health
	readiness driver.Readiness
}{
	0: {name: "Running", health: driver.HealthNormal, readiness: driver.Ready},
	1: {name: "Failed", fault: true},
	2: {name: "NoConfiguration", health: driver.HealthFailure, readiness: driver.NotReady},
	3: {name: "Suspended", health: driver.HealthFunctionCheck, readiness: driver.NotReady},
	4: {name: "Shutdown", fault: true},
	5: {name: "Test", health: driver.HealthFunctionCheck, readiness: driver.NotReady},
	6: {name: "CommunicationFault", health: driver.HealthFailure, readiness: driver.NotReady},
	7: {name: "Unknown", health: driver.HealthNormal},
}

// A Siemens S7-1200 or S7-1500 has its mode in a node of its own. Its server is Running also while the CPU is in STOP.
const (
	namespaceSimatic  = "http://www.siemens.com/simatic-s7-opcua"
	nodeOperatingMode = "OperatingMode"
)

// simaticModes has the values of SimaticOperatingState whose meaning is certain. health is empty if the program runs.
var simaticModes = map[int32]struct {
	name   string
	health driver.Health
}{
	1:  {"STOP, firmware update", driver.HealthFunctionCheck},
	3:  {"STOP, self-initialization", driver.HealthFunctionCheck},
	4:  {"STOP", driver.HealthFunctionCheck},
	6:  {"STARTUP", driver.HealthFunctionCheck},
	8:  {"RUN", ""},
	9:  {"RUN-Redundant", ""},
	10: {"HOLD", driver.HealthFunctionCheck},
	13: {"DEFECTIVE", driver.HealthFailure},
	15: {"NO POWER", driver.HealthFailure},
	17: {"STOP, outputs enabled", driver.HealthFunctionCheck},
}

// readState reads the server's state. From a Siemens CPU it also reads the mode, in the same request.
func (s *session) readState(ctx context.Context, timeout time.Duration) ([]sample, error) {
	attributes := []attribute{{node: numeric(nodeServerState), id: ua.AttributeIDValue}}
	if namespace := slices.Index(s.namespaces(), namespaceSimatic); namespace >= 0 {
		mode := nodeID{Namespace: uint16(namespace), Kind: 's', Text: nodeOperatingMode}
		attributes = append(attributes, attribute{node: mode, id: ua.AttributeIDValue})
	}
	return s.read(ctx, attributes, timeout)
}

// withMode adds the mode of a Siemens CPU to a check result. samples has its value, or is empty for other servers.
func withMode(response driver.CheckResult, samples []sample) driver.CheckResult {
	if len(samples) == 0 || isUnknownNode(samples[0].status) {
		response.Mode = driver.ModeOther
		return response
	}
	if !driver.StatusCode(samples[0].status).Good() {
		return response
	}
	value, _ := valueOf(samples[0].variant, driver.Int32)
	code, _ := value.(int32)
	switch mode, known := simaticModes[code]; {
	case !known:
		response.Mode = driver.ModeOther
	case mode.health == "":
		response.Mode = driver.ModeRun
	default:
		response.Mode = driver.ModeStop
		response.Health = mode.health
		response.Reason = driver.ReasonProgramStopped
		response.Message = fmt.Sprintf("the program is stopped (the CPU's mode is %s)", mode.name)
	}
	return response
}
