// Package explain describes the problems of devices for operators. Alarms and the plugin share these texts.
package explain

import (
	"cmp"
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Explanation explains the reason of an IOModule.
type Explanation struct {
	// What completes a sentence that begins with the name of the device.
	What string
	// Todo is what an operator can do.
	Todo string
	// Passes is true if the problem usually ends without a user.
	Passes bool
}

const probeStarts = "is not measured yet: its probe is starting"

// explanations has every reason of an IOModule that is not Online, or whose device has a problem. HOST is the host of the device.
var explanations = map[string]Explanation{
	// Reasons of the server and of the probe.
	string(driver.ReasonNotMeasured): {What: probeStarts, Passes: true},
	v1alpha1.ReasonProbePending:      {What: probeStarts, Passes: true},
	v1alpha1.ReasonProbeUnschedulable: {What: "is not measured: its probe is unschedulable",
		Todo: "Check the nodes and the probe placement."},
	string(driver.ReasonProbeUnavailable): {What: "is not measured: its probe does not respond",
		Todo: "Check the probe's node."},
	v1alpha1.ReasonProbeUntrusted: {What: "is not measured: its probe gets a new certificate", Passes: true,
		Todo: "Wait two minutes. If it lasts longer, compare the clocks of the nodes."},
	v1alpha1.ReasonProbeNodeLost: {What: "is not measured: its probe's node has failed",
		Todo: "Check the node's power and network."},
	v1alpha1.ReasonControllerNotFound: {What: "is not measured: its Controller does not exist",
		Todo: "Create the Controller, or correct spec.controllerRef."},
	v1alpha1.ReasonAwaitingNode: {What: "is not measured: its Controller has no node",
		Todo: "Check the Controller."},
	v1alpha1.ReasonControllerNotReady: {What: "is not measured: the node of its Controller is not ready",
		Todo: "Check the node's power and network."},
	v1alpha1.ReasonNeverSeen: {What: "is not measured: its simulation has no heartbeat yet",
		Passes: true},
	v1alpha1.ReasonControllerUnresponsive: {What: "is off: its simulation does not respond",
		Todo: "Start the simulator."},
	string(driver.ReasonConfigurationError): {What: "cannot be measured: its settings are wrong",
		Todo: "Correct the IOModule."},

	// Reasons of the drivers.
	string(driver.ReasonNameResolutionFailed): {What: "has a host name that does not resolve",
		Todo: "Check the name HOST."},
	string(driver.ReasonHostUnreachable): {What: "cannot be reached",
		Todo: "Check power and cable of HOST, and the network to it."},
	string(driver.ReasonTimeout): {What: "does not respond", Todo: "Check power and cable of HOST."},
	string(driver.ReasonRefused): {What: "refuses the connection",
		Todo: "Check whether the server of HOST runs, and its port."},
	v1alpha1.ReasonNotConnected: {What: "is disconnected for an unknown reason",
		Todo: "Check power and cable of HOST."},
	string(driver.ReasonConnectionLost): {What: "closed the connection",
		Todo: "Check whether another client uses the only connection of HOST, or set maxConnections."},
	string(driver.ReasonTooManySessions): {What: "has reached its connection limit",
		Todo: "Find the other clients of HOST, or set maxConnections."},
	string(driver.ReasonProtocolError): {What: "sends invalid responses",
		Todo: "Check whether HOST is the right device."},
	string(driver.ReasonNotSupported): {What: "is not measured: its probe is too old",
		Todo: "Update the image of the probe."},
	string(driver.ReasonServerNotRunning): {What: "reports that its server is not running",
		Todo: "Start the server of HOST."},
	string(driver.ReasonUnitNotResponding): {What: "does not respond behind its gateway",
		Todo: "Check the wiring behind HOST, and the unit id."},
	string(driver.ReasonPathRejected): {What: "refuses the route to its CPU",
		Todo: "Correct the path or the slot of the IOModule, or disconnect other clients."},
	string(driver.ReasonCertificateUntrusted): {What: "has a certificate that is not trusted",
		Todo: "Compare its thumbprint with the device, then trust it."},
	string(driver.ReasonCertificateMissing): {What: "does not show its certificate",
		Todo: "Export the certificate of HOST, and add it to the Secret of the credentials."},
	string(driver.ReasonCertificateUnusable): {What: "has a certificate that does not work",
		Todo: "Create a new certificate on HOST."},
	string(driver.ReasonCertificateExpiring): {What: "has a certificate that expires soon",
		Todo: "Install a new certificate on HOST."},
	string(driver.ReasonClientCertificateRejected): {What: "does not trust our certificate",
		Todo: "Trust the certificate on HOST."},
	string(driver.ReasonCredentialsRejected): {What: "refuses the user name or password",
		Todo: "Correct the credentials."},
	string(driver.ReasonCredentialsNotBound): {What: "gets no password: the Secret does not name this server",
		Todo: "Add the server to the Secret of the credentials."},
	string(driver.ReasonInsecureAuthentication): {What: "would get its password in clear text",
		Todo: "Choose another security policy."},
	string(driver.ReasonSecurityModeRejected): {What: "does not offer the security policy",
		Todo: "Choose a security policy that the device offers."},
	string(driver.ReasonDeviceFailure): {What: "reports a failure", Todo: "Check the device."},
	string(driver.ReasonProgramStopped): {What: "reports that its program is stopped",
		Todo: "Find out why the PLC was stopped, then switch it to RUN."},
	string(driver.ReasonDeviceBusy): {What: "is busy", Todo: "Find the other clients of HOST."},
	string(driver.ReasonAccessDenied): {What: "does not allow its user to read",
		Todo: "Allow the user to read on the device. In a Siemens CPU, permit PUT/GET."},
	string(driver.ReasonLineOverloaded): {What: "shares a line that is too slow for all its devices",
		Todo: "Set a longer spec.probe.period, or use fewer devices on the line."},
}

// Module explains the reason of an IOModule that is not Online.
func Module(module *v1alpha1.IOModule) Explanation {
	e, known := explanations[module.Status.Reason]
	if !known {
		return Explanation{What: "is " + string(cmp.Or(module.Status.State, v1alpha1.ModuleUnknown)), Todo: module.Status.Message}
	}
	if module.Status.Reason == string(driver.ReasonTimeout) && module.Spec.Modbus != nil {
		// Many Modbus devices and gateways accept the connection, and ignore the requests for a unit that they do not have.
		e.Todo = "Check the unit id of the IOModule, and power and cable of HOST."
	}
	e.Todo = strings.ReplaceAll(e.Todo, "HOST", cmp.Or(Host(module), "the device"))
	return e
}

// Connection explains why a runtime has lost the device of an IOModule.
func Connection(module *v1alpha1.IOModule, reason string) Explanation {
	// Use the general text for a reason that is unknown or has no advice.
	if explanations[reason].Todo == "" {
		reason = v1alpha1.ReasonNotConnected
	}
	return Module(&v1alpha1.IOModule{Spec: module.Spec, Status: v1alpha1.IOModuleStatus{Reason: reason}})
}

// Reason explains a reason without its IOModule, so Todo has HOST in place of the host. It returns no texts if the reason is unknown.
func Reason(reason string) Explanation { return explanations[reason] }

// Host returns the host of an IOModule's device, or "".
func Host(module *v1alpha1.IOModule) string {
	hostPort, _ := protocol.Connection(&module.Spec)
	if at := strings.LastIndexByte(hostPort, ':'); at > 0 {
		return strings.Trim(hostPort[:at], "[]")
	}
	return hostPort
}
