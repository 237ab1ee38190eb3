package devices

import (
	"cmp"
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// adaptedTo returns the remedy for the reason of one device. It does not ask for a setting that the IOModule already has, or that its
// protocol does not have.
func (r remedy) adaptedTo(module *v1alpha1.IOModule) remedy {
	network := protocol.NetworkOf(&module.Spec)
	reason := driver.Reason(module.Status.Reason)
	if network == nil {
		return r
	}
	if reason == driver.ReasonTimeout && !network.ScansUnitIDs {
		// The other protocols begin with a handshake.
		r.check = checkProtocol
	}
	if network.Advise != nil {
		r.advice = cmp.Or(network.Advise(&module.Spec, reason), r.advice)
	}
	r.advice = securityAdvice(module, r.advice)
	return r
}

// securityAdvice adapts the general advice for a reason to the security settings of an OPC UA device. For example, "correct the
// password" does not help if the IOModule connects without a user.
func securityAdvice(module *v1alpha1.IOModule, generalAdvice string) string {
	connection := module.Spec.OPCUA
	if connection == nil {
		return generalAdvice
	}
	presented := module.Status.ServerCertificate
	reason := driver.Reason(module.Status.Reason)
	anonymous := cmp.Or(connection.Identity, v1alpha1.OPCUAIdentityAnonymous) == v1alpha1.OPCUAIdentityAnonymous
	hasStoredCertificate := connection.TrustedCertificateKey != ""
	// An outdated certificate in trustedCertificateKey causes misleading reasons. If a server does not present its certificate, the
	// driver encrypts for the stored one, and the server cannot decrypt the result. With the policy None, only the password is
	// encrypted, so the password seems wrong. With other policies, the handshake fails.
	wrongPassword := reason == driver.ReasonCredentialsRejected && connection.SecurityPolicy == v1alpha1.OPCUASecurityPolicyNone
	failedHandshake := slices.Contains(
		[]driver.Reason{driver.ReasonClientCertificateRejected, driver.ReasonConnectionLost, driver.ReasonCertificateUnusable}, reason)
	mayBeOutdated := wrongPassword || failedHandshake
	alreadyTrusted := presented != nil && presented.Thumbprint == trustedThumbprint(module)
	switch {
	case reason == driver.ReasonCertificateUntrusted && alreadyTrusted:
		// The user has already trusted the certificate, and the status does not show the result yet.
		return "The IOModule trusts this certificate now. " + runAgain
	case reason == driver.ReasonCredentialsRejected && anonymous:
		return "The server needs a user. Set spec.opcua.identity to UserName, with userName and credentialsKey."
	case reason == driver.ReasonCredentialsRejected && connection.Identity == v1alpha1.OPCUAIdentityCertificate:
		return "Add the user's certificate to the users of the device, or set spec.opcua.identity to UserName."
	case hasStoredCertificate && mayBeOutdated:
		return generalAdvice + "\nspec.opcua.trustedCertificateKey needs the device's present certificate, or that of its CA."
	default:
		return generalAdvice
	}
}
