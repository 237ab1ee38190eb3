package devices

import (
	"cmp"
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Explanation explains the reason of an IOModule. HOST and MODULE in its texts are the host of the device and the name of the IOModule.
type Explanation struct {
	// What completes a sentence that begins with the name of the device.
	What string
	// Todo is what an operator can do.
	Todo string
	// Passes is true if the problem usually ends without a user.
	Passes bool

	// check is the check of the command doctor that fails.
	check check
	// advice is what an engineer can do with the IOModule, the device or the cluster. If it is empty, Todo is enough.
	advice string
}

const (
	probeStarts  = "is not measured yet: its probe starts"
	runAgain     = "Wait some seconds and run the command again."
	seeSimulator = "Check the simulator that writes status.lastAlive of the Controller, and spec.heartbeat."
)

// explanations has every reason of an IOModule that is not Online, or whose device has a problem.
var explanations = map[string]Explanation{
	// Reasons of the server and of the probe.
	v1alpha1.ReasonConfigNotPropagated: {check: checkProbe, What: probeStarts, Passes: true, advice: runAgain},
	string(driver.ReasonNotMeasured):   {check: checkProbe, What: probeStarts, Passes: true, advice: runAgain},
	v1alpha1.ReasonProbePending: {check: checkProbe, What: probeStarts, Passes: true,
		advice: "Wait until the probe's pod runs. If it does not start: kubectl describe pod"},
	v1alpha1.ReasonProbeEvicted: {check: checkProbe, What: probeStarts, Passes: true,
		advice: "Wait for the new pod. If it happens again, the node has too little room."},
	v1alpha1.ReasonProbeEnded: {check: checkProbe, What: probeStarts, Passes: true,
		advice: "Wait for the new pod. If it happens again, read the log of the old one."},
	v1alpha1.ReasonProbeUnschedulable: {check: checkProbe, What: "is not measured: no node takes its probe",
		Todo:   "Check the nodes and the placement of the probe.",
		advice: "Correct spec.probePlacement, or label a node that reaches the device."},
	string(driver.ReasonProbeUnavailable): {check: checkProbe, What: "is not measured: its probe does not answer",
		Todo:   "Check the node of the probe.",
		advice: "See the probe's pod: kubectl get pods -l app.kubernetes.io/name=io-probe"},
	v1alpha1.ReasonProbeDistrusted: {check: checkProbe, What: "is not measured: its probe gets a new certificate", Passes: true,
		Todo: "Wait two minutes. If it lasts longer, compare the clocks of the nodes."},
	v1alpha1.ReasonProbeNodeLost: {check: checkProbe, What: "is not measured: the node of its probe is lost",
		Todo:   "Check power and network of the node.",
		advice: "Check the node that the message names."},
	v1alpha1.ReasonControllerNotFound: {check: checkProbe, What: "is not measured: its Controller does not exist",
		Todo: "Create the Controller, or correct spec.controllerRef."},
	v1alpha1.ReasonAwaitingNode: {check: checkProbe, What: "is not measured: its Controller has no node",
		Todo:   "Check the Controller.",
		advice: "Check the Controller: kubectl get controllers.physical.fieldplane.dev"},
	v1alpha1.ReasonControllerNotReady: {check: checkProbe, What: "is not measured: the node of its Controller is not ready",
		Todo:   "Check power and network of the node.",
		advice: "Check the Controller's node: kubectl get nodes"},
	v1alpha1.ReasonNeverSeen: {check: checkProbe, What: "is not measured: its simulation has no heartbeat yet", Passes: true,
		advice: seeSimulator},
	v1alpha1.ReasonControllerSilent: {check: checkProbe, What: "is off: its simulation is silent",
		Todo:   "Start the simulator.",
		advice: seeSimulator},
	string(driver.ReasonConfigurationError): {check: checkProbe, What: "cannot be measured: its settings are wrong",
		Todo:   "Correct the IOModule.",
		advice: "Correct the IOModule as the message describes."},

	// Reasons of the drivers.
	string(driver.ReasonNameResolutionFailed): {check: checkAddress, What: "has a host name that DNS does not know",
		Todo:   "Check the name HOST.",
		advice: "Correct the host name in the endpoint, or use the IP address."},
	string(driver.ReasonHostUnreachable): {check: checkAddress, What: "cannot be reached",
		Todo:   "Check the network between the probe and HOST.",
		advice: "Check the IP address, and whether the probe's node has a route to it. For another network zone, set spec.probePlacement."},
	string(driver.ReasonTimeout): {check: checkAddress, What: "does not answer",
		Todo: "Check power and cable of HOST.",
		advice: "Check power, cable, IP address and firewall. Many Modbus devices also ignore a wrong unit id. " +
			"For a slow device, set a longer spec.probe.timeout."},
	string(driver.ReasonRefused): {check: checkPort, What: "refuses the connection",
		Todo:   "Check whether the server of HOST runs, and its port.",
		advice: "Check the port in the endpoint, and whether the device has this protocol switched on."},
	v1alpha1.ReasonNotConnected: {check: checkProtocol, What: "is lost, for an unknown reason",
		Todo:   "Check power and cable of HOST.",
		advice: "Read the log of the probe: the device is lost, and the probe reports no cause."},
	string(driver.ReasonConnectionLost): {check: checkProtocol, What: "closed the connection",
		Todo:   "Check whether another client uses the only connection of HOST.",
		advice: "Check whether another client has the device's only connection, and whether the protocol is right."},
	string(driver.ReasonTooManySessions): {check: checkProtocol, What: "accepts no further connection",
		Todo:   "Find the other clients of HOST.",
		advice: "End other clients of the device. Sessions that a client abandoned end after some time."},
	string(driver.ReasonProtocolError): {check: checkProtocol, What: "sends invalid answers",
		Todo:   "Check whether HOST is the right device.",
		advice: "Check whether the device speaks this protocol on this port."},
	string(driver.ReasonNotSupported): {check: checkProtocol, What: "is not measured: its probe is too old",
		Todo:   "Update the image of the probe.",
		advice: "See the message. The device or the probe does not support the function."},
	string(driver.ReasonServerNotRunning): {check: checkProtocol, What: "reports that its server does not run",
		Todo: "Start the server of HOST."},
	string(driver.ReasonUnitNotResponding): {check: checkUnit, What: "does not answer behind its gateway",
		Todo:   "Check the wiring behind HOST, and the unit id.",
		advice: "Correct spec.modbus.unitID, or check the wiring behind the gateway."},
	string(driver.ReasonPathRejected): {check: checkUnit, What: "refuses the route to its CPU",
		Todo:   "Correct the path of the IOModule.",
		advice: "Correct spec.ethernetip.path. A Micro800 needs none. If the device refuses every Forward Open, set identityOnly."},
	string(driver.ReasonCertificateUntrusted): {check: checkSecurity, What: "has a certificate that is not trusted",
		Todo:   "Compare its thumbprint with the device, then trust it.",
		advice: "Compare the certificate with the device and trust it: kubectl fieldplane trust MODULE"},
	string(driver.ReasonCertificateMissing): {check: checkSecurity, What: "does not show its certificate",
		Todo: "Export the certificate of HOST, and add it to the Secret of the credentials.",
		advice: "Export the device's own certificate as PEM, and store it alone under a key of Secret fieldplane-device-credentials. " +
			"Name the key in spec.opcua.trustedCertificateKey, and remove trustedThumbprint."},
	string(driver.ReasonCertificateUnusable): {check: checkSecurity, What: "has a certificate that does not work",
		Todo: "Create a new certificate on HOST.",
		advice: "Check that no other device has the address. Then create a new certificate on the device, " +
			"with an RSA key of 2048 to 4096 bits, and restart its server."},
	string(driver.ReasonCertificateExpiring): {check: checkSecurity, What: "has a certificate that expires soon",
		Todo:   "Install a new certificate on HOST.",
		advice: "Replace the certificate in the message. If it is the device's, trust the new one: kubectl fieldplane trust MODULE"},
	string(driver.ReasonClientCertificateRejected): {check: checkSecurity, What: "does not trust our certificate",
		Todo:   "Trust the certificate on HOST.",
		advice: "Add our certificate to the trusted clients of the device: kubectl fieldplane -n NAMESPACE client-certificate"},
	string(driver.ReasonCredentialsRejected): {check: checkSecurity, What: "refuses the user name or password",
		Todo:   "Correct the credentials.",
		advice: "Correct spec.opcua.userName, or the password in Secret fieldplane-device-credentials."},
	string(driver.ReasonCredentialsNotBound): {check: checkSecurity, What: "gets no password: the Secret does not name this server",
		Todo:   "Add the server to the Secret of the credentials.",
		advice: "Add the line in the message to Secret fieldplane-device-credentials, if you trust the server with the credentials."},
	string(driver.ReasonInsecureAuthentication): {check: checkSecurity, What: "would get its password in clear text",
		Todo:   "Choose another security policy.",
		advice: "Set spec.opcua.securityMode to SignAndEncrypt, with a securityPolicy other than None. Or set allowInsecureAuth."},
	string(driver.ReasonSecurityModeRejected): {check: checkSecurity, What: "does not offer the security policy",
		Todo: "Choose a security policy that the device offers.",
		advice: "Set spec.opcua.securityPolicy and securityMode to a pair that the server offers. " +
			"If it offers only Basic128Rsa15 or Basic256, switch on Basic256Sha256 in the device."},
	string(driver.ReasonDeviceFailure): {check: checkValue, What: "reports a failure", Todo: "Check the device."},
	string(driver.ReasonProgramStopped): {check: checkValue, What: "reports that its program is stopped",
		Todo: "Find out why the PLC was stopped, then switch it to RUN."},
	string(driver.ReasonDeviceBusy): {check: checkValue, What: "is busy",
		Todo:   "Find the other clients of HOST.",
		advice: "Use fewer clients, or a longer spec.probe.period."},
	string(driver.ReasonAccessDenied): {check: checkValue, What: "does not allow its user to read",
		Todo: "Allow the user to read on the device."},
	string(driver.ReasonLineOverloaded): {check: checkTiming, What: "shares a line that is too slow for all its devices",
		Todo: "Set a longer spec.probe.period, or use fewer devices on the line."},
}

// Explain explains the reason of an IOModule that is not Online.
func Explain(module *v1alpha1.IOModule) Explanation {
	e, known := explanations[module.Status.Reason]
	if !known {
		return Explanation{What: "is " + string(cmp.Or(module.Status.State, v1alpha1.ModuleUnknown)), Todo: module.Status.Message}
	}
	e.Todo = forModule(e.Todo, module)
	return e
}

// ExplainReason returns the end of a sentence about a device that has a reason, or "" if the reason is unknown.
func ExplainReason(reason string) string { return explanations[reason].What }

// forModule replaces HOST, MODULE and NAMESPACE in a text of an Explanation.
func forModule(text string, module *v1alpha1.IOModule) string {
	return strings.NewReplacer("HOST", cmp.Or(Host(module), "the device"), "MODULE", module.Name, "NAMESPACE", module.Namespace).
		Replace(text)
}
