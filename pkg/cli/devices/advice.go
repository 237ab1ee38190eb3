package devices

import (
	"cmp"
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// adviceFor returns what an engineer can do about the reason of a device. It does not ask for a setting that the IOModule already has, or
// that its protocol does not have.
func adviceFor(module *v1alpha1.IOModule, problem remedy) string {
	advice := problem.advice
	if network := protocol.NetworkOf(&module.Spec); network != nil && network.Advise != nil {
		advice = cmp.Or(network.Advise(&module.Spec, driver.Reason(module.Status.Reason)), advice)
	}
	return securityAdvice(module, advice)
}

// securityAdvice returns the advice for a device. It differs from the usual one where the security settings make that useless.
func securityAdvice(module *v1alpha1.IOModule, usual string) string {
	connection := module.Spec.OPCUA
	if connection == nil {
		return usual
	}
	presented := module.Status.ServerCertificate
	reason := driver.Reason(module.Status.Reason)
	anonymous := cmp.Or(connection.Identity, v1alpha1.OPCUAIdentityAnonymous) == v1alpha1.OPCUAIdentityAnonymous
	stored := connection.TrustedCertificateKey != ""
	// If a server does not present its certificate, the driver encrypts for the stored certificate. If that is outdated, the server cannot
	// decrypt the request, and reports one of these misleading reasons.
	wrongPassword := reason == driver.ReasonCredentialsRejected && connection.SecurityPolicy == v1alpha1.OPCUASecurityPolicyNone
	failedHandshake := slices.Contains(
		[]driver.Reason{driver.ReasonClientCertificateRejected, driver.ReasonConnectionLost, driver.ReasonCertificateUnusable}, reason)
	mayBeOutdated := wrongPassword || failedHandshake
	trustedNow := presented != nil && presented.Thumbprint == trustedThumbprint(module)
	switch {
	case reason == driver.ReasonCertificateUntrusted && trustedNow:
		return "The IOModule trusts this certificate now. " + runAgain
	case reason == driver.ReasonCredentialsRejected && anonymous:
		return "The server needs a user. Set spec.opcua.identity to UserName, with userName and credentialsKey."
	case reason == driver.ReasonCredentialsRejected && connection.Identity == v1alpha1.OPCUAIdentityCertificate:
		return "Add the user's certificate to the users of the device, or set spec.opcua.identity to UserName."
	case stored && mayBeOutdated:
		return usual + "\nspec.opcua.trustedCertificateKey needs the device's present certificate, or that of its CA."
	default:
		return usual
	}
}
