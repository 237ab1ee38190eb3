package devices

import (
	"cmp"
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/explain"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// remedy is what the command doctor knows about the reason of an IOModule.
type remedy struct {
	// check is the check that fails.
	check check
	// advice is what an engineer can do with the IOModule, the device or the cluster. If it is empty, the advice for operators is enough.
	advice string
}

const (
	runAgain     = "Wait a few seconds and run the command again."
	seeSimulator = "Check the simulator that writes status.lastAlive of the Controller, and spec.heartbeat."
)

// remedies has every reason of an IOModule that is not Online, or whose device has a problem.
var remedies = map[string]remedy{
	// Reasons of the server and of the probe.
	string(driver.ReasonNotMeasured): {check: checkProbe, advice: runAgain},
	v1alpha1.ReasonProbePending: {check: checkProbe,
		advice: "Wait until the probe runs. If it does not start, or keeps crashing: kubectl describe pod"},
	v1alpha1.ReasonProbeUnschedulable: {check: checkProbe,
		advice: "Correct spec.probePlacement, or label a node that reaches the device."},
	string(driver.ReasonProbeUnavailable): {check: checkProbe,
		advice: "See the probe's pod: kubectl get pods -l app.kubernetes.io/name=io-probe"},
	v1alpha1.ReasonProbeUntrusted: {check: checkProbe},
	v1alpha1.ReasonProbeNodeLost: {check: checkProbe,
		advice: "Check the node that the message names."},
	v1alpha1.ReasonControllerNotFound: {check: checkProbe},
	v1alpha1.ReasonAwaitingNode: {check: checkProbe,
		advice: "Check the Controller: kubectl get controllers.physical.fieldplane.dev"},
	v1alpha1.ReasonControllerNotReady: {check: checkProbe,
		advice: "Check the Controller's node: kubectl get nodes"},
	v1alpha1.ReasonNeverSeen:              {check: checkProbe, advice: seeSimulator},
	v1alpha1.ReasonControllerUnresponsive: {check: checkProbe, advice: seeSimulator},
	string(driver.ReasonConfigurationError): {check: checkProbe,
		advice: "Correct the IOModule as the message describes."},

	// Reasons of the drivers.
	string(driver.ReasonNameResolutionFailed): {check: checkAddress,
		advice: "Correct the host name in the endpoint, or use the IP address."},
	string(driver.ReasonHostUnreachable): {check: checkAddress,
		advice: "Check power, cable, IP address, firewall, and the route from the probe's node. " +
			"For another network zone, set spec.probePlacement. For a slow network, set a longer spec.probe.timeout."},
	// This is for a host that accepts the connection. The probe reports one that does not as HostUnreachable.
	string(driver.ReasonTimeout): {check: checkUnitIDOrCPU,
		advice: "Check whether the device speaks this protocol on this port, and has a free connection. " +
			"For a slow device, set a longer spec.probe.timeout."},
	string(driver.ReasonRefused): {check: checkPort,
		advice: "Check the port in the endpoint, and whether the device has this protocol enabled."},
	v1alpha1.ReasonNotConnected: {check: checkProtocol,
		advice: "Check the probe's log: the device is unreachable, and the probe reports no cause."},
	string(driver.ReasonConnectionLost): {check: checkProtocol,
		advice: "Check the protocol. If the device has only one connection, disconnect its other clients, and set maxConnections to 1."},
	string(driver.ReasonTooManySessions): {check: checkProtocol,
		advice: "Disconnect other clients of the device, or set maxConnections. Abandoned sessions time out eventually."},
	string(driver.ReasonProtocolError): {check: checkProtocol,
		advice: "Check whether the device speaks this protocol on this port."},
	string(driver.ReasonNotSupported): {check: checkProtocol,
		advice: "See the message. The device or the probe does not support the function."},
	string(driver.ReasonServerNotRunning): {check: checkProtocol},
	string(driver.ReasonUnitNotResponding): {check: checkUnitIDOrCPU,
		advice: "Correct spec.modbus.unitID, or check the wiring behind the gateway."},
	string(driver.ReasonPathRejected): {check: checkUnitIDOrCPU,
		advice: "Correct spec.ethernetip.path. A Micro800 needs none. If the device refuses every Forward Open, set identityOnly."},
	string(driver.ReasonCertificateUntrusted): {check: checkSecurity,
		advice: "Compare the certificate with the device and trust it: kubectl fieldplane device trust IOMODULE"},
	string(driver.ReasonCertificateMissing): {check: checkSecurity,
		advice: "Export the device's own certificate as PEM, and store it alone under a key of Secret fieldplane-device-credentials. " +
			"Name the key in spec.opcua.trustedCertificateKey, and remove trustedThumbprint."},
	string(driver.ReasonCertificateUnusable): {check: checkSecurity,
		advice: "Check that no other device has the address. Then create a new certificate on the device, " +
			"with an RSA key of 2048 to 4096 bits, and restart its server."},
	string(driver.ReasonCertificateExpiring): {check: checkSecurity,
		advice: "Replace the certificate in the message. If it is the device's, trust the new one: " +
			"kubectl fieldplane device trust IOMODULE"},
	string(driver.ReasonClientCertificateRejected): {check: checkSecurity,
		advice: "Add our certificate to the trusted clients of the device: kubectl fieldplane -n NAMESPACE device client-certificate"},
	string(driver.ReasonCredentialsRejected): {check: checkSecurity,
		advice: "Correct spec.opcua.userName, or the password in Secret fieldplane-device-credentials."},
	string(driver.ReasonCredentialsNotBound): {check: checkSecurity,
		advice: "Add the line in the message to Secret fieldplane-device-credentials, if you trust the server with the credentials."},
	string(driver.ReasonInsecureAuthentication): {check: checkSecurity,
		advice: "Set spec.opcua.securityMode to SignAndEncrypt, with a securityPolicy other than None. Or set allowInsecureAuth."},
	string(driver.ReasonSecurityModeRejected): {check: checkSecurity,
		advice: "Set spec.opcua.securityPolicy and securityMode to a pair that the server offers. " +
			"If it offers only Basic128Rsa15 or Basic256, enable Basic256Sha256 in the device."},
	string(driver.ReasonDeviceFailure):  {check: checkValue},
	string(driver.ReasonProgramStopped): {check: checkValue},
	string(driver.ReasonDeviceBusy): {check: checkValue,
		advice: "Use fewer clients, or a longer spec.probe.period."},
	string(driver.ReasonAccessDenied):   {check: checkValue},
	string(driver.ReasonLineOverloaded): {check: checkTiming},
}

// remedyOf returns the remedy for a reason, and whether the reason is known.
func remedyOf(reason string) (remedy, bool) {
	found, known := remedies[reason]
	found.advice = cmp.Or(found.advice, explain.Reason(reason).Todo)
	return found, known
}

// forModule replaces HOST, IOMODULE and NAMESPACE in an advice.
func forModule(text string, module *v1alpha1.IOModule) string {
	return strings.NewReplacer("HOST", cmp.Or(explain.Host(module), "the device"), "IOMODULE", module.Name, "NAMESPACE", module.Namespace).
		Replace(text)
}
